package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The HTTP headers of a delivery.
const (
	headerSignature = "Sentineld-Signature"
	headerEventID   = "Sentineld-Event-Id"
)

// timeFormat is the format of times in a message.
const timeFormat = "2006-01-02T15:04:05.000Z07:00"

// templateErrorLogInterval is the minimum time between log lines about a failing template, which
// may fail for every event.
const templateErrorLogInterval = time.Minute

// maxResponseBytes limits how much of a response body is drained. A connection can be reused only
// if the whole body was read.
const maxResponseBytes = 64 << 10

// endpoint delivers events to one URL, in order.
type endpoint struct {
	node   Node
	url    string
	secret raftfsm.Secret
	// template renders the request bodies. If it is nil, the body is the event as JSON.
	template *Template
	client   *http.Client
	log      *slog.Logger

	// templateErrorLoggedAt is when a template failure was last logged.
	templateErrorLoggedAt time.Time
	// lastState is the state that was read last, and pending holds its undelivered events.
	lastState *raftfsm.State
	pending   []raftfsm.Event

	mu       sync.Mutex
	position position
	// failingSince is when deliveries began to fail. It is zero while they succeed.
	failingSince time.Time
	// excluded is true if deliveries have failed for so long that the replicated position no longer
	// waits for this endpoint.
	excluded bool
}

// newEndpoint returns the delivery state for the webhook URL target, positioned at from. Nothing is
// sent until run is called. The endpoint logs only the URL's host, because the rest may be secret.
func newEndpoint(w *Webhooks, target string, body *Template, secret raftfsm.Secret, from position) *endpoint {
	host := ""
	if u, err := url.Parse(target); err == nil {
		host = u.Host // The rest of the URL may be secret.
	}
	return &endpoint{
		node: w.o.Node, url: target, template: body, secret: secret, client: w.client,
		log: w.log.With("endpoint", host), position: from,
	}
}

// progress returns the cursor up to which events were delivered. counts reports whether this cursor
// may hold back the replicated delivery position. It is false once the endpoint has been failing
// for excludeFailingAfter; progress logs a warning when that first happens.
func (e *endpoint) progress(now time.Time) (c raftfsm.Cursor, counts bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	excluded := !e.failingSince.IsZero() && now.Sub(e.failingSince) >= excludeFailingAfter
	if excluded && !e.excluded {
		e.log.Warn(
			"webhook has been failing for too long; if the leader changes, it will miss the events already delivered to the other webhooks",
			"limit",
			excludeFailingAfter,
			"after_index",
			e.position.after.Index,
		)
	}
	e.excluded = excluded
	return e.position.after, !excluded
}

