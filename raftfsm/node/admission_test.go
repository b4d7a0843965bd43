package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// apply asks all nodes for admission, as a node without state does.
func (h *harness) apply(m *member) *peerv1.JoinResponse {
	h.t.Helper()
	for _, o := range h.members {
		c := memClient{memPeers{h, m.number}, o.o.GRPC.String()}
		resp, err := c.Join(h.t.Context(),
			&peerv1.JoinRequest{Node: m.registrar.registration(), ClusterName: m.o.ClusterName})
		if err == nil && resp.GetLeaderGrpc() == nil {
			return resp
		}
	}
	h.t.Fatal("no node responds")
	return nil
}

func (h *harness) admit(m *member) {
	h.t.Helper()
	resp := h.apply(m)
	if !resp.GetAdmitted() {
		h.t.Fatalf("not admitted: %s", resp.GetReason())
	}
	if err := m.server.id.Join(resp.GetClusterId()); err != nil {
		h.t.Fatal(err)
	}
	m.start()
}

func (h *harness) drop(m *member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, o := range h.members {
		if o == m {
			h.members = append(h.members[:i:i], h.members[i+1:]...)
			return
		}
	}
}

func TestNewNodeJoinsAndReceivesTheState(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprintf("compacted=%v", compacted), func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				l := h.leader()
				for i := range 50 {
					h.mustPropose(l, monitor(fmt.Sprintf("m%d", i), 100+i))
				}
				if compacted {
					r := l.server.raft.Load()
					c := r.ReloadableConfig()
					c.TrailingLogs = 1
					if err := errors.Join(r.ReloadConfig(c), r.Snapshot().Error()); err != nil {
						t.Fatal(err)
					}
				}
				m := h.add(4)
				if _, _, err := m.Local(); !errors.Is(err, ErrLoading) {
					t.Errorf("a node without state: got %v; want %v", err, ErrLoading)
				}
				h.admit(m)
				h.eventually("the new node votes", func() bool { return l.State().IsVoter(string(m.server.self)) })
				h.converge()
				if s, _, err := m.Local(); err != nil || s.MasterCount() != 50 || !m.server.id.Get().HasState {
					t.Errorf("the new node: %v, %+v; want 50 masters, an identity with state, and no error", err,
						m.server.id.Get())
				}
				h.mustPropose(m, monitor("m", 300))
			})
		})
	}
}

// Nodes form a cluster in any order, a fourth one joins it, and one of the first returns with an
// empty disk.
func TestFormJoinAndReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &harness{t: t, cut: map[[2]string]bool{}}
		defer h.close()
		peers := []string{addr(1, 26479).String(), addr(2, 26479).String(), addr(3, 26479).String()}
		fresh := func(number int) *member {
			m := h.add(number)
			m.peers, m.expect = peers, 3
			m.create(nil, nil)
			return m
		}
		for _, number := range []int{3, 1, 2} {
			m := fresh(number)
			time.Sleep(3 * time.Second)
			if n := len(h.members); n > 1 && h.members[0].server.raft.Load() != nil {
				t.Errorf("a cluster exists before %d nodes run", n)
			}
			m.start()
		}
		voters := func(n int) func() bool {
			return func() bool {
				for _, m := range h.members {
					if m.State().Voters() != n {
						return false
					}
				}
				return true
			}
		}
		h.eventually("three voters", voters(3))
		fresh(4).start()
		h.eventually("four voters", voters(4))
		h.converge()
		old := h.others(h.leader())[0]
		if err := old.halt(); err != nil {
			t.Fatal(err)
		}
		h.drop(old)
		fresh(old.number).start()
		time.Sleep(replaceAfter)
		h.eventually("four voters again", voters(4))
		h.converge()
		h.mustPropose(h.members[3], monitor("m", 100))
	})
}

