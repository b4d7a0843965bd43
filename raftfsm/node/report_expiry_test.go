package node

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func report(m *member, base uint64, down ...string) *raftlogv1.Command {
	r := &raftlogv1.Report{Node: string(m.server.self), Base: base}
	for _, name := range down {
		master, _ := m.State().Master(name)
		r.Down = append(r.Down, &raftlogv1.Verdict{
			Master: name, Instance: master.Address.Proto(), Generation: master.Generation, Cause: raftfsm.CauseTimeout,
		})
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_Report{Report: r}}
}

func votes(m *member, name string) int {
	master, _ := m.State().Master(name)
	return len(master.Votes)
}

func TestReportsExpireUnlessRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		h.converge()
		a, b := h.others(l)[0], h.others(l)[1]
		base := func(m *member) uint64 { n, _ := m.State().Node(string(m.server.self)); return n.ReportBase }
		h.mustPropose(a, report(a, base(a), "m"))
		h.mustPropose(b, report(b, base(b), "m"))
		h.converge()
		time.Sleep(time.Minute)
		if n := votes(l, "m"); n != 2 {
			t.Fatalf("%d votes after a minute of renewals, want 2", n)
		}
		if r := l.Renewals(); len(r) != 3 || time.Since(r[string(a.server.self)].At) > renewInterval ||
			r[string(a.server.self)].Base != base(a) {
			t.Errorf("renewals %+v; want three, with a recent one for this node", r)
		}
		if a.Renewals() != nil {
			t.Error("a follower returns renewals, want nil")
		}
		h.isolate(b, true)
		time.Sleep(reportTTL - renewInterval - 100*time.Millisecond)
		if n := votes(l, "m"); n != 2 {
			t.Errorf("got %d votes before the expiry; want 2", n)
		}
		time.Sleep(renewInterval + expiryCheckInterval + 200*time.Millisecond)
		if n := votes(l, "m"); n != 1 {
			t.Errorf("got %d votes, want only the reachable node's", n)
		}
		if term := l.leader.slot.get().term; expiredIn(t, l) != term {
			t.Errorf("reports were expired in term %d; want %d, so that a later leader refuses the entry",
				expiredIn(t, l), term)
		}
		h.isolate(b, false)
		h.eventually("the reconnected node sees that its report has expired", func() bool { return votes(b, "m") == 1 })
	})
}

// If the leader is slow, a report can be committed after the call that proposed it has timed out.
func TestReportThatIsCommittedLateGetsItsFullLifetime(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		h.converge()
		time.Sleep(2 * reportTTL)
		follower := h.others(l)[0]
		_, data, err := follower.server.encode(report(follower, 0, "m"))
		if err != nil {
			t.Fatal(err)
		}
		h.isolate(follower, true)
		if _, err := l.server.commit(t.Context(), l.server.raft.Load(), data); err != nil {
			t.Fatal(err)
		}
		time.Sleep(reportTTL - expiryCheckInterval)
		if n := votes(l, "m"); n != 1 {
			t.Errorf("got %d votes before the end of their lifetime; want 1", n)
		}
		time.Sleep(4 * expiryCheckInterval)
		if n := votes(l, "m"); n != 0 {
			t.Errorf("got %d votes of a silent node after their lifetime; want 0", n)
		}
	})
}

// expiredIn returns the term that the last expiry of reports is bound to; 0 for none.
func expiredIn(t *testing.T, m *member) (term uint64) {
	t.Helper()
	last, err := m.stores.logs.LastIndex()
	for i := uint64(1); i <= last && err == nil; i++ {
		var entry raft.Log
		if err = m.stores.logs.GetLog(i, &entry); err != nil || entry.Type != raft.LogCommand {
			continue
		}
		var c *raftlogv1.Command
		if c, err = raftfsm.Decode(entry.Data); err == nil && c.GetExpireReports() != nil {
			term = c.GetHeader().GetTerm()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return term
}

// A node that knows its verdicts only from the log does not renew them, so they expire. This also
// applies to the leader.
func TestReportsWithoutEvidenceAreNotRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		h.converge()
		a := h.others(l)[0]
		h.mustPropose(a, report(a, 0, "m"))
		h.mustPropose(l, report(l, 0, "m"))
		h.converge()
		a.blind.Store(true)
		l.blind.Store(true)
		time.Sleep(reportTTL + renewInterval + expiryCheckInterval)
		if n := votes(l, "m"); n != 0 {
			t.Errorf("%d votes without evidence, want none", n)
		}
	})
}

// A new leader restarts every node's expiry timer, and the nodes renew their reports immediately.
func TestNewLeaderRestartsReportExpiry(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		h.converge()
		a := h.others(l)[0]
		h.mustPropose(a, report(a, 0, "m"))
		h.mustPropose(l, report(l, 0, "m"))
		h.converge()
		h.isolate(l, true)
		next := h.leader(h.others(l)...)
		time.Sleep(50 * time.Millisecond)
		if r, ok := next.Renewals()[string(a.server.self)]; !ok || time.Since(r.At) > 100*time.Millisecond {
			t.Errorf("reports were not renewed immediately with the new leader: %+v", r)
		}
		time.Sleep(reportTTL - 200*time.Millisecond)
		if n := votes(next, "m"); n != 2 {
			t.Errorf("got %d votes, want all until the unreachable node's reports expire under the new leader", n)
		}
		time.Sleep(10 * time.Second)
		if n := votes(next, "m"); n != 1 {
			t.Errorf("got %d votes, want only the reachable node's", n)
		}
		h.isolate(l, false)
	})
}