// run delivers events until ctx is done, and retries failures with exponential backoff.
func (e *endpoint) run(ctx context.Context) {
	failures := 0
	for {
		changed := e.node.Changed()
		took, err := e.deliver(ctx, e.node.State())
		if ctx.Err() != nil {
			return
		}
		if took {
			failures = 0
		}
		var again <-chan time.Time
		if err != nil {
			failures++
			wait := backoff.Policy{First: minBackoff, Max: maxBackoff}.Delay(failures)
			e.recordFailure(err, wait)
			changed, again = nil, time.After(wait)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// deliver posts the pending events and then the new events of st, and stops at the first failure.
// took reports whether it delivered any. If st belongs to another cluster, deliver drops the
// pending events and skips all events of st.
func (e *endpoint) deliver(ctx context.Context, st *raftfsm.State) (took bool, err error) {
	// Only this goroutine changes the position, so no lock is needed.
	if !e.position.belongsTo(st) {
		e.lastState, e.pending = st, nil
		e.advance(endPosition(st), false)
		return false, nil
	}
	for {
		for ; len(e.pending) > 0; e.pending = e.pending[1:] {
			if err := e.post(ctx, st, e.pending[0]); err != nil {
				return took, err
			}
			e.advance(position{e.position.cluster, e.pending[0].Cursor}, true)
			took = true
		}
		e.pending = nil // Release the backing array.
		if e.lastState == st {
			return took, nil
		}
		events, complete := api.EventsAfter(e.lastState, st, e.position.after)
		if !complete {
			e.log.Error("events were lost because they were compacted before delivery to the webhook", "after_index",
				e.position.after.Index,
				"after_ordinal", e.position.after.Ordinal, "index", st.Index())
		}
		e.lastState, e.pending = st, slices.Collect(events)
	}
}

// advance records that the endpoint is done with the events up to p. delivered is false if the
// events were skipped. If it is true, a series of failures ends and the recovery is logged.
func (e *endpoint) advance(p position, delivered bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.position = p
	if delivered && !e.failingSince.IsZero() {
		e.log.Info("webhook delivery recovered", "failed_for", time.Since(e.failingSince))
		e.failingSince = time.Time{}
	}
}

// recordFailure logs a failed delivery. The first failure of a series sets failingSince and is a
// warning; later ones are logged at debug level. wait is only logged.
func (e *endpoint) recordFailure(err error, wait time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failingSince.IsZero() {
		e.failingSince = time.Now()
		e.log.Warn("webhook delivery failed; retrying", "error", err, "delay", wait)
		return
	}
	e.log.Debug("webhook delivery failed; retrying", "error", err, "delay", wait)
}

// post makes one attempt to send an event, and returns an error unless the response is 2xx. If the
// template fails or produces nothing, post returns nil without sending.
func (e *endpoint) post(ctx context.Context, st *raftfsm.State, ev raftfsm.Event) error {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	m := messageOf(st, ev)
	body, err := e.body(m)
	if err != nil || len(body) == 0 {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(body))
	if err != nil {
		return errors.New("invalid webhook URL")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "sentineld")
	req.Header.Set(headerEventID, m.ID)
	if !e.secret.IsZero() {
		req.Header.Set(headerSignature, sign(e.secret, time.Now(), body))
	}
	resp, err := e.client.Do(req)
	if err != nil {
		if inner, ok := errors.AsType[*url.Error](err); ok {
			err = inner.Err // Remove the URL, which may be secret.
		}
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	// Drain the body so that the connection can be reused.
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("the endpoint returned HTTP %d; expected 2xx", resp.StatusCode)
	}
	return nil
}

// body returns the request body for an event. It is empty if the template produces nothing or
// fails. A template failure is logged, not returned.
func (e *endpoint) body(m message) ([]byte, error) {
	if e.template == nil {
		return json.Marshal(m)
	}
	body, err := e.template.body(m)
	if err != nil { // A retry would fail in the same way, so the event is skipped.
		if now := time.Now(); e.templateErrorLoggedAt.IsZero() ||
			now.Sub(e.templateErrorLoggedAt) >= templateErrorLogInterval {
			e.templateErrorLoggedAt = now
			e.log.Error(
				"event not delivered because the webhook template failed; further failures within a minute are not logged",
				"error",
				err,
				"event_id",
				m.ID,
				"kind",
				m.Kind,
			)
		}
		return nil, nil
	}
	return body, nil
}

// sign returns the signature header: a timestamp, and an HMAC-SHA256 of the timestamp and the body.
func sign(secret raftfsm.Secret, at time.Time, body []byte) string {
	t := strconv.FormatInt(at.Unix(), 10)
	mac := hmac.New(sha256.New, []byte(secret.Reveal()))
	mac.Write([]byte(t + "."))
	mac.Write(body)
	return "t=" + t + ",v1=" + hex.EncodeToString(mac.Sum(nil))
}

// message is the body of a delivery. Every key is always present, and is empty or 0 if it does not
// apply to the event.
type message struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	Kind    string `json:"kind"`
	At      string `json:"at"`
	Master  string `json:"master"`
	// Instance is the instance that the event is about, and Role is its role.
	Instance string `json:"instance"`
	Role     string `json:"role"`
	From     string `json:"from"`
	To       string `json:"to"`
	Epoch    uint64 `json:"epoch"`
	Cause    string `json:"cause"`
	// Node names the node that the event is about, and Actor the user or node that caused it.
	Node   string `json:"node"`
	Actor  string `json:"actor"`
	Detail string `json:"detail"`
	// Payload is the message that a Redis Sentinel would publish.
	Payload string `json:"payload"`
}

// messageOf converts an event into a webhook message, with the addresses that clients were given.
func messageOf(st *raftfsm.State, e raftfsm.Event) message {
	e = e.Announced()
	m := message{
		ID: fmt.Sprintf("%s-%d-%d", st.Cluster().ID, e.Index, e.Ordinal), Cluster: st.Cluster().Name, Kind: e.Kind,
		At:     time.UnixMilli(e.AtMs).UTC().Format(timeFormat),
		Master: e.Master, Instance: e.Instance.String(), From: e.From.String(), To: e.To.String(), Epoch: e.Epoch,
		Node: st.NodeName(e.Node), Actor: cmp.Or(e.By, st.NodeName(e.Actor)), Detail: e.Detail, Payload: api.Payload(e),
	}
	switch {
	case e.Instance.IsZero() || e.Master == "":
	case e.Role == raftfsm.RoleReplica:
		m.Role = "replica"
	default:
		m.Role = raftfsm.RoleName(e.Role)
	}
	if e.Cause != 0 {
		m.Cause = raftfsm.CauseName(e.Cause)
	}
	return m
}
