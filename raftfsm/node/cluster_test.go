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

func TestLeadRunsDutiesOnlyDuringLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		var (
			mu     sync.Mutex
			inside = map[int]int{}
			terms  []uint64
			causes []error
		)
		ctx, cancel := context.WithCancel(t.Context())
		var g sync.WaitGroup
		for _, m := range h.members {
			g.Go(func() {
				err := m.Lead(ctx, func(ctx context.Context, term uint64) error {
					mu.Lock()
					inside[m.number]++
					if inside[m.number] > 1 {
						t.Errorf("n%d: new duties began before the old had returned", m.number)
					}
					terms = append(terms, term)
					mu.Unlock()
					<-ctx.Done()
					time.Sleep(2 * time.Second) // slow to return
					mu.Lock()
					inside[m.number]--
					causes = append(causes, context.Cause(ctx))
					mu.Unlock()
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("Lead: %v; want %v", err, context.Canceled)
				}
			})
		}
		for range 3 {
			l := h.leader()
			h.eventually("duties run", func() bool { mu.Lock(); defer mu.Unlock(); return inside[l.number] == 1 })
			h.isolate(l, true)
			h.leader(h.others(l)...)
			h.isolate(l, false)
			time.Sleep(5 * time.Second)
		}
		mu.Lock()
		for _, c := range causes {
			if !errors.Is(c, ErrLeadershipLost) {
				t.Errorf("duties ended with cause %v; want %v", c, ErrLeadershipLost)
			}
		}
		for i := 1; i < len(terms); i++ {
			if terms[i] <= terms[i-1] {
				t.Errorf("terms %v do not rise", terms)
			}
		}
		mu.Unlock()
		cancel()
		g.Wait()
	})
}

func TestDutiesThatFailRunAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		runs := 0
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = l.Lead(ctx, func(context.Context, uint64) error {
				if runs++; runs < 3 {
					return errors.New("not yet")
				}
				return nil
			})
		}()
		time.Sleep(time.Minute)
		cancel()
		<-done
		if runs != 3 {
			t.Errorf("duties ran %d times, want 3", runs)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		to := h.others(l)[0]
		if err := l.TransferLeadership(t.Context(), "nobody"); err == nil {
			t.Error("leadership was transferred to a node that is not a member")
		}
		if err := l.TransferLeadership(t.Context(), string(to.server.self)); err != nil {
			t.Fatal(err)
		}
		if got := h.leader(); got != to {
			t.Errorf("n%d leads, want n%d", got.number, to.number)
		}
		if err := l.TransferLeadership(t.Context(), ""); !errors.Is(err, ErrNotLeader) {
			t.Errorf("transfer on a follower: %v; want %v", err, ErrNotLeader)
		}
		// The target is isolated, so this node remains the leader, in a new leadership.
		gone := h.others(to)[0]
		h.isolate(gone, true)
		if err := to.TransferLeadership(t.Context(), string(gone.server.self)); err == nil {
			t.Error("leadership was transferred to an isolated node")
		}
		h.mustPropose(h.leader(to, h.others(gone)[0]), monitor("m", 100))
		h.isolate(gone, false)
	})
}

// In a transfer the duties of the old leader return before those of the next one begin.
func TestTransferWaitsForDuties(t *testing.T) {
	for _, how := range []string{"transfer", "stop"} {
		t.Run(how, func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				l := h.leader()
				ctx, cancel := context.WithCancel(t.Context())
				var (
					g      sync.WaitGroup
					inside atomic.Int32
					begun  atomic.Int32
				)
				for _, m := range h.members {
					g.Go(func() {
						_ = m.Lead(ctx, func(ctx context.Context, _ uint64) error {
							begun.Add(1)
							if inside.Add(1) > 1 {
								t.Error("duties of two leaders run at the same time")
							}
							<-ctx.Done()
							time.Sleep(dutyStopTimeout / 2)
							inside.Add(-1)
							return nil
						})
					})
				}
				h.eventually("duties run", func() bool { return inside.Load() == 1 })
				if how == "stop" {
					if err := l.halt(); err != nil {
						t.Error(err)
					}
				} else if err := l.TransferLeadership(t.Context(), ""); err != nil {
					t.Error(err)
				}
				h.eventually("the next leader's duties run", func() bool { return begun.Load() == 2 })
				cancel()
				g.Wait()
			})
		})
	}
}

// A leader that stops transfers leadership first, so that the others need not wait for an election
// timeout.
func TestStoppingTransfersLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		begun := time.Now()
		if err := l.halt(); err != nil {
			t.Errorf("Run: %v", err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("stopping took %v; want at most %v", took, 2*time.Second)
		}
		h.leader(h.others(l)...)
		if took := time.Since(begun); took > TimingDefault.Heartbeat {
			t.Errorf("another node led after %v: leadership was not transferred; want at most %v", took,
				TimingDefault.Heartbeat)
		}
	})
}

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

