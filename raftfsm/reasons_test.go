package raftfsm_test

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func readState(t *testing.T, snapshot []byte) *raftfsm.State {
	t.Helper()
	st, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// releasedMaster reads a snapshot that v0.13.0 wrote while it ran its failover scenarios.
func releasedMaster(t *testing.T, name string) *raftfsm.Master {
	t.Helper()
	snapshot, err := os.ReadFile(filepath.Join("testdata", "reasons", name+".snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	return must(readState(t, snapshot).Master("m"))
}

func TestReasonTextsOfAnOlderReleaseAreRecognised(t *testing.T) {
	if m := releasedMaster(t, "held-for-empty-master"); !m.HeldForEmptyMaster() {
		t.Errorf("%q is not recognised as a hold for an empty master", m.Hold.Reason)
	}
	if m := releasedMaster(t, "held-for-two-masters"); m.HeldForEmptyMaster() {
		t.Errorf("%q is mistaken for a hold for an empty master", m.Hold.Reason)
	}
	if f := releasedMaster(t, "no-data").Failover; !f.FoundNoData() {
		t.Errorf("%q is not recognised as a failover without data", f.Reason)
	}
	f := releasedMaster(t, "replaced-twice").Failover
	if got, want := f.OriginalReason(), "objectively down: 3 votes, quorum 2"; got != want || f.FoundNoData() {
		t.Errorf(
			"%q: got original reason %q, no data %t; want %q, with data found",
			f.Reason,
			got,
			f.FoundNoData(),
			want,
		)
	}
}

func groupAtLevel(t *testing.T, level uint32) *log {
	t.Helper()
	l := newLogAt(t, level)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1, 2))
	return l
}

func (l *log) holdForEmptyMaster() *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{
		Name: "m", Generation: l.master("m").Generation, Reason: "any wording", EmptyMaster: true,
	}}}
}

func (l *log) keep(files raftfsm.KeptFiles) *raftlogv1.Command {
	c := l.correctLoss("m", 1, 1, raftlogv1.LossKind_LOSS_KIND_EXACT, 10)
	c.GetCorrect().Kept, c.GetCorrect().KeptFiles = "any wording", files.Proto()
	return c
}

func TestTypedReasonsSurviveASnapshot(t *testing.T) {
	l := groupAtLevel(t, 12)
	l.ok(l.begin("m", 2, byCommand, func(b *raftlogv1.BeginFailover) {
		b.Reason, b.FirstReason, b.NoData = "any wording", "the first reason", true
	}))
	l.ok(switchTo("m", 1, 1, 2))
	files := raftfsm.KeptFiles{Paths: []string{"/data/m-1.resp"}, DatabaseUnknown: true}
	l.ok(l.keep(files))
	l.ok(l.holdForEmptyMaster())

	m := must(readState(t, snapshotBytes(t, l.state)).Master("m"))
	if f := m.Failover; !f.FoundNoData() || f.OriginalReason() != "the first reason" ||
		!reflect.DeepEqual(f.KeptFiles, files) {
		t.Errorf("got %+v; want no data, the first reason and %+v", f, files)
	}
	if !m.HeldForEmptyMaster() {
		t.Errorf("got %+v; want a hold for an empty master", m.Hold)
	}
}

func TestRoleChangeEventHasATypedRoleFromItsLevel(t *testing.T) {
	for _, level := range []uint32{11, 12} {
		l := groupAtLevel(t, level)
		for _, role := range []raftfsm.Role{raftfsm.RoleMaster, raftfsm.RoleReplica} {
			before := l.index
			c := l.facts("m", 2)
			c.GetStateFacts().Instances[0].Role = role
			l.ok(c)

			var change raftfsm.Event
			events, _ := readState(t, snapshotBytes(t, l.state)).EventsSince(raftfsm.Cursor{Index: before})
			for e := range events {
				if e.Kind == raftfsm.EventRoleChange {
					change = e
				}
			}
			typed := change.ReportedRole == role
			if change.Kind == "" || change.ReportsOwnRole() != (role == raftfsm.RoleReplica) ||
				typed != (level >= 12) {
				t.Errorf("level %d, the replica reports role %s: got %+v", level, role, change)
			}
		}
	}
}
