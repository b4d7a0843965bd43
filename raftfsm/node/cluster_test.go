package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// inBubble runs f with three voters in virtual time, and stops them.
func inBubble(t *testing.T, f func(t *testing.T, h *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, 3)
		defer h.close()
		h.leader()
		h.eventually("the feature level has risen", func() bool { return h.level() == raftfsm.Level })
		h.converge()
		f(t, h)
	})
}

func TestProposeFromEveryNode(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		for i, m := range h.members {
			name := fmt.Sprintf("m%d", i)
			res := h.mustPropose(m, monitor(name, 100+i))
			if !res.Changed || res.Term == 0 || res.Index == 0 {
				t.Errorf("n%d: incomplete result %+v; want a change with its term and index", m.number, res)
			}
			if _, ok := m.State().Master(name); !ok || m.State().Index() < res.Index {
				t.Errorf("n%d: its own state does not include the index that Propose returned; want index at least %v",
					m.number, res.Index)
			}
		}
		m := h.members[0]
		res, err := m.Propose(t.Context(), monitor("m0", 200))
		if err != nil || res.Code != raftfsm.DuplicateName {
			t.Errorf("a refused command: %+v, %v; want DuplicateName and no error", res, err)
		}
		if _, err := m.Propose(t.Context(), &raftlogv1.Command{}); err == nil {
			t.Error("an empty command was accepted")
		}
		c := monitor("new", 201)
		c.Header = &raftlogv1.Header{Level: raftfsm.Level + 1}
		before := m.State().Index()
		if _, err := m.Propose(t.Context(), c); err == nil || m.State().Index() != before {
			t.Errorf("a command above the cluster's level: error %v, index %d → %d; want an error and index %v", err,
				before, m.State().Index(), before)
		}
	})
}

// A call to an unresponsive leader is aborted when another leader is elected, before its own
// timeout.
func TestCallToAnUnresponsiveLeaderAbortsOnReelection(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		f := h.others(l)[0]
		l.hangs.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		got := make(chan error, 1)
		go func() {
			_, err := f.Propose(ctx, monitor("m", 1))
			got <- err
		}()
		synctest.Wait()
		h.isolate(l, true)
		h.eventually("the call returns", func() bool { return len(got) > 0 })
		if err := <-got; !errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("propose: %v; want %v", err, ErrUnknownOutcome)
		}
		l.hangs.Store(false)
		h.isolate(l, false)
	})
}

// Followers learn of a commit immediately, not with the next entry or at CommitTimeout.
func TestFollowersLearnOfCommitsImmediately(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		time.Sleep(time.Second)
		l := h.leader()
		last := l.State().Index()
		begun := time.Now()
		var g sync.WaitGroup
		for i := range 4 { // together, so that a commit and the next entry may cross
			g.Go(func() { h.mustPropose(l, monitor(fmt.Sprintf("m%d", i), 100+i)) })
		}
		g.Wait()
		synctest.Wait()
		for _, f := range h.others(l) {
			if f.State().MasterCount() != 4 {
				t.Errorf("n%d knows %d of 4 masters after %v; want 4", f.number, f.State().MasterCount(),
					time.Since(begun))
			}
		}
		for _, f := range h.others(l) {
			h.mustPropose(f, monitor(fmt.Sprintf("f%d", f.number), 200+f.number))
			synctest.Wait()
			if _, err := f.Read(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(begun); took > 10*time.Millisecond {
			t.Errorf("reads on followers took %v: they wait for CommitTimeout; want at most %v", took,
				10*time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		if n := l.State().Index() - last; n != 6 {
			t.Errorf("6 commands made %d entries; want 6", n)
		}
	})
}

func TestPartitionedLeaderRefusesReadsAndProposals(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		old := h.leader()
		term := old.leader.slot.get().term
		h.isolate(old, true)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if s, err := old.Read(ctx); err == nil {
			t.Errorf("an isolated leader served a linearizable read at index %d; want an error", s.Index())
		}
		if err := old.Verify(t.Context(), term); err == nil {
			t.Error("an isolated leader was verified")
		}
		next := h.leader(h.others(old)...)
		h.mustPropose(next, monitor("m", 100))
		if _, err := old.Propose(t.Context(), monitor("n", 101)); !errors.Is(err, ErrNoLeader) &&
			!errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("proposal on an isolated node: %v", err)
		}
		if s, age, err := old.Local(); err != nil || s.MasterCount() != 0 || age == 0 {
			t.Errorf("local read on an isolated node: %v old, %v; want an old state without masters, and no error", age,
				err)
		}
		h.isolate(old, false)
		h.eventually("the old leader has caught up", func() bool { return old.State().MasterCount() == 1 })
		if err := old.Verify(t.Context(), term); !errors.Is(err, ErrNotLeader) {
			t.Errorf("verify of a past term: %v; want %v", err, ErrNotLeader)
		}
	})
}

