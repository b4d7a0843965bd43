package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// postTimeout limits one delivery, including the response.
	postTimeout = 5 * time.Second
	// minBackoff is the delay after a failed delivery. It doubles up to maxBackoff.
	minBackoff = time.Second
	maxBackoff = time.Minute
	// replicateInterval is how often the delivery position is replicated while it advances.
	replicateInterval = time.Second
	// excludeFailingAfter is how long a failing endpoint may hold back the replicated position.
	excludeFailingAfter = 10 * time.Minute
)

// WebhookOptions configures [Webhooks]. All fields are required.
type WebhookOptions struct {
	Node Node
	// CommitDelivered records in the replicated state that all events up to the cursor were
	// delivered. See [raftfsm.State.Delivered].
	CommitDelivered func(context.Context, raftfsm.Cursor) error
	Log             *slog.Logger
}

// Webhooks delivers the events of the replicated state from the leader, at least once.
type Webhooks struct {
	o      WebhookOptions
	log    *slog.Logger
	client *http.Client

	mu      sync.Mutex
	targets targets
	changed chan struct{} // Closed when the targets change.
}

// targets is the webhook configuration.
type targets struct {
	urls []string
	// templates is either empty or has one element per URL.
	templates []*Template
	secret    raftfsm.Secret
}

// template returns the template for URL i, or nil if events are sent as plain JSON.
func (t targets) template(i int) *Template {
	if len(t.templates) == 0 {
		return nil
	}
	return t.templates[i]
}

func (t targets) equal(o targets) bool {
	same := func(a, b *Template) bool { return a == b || a != nil && b != nil && a.text == b.text }
	return slices.Equal(t.urls, o.urls) && t.secret == o.secret && slices.EqualFunc(t.templates, o.templates, same)
}

// NewWebhooks returns a sender without URLs; see [Webhooks.Set] and [Webhooks.Duties]. It returns
// an error if a required option is missing. The sender uses the HTTP proxy of the environment, and
// does not follow redirects.
func NewWebhooks(o WebhookOptions) (*Webhooks, error) {
	if o.Node == nil || o.CommitDelivered == nil || o.Log == nil {
		return nil, errors.New("webhooks: Node, CommitDelivered and Log are required")
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute,
	}
	return &Webhooks{o: o, log: o.Log.With("component", "webhooks"), changed: make(chan struct{}), client: &http.Client{
		Transport: transport,
		// Do not follow redirects. A signed body is meant for the configured endpoint, and the
		// operator must correct a URL that has moved.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Set replaces the webhook configuration. Every URL gets every event, in order and independently of
// the other URLs. Requests are signed if there is a secret. templates is either empty or has one
// element per URL, and a nil template sends the event as JSON. If Set returns an error, nothing has
// changed.
func (w *Webhooks) Set(urls []string, secret raftfsm.Secret, templates ...*Template) error {
	if len(templates) > 0 && len(templates) != len(urls) {
		return fmt.Errorf("%d templates for %d URLs", len(templates), len(urls))
	}
	for i, text := range urls {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			// Omit the URL and the parse error, because a URL may contain a password.
			return fmt.Errorf("webhook %d: expected http://HOST/PATH or https://HOST/PATH", i+1)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	next := targets{slices.Clone(urls), slices.Clone(templates), secret}
	if next.equal(w.targets) {
		return nil // Keep the running deliveries, and the record of how long each has failed.
	}
	w.targets = next
	close(w.changed)
	w.changed = make(chan struct{})
	return nil
}

// currentTargets returns the webhook configuration, and a channel that is closed when
// [Webhooks.Set] changes that configuration.
func (w *Webhooks) currentTargets() (targets, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.targets, w.changed
}

// Duties delivers events for one term of leadership, starting at the replicated position. It blocks
// until ctx is done, and always returns nil. Call it after this node has applied all earlier
// entries, which include the previous leader's position.
func (w *Webhooks) Duties(ctx context.Context, _ uint64) error {
	defer w.client.CloseIdleConnections()
	// reached holds the previous endpoints by URL, so that a URL keeps its position when the
	// targets change.
	reached := map[string]*endpoint{}
	for ctx.Err() == nil {
		t, changed := w.currentTargets()
		round, end := context.WithCancel(ctx)
		var wg sync.WaitGroup
		wg.Go(func() { w.deliver(round, t, reached) })
		select {
		case <-changed:
		case <-ctx.Done():
		}
		end()
		wg.Wait()
	}
	return nil
}

// deliver runs one endpoint per URL and replicates the delivery position, until ctx is done. An
// endpoint continues from its URL's entry in reached, or else from the replicated position. If t
// has any URLs, the new endpoints then replace the contents of reached.
func (w *Webhooks) deliver(ctx context.Context, t targets, reached map[string]*endpoint) {
	if len(t.urls) == 0 {
		// The position is enough to continue, and an old state wastes memory.
		for _, e := range reached {
			e.lastState, e.pending = nil, nil
		}
		<-ctx.Done()
		return
	}
	st := w.o.Node.State()
	from := position{st.Cluster().ID, st.Delivered()}
	if from.after == (raftfsm.Cursor{}) {
		from = endPosition(st) // Webhooks were never used before, so earlier events are skipped.
	}
	endpoints := make([]*endpoint, len(t.urls))
	var wg sync.WaitGroup
	for i, u := range t.urls {
		e := newEndpoint(w, u, t.template(i), t.secret, from)
		if was := reached[u]; was != nil {
			e.position, e.lastState, e.pending = was.position, was.lastState, was.pending
		}
		endpoints[i] = e
		wg.Go(func() { e.run(ctx) })
	}
	w.replicatePosition(ctx, endpoints, st.Delivered(), from.after)
	wg.Wait()
	clear(reached)
	for _, e := range endpoints {
		reached[e.url] = e
	}
}

// replicatePosition periodically commits the position of the slowest endpoint, until ctx is done.
// kept is the position that is already committed. next is the starting position, which is committed
// immediately if it is after kept.
func (w *Webhooks) replicatePosition(ctx context.Context, endpoints []*endpoint, kept, next raftfsm.Cursor) {
	tick := time.NewTicker(replicateInterval)
	defer tick.Stop()
	for failing := false; ; next = slowestCursor(endpoints, time.Now()) {
		if next.Compare(kept) > 0 {
			err := w.o.CommitDelivered(ctx, next)
			switch {
			case err == nil:
				kept = next
			case !failing && ctx.Err() == nil:
				w.log.Warn(
					"failed to replicate the webhook delivery position; if the leader changes, some events may be repeated or skipped",
					"error",
					err,
				)
			}
			failing = err != nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// slowestCursor returns the cursor that all endpoints have reached, ignoring those that have been
// failing for too long. It returns zero if all are ignored.
func slowestCursor(endpoints []*endpoint, now time.Time) raftfsm.Cursor {
	var out raftfsm.Cursor
	for _, e := range endpoints {
		c, counts := e.progress(now)
		if counts && (out == raftfsm.Cursor{} || c.Compare(out) < 0) {
			out = c
		}
	}
	return out
}