func TestJoinIsRefusedForDuplicateWipedOrForeignNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		voter := h.others(l)[0]
		duplicate := h.add(7)
		duplicate.o.NodeID = voter.o.NodeID // a second machine with the node id of a running node
		lost := h.add(8)
		lost.server.self = voter.server.self // the identity of a voter with an empty log
		other := h.add(9)
		other.o.ClusterName = "other"
		for m, why := range map[*member]string{
			duplicate: "a node named " + voter.o.NodeID + " is already running at ",
			lost:      " is a voter of this cluster but has lost its data: ",
			other:     "this cluster is named test, not other",
		} {
			if resp := h.apply(m); resp.GetAdmitted() || !strings.Contains(resp.GetReason(), why) {
				t.Errorf("n%d: admitted %v, reason %q, want %q", m.number, resp.GetAdmitted(), resp.GetReason(), why)
			}
			asked := l
			if m == other {
				asked = h.members[0] // any node can see that
			}
			asked.wantLine("WARN", `msg="admission refused"`, why)
		}
		if n := len(l.State().Servers()); n != 3 {
			t.Errorf("%d members, want 3", n)
		}
	})
}

func checkDeadMemberIsReplaced(t *testing.T, h *harness, elsewhere bool) {
	l := h.leader()
	old := h.others(l)[0]
	if err := old.halt(); err != nil {
		t.Fatal(err)
	}
	h.drop(old)
	m := h.add(old.number)
	if elsewhere {
		m.moved = 100
		m.create(m.server.id, nil)
	}
	refused := func(when string) {
		t.Helper()
		resp := h.apply(m)
		if want := fmt.Sprintf("the member %s (%s) was reachable recently", old.o.NodeID,
			old.server.self); resp.GetAdmitted() || !strings.HasPrefix(resp.GetReason(), want) {
			t.Fatalf("%s: admitted %v, %q; want it refused because %s", when, resp.GetAdmitted(),
				resp.GetReason(), want)
		}
	}
	refused("immediately")
	time.Sleep(replaceAfter - time.Second)
	refused("before the timeout")
	// The timer restarts with the next leader.
	if err := l.TransferLeadership(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	l = h.leader(h.others(l)...)
	time.Sleep(replaceAfter / 2)
	refused("in the next leadership")
	time.Sleep(replaceAfter/2 + time.Second)
	h.admit(m)
	h.eventually("the new node votes", func() bool { return l.State().IsVoter(string(m.server.self)) })
	h.converge()
	if s := l.State(); len(s.Servers()) != 3 || isMember(s, old.server.self) {
		t.Errorf("members are %v", s.Servers())
	}
	// The old node returns and learns that it was removed.
	if elsewhere {
		old.moved = 200
	} else {
		old.number, old.moved = 7, 0
	}
	h.mu.Lock()
	h.members = append(h.members, old)
	h.mu.Unlock()
	old.restart()
	h.eventually("the old node reports the role removed", func() bool { return old.Status().Role == "removed" })
	h.mustPropose(m, monitor("m", 100))
}

func option(master, name, value string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: master, Options: []*raftlogv1.OptionValue{{Name: name, Value: value}},
	}}}
}

func setting(name, value string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Configure{Configure: &raftlogv1.Configure{
		Settings: []*raftlogv1.OptionValue{{Name: name, Value: value}},
	}}}
}

// A stalled log store does not block the shutdown of a node.
func TestStalledLogStoreDoesNotBlockShutdown(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l, hang := h.hangingLeader()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, _ = h.leader(h.others(l)...).Propose(ctx, monitor("m", 100))
		time.Sleep(2 * time.Second)
		begun := time.Now()
		err := l.halt()
		if took := time.Since(begun); took > 2500*time.Millisecond {
			t.Errorf("stopping took %v; want at most %v", took, 2500*time.Millisecond)
		}
		if err == nil {
			t.Error("Run returned no error about the log that was left open")
		}
		close(hang.release)
	})
}

// hangingLeader restarts the leader with a log store that hangs from now on.
func (h *harness) hangingLeader() (*member, *hangingStore) {
	h.t.Helper()
	l := h.leader()
	if err := l.halt(); err != nil {
		h.t.Fatal(err)
	}
	hang := &hangingStore{LogStore: l.stores.logs, release: make(chan struct{})}
	l.stores.logs = hang
	l.restart()
	h.leader()
	h.converge()
	hang.hangs.Store(true)
	return l, hang
}

