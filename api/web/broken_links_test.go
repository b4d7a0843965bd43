package web

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const firstMaster, secondMaster = "10.0.0.1:6379", "10.0.0.2:6379"

// linkTest is a node that monitors the masters m and other.
type linkTest struct {
	server   *Server
	fleet    fakeFleet
	reaching []string
	queries  int
}

func newLinkTest(t *testing.T, proxies ...proxy.Status) *linkTest {
	t.Helper()
	n := newTestNode(t)
	n.monitor(t, "m", firstMaster)
	n.monitor(t, "other", secondMaster)
	n.SetVoters("a-1", "b-1", "c-1")
	l := &linkTest{fleet: fakeFleet{}, reaching: []string{"b-1", "c-1"}}
	o := options(t, n, l.fleet)
	o.Proxies = func() []proxy.Status { return proxies }
	o.VotersReaching = func(context.Context, raftfsm.Addr, []string) []string {
		l.queries++
		return l.reaching
	}
	l.server = newServer(t, o)
	return l
}

func (l *linkTest) want(t *testing.T, query string, code int) {
	t.Helper()
	for _, path := range []string{"/readyz", "/proxyz"} {
		if w := ask(l.server, http.MethodGet, path+query); w.Code != code {
			t.Errorf("%s%s: got %d %q; want %d", path, query, w.Code, w.Body, code)
		}
	}
}

func proxyTo(name, to string) proxy.Status {
	return proxy.Status{Name: name, To: to, HasTarget: true}
}

func unansweredFor(d time.Duration) api.Observation {
	return api.Observation{Connected: true, LastPingSent: time.Now().Add(-d), LastAnyReply: time.Now().Add(-d)}
}

func TestBrokenLinkFailsHealthChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		up, lost := alive(raftfsm.RoleMaster, 0), unansweredFor(6*time.Second)
		redialing := api.Observation{LatestCause: raftfsm.CauseTimeout, LastPingSent: time.Now()}
		busy := api.Observation{
			Connected: true, LatestCause: raftfsm.CauseError, Refusal: detector.ReplyBusy, LastAnyReply: time.Now(),
		}
		shared := []proxy.Status{
			proxyTo("m", proxy.Replicas), proxyTo("m", proxy.Master), proxyTo("other", proxy.Master),
		}
		for _, c := range []struct {
			name            string
			m, other        api.Observation
			proxies         []proxy.Status
			node, perMaster int
		}{
			{"reachable", up, up, shared, 200, 200},
			{"slow", unansweredFor(4 * time.Second), up, shared[:2], 200, 200},
			{"busy", busy, up, shared[:2], 200, 200},
			{"the only master", lost, up, shared[:2], 503, 503},
			{"redialing", redialing, up, shared[:2], 503, 503},
			{"one of two masters", lost, up, shared, 200, 503},
			{"both masters", lost, lost, shared, 503, 503},
			{"the other master", up, lost, shared, 200, 200},
			{"only replicas", lost, up, shared[:1], 200, 200},
			{"no proxy for the master", up, up, shared[2:], 200, 503},
		} {
			t.Log(c.name)
			l := newLinkTest(t, c.proxies...)
			l.fleet[firstMaster], l.fleet[secondMaster] = c.m, c.other
			l.want(t, "", c.node)
			l.want(t, "?master=m", c.perMaster)
			l.want(t, "?master=m&master=other", 503)
			l.want(t, "?master=cache-50%", 503)
			l.want(t, "?master=a;b", 503)
		}
	})
}

func TestBrokenLinkNeedsAMajorityAndLastsUntilTheMasterReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLinkTest(t, proxyTo("m", proxy.Master))
		majority := l.reaching
		l.fleet[firstMaster], l.reaching = unansweredFor(time.Minute), majority[:1]
		l.want(t, "", 200)
		for _, l.reaching = range [][]string{majority, nil} {
			time.Sleep(voterQueryInterval)
			l.want(t, "", 503)
		}
		l.fleet[firstMaster] = alive(raftfsm.RoleMaster, 0)
		l.want(t, "", 200)
		if l.queries != 2 {
			t.Errorf("got %d queries; want 2", l.queries)
		}
		l.fleet[firstMaster] = unansweredFor(6 * time.Second) // This time, the master is dead.
		l.want(t, "", 200)
	})
}
