package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// scriptedLeader sends the requests of a leader to an isolated follower, one at a time.
type scriptedLeader struct {
	t        *testing.T
	follower *member
	trans    *raft.InmemTransport
	header   raft.RPCHeader
	term     uint64
	// snapshot and data are a real leader's snapshot, which ends after the follower's log.
	snapshot *raft.SnapshotMeta
	data     []byte
}

// newScriptedLeader isolates a follower, and takes a snapshot after the cluster has committed two
// entries without it.
func newScriptedLeader(h *harness) *scriptedLeader {
	h.t.Helper()
	l := h.leader()
	s := &scriptedLeader{t: h.t, follower: h.others(l)[0]}
	h.isolate(s.follower, true)
	h.mustPropose(l, monitor("first", 101))
	h.mustPropose(l, monitor("second", 102))
	taken := l.server.raft.Load().Snapshot()
	if err := taken.Error(); err != nil {
		h.t.Fatal(err)
	}
	meta, content, err := taken.Open()
	if err != nil {
		h.t.Fatal(err)
	}
	s.snapshot, s.term = meta, meta.Term
	s.data, err = io.ReadAll(content)
	if err = errors.Join(err, content.Close()); err != nil {
		h.t.Fatal(err)
	}
	_, s.trans = raft.NewInmemTransportWithTimeout(l.trans.LocalAddr(), time.Second)
	s.trans.Connect(s.follower.trans.LocalAddr(), s.follower.trans)
	s.header = raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(l.server.self), Addr: []byte(l.trans.LocalAddr()),
	}
	return s
}

// sendSnapshot sends the snapshot with the given content, and reports whether it was installed.
func (s *scriptedLeader) sendSnapshot(content []byte) bool {
	req := &raft.InstallSnapshotRequest{
		RPCHeader: s.header, SnapshotVersion: s.snapshot.Version, Term: s.term, Size: s.snapshot.Size,
		LastLogIndex: s.snapshot.Index, LastLogTerm: s.snapshot.Term,
		Configuration:      raft.EncodeConfiguration(s.snapshot.Configuration),
		ConfigurationIndex: s.snapshot.ConfigurationIndex,
	}
	var resp raft.InstallSnapshotResponse
	err := s.trans.InstallSnapshot(s.follower.server.self, s.follower.trans.LocalAddr(), req, &resp,
		bytes.NewReader(content))
	return err == nil && resp.Success
}

// sendAfter sends one entry of the current term for each master name, and reports whether the follower
// accepted them.
func (s *scriptedLeader) sendAfter(previous, previousTerm, commit uint64, masters ...string) bool {
	s.t.Helper()
	req := &raft.AppendEntriesRequest{
		RPCHeader: s.header, Term: s.term, PrevLogEntry: previous, PrevLogTerm: previousTerm, LeaderCommitIndex: commit,
	}
	for i, name := range masters {
		_, data, err := s.follower.server.encode(monitor(name, 200+i))
		if err != nil {
			s.t.Fatal(err)
		}
		req.Entries = append(req.Entries,
			&raft.Log{Index: previous + 1 + uint64(i), Term: s.term, Type: raft.LogCommand, Data: data})
	}
	var resp raft.AppendEntriesResponse
	if err := s.trans.AppendEntries(s.follower.server.self, s.follower.trans.LocalAddr(), req, &resp); err != nil {
		s.t.Fatal(err)
	}
	return resp.Success
}

// sendAfterSnapshot is like sendAfter for the entries that follow the snapshot. committed is the number
// of committed entries after the snapshot.
func (s *scriptedLeader) sendAfterSnapshot(committed uint64, masters ...string) bool {
	s.t.Helper()
	return s.sendAfter(s.snapshot.Index, s.snapshot.Term, s.snapshot.Index+committed, masters...)
}

// restartFollower restarts the follower, and reconnects to it.
func (s *scriptedLeader) restartFollower(h *harness) {
	s.follower.restart()
	h.eventually("the follower runs Raft", func() bool { return s.follower.server.raft.Load() != nil })
	s.trans.Connect(s.follower.trans.LocalAddr(), s.follower.trans)
}

// wantMasters fails unless the follower's state has exactly the given masters, in alphabetical order.
func (s *scriptedLeader) wantMasters(want ...string) {
	s.t.Helper()
	time.Sleep(time.Second)
	if got := masterNames(s.follower.State()); fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Errorf("the follower has the masters %v, want %v", got, want)
	}
}