// Every read shows what any earlier read or write has shown, on all nodes and while links fail.
func TestLinearizableReadsAreNeverStale(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		var written atomic.Uint64
		ctx, cancel := context.WithCancel(t.Context())
		var g sync.WaitGroup
		g.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				m := h.members[i%3]
				res, err := m.Propose(ctx, monitor(fmt.Sprintf("m%d", i), 1000+i))
				if err == nil && res.Index > written.Load() {
					written.Store(res.Index)
				}
				time.Sleep(3 * time.Millisecond)
			}
		})
		var reads atomic.Int64
		for i := range 3 {
			m := h.members[i]
			g.Go(func() {
				for ctx.Err() == nil {
					want := written.Load()
					limit, done := context.WithTimeout(ctx, 50*time.Millisecond)
					s, err := m.Read(limit)
					done()
					if err == nil {
						reads.Add(1)
						if s.Index() < want {
							t.Errorf("n%d read index %d after %d was written", m.number, s.Index(), want)
						}
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		for i := range tier.Pick(3, 9) {
			m := h.members[i%3]
			h.isolate(m, true)
			time.Sleep(1500 * time.Millisecond)
			h.isolate(m, false)
			time.Sleep(700 * time.Millisecond)
		}
		cancel()
		g.Wait()
		if reads.Load() < 1000 {
			t.Errorf("only %d reads succeeded; want at least 1000", reads.Load())
		}
	})
}

// A non-voter's acknowledgement must not confirm a leader: hashicorp/raft's own VerifyLeader counts
// it.
func TestOnlyFreshVoterAcksConfirmTheLeader(t *testing.T) {
	b := newAckTracker(func() time.Duration { return 0 })
	config := raft.Configuration{
		Servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d", Suffrage: raft.Nonvoter}},
	}
	get := func() raft.Configuration { return config }
	confirmed := func(check uint64) bool {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		return b.awaitConfirmation(ctx, "a", 7, check, get) == nil
	}
	b.record("b", 7, b.checkSeq.Load(), 0, 0)
	q := b.beginCheck()
	if confirmed(q) {
		t.Error("an acknowledgement from before the check confirmed the leader")
	}
	b.record("d", 7, b.checkSeq.Load(), 0, 0)
	if confirmed(q) {
		t.Error("a non-voter's acknowledgement confirmed the leader")
	}
	b.record("c", 6, b.checkSeq.Load(), 0, 0)
	if confirmed(q) {
		t.Error("an acknowledgement from another term confirmed the leader")
	}
	b.record("c", 7, b.checkSeq.Load(), 0, 0)
	if !confirmed(q) {
		t.Error("a majority did not confirm the leader")
	}
}

// The last node that runs never learns that the entry is committed.
func TestUnknownEntryStopsTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		last := l.State().Index()
		l.server.raft.Load().Apply([]byte("no command"), time.Second)
		time.Sleep(30 * time.Second)
		stopped := 0
		for _, m := range h.members {
			if m.State().Index() > last {
				t.Errorf("n%d has applied %d after the entry that it does not understand; want at most %v", m.number,
					m.State().Index(), last)
			}
			select {
			case err := <-m.done:
				m.disconnect()
				stopped++
				if !errors.Is(err, errCannotApply) || !strings.Contains(err.Error(), "log entry") {
					t.Errorf("n%d exited with %v; want %v and log entry in it", m.number, err, errCannotApply)
				}
				if _, err := m.server.fsm.Snapshot(); err == nil {
					t.Errorf("n%d took a snapshot after an entry that it has skipped; want an error", m.number)
				}
			default:
			}
		}
		if stopped < 2 {
			t.Errorf("%d nodes have stopped, want a majority", stopped)
		}
	})
}

func TestStatusReportsRoleAndLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		for _, m := range h.members {
			s := m.Status()
			role := "follower"
			if m == l {
				role = "leader"
			}
			if s.Role != role || s.LeaderID != string(l.server.self) || s.Leader != l.o.Raft || s.Peers != 3 ||
				s.Loading || s.Term == 0 || s.AppliedIndex == 0 {
				t.Errorf("n%d: got %+v; want a %s of three that follows %s at %s, with a term and an applied index",
					m.number, s, role, l.server.self, l.o.Raft)
			}
		}
	})
}
