package raftfsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protodelim"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// backup returns a backup of the current state, after writing it and reading it back.
func (l *log) backup() *raftfsm.Backup {
	l.t.Helper()
	var file bytes.Buffer
	err := raftfsm.WriteBackup(&file,
		&raftfsm.Backup{State: l.state, TakenAtMs: 1_700_000_000_000, Node: "node-a", Version: "v", AgeMs: 3})
	if err != nil {
		l.t.Fatal(err)
	}
	back, err := raftfsm.ReadBackup(&file)
	if err != nil {
		l.t.Fatal(err)
	}
	return back
}

// recover replaces the state with that of a recovery in which only node a survived.
func (l *log) recover(id string) {
	l.index++
	l.state = raftfsm.Recover(l.state, l.index, fmt.Sprint(id, l.index),
		[]raftfsm.Server{{ID: "a", Address: "a:1", Voter: true}}, int64(l.index)*10)
}

func TestBackupRoundTripsAndDetectsDamage(t *testing.T) {
	l := newLogAt(t, raftfsm.BaseLevel)
	scenario(l)
	want := raftfsm.Backup{State: l.state, TakenAtMs: 7, Node: "node-a", Version: "1.2.3", Local: true, AgeMs: -1}
	var file bytes.Buffer
	if err := raftfsm.WriteBackup(&file, &want); err != nil {
		t.Fatal(err)
	}
	data := file.Bytes()
	got, err := raftfsm.ReadBackup(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotBytes(t, got.State), snapshotBytes(t, l.state)) {
		t.Error("the state in the backup differs from the original")
	}
	if got.State = l.state; *got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if !bytes.HasPrefix(data, []byte("sentineld backup 1\n")) {
		t.Errorf("the backup begins with %q; want the format line", data[:20])
	}
	for _, cut := range damageOffsets(data) {
		if _, err := raftfsm.ReadBackup(bytes.NewReader(data[:cut])); !errors.Is(err, raftfsm.ErrDamaged) &&
			!errors.Is(err, raftfsm.ErrNoBackup) {
			t.Fatalf("backup truncated at %d of %d: got %v; want ErrDamaged or ErrNoBackup", cut, len(data), err)
		}
	}
	if _, err := raftfsm.ReadBackup(bytes.NewReader(append(bytes.Clone(data), 0))); !errors.Is(err,
		raftfsm.ErrDamaged) {
		t.Errorf("trailing data: got %v; want %v", err, raftfsm.ErrDamaged)
	}
	if _, err := raftfsm.ReadBackup(bytes.NewReader(append([]byte("sentineld backup 1\n"),
		snapshotBytes(t, l.state)...))); !errors.Is(err, raftfsm.ErrDamaged) {
		t.Errorf("a node's snapshot: %v; want %v", err, raftfsm.ErrDamaged)
	}
	if _, err := raftfsm.ReadSnapshot(bytes.NewReader(data)); err == nil {
		t.Error("ReadSnapshot accepted a backup")
	}
}

// clusterWithAllState returns a cluster with every kind of state that a backup can contain.
func clusterWithAllState(t *testing.T) (l *log, epoch uint64) {
	l = newLog(t)
	l.ok(configure("announce-hostnames", "yes"))
	l.ok(monitor("m", 1, "auth-pass", "secret"))
	l.ok(l.facts("m", 2, 3))
	first := l.ok(l.begin("m", 2, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
	l.ok(switchTo("m", first, 1, 2))
	l.ok(end("m", first, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
	epoch = l.ok(l.begin("m", 3, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
	l.ok(monitor("n", 50))
	l.ok(l.facts("n", 51))
	l.ok(maintain(51, "new memory"))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "n", Reason: "moving"}}})
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Hold{
			Hold: &raftlogv1.Hold{Name: "n", Generation: l.master("n").Generation, Reason: "doubt"},
		},
	})
	for _, node := range []string{"a", "b"} {
		l.ok(l.down(node, "n", 50, raftfsm.CauseTimeout))
	}
	l.ok(monitor("gone", 40))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "gone"}}})
	return l, epoch
}

