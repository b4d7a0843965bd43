package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// fastPathTransport keeps the heartbeat handler, which Raft's network transport calls outside of
// the main loop and the in-memory transport discards.
type fastPathTransport struct {
	raftTransport
	handler *func(raft.RPC)
}

func (t fastPathTransport) SetHeartbeatHandler(handler func(raft.RPC)) { *t.handler = handler }

// startWithFastPath starts m, which has been halted. It returns a function that passes m a
// heartbeat from a leader as the network transport does. That function returns nil if there is no
// immediate response.
func startWithFastPath(t *testing.T, m *member) func(from *member, term uint64) *raft.AppendEntriesResponse {
	t.Helper()
	var handler func(raft.RPC)
	m.create(m.server.id, nil)
	m.hooks.transport = func() raftTransport { return fastPathTransport{m.transport(), &handler} }
	m.start()
	m.h.converge()
	return func(from *member, term uint64) *raft.AppendEntriesResponse {
		t.Helper()
		response := make(chan raft.RPCResponse, 1)
		go handler(raft.RPC{RespChan: response, Command: &raft.AppendEntriesRequest{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(from.server.self), Addr: []byte(from.o.Raft.String()),
			Term: term,
		}})
		select {
		case r := <-response:
			if r.Error != nil {
				t.Fatalf("heartbeat: %v", r.Error)
			}
			resp, _ := r.Response.(*raft.AppendEntriesResponse)
			return resp
		case <-time.After(time.Millisecond):
			return nil
		}
	}
}

// A leader that was suspended resumes with its successor's heartbeat in a socket and a proposal in
// its queue. If it appended that proposal with the successor's term, the successor would never
// replace the entry.
func TestDeposedLeaderAppendsNothingInItsSuccessorsTerm(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		old := h.others(h.leader())[0]
		if err := old.halt(); err != nil {
			t.Fatal(err)
		}
		heartbeat := startWithFastPath(t, old)
		if err := h.leader().TransferLeadership(t.Context(), string(old.server.self)); err != nil {
			t.Fatal(err)
		}
		h.leader(old)
		h.converge()
		h.isolate(old, true)
		synctest.Wait()
		r := old.server.raft.Load()
		last, term := r.LastIndex(), r.CurrentTerm()+1
		_, entry, err := old.server.encode(monitor("m", 100))
		if err != nil {
			t.Fatal(err)
		}

		if resp := heartbeat(h.others(old)[0], term); resp == nil || !resp.Success || resp.Term != term {
			t.Errorf("the response is %+v; want success in term %d", resp, term)
		}
		if err := r.Apply(entry, 0).Error(); !errors.Is(err, raft.ErrNotLeader) {
			t.Errorf("the proposal: %v; want %v", err, raft.ErrNotLeader)
		}
		var appended raft.Log
		if err := old.stores.logs.GetLog(last+1, &appended); err == nil {
			t.Errorf("the deposed leader appended entry %d with term %d", appended.Index, appended.Term)
		}
	})
}

// A follower whose main loop waits for the disk still supports the leader's lease, and knows that
// it has a leader.
func TestFollowerAcknowledgesHeartbeatsWhileItsDiskIsSlow(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		leader := h.leader()
		follower := h.others(leader)[0]
		if err := follower.halt(); err != nil {
			t.Fatal(err)
		}
		disk := &hangingStore{LogStore: follower.stores.logs, release: make(chan struct{})}
		follower.stores.logs = disk
		heartbeat := startWithFastPath(t, follower)
		disk.hangs.Store(true)
		h.mustPropose(leader, monitor("m", 100))
		time.Sleep(2 * time.Second) // In virtual time, this lets Raft's own last contact become old.

		term := leader.server.raft.Load().CurrentTerm()
		if resp := heartbeat(leader, term); resp == nil || !resp.Success || resp.Term != term {
			t.Errorf("the response is %+v; want success in term %d", resp, term)
		}
		if age := follower.LastContact(); age != 0 {
			t.Errorf("the last contact was %v ago; want 0", age)
		}
		close(disk.release)
		h.converge()
		synctest.Wait()
		if resp := heartbeat(leader, term-1); resp == nil || resp.Success || resp.Term != term {
			t.Errorf("the response to an earlier term is %+v; want a rejection with term %d", resp, term)
		}
	})
}

// A leader whose main loop waits for the disk cannot enter its successor's term, but must stop
// reporting itself as the leader.
func TestStalledLeaderStopsLeadingAtItsSuccessorsHeartbeat(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		old := h.others(h.leader())[0]
		if err := old.halt(); err != nil {
			t.Fatal(err)
		}
		disk := &hangingStore{LogStore: old.stores.logs, release: make(chan struct{})}
		old.stores.logs = disk
		heartbeat := startWithFastPath(t, old)
		if err := h.leader().TransferLeadership(t.Context(), string(old.server.self)); err != nil {
			t.Fatal(err)
		}
		h.leader(old)
		h.converge()
		disk.hangs.Store(true)
		if _, err := old.Propose(t.Context(), monitor("m", 100)); err == nil {
			t.Fatal("a proposal succeeded although the leader's disk hangs")
		}
		successor := h.leader(h.others(old)...)

		if resp := heartbeat(successor, successor.server.raft.Load().CurrentTerm()); resp != nil {
			t.Errorf("the response is %+v; want none before the term is on disk", resp)
		}
		if status := old.Status(); status.LeaderID != "" || status.Role != "follower" || status.Loading {
			t.Errorf("the status is %+v; want a follower without a leader that serves its state", status)
		}
		close(disk.release)
		h.eventually("the former leader knows its successor", func() bool {
			return old.Leader() == string(successor.server.self)
		})
	})
}
