package diagnosis

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// countingInspector returns the same result for every instance, and refuses one command.
type countingInspector struct {
	mu                     sync.Mutex
	finds                  doctor.Instance
	visits, full, refusals int
}

func (c *countingInspector) CheckUp(
	_ context.Context,
	_ *raftfsm.Master,
	a raftfsm.Addr,
	v CheckOptions,
) doctor.Instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.visits++
	if v.Scope == Everything {
		c.full++
	}
	if _, skipped := v.Refused["SLOWLOG"]; !skipped && v.Refused != nil {
		c.refusals++
		v.Refused["SLOWLOG"] = redisconn.ReplyError{}
	}
	found := c.finds
	found.Addr = a
	return found
}

func (c *countingInspector) find(in doctor.Instance) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finds = in
}

// leading runs a test in virtual time, on a leader that runs its background examinations.
func leading(t *testing.T, play func(t *testing.T, h harness, c *countingInspector)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &countingInspector{}
		h := newHarness(t, c)
		go func() { _ = h.service.Duties(t.Context(), 1) }()
		play(t, h, c)
	})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// has reports whether a status has a finding.
func (h harness) has(t *testing.T, code string) bool {
	t.Helper()
	s, err := sentinelv1.NewClusterServiceClient(h.conn).GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(s.GetVerdict().GetFindings(), func(f *sentinelv1.Finding) bool {
		return f.GetCode() == code
	})
}

func TestLeaderExaminesInstancesInTheBackground(t *testing.T) {
	leading(t, func(t *testing.T, h harness, c *countingInspector) {
		if !h.has(t, "not_examined") {
			t.Error("a new leader does not report not_examined")
		}
		pass(time.Second)
		if h.has(t, "not_examined") {
			t.Error("the instances were not examined in the first second")
		}
		denies := doctor.Instance{Denied: []string{"config rewrite"}}
		c.find(denies)
		if pass(fullCheckInterval); !h.has(t, "command_denied") || c.full != 4 {
			t.Errorf("after %d examinations of instances: want 4, and command_denied", c.full)
		}
		c.find(doctor.Instance{})
		if pass(checkInterval); h.has(t, "command_denied") {
			t.Error("command_denied is still reported after the problem was fixed")
		}
		c.find(denies)
		if _, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{}); err != nil {
			t.Fatal(err)
		}
		if pass(time.Second); !h.has(t, "command_denied") {
			t.Error("the status is missing command_denied, which Diagnose has found")
		}
	})
}

func TestLastingDisagreementIsReported(t *testing.T) {
	leading(t, func(t *testing.T, h harness, _ *countingInspector) {
		if pass(time.Second); h.has(t, "misses_instance") {
			t.Error("misses_instance is reported after a single examination")
		}
		if pass(confirmAfter); !h.has(t, "misses_instance") {
			t.Error("misses_instance is not reported after the second examination")
		}
	})
}

// When a master hangs, one node's probe times out before the probes of the other nodes do.
func TestBriefDisagreementIsNotReported(t *testing.T) {
	var d disagreements
	found := []doctor.Finding{{Code: "misses_instance", Subject: doctor.Subject{Node: "a"}}}
	now := time.Now()
	for range 2 {
		if got, withheld := d.confirm(found, now); len(got) != 0 || !withheld {
			t.Errorf("got %v, withheld %v; want the finding withheld", got, withheld)
		}
		if _, withheld := d.confirm(nil, now.Add(confirmAfter)); withheld {
			t.Error("a finding is withheld although the nodes agree")
		}
		now = now.Add(time.Minute)
	}
}

func TestDeniedCommandIsRetriedOnlyWithNewCredentials(t *testing.T) {
	leading(t, func(t *testing.T, h harness, c *countingInspector) {
		if pass(10 * time.Minute); c.refusals != 2 {
			t.Errorf("got %d denied commands; want 2, one per instance", c.refusals)
		}
		h.node.MustCommit(t, &raftlogv1.Command{
			Op: &raftlogv1.Command_Set{
				Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{{Name: "auth-user", Value: "other"}}},
			},
		})
		if pass(10 * time.Minute); c.refusals != 4 {
			t.Errorf("got %d denied commands; want 4, one per instance and user", c.refusals)
		}
	})
}