func TestRecoverStartsAnotherClusterWithTheOldState(t *testing.T) {
	l, epoch := clusterWithAllState(t)
	l.ok(deliver(3, 0))
	before, since := l.state, l.index
	l.recover("new")
	s := l.state
	if want := (raftfsm.Cluster{
		ID: fmt.Sprint("new", l.index), Name: "test", PublicID: fmt.Sprint("new", l.index),
	}); s.Cluster() != want {
		t.Errorf("%+v, want %+v", s.Cluster(), want)
	}
	if !s.RecoveredFrom("c1") || s.RecoveredFrom(s.Cluster().ID) || s.RecoveredFrom("") {
		t.Error("RecoveredFrom must be true only for the previous cluster ID")
	}
	if s.Index() != since+1 || s.Epoch() <= epoch+100_000 || s.Delivered() != before.Delivered() ||
		s.Settings() != before.Settings() {
		t.Errorf("index %d, epoch %d, delivered %+v; want index %d, and an epoch of %d more than before", s.Index(),
			s.Epoch(), s.Delivered(), since+1, 100_000)
	}
	if nodes := slices.Collect(s.Nodes()); len(nodes) != 1 || nodes[0].RaftID != "a" || s.Voters() != 1 {
		t.Errorf("members: %+v; want one voter, a", nodes)
	}
	l.expect(since, "-sentinel node-b", "-sentinel node-c",
		fmt.Sprintf("+recovered cluster c1 was lost and has been recovered as cluster %s from revision %d",
			s.Cluster().ID, since), "+new-epoch ",
		"-failover-abort 10.0.0.1:2", "-odown 10.0.0.1:50")
	for _, name := range []string{"m", "n"} {
		m := l.master(name)
		if m.Epoch != s.Epoch() || !m.Restored || m.Failover != nil || len(m.Votes) != 0 || m.IsODown() ||
			m.Generation != l.index {
			t.Errorf("got %+v; want epoch %d and generation %d; restored, without votes and failover", m,
				s.Epoch(), l.index)
		}
	}
	if m := l.master("m"); m.PausedOrHeld() || len(m.History) != 2 || m.History[1].Outcome != raftfsm.OutcomeAborted {
		t.Errorf("got %+v; want it neither paused nor held, with two past failovers, the second one aborted", m)
	}
	if n := l.master("n"); n.Pause == nil || n.Pause.Reason != "moving" || n.Hold == nil {
		t.Errorf("the pause or the hold was lost: %+v", n)
	}
	if back := l.backup(); !bytes.Equal(snapshotBytes(t, back.State), snapshotBytes(t, s)) ||
		!back.State.RecoveredFrom("c1") {
		t.Error("the recovered state changes in a backup round trip")
	}
	for range 20 {
		l.recover("again")
	}
	if l.state.RecoveredFrom("c1") || !l.state.RecoveredFrom(fmt.Sprint("again", l.index-1)) {
		t.Error("after 20 recoveries, want the oldest cluster ID dropped and the latest kept")
	}
	old := newLog(t)
	old.recover("new")
	if got := old.state.FeatureLevel(); got != raftfsm.Level {
		t.Errorf("got feature level %d, which admits nodes without support for recovery; want %v", got, raftfsm.Level)
	}
}

// A restore changes the cluster ID that operators and clients see.
func TestRecoveredEventShowsThePublicClusterID(t *testing.T) {
	l := newLog(t)
	l.ok(restore(l.backup(), "restored", true))
	since := l.index
	l.recover("new")
	l.expect(since, "-sentinel node-b", "-sentinel node-c",
		fmt.Sprintf("+recovered cluster restored was lost and has been recovered as cluster %s from revision %d",
			l.state.Cluster().PublicID, since), "+new-epoch ")
}

// backupWithChecksum builds a backup with a valid checksum and backup metadata from the frames in
// data. It stops at the first invalid frame or trailer.
func backupWithChecksum(data []byte) []byte {
	out := []byte("sentineld backup 1\n")
	var head raftlogv1.SnapshotHeader
	in := bytes.NewReader(data)
	if protodelim.UnmarshalFrom(in, &head) != nil {
		return out
	}
	head.Backup = &raftlogv1.Backup{NodeId: "n"}
	frames := new(bytes.Buffer)
	must2(protodelim.MarshalTo(frames, &head))
	records := uint64(0)
	for ; ; records++ {
		var r raftlogv1.SnapshotRecord
		if protodelim.UnmarshalFrom(in, &r) != nil || r.GetTrailer() != nil {
			break
		}
		must2(protodelim.MarshalTo(frames, &r))
	}
	sum := crc32.Checksum(frames.Bytes(), crc32.MakeTable(crc32.Castagnoli))
	trailer := &raftlogv1.SnapshotTrailer{Records: records, Crc32C: sum}
	must2(protodelim.MarshalTo(frames,
		&raftlogv1.SnapshotRecord{Record: &raftlogv1.SnapshotRecord_Trailer{Trailer: trailer}}))
	return append(out, frames.Bytes()...)
}