// wantEntriesAfterSnapshotReplaced fails if a commit index makes the follower apply its own entries
// after the snapshot, or if the follower rejects the leader's entry in their place.
func (s *scriptedLeader) wantEntriesAfterSnapshotReplaced() {
	s.t.Helper()
	if !s.sendAfterSnapshot(2) {
		s.t.Error("the follower rejected a request without entries")
	}
	s.wantMasters("first", "second")
	if !s.sendAfterSnapshot(2, "third") {
		s.t.Error("the follower rejected the leader's entry after the snapshot")
	}
	s.wantMasters("first", "second", "third")
}

func masterNames(s *raftfsm.State) (names []string) {
	for m := range s.Masters() {
		names = append(names, m.Name)
	}
	return names
}

// A leader repeats a request if the response was lost.
func TestEntriesAfterASnapshotCanBeRepeated(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		if !s.sendSnapshot(s.data) || !s.sendAfterSnapshot(0, "third") {
			t.Fatal("the follower rejected the snapshot or the entry after it")
		}
		if !s.sendAfterSnapshot(1, "third") {
			t.Error("the follower rejected the repeated entry")
		}
		s.wantMasters("first", "second", "third")
	})
}

func TestEntriesAfterASnapshotCanBeReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		if !s.sendSnapshot(s.data) || !s.sendAfterSnapshot(0, "uncommitted-1", "uncommitted-2") {
			t.Fatal("the follower rejected the snapshot or the entries after it")
		}
		s.term++
		s.wantEntriesAfterSnapshotReplaced()
	})
}

func TestEntriesAfterASnapshotCanBeReplacedAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		if !s.sendSnapshot(s.data) || !s.sendAfterSnapshot(0, "uncommitted") {
			t.Fatal("the follower rejected the snapshot or the entry after it")
		}
		s.restartFollower(h)
		s.term++
		if !s.sendAfterSnapshot(1, "third") {
			t.Error("the follower rejected the next leader's entry")
		}
		s.wantMasters("first", "second", "third")
	})
}

func TestEntriesAfterAnIncompleteSnapshotAreRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		if s.sendSnapshot(s.data[:len(s.data)/2]) {
			t.Fatal("the follower installed half of a snapshot")
		}
		if s.sendAfterSnapshot(1, "third") {
			t.Error("the follower accepted an entry after a snapshot that it does not have")
		}
		s.wantMasters()
	})
}

// sendUncommitted extends the follower's log to index end, with entries of a leader that is then deposed.
func (s *scriptedLeader) sendUncommitted(end uint64) {
	s.t.Helper()
	s.term++
	last := s.follower.server.raft.Load().LastIndex()
	masters := make([]string, end-last)
	for i := range masters {
		masters[i] = fmt.Sprint("uncommitted-", i)
	}
	if !s.sendAfter(last, s.snapshot.Term, last, masters...) {
		s.t.Fatal("the follower rejected the entries after its log")
	}
	s.term++
}

// wantNoEntriesUpTo fails if the follower's log has an entry at or before index.
func (s *scriptedLeader) wantNoEntriesUpTo(index uint64) {
	s.t.Helper()
	if first, err := s.follower.stores.logs.FirstIndex(); err != nil || first != 0 && first <= index {
		s.t.Errorf("the follower's log starts at entry %d (error: %v), want no entries up to %d", first, err, index)
	}
}

// The follower could be elected before it receives another entry, so the deletion cannot wait.
func TestSnapshotReplacesUncommittedEntries(t *testing.T) {
	for name, beyondSnapshot := range map[string]int{
		"log ends before the snapshot": -1, "log ends with the snapshot": 0, "log ends after the snapshot": 2,
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restart %t", name, restart), func(t *testing.T) {
				inBubble(t, func(t *testing.T, h *harness) {
					s := newScriptedLeader(h)
					s.sendUncommitted(uint64(int(s.snapshot.Index) + beyondSnapshot))
					if !s.sendSnapshot(s.data) {
						t.Fatal("the follower rejected the snapshot")
					}
					s.wantNoEntriesUpTo(s.snapshot.Index)
					if restart {
						s.restartFollower(h)
					}
					s.wantEntriesAfterSnapshotReplaced()
				})
			})
		}
	}
}

// A recovery replays up to the end of the log, because it cannot know which entries were committed.
func TestReplaySkipsEntriesOfAnEarlierTermThanTheSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		last := s.snapshot.Index + 2
		s.sendUncommitted(last)
		s.snapshot.Term = s.term
		if !s.sendSnapshot(s.data) {
			t.Fatal("the follower rejected the snapshot")
		}
		state, err := s.follower.stores.replay(last)
		if got, want := masterNames(state), []string{"first", "second"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("replay returned the masters %v and error %v, want %v", got, err, want)
		}
	})
}