type hangingStore struct {
	raft.LogStore
	hangs   atomic.Bool
	release chan struct{}
}

func (s *hangingStore) StoreLogs(logs []*raft.Log) error {
	if s.hangs.Load() {
		<-s.release
	}
	return s.LogStore.StoreLogs(logs)
}

// An observer never votes, under any leader. It votes once it is configured as a voter.
func TestVoterDoesNotRunAsAnObserver(t *testing.T) {
	// Without its applied index, the node learns only from the leader that it is a voter.
	for _, loseAppliedIndex := range []bool{false, true} {
		inBubble(t, func(t *testing.T, h *harness) {
			h.converge()
			l := h.leader()
			m := h.others(l)[0]
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			if loseAppliedIndex {
				m.stores.applied = &appliedMemory{}
			}
			m.watches, m.peers = true, []string{l.o.GRPC.String()}
			m.restart()
			time.Sleep(time.Second)
			if err := m.halt(); !errors.Is(err, errVoterAsObserver) {
				t.Errorf("lost applied index %v: got %v; want %v", loseAppliedIndex, err, errVoterAsObserver)
			}
			m.watches = false
			m.restart()
			h.converge()
		})
	}
}

func TestObserverVotesOnlyOnceConfiguredAsAVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.add(4)
		m.watches, m.peers = true, []string{l.o.GRPC.String()}
		m.create(m.server.id, nil)
		h.admit(m)
		h.converge()
		for range 2 {
			time.Sleep(time.Minute)
			if got := m.Status().Role; l.State().IsVoter(string(m.server.self)) || got != "observer" {
				t.Errorf("votes: %v, role %s; want an observer without a vote",
					l.State().IsVoter(string(m.server.self)), got)
			}
			if got := l.Joining(); len(got) != 0 {
				t.Errorf("joining: %v, want no observers", got)
			}
			h.mustPropose(m, monitor(fmt.Sprintf("m%d", l.number), 100+l.number))
			before := l
			if err := l.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if l = h.leader(h.others(before)...); l == m {
				t.Fatal("an observer leads")
			}
		}
		m.watches = false
		m.restart()
		time.Sleep(observerRecheckInterval)
		h.eventually("the former observer is a voter", func() bool { return l.State().IsVoter(string(m.server.self)) })
	})
}

// A duty that fails cancels the others, and all of them restart in the same leadership.
func TestFailedDutyRestartsAll(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		var runs atomic.Int32
		failed := errors.New("no majority in time")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() {
			done <- l.Lead(ctx, func(ctx context.Context, _ uint64) error {
				return runAll(ctx,
					func(context.Context) error {
						if runs.Add(1) == 1 {
							return failed
						}
						return nil
					},
					func(ctx context.Context) error { <-ctx.Done(); return nil })
			})
		}()
		h.eventually("the duties restart", func() bool { return runs.Load() == 2 })
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// A response from a node that is not the leader is not logged as a refusal by the leader.
func TestResponseOfANonLeaderIsNotLoggedAsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := sparselog.New(slog.New(slog.NewTextHandler(&out, nil)))
		h := newHarness(t, 3)
		defer h.close()
		h.converge()
		l := h.leader()
		one, other := h.others(l)[0], h.others(l)[1]
		h.isolate(l, true)
		h.cutRaft(other, one)
		time.Sleep(time.Minute)
		for range 90 {
			one.finder.askPeer(t.Context(), log, other.o.GRPC.String(), map[string]time.Time{})
			time.Sleep(time.Second)
		}
		if out.Len() > 0 {
			t.Errorf("got %v; want no line", out.String())
		}
		h.isolate(l, false)
		h.isolate(other, false)
	})
}

