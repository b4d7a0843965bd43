package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// webhookHarness runs Webhooks and their endpoints in virtual time. Its events are changes of a
// master "m", each with a number.
type webhookHarness struct {
	t     *testing.T
	node  *testNode
	log   *logBuffer
	began time.Time
	// answers returns each host's HTTP status, where 0 means a timeout. The default is 200.
	answers map[string]func() int
	// commitErr is the result of replicating the position.
	commitErr error

	mu       sync.Mutex
	got      map[string][]string // "<seconds> <number>" of the accepted events, by host.
	switches []message           // The accepted switch events.
	kept     []string            // "<seconds> <number>" of each replicated position. 0 is before all changes.
}

func withWebhooks(t *testing.T, test func(t *testing.T, c *webhookHarness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &webhookHarness{
			t: t, node: newTestNode(t, "c1"), log: &logBuffer{}, began: time.Now(), answers: map[string]func() int{},
			got: map[string][]string{},
		}
		c.node.commitAs(self, monitor("m", 1))
		test(t, c)
	})
}

// lead starts a term of leadership. The returned function ends it.
func (c *webhookHarness) lead(hosts ...string) func() {
	c.t.Helper()
	_, stop := c.leadWith(hosts...)
	return stop
}

func (c *webhookHarness) leadWith(hosts ...string) (*Webhooks, func()) {
	c.t.Helper()
	w, err := NewWebhooks(WebhookOptions{Node: c.node, CommitDelivered: c.deliver, Log: c.log.logger()})
	if err != nil {
		c.t.Fatal(err)
	}
	c.set(w, hosts...)
	w.client.Transport = c
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.Duties(ctx, 1) }()
	synctest.Wait()
	return w, func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Error(err)
		}
	}
}

func (c *webhookHarness) set(w *Webhooks, hosts ...string) {
	c.t.Helper()
	urls := make([]string, len(hosts))
	for i, h := range hosts {
		urls[i] = "http://" + h + "/hook?token=hidden"
	}
	if err := w.Set(urls, raftfsm.NewSecret("secret")); err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
}

func (c *webhookHarness) answer(host string, how func() int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers[host] = how
}

func (c *webhookHarness) deliver(_ context.Context, at raftfsm.Cursor) error {
	c.mu.Lock()
	err := c.commitErr
	c.mu.Unlock()
	if err != nil {
		return err
	}
	number := "0"
	events, _ := c.node.State().EventsSince(before(at))
	for e := range events {
		if e.Cursor == at {
			number = numberOf(e.Detail)
		}
	}
	c.node.commitAs(self, &raftlogv1.Command{Op: &raftlogv1.Command_Delivered{
		Delivered: &raftlogv1.Delivered{Index: at.Index, Ordinal: at.Ordinal},
	}})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kept = append(c.kept, fmt.Sprintf("%.0f %s", time.Since(c.began).Seconds(), number))
	return nil
}

// before returns the cursor just before an event.
func before(c raftfsm.Cursor) raftfsm.Cursor {
	if c.Ordinal > 0 {
		return raftfsm.Cursor{Index: c.Index, Ordinal: c.Ordinal - 1}
	}
	return raftfsm.Cursor{Index: c.Index - 1, Ordinal: math.MaxUint32 - 1}
}

// numberOf is the number of a change.
func numberOf(detail string) string { return detail[strings.LastIndexByte(detail, ' ')+1:] }

// RoundTrip implements [http.RoundTripper].
func (c *webhookHarness) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	status := http.StatusOK
	c.mu.Lock()
	answer := c.answers[req.URL.Host]
	c.mu.Unlock()
	if answer != nil {
		status = answer()
	}
	if status == 0 {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	var m message
	if err := json.Unmarshal(body, &m); err != nil {
		return nil, err
	}
	if status/100 == 2 {
		c.mu.Lock()
		defer c.mu.Unlock()
		what := numberOf(m.Detail)
		if m.Kind == raftfsm.EventSwitch {
			what = m.Payload
			c.switches = append(c.switches, m)
		}
		c.got[req.URL.Host] = append(c.got[req.URL.Host], fmt.Sprintf("%.0f %s", time.Since(c.began).Seconds(), what))
	}
	return &http.Response{StatusCode: status, Body: http.NoBody, Request: req}, nil
}

func (c *webhookHarness) expect(host string, want ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.got[host], want) {
		c.t.Errorf("%s received\n%s\nwant\n%s", host, strings.Join(c.got[host], "\n"), strings.Join(want, "\n"))
	}
}

func (c *webhookHarness) expectCommitted(want ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.kept, want) {
		c.t.Errorf("committed positions\n%s\nwant\n%s", strings.Join(c.kept, "\n"), strings.Join(want, "\n"))
	}
}

func (c *webhookHarness) change(n int) {
	c.t.Helper()
	c.node.commitAs(self, set("m", fmt.Sprint("failover-timeout ", n)))
}

// numbers returns the numbers of the events that a host accepted, in order.
func (c *webhookHarness) numbers(host string) string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]string, len(c.got[host]))
	for i, line := range c.got[host] {
		_, out[i], _ = strings.Cut(line, " ")
	}
	return strings.Join(out, " ")
}
