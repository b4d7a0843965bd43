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
	// postTimeout bounds one delivery, its answer included.
	postTimeout = 5 * time.Second
	// minBackoff is the wait after a delivery that failed; it doubles up to lastBackoff.
	minBackoff = time.Second
	maxBackoff = time.Minute
	// replicateInterval is how often the place is replicated while it moves.
	replicateInterval = time.Second
	// excludeFailingAfter is how long an endpoint that fails holds the replicated place back for all.
	excludeFailingAfter = 10 * time.Minute
)

// WebhookOptions are those of [Webhooks]. All are required.
type WebhookOptions struct {
	Node Node
	// Deliver replicates that every event up to a place was delivered: [raftfsm.State.Delivered].
	Deliver func(context.Context, raftfsm.Cursor) error
	Log     *slog.Logger
}

// Webhooks deliver the events of the replicated state from the node that leads, at least once.
type Webhooks struct {
	o      WebhookOptions
	log    *slog.Logger
	client *http.Client

	mu      sync.Mutex
	targets targets
	changed chan struct{} // closed when targets are set anew
}

// targets are where to deliver.
type targets struct {
	urls []string
	// templates are one for each URL, or none at all.
	templates []*Template
	secret    raftfsm.Secret
}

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

// NewWebhooks validates the options and starts nothing.
func NewWebhooks(o WebhookOptions) (*Webhooks, error) {
	if o.Node == nil || o.Deliver == nil || o.Log == nil {
		return nil, errors.New("webhooks: Node, Deliver and Log are required")
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 1, IdleConnTimeout: time.Minute,
	}
	return &Webhooks{o: o, log: o.Log.With("component", "webhooks"), changed: make(chan struct{}), client: &http.Client{
		Transport: transport,
		// A signed body is for the endpoint that was configured, and a moved one is the operator's to correct.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Set says where to deliver from now on: every URL gets every event, in order and at its own pace. Deliveries are signed
// with the secret, if there is one. Templates, one for each URL or none, make the bodies; nil is for the event itself. After an error nothing
// has changed.
func (w *Webhooks) Set(urls []string, secret raftfsm.Secret, templates ...*Template) error {
	if len(templates) > 0 && len(templates) != len(urls) {
		return fmt.Errorf("%d templates for %d URLs", len(templates), len(urls))
	}
	for i, text := range urls {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			// What it says is not repeated: a URL may hold a password.
			return fmt.Errorf("webhook %d: expected http://HOST/PATH or https://HOST/PATH", i+1)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	next := targets{slices.Clone(urls), slices.Clone(templates), secret}
	if next.equal(w.targets) {
		return nil // what is under way, and for how long an endpoint has failed, stays
	}
	w.targets = next
	close(w.changed)
	w.changed = make(chan struct{})
	return nil
}

func (w *Webhooks) currentTargets() (targets, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.targets, w.changed
}

// Duties deliver for one leadership, from the replicated place on, until ctx ends. They begin when this node has applied
// what was committed before, and with it how far the former leader came.
func (w *Webhooks) Duties(ctx context.Context, _ uint64) error {
	defer w.client.CloseIdleConnections()
	reached := map[string]*endpoint{} // by URL: what was set anew goes on where it was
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

// deliver serves the targets until ctx ends, and notes how far each has come.
func (w *Webhooks) deliver(ctx context.Context, t targets, reached map[string]*endpoint) {
	if len(t.urls) == 0 {
		for _, e := range reached { // the place is enough to go on from, and a former state takes memory
			e.lastState, e.pending = nil, nil
		}
		<-ctx.Done()
		return
	}
	st := w.o.Node.State()
	from := position{st.Cluster().ID, st.Delivered()}
	if from.after == (raftfsm.Cursor{}) {
		from = endPosition(st) // never used: what has been before is nobody's business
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

// replicatePosition replicates how far all endpoints have come, until ctx ends: first where they begin, if that was not kept before.
func (w *Webhooks) replicatePosition(ctx context.Context, endpoints []*endpoint, kept, next raftfsm.Cursor) {
	tick := time.NewTicker(replicateInterval)
	defer tick.Stop()
	for failing := false; ; next = slowestCursor(endpoints, time.Now()) {
		if next.Compare(kept) > 0 {
			err := w.o.Deliver(ctx, next)
			switch {
			case err == nil:
				kept = next
			case !failing && ctx.Err() == nil:
				w.log.Warn("failed to replicate the webhook delivery position; if the leader changes, some events may be repeated or skipped",
					"error", err)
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

// slowestCursor is the place that every endpoint has reached, but for those that have failed for too long; zero where that is all.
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