// Two clusters with the same name stay apart: the leader of one refuses members of the other, and
// both log it.
func TestTwoClustersWithTheSameNameStayApart(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		peers := []string{l.o.GRPC.String()}
		var foreign []*member
		var voters []raft.Server
		for number := 4; number <= 5; number++ {
			m := h.add(number)
			m.peers = peers
			m.create(nil, nil)
			if err := m.server.id.Join("c2"); err != nil {
				t.Fatal(err)
			}
			foreign = append(foreign, m)
			voters = append(voters,
				raft.Server{ID: m.server.self, Address: raft.ServerAddress(m.o.Raft.String()), Suffrage: raft.Voter})
		}
		for _, m := range foreign {
			m.hooks.voters = voters
			m.start()
		}
		h.leader(foreign...)
		h.eventually("the second cluster has its id", func() bool { return foreign[0].State().Cluster().ID == "c2" })
		time.Sleep(time.Minute)
		lead := h.leader(foreign...)
		lead.wantLine("WARN", "cluster-peers lists a node of another cluster", "of cluster c1", "cluster_id=c2")
		// The remaining member has no leader, and asks its peers.
		if err := foreign[1].halt(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		const why = "this is cluster c1, not c2: "
		foreign[0].wantLine("WARN", `msg="the leader refuses to readmit this node"`, why)
		l.wantLine("WARN", `msg="admission refused"`, "node=n4", why)
		if len(l.State().Servers()) != 3 || foreign[0].State().Cluster().ID != "c2" ||
			len(foreign[0].State().Servers()) != 2 {
			t.Errorf("members %v and %v of %s; want 3 members here, and 2 of c2", l.State().Servers(),
				foreign[0].State().Servers(), foreign[0].State().Cluster().ID)
		}
		foreign[1].restart()
		h.leader(foreign...)
	})
}

// A member without a leader asks at all present addresses of the names in cluster-peers.
func TestLeaderSearchResolvesPeerNamesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, 3)
		defer h.close()
		h.converge()
		m := h.others(h.leader())[0]
		m.peers = []string{"sentinels:26479"}
		m.restart()
		h.converge()
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		l := h.leader()
		if err := l.RemoveNode(t.Context(), string(m.server.self), nil); err != nil {
			t.Fatal(err)
		}
		// The members have moved, and respond only at addresses that this one does not know.
		point := func(addresses ...string) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.names = map[string][]string{"sentinels": addresses}
		}
		h.mu.Lock()
		h.redirect = func(address string) string {
			if number, moved := strings.CutPrefix(address, "10.0.1."); moved {
				return "10.0.0." + number
			}
			return "nowhere"
		}
		h.mu.Unlock()
		point("10.9.9.9")
		m.create(m.server.id, m.hooks.voters)
		h.isolate(m, true)
		m.start()
		synctest.Wait()
		h.mu.Lock()
		clear(h.cut) // calls pass, Raft does not
		h.mu.Unlock()
		time.Sleep(time.Minute)
		synctest.Wait()
		if m.server.isRemoved() {
			t.Fatal("the node learned of its removal without reaching a member")
		}
		point("10.9.9.9", fmt.Sprintf("10.0.1.%d", m.number), fmt.Sprintf("10.0.1.%d", l.number))
		h.eventually("the node learns of its removal", m.server.isRemoved)
	})
}

// A member whose registration is refused waits before it tries again: the refusal is an entry
// itself, and must not cause the next attempt.
func TestRefusedRegistrationIsRetriedAfterADelay(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		m, namesake := h.others(l)[0], h.others(l)[1]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.create(m.server.id, m.hooks.voters)
		m.o.NodeID = namesake.o.NodeID
		m.start()
		h.eventually("the registration is refused", func() bool {
			return strings.Contains(m.log.String(), "is already a member")
		})
		before := l.State().Index()
		time.Sleep(time.Minute)
		synctest.Wait()
		registrations := 0
		for index := before + 1; index <= l.State().Index(); index++ {
			var e raft.Log
			if err := l.stores.logs.GetLog(index, &e); err != nil {
				t.Fatal(err)
			}
			if c, _ := raftfsm.Decode(e.Data); c.GetRegisterNode() != nil {
				registrations++
			}
		}
		if registrations == 0 || registrations > 60 {
			t.Errorf("got %d registrations in a minute; want 1 to 60", registrations)
		}
		if n := strings.Count(m.log.String(), "not registered yet"); n > 2 {
			t.Errorf("the refusal was logged %d times in a minute; want at most 2", n)
		}
	})
}