func TestStateSurvivesRestartOfAnyNumberOfNodes(t *testing.T) {
	for _, down := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(down), func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				h.mustPropose(h.leader(), monitor("m", 100))
				h.converge()
				index := h.members[0].State().Index()
				for _, m := range h.members[:down] {
					if err := m.halt(); err != nil {
						t.Error(err)
					}
				}
				for _, m := range h.members[:down] {
					m.restart()
				}
				h.leader()
				h.converge()
				for _, m := range h.members {
					s, _, err := m.Local()
					if err != nil || s.MasterCount() != 1 || s.Index() < index {
						t.Errorf(
							"n%d after the restart: %v; want 1 master and an index of at least %v",
							m.number,
							err,
							index,
						)
					}
				}
				h.mustPropose(h.members[0], monitor("n", 101))
			})
		})
	}
}

// A restarted node publishes the state from its own log, although no entry comes for hours.
func TestRestartPublishesTheState(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.mustPropose(h.leader(), monitor("m", 100))
		h.converge()
		m := h.others(h.leader())[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.create(m.server.id, m.hooks.voters)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		woken := make(chan error, 1)
		go func() {
			for {
				changed := m.Changed()
				_, _, err := m.Local()
				if err == nil {
					woken <- nil
					return
				}
				select {
				case <-changed:
				case <-ctx.Done():
					woken <- err
					return
				}
			}
		}()
		synctest.Wait()
		begun := time.Now()
		m.start()
		if err := <-woken; err != nil || time.Since(begun) > time.Second {
			t.Errorf("the state was published after %v: %v; want no error and at most %v", time.Since(begun),
				err, time.Second)
		}
	})
}

// Every node replaces old entries by a snapshot.
func TestLogIsCompacted(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		for i := range trailingLogs + snapshotThreshold {
			h.mustPropose(l, option("m", "down-after-milliseconds", fmt.Sprint(1000+i)))
		}
		h.converge()
		time.Sleep(2*snapshotInterval + time.Second)
		for _, m := range h.members {
			metas, err := m.stores.snaps.List()
			if err != nil || len(metas) != 1 || metas[0].Index < snapshotThreshold {
				t.Errorf("n%d: snapshots %v, %v; want one at index %d or above, and no error", m.number, metas, err,
					snapshotThreshold)
			}
			first, err := m.stores.logs.FirstIndex()
			if err != nil || first <= 1 {
				t.Errorf("n%d: its log still begins at %d, %v; want no error and more than 1", m.number, first, err)
			}
		}
	})
}

// A node that restarts alone serves the state from its own log, and applies no entry twice when the
// others return.
func TestRestartedNodeServesLocalReadsWithoutALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		for i := range 20 {
			h.mustPropose(h.leader(), monitor(fmt.Sprintf("m%d", i), 100+i))
		}
		h.converge()
		m := h.members[0]
		// half of the masters are in a snapshot, half in the log
		if err := m.server.raft.Load().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			h.mustPropose(h.leader(), monitor(fmt.Sprintf("n%d", i), 200+i))
		}
		h.converge()
		before, _, err := m.Local()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range h.members {
			if err := o.halt(); err != nil {
				t.Error(err)
			}
		}
		m.restart()
		time.Sleep(10 * time.Second)
		s, age, err := m.Local()
		if err != nil || s.Index() < before.Index() || s.MasterCount() != 40 || age != -1 {
			t.Fatalf("alone after the restart: %v, age %v; want all 40 masters of unknown age, and no error", err, age)
		}
		if _, err := m.Read(t.Context()); !errors.Is(err, ErrNoLeader) {
			t.Errorf("linearizable read without a leader: %v; want %v", err, ErrNoLeader)
		}
		begun := time.Now()
		if _, err := m.Propose(t.Context(), monitor("o", 300)); !errors.Is(err, ErrNoLeader) ||
			time.Since(begun) > 1500*time.Millisecond {
			t.Errorf("proposal without a leader: %v after %v; want %v and after at most %v", err, time.Since(begun),
				ErrNoLeader, 1500*time.Millisecond)
		}
		for _, o := range h.others(m) {
			o.restart()
		}
		h.leader()
		h.converge()
		var want strings.Builder
		_ = raftfsm.WriteSnapshot(&want, h.members[1].State())
		var got strings.Builder
		_ = raftfsm.WriteSnapshot(&got, m.State())
		if want.String() != got.String() {
			t.Error("the node that replayed its own log differs from one that did not")
		}
	})
}

// If the applied index is lost, any log entry may have been published, so the node waits for a
// leader.
func TestNodeWithoutAnAppliedIndexWaitsForALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.mustPropose(h.leader(), monitor("m", 100))
		h.converge()
		m := h.members[0]
		for _, o := range h.members {
			if err := o.halt(); err != nil {
				t.Error(err)
			}
		}
		m.stores.applied = lostApplied{&appliedMemory{}}
		m.restart()
		time.Sleep(5 * time.Second)
		if _, _, err := m.Local(); !errors.Is(err, ErrLoading) || !m.Status().Loading {
			t.Errorf("without the applied index: %v", err)
		}
		h.members[1].restart()
		h.eventually("the node serves reads once there is a leader", func() bool {
			_, _, err := m.Local()
			return err == nil
		})
	})
}

type lostApplied struct{ *appliedMemory }

func (lostApplied) load() progress { return progress{published: indexUnknown} }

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