func TestUncommittedEntriesAreDeletedAfterACrashDuringInstallation(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		s.sendUncommitted(s.snapshot.Index - 1)
		if err := s.follower.halt(); err != nil {
			t.Fatal(err)
		}
		m := s.snapshot
		sink, err := s.follower.stores.snaps.Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex,
			s.trans)
		if err != nil {
			t.Fatal(err)
		}
		_, err = sink.Write(s.data)
		if err = errors.Join(err, sink.Close()); err != nil {
			t.Fatal(err)
		}
		s.restartFollower(h)
		s.wantNoEntriesUpTo(m.Index)
		s.wantMasters("first", "second")
	})
}

func TestEntriesAfterAnotherTermThanTheSnapshotsAreRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		s := newScriptedLeader(h)
		if !s.sendSnapshot(s.data) {
			t.Fatal("the follower rejected the snapshot")
		}
		s.term++
		if s.sendAfter(s.snapshot.Index, s.term, s.snapshot.Index+1, "third") {
			t.Error("the follower accepted an entry whose predecessor it does not have")
		}
	})
}

func TestTrimLogKeepsOnlyEntriesThatLeadUpToTheSnapshot(t *testing.T) {
	const snapshotTerm = 2
	for _, tc := range []struct {
		name     string
		snapshot uint64
		// terms has the term of each entry from index 1, or 0 if the entry is missing.
		terms []uint64
		want  []uint64
	}{
		{"no snapshot", 0, []uint64{1, 1, 2}, []uint64{1, 2, 3}},
		{"empty log", 3, nil, nil},
		{"log has the snapshot's last entry", 3, []uint64{1, 1, 2, 2}, []uint64{1, 2, 3, 4}},
		{"log starts after the snapshot", 3, []uint64{0, 0, 0, 2}, []uint64{4}},
		{"log ends before the snapshot", 3, []uint64{1, 1}, nil},
		{"log conflicts with the snapshot", 3, []uint64{1, 1, 1, 1}, []uint64{4}},
		{"gap at the snapshot", 3, []uint64{1, 1, 0, 2}, []uint64{4}},
		{"gap from an earlier snapshot", 5, []uint64{1, 1, 0, 2, 2, 2}, []uint64{4, 5, 6}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			st, err := openStoresIn(t.TempDir(), slog.New(slog.DiscardHandler), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = st.Close() }()
			for i, term := range tc.terms {
				if term != 0 {
					err = errors.Join(err, st.logs.StoreLog(&raft.Log{Index: uint64(i + 1), Term: term}))
				}
			}
			if tc.snapshot != 0 {
				sink, err := st.snaps.Create(
					raft.SnapshotVersionMax,
					tc.snapshot,
					snapshotTerm,
					raft.Configuration{},
					0,
					nil,
				)
				if err == nil {
					err = snapshot{raftfsm.New()}.Persist(sink)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if err = errors.Join(err, (&snapshotBoundary{stores: st, logs: st.logs}).trimLog()); err != nil {
				t.Fatal(err)
			}
			var got []uint64
			for i := range uint64(len(tc.terms)) {
				if st.logs.GetLog(i+1, &raft.Log{}) == nil {
					got = append(got, i+1)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("the log has the entries %v, want %v", got, tc.want)
			}
		})
	}
}

// A new node receives the leader's log from the first entry, in batches. The first batch here would end
// with an entry that the leader had stored in an earlier term, and that was never committed.
func TestUncommittedEntriesBeforeASnapshotAreNeverReplicated(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		former := h.leader()
		for i := 0; former.server.raft.Load().LastIndex() < maxAppendEntries-1; i++ {
			h.mustPropose(former, monitor(fmt.Sprint("m", i), 1000+i))
		}
		h.isolate(former, true)
		if _, err := former.Propose(t.Context(), monitor("uncommitted", 100)); !errors.Is(err, ErrUnknownOutcome) {
			t.Fatalf("proposal of an isolated leader: got %v; want %v", err, ErrUnknownOutcome)
		}
		next := h.leader(h.others(former)...)
		for i := range 5 {
			h.mustPropose(next, monitor(fmt.Sprint("later", i), 200+i))
		}
		r := next.server.raft.Load()
		c := r.ReloadableConfig()
		c.TrailingLogs = 1
		if err := errors.Join(r.ReloadConfig(c), r.Snapshot().Error()); err != nil {
			t.Fatal(err)
		}
		h.isolate(former, false)
		h.converge()
		if err := next.TransferLeadership(t.Context(), string(former.server.self)); err != nil {
			t.Fatal(err)
		}
		h.leader(former)

		joining := h.add(4)
		h.admit(joining)
		h.eventually("the new node is a voter", func() bool { return former.State().Voters() == 4 })
		h.converge()
		var entry raft.Log
		if err := joining.stores.logs.GetLog(maxAppendEntries, &entry); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("the new node has the uncommitted entry %d of term %d (error: %v)", entry.Index, entry.Term, err)
		}
	})
}
