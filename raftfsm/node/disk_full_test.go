package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// A member that starts with a full disk waits, reports the problem, and continues automatically
// once there is space.
func TestMemberStartedOnAFullDiskWaitsForSpace(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.others(h.leader())[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.create(m.server.id, m.hooks.voters)
		var full atomic.Bool
		full.Store(true)
		open := m.hooks.stores
		m.hooks.stores = func() (*stores, error) {
			if full.Load() {
				return nil, fmt.Errorf("open log: %w", syscall.ENOSPC)
			}
			return open()
		}
		m.start()
		time.Sleep(10 * time.Minute)
		if got := m.Status().Waiting; !strings.Contains(got, "is full: free disk space") {
			t.Errorf("waiting: got %q, want that the disk is full", got)
		}
		if got := strings.Count(m.log.String(), "the disk is full"); got != 1 {
			t.Errorf("the full disk was logged %d times, want once:\n%s", got, m.log.String())
		}
		full.Store(false)
		h.converge()
		if got := m.Status(); got.Waiting != "" || got.Role != "follower" {
			t.Errorf("with free space: %+v; want a follower that waits for nothing", got)
		}
		full.Store(true)
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.create(m.server.id, m.hooks.voters)
		m.hooks.stores = func() (*stores, error) { return nil, syscall.EDQUOT }
		m.start()
		time.Sleep(time.Second)
		if err := m.halt(); err != nil {
			t.Errorf("stopping the waiting node: %v", err)
		}
	})
}

// A node with a full disk refuses a configuration change that another node accepts. It still
// proposes the commands that control a failover.
func TestFullDiskRefusesConfigurationButNotFailoverCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		l.storage.lowOnDisk.Store(true)
		if _, err := l.Propose(t.Context(), monitor("m", 100)); !errors.Is(err, ErrDiskFull) ||
			l.State().MasterCount() != 0 {
			t.Errorf("got %v and %d masters; want that the disk is full, and none", err, l.State().MasterCount())
		}
		h.mustPropose(h.others(l)[0], monitor("m", 100))
		h.mustPropose(l, &raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m"}}})
	})
}

// fullStable fails to write numbers while its disk is full.
type fullStable struct {
	raft.StableStore
	full atomic.Bool
}

func (s *fullStable) SetUint64(key []byte, value uint64) error {
	if s.full.Load() {
		return syscall.ENOSPC
	}
	return s.StableStore.SetUint64(key, value)
}

// If the disk of an admitted node is too full to write Raft's term, the node waits and reports it
// instead of panicking. It can be stopped meanwhile, and votes once there is space.
func TestAdmittedNodeOnAFullDiskWaitsForSpace(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.add(4)
		stable := &fullStable{StableStore: m.stores.stable}
		stable.full.Store(true)
		m.stores.stable = stable
		h.admit(m)
		time.Sleep(5 * time.Minute) // after ten it would be removed
		if got := m.Status().Waiting; !strings.Contains(got, "is full: free disk space") {
			t.Errorf("waiting: got %q, want that the disk is full", got)
		}
		m.restart()
		time.Sleep(time.Minute)
		stable.full.Store(false)
		h.eventually("the new node is a voter", func() bool {
			return h.leader().State().IsVoter(string(m.server.self))
		})
		if got := m.Status().Waiting; got != "" {
			t.Errorf("waiting with free space: %q; want none", got)
		}
	})
}

// A leader that cannot write a later term stops sending, so that another node is elected.
func TestLeaderOnFullDiskStopsSending(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		if err := l.halt(); err != nil {
			t.Fatal(err)
		}
		stable := &fullStable{StableStore: l.stores.stable}
		l.stores.stable = stable
		l.restart()
		h.converge()
		h.eventually("the node is the leader", func() bool {
			if l.leader.slot.get() == nil {
				_ = h.leader().TransferLeadership(t.Context(), string(l.server.self)) // the result is checked below
			}
			return l.leader.slot.get() != nil
		})
		stable.full.Store(true)
		o := h.others(l)[0]
		header := raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(o.server.self), Addr: []byte(o.o.Raft.String()),
		}
		err := o.trans.RequestVote(l.server.self, raft.ServerAddress(l.o.Raft.String()), &raft.RequestVoteRequest{
			RPCHeader: header, Term: l.server.raft.Load().CurrentTerm() + 1, LeadershipTransfer: true,
		}, &raft.RequestVoteResponse{})
		if err == nil {
			t.Error("the node responded in a term that it has not persisted")
		}
		h.mustPropose(h.leader(h.others(l)...), monitor("m", 100))
		stable.full.Store(false)
		h.converge()
	})
}

// A founder whose disk is full while it bootstraps Raft waits. If it is stopped meanwhile, it
// founds the same cluster at its next start.
func TestBootstrapOnAFullDiskResumesWithTheSameCluster(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("restarted=%v", restarted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &harness{t: t, cut: map[[2]string]bool{}}
				defer h.close()
				m := h.add(1)
				if _, err := m.server.id.Promise(m.server.self); err != nil {
					t.Fatal(err)
				}
				if err := m.server.id.Found("c1"); err != nil {
					t.Fatal(err)
				}
				logs := &fullStore{LogStore: m.stores.logs}
				logs.full.Store(true)
				m.stores.logs = logs
				m.start()
				time.Sleep(10 * time.Minute)
				if got := m.Status().Waiting; !strings.Contains(got, "is full: free disk space") {
					t.Errorf("waiting: got %q, want that the disk is full", got)
				}
				if restarted {
					if err := m.halt(); err != nil {
						t.Fatal(err)
					}
					logs.full.Store(false)
					m.restart()
				}
				logs.full.Store(false)
				h.mustPropose(h.leader(), monitor("m", 100))
				if got := m.State().Cluster().ID; got != "c1" {
					t.Errorf("the node bootstrapped cluster %q; want c1", got)
				}
			})
		})
	}
}

// A log file whose creation was interrupted by a full disk is replaced.
func TestIncompleteLogFileIsReplaced(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		st, err := openStoresIn(dir, slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := st.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
