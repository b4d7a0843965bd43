package node

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// stuck observes a loop for a while, and returns the longest time for which it was stuck.
func stuck(ask func() time.Duration, within time.Duration) (longest time.Duration) {
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		longest = max(longest, ask())
	}
	return longest
}

// slowApplied is a slow disk for the applied index.
type slowApplied struct {
	appliedMemory
	takes time.Duration
}

func (a *slowApplied) store(p progress) {
	time.Sleep(a.takes)
	a.appliedMemory.store(p)
}

// slowReader is a slow disk for a snapshot.
type slowReader struct {
	io.Reader
	takes time.Duration
}

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(r.takes)
	return r.Reader.Read(p[:min(len(p), 100)])
}

// Applying counts as stuck if one entry takes long, but not if there are many entries, no entries,
// or a slow disk.
func TestApplyIsStuckOnlyIfOneEntryHangs(t *testing.T) {
	const long = time.Minute
	logs := commands(history(t))
	whole := newFSM(&appliedMemory{}, func(stateChange) {})
	whole.ApplyBatch(logs)
	snapshot := bytesOf(t, whole.State())
	for _, c := range []struct {
		name    string
		applied appliedStore
		publish time.Duration // duration of each publication
		work    func(f *fsm)
		want    bool
	}{
		{"idle", &appliedMemory{}, 0, func(*fsm) { time.Sleep(2 * long) }, false},
		{"busy", &appliedMemory{}, time.Second, func(f *fsm) {
			for _, l := range logs {
				f.Apply(l)
			}
		}, false},
		{"the disk is slow", &slowApplied{takes: 2 * long}, 0, func(f *fsm) { f.ApplyBatch(logs) }, false},
		{"a snapshot is slow to read", &appliedMemory{}, 0, func(f *fsm) {
			if err := f.Restore(io.NopCloser(slowReader{bytes.NewReader(snapshot), 2 * long})); err != nil {
				t.Error(err)
			}
		}, false},
		{"a publication hangs", &appliedMemory{}, 2 * long, func(f *fsm) { f.ApplyBatch(logs) }, true},
		{"the publication of a snapshot hangs", &appliedMemory{}, 2 * long, func(f *fsm) {
			if err := f.Restore(io.NopCloser(bytes.NewReader(snapshot))); err != nil {
				t.Error(err)
			}
		}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFSM(c.applied, func(stateChange) { time.Sleep(c.publish) })
				done := make(chan struct{})
				go func() {
					defer close(done)
					c.work(f)
				}()
				if longest := stuck(f.loop.Stuck, long); longest > 50*time.Second != c.want ||
					longest > 2*time.Second && !c.want {
					t.Errorf("stuck for %v; want more than 50s: %t, else 2s at most", longest, c.want)
				}
				<-done
				if now := f.loop.Stuck(); now != 0 {
					t.Errorf("stuck for %v, with nothing to do; want 0", now)
				}
			})
		})
	}
}

// Raft's main loop is not stuck in an idle cluster, without a quorum, or on a single node.
func TestRaftIsNotStuckWhenIdleOrWithoutQuorum(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		checkNotStuck := func(what string) {
			t.Helper()
			for _, m := range h.members {
				if longest := stuck(m.RaftStuck, 10*time.Second); longest > 2*time.Second {
					t.Errorf("%s: n%d's raft is stuck for %v; want at most %v", what, m.number, longest, 2*time.Second)
				}
			}
		}
		checkNotStuck("idle")
		for _, m := range h.members[1:] {
			if err := m.halt(); err != nil {
				t.Error(err)
			}
			h.drop(m)
		}
		checkNotStuck("without a quorum")
	})
}

// A blocked main loop is detected, and so is its recovery. Here it blocks on a snapshot whose
// sender is unresponsive.
func TestBlockedRaftLoopIsReportedAsStuck(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.others(h.leader())[0]
		r := m.server.raft.Load()
		reader, writer := io.Pipe()
		defer writer.Close()
		answer := make(chan raft.RPCResponse, 1)
		request := &raft.InstallSnapshotRequest{
			ProtocolVersion: raft.ProtocolVersionMax,
			SnapshotVersion: raft.SnapshotVersionMax,
			Term:            r.CurrentTerm(), LastLogIndex: 1 << 40, LastLogTerm: r.CurrentTerm(), Size: 1 << 20,
			Configuration: raft.EncodeConfiguration(r.GetConfiguration().Configuration()),
		}
		m.server.liveness.Load().requests <- raft.RPC{Command: request, Reader: reader, RespChan: answer}
		for range 30 {
			if _, err := writer.Write([]byte("a piece of a snapshot")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if now := m.RaftStuck(); now > 2*time.Second {
				t.Fatalf("stuck for %v, while a snapshot arrives; want at most %v", now, 2*time.Second)
			}
		}
		if longest := stuck(m.RaftStuck, time.Minute); longest < 50*time.Second {
			t.Errorf("it was stuck for only %v; want at least %v", longest, 50*time.Second)
		}
		if err := writer.CloseWithError(io.ErrUnexpectedEOF); err != nil {
			t.Fatal(err)
		}
		if a := <-answer; a.Error == nil {
			t.Error("half a snapshot was installed")
		}
		time.Sleep(2 * livenessInterval)
		if longest := stuck(m.RaftStuck, 10*time.Second); longest > 2*time.Second {
			t.Errorf("it is still stuck, for %v; want at most %v", longest, 2*time.Second)
		}
	})
}

// A node whose log store hangs is not stuck, however long that takes.
func TestStalledLogStoreIsNotReportedAsStuck(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l, hang := h.hangingLeader()
		h.mustPropose(h.leader(h.others(l)...), monitor("m", 100))
		if longest := max(stuck(l.RaftStuck, tier.Pick(5*time.Minute, time.Hour)),
			l.ApplyStuck()); longest > 2*time.Second {
			t.Errorf("stuck for %v; want at most %v", longest, 2*time.Second)
		}
		if !l.storage.disk.stalled() {
			t.Error("the store does not hang: this test proves nothing")
		}
		close(hang.release)
		hang.hangs.Store(false)
		h.converge()
	})
}