func TestBackgroundChecksAreRateLimited(t *testing.T) {
	leading(t, func(t *testing.T, h harness, c *countingInspector) {
		for i := range 998 {
			h.node.MustCommit(t, monitor(fmt.Sprint("master-", i), fmt.Sprint("10.2.", i/250, ".", i%250+1)))
		}
		if pass(21 * time.Second); c.visits > 21*(maxChecksPerSecond+1) || h.has(t, "not_examined") {
			t.Errorf("got %d visits in 21 s; want %d a second, and all 1000 instances among them", c.visits,
				maxChecksPerSecond)
		}
		h.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		if pass(time.Second); len(h.service.cache.groups) != 998 {
			t.Error("a removed master is still in the cache")
		}
	})
}

// Even if a round of checks takes minutes, a group with new symptoms is examined in the next
// second.
func TestGroupWithNewSymptomsIsCheckedFirst(t *testing.T) {
	tier.Extended(t)
	synctest.Test(t, func(t *testing.T) {
		c := &countingInspector{}
		fleet := lateSymptom{at: "10.2.39.249:6379", since: time.Now().Add(5500 * time.Millisecond)}
		h := serve(t, newTestNode(t, "a", api.RoleLeader), fleet, c)
		go func() { _ = h.service.Duties(t.Context(), 1) }()
		for i := range 10_000 {
			h.node.MustCommit(t, monitor(fmt.Sprint("master-", i), fmt.Sprint("10.2.", i/250, ".", i%250+1)))
		}
		pass(5 * time.Second)
		visits := c.visits
		c.find(doctor.Instance{AtMaxClients: true})
		pass(time.Second)
		m, _ := h.node.State().Master("master-9998")
		found := h.service.CachedFindings([]*raftfsm.Master{m})
		if !slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.Code == "max_clients" }) ||
			c.visits-visits > maxChecksPerSecond+1 {
			t.Errorf("got %+v after %d visits; want max_clients, within the rate limit", found, c.visits-visits)
		}
	})
}

// lateSymptom is a fleet in which one instance rejects connections from a given time on.
type lateSymptom struct {
	fakeFleet
	at    string
	since time.Time
}

func (f lateSymptom) Observe(a raftfsm.Addr) (api.Observation, bool) {
	if time.Now().Before(f.since) || a.String() != f.at {
		return api.Observation{}, false
	}
	before, after := &detector.Info{}, &detector.Info{}
	after.Clients.Errors[detector.RejectedConnections] = 1
	return api.Observation{Symptoms: new(detector.Symptoms).Next(before, after, f.since)}, true
}

func TestConnectionIsNotBorrowedOneVoteShortOfQuorum(t *testing.T) {
	n := newTestNode(t, "a", api.RoleLeader)
	st := n.State()
	m, _ := st.Master("m")
	if !mayBorrow(st, m, m.Address) || mayBorrow(st, m, m.Replicas()[0].Addr) {
		t.Error("want the connection of the master borrowed, and not that of the replica")
	}
	voted, single := *m, *m
	voted.Votes = []raftfsm.Vote{{Node: "b-1", Instance: m.Address, Cause: raftfsm.CauseError}}
	single.Options.Quorum = 1
	if mayBorrow(st, &voted, m.Address) || mayBorrow(st, &single, m.Address) {
		t.Error("the connection is borrowed although one more vote would start a failover")
	}
}

// Sentinels that return to a group are recorded once, and again only after they were gone.
func TestSentinelsAreRecordedOnce(t *testing.T) {
	leading(t, func(t *testing.T, h harness, c *countingInspector) {
		before := len(h.node.Log())
		for _, step := range []struct {
			who    string
			events int
		}{{"", 0}, {"10.0.0.8:26379", 1}, {"10.0.0.8:26379", 1}, {"", 1}, {"10.0.0.9:26379", 2}} {
			var in doctor.Instance
			if step.who != "" {
				in.Sentinels = []doctor.Sentinel{{Description: step.who}}
			}
			c.find(in)
			pass(checkInterval)
			got := h.node.Log()[before:]
			if len(got) != step.events || step.who != "" && got[step.events-1].GetCorrect().GetDetail() != step.who ||
				h.has(t, "sentinels_active") != (step.who != "") {
				t.Errorf("after %q: got %v; want %d events, and a finding while there are Sentinels", step.who,
					got, step.events)
			}
		}
	})
}
