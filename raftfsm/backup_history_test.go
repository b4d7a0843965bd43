package raftfsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func recordBackup(master, host string, at time.Duration) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RecordBackup{
		RecordBackup: &raftlogv1.RecordBackup{Master: master, Host: host, AtMs: at.Milliseconds()},
	}}
}

func dismissBackup(master string) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_DismissBackup{DismissBackup: &raftlogv1.DismissBackup{Master: master}},
	}
}

func recordRotation(master, user string, atMs int64, ended bool) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RecordRotation{
		RecordRotation: &raftlogv1.RecordRotation{Master: master, User: user, AtMs: atMs, Ended: ended},
	}}
}

// routineVerb returns a command about a backup or a rotation. Its times go back and forth.
func routineVerb(name string, x byte) *raftlogv1.Command {
	switch x / 2 % 8 {
	case 0:
		return dismissBackup([]string{"", name}[x/16%2])
	case 1, 2:
		return recordRotation(name, fmt.Sprint("user", x/16%3), int64(x), x > 160)
	}
	return recordBackup([]string{"", name}[x/16%2], fmt.Sprint("host", x%3), time.Duration(x)*3*time.Hour)
}

// checkRoutineRecords checks that no record outlasts its master.
func (l *log) checkRoutineRecords() {
	l.t.Helper()
	for _, name := range []string{"m", "n"} {
		_, monitored := l.state.Master(name)
		if _, recorded := l.state.BackupHistory(name); !monitored && (recorded || l.state.Rotations(name) != nil) {
			l.t.Fatalf("%s is not monitored, but has a backup history or a rotation", name)
		}
	}
}

func TestBackupIsOverdueAfterTwiceItsLongestRecentInterval(t *testing.T) {
	const day, never = 24 * time.Hour, -1
	every := func(interval time.Duration, n int) []time.Duration {
		return slices.Repeat([]time.Duration{interval}, n)
	}
	threeNodes := []time.Duration{10 * time.Minute, 20 * time.Minute, day - 30*time.Minute}
	week := append(every(day, 4), 3*day)
	for name, c := range map[string]struct {
		hosts     int
		intervals []time.Duration
		want      time.Duration
	}{
		"two backups":              {1, every(day, 1), never},
		"three backups":            {1, every(day, 2), 2 * day},
		"three manual backups":     {1, every(time.Minute, 2), 2 * time.Minute},
		"three nodes, first night": {3, threeNodes[:2], never},
		"three nodes, third night": {3, slices.Repeat(threeNodes, 2), 47 * time.Hour},
		"a new pod for each run":   {100, every(10*time.Minute, 7), 20 * time.Minute},
		"a burst after a schedule": {1, slices.Concat(every(day, 7), every(time.Second, 100)), 2 * day},
		"only on weekdays":         {1, slices.Concat(slices.Repeat(week, 5), every(day, 4)), 6 * day},
		"twice a month":            {1, []time.Duration{9 * day, 21 * day, 9 * day}, 42 * day},
		"soon after an outage":     {1, []time.Duration{day, day, 90 * day, day}, 180 * day},
		"long after an outage":     {1, slices.Concat(every(90*day, 1), every(day, 14)), 2 * day},
		"a clock that is behind":   {1, []time.Duration{day, -time.Minute}, 2 * day},
		"a clock was years ahead": {
			1, slices.Concat([]time.Duration{3650 * day, -3649 * day}, every(day, 14)), 2 * day,
		},
	} {
		l, at := newLogAt(t, raftfsm.Level), 1000*day
		for i, interval := range append([]time.Duration{0}, c.intervals...) {
			at += interval
			l.ok(recordBackup("", fmt.Sprint("host", i%c.hosts), at))
		}
		h, _ := l.backup().State.BackupHistory("")
		if before, _ := l.state.BackupHistory(""); h != before {
			t.Errorf("%s: a snapshot turns %+v into %+v", name, before, h)
		}
		got := time.Duration(never)
		if overdue, expected := h.OverdueAt(); expected {
			got = overdue.Sub(time.UnixMilli(at.Milliseconds()))
		}
		if got != c.want {
			t.Errorf("%s: overdue after %v; want %v", name, got, c.want)
		}
	}
}

func TestBackupsAndRotationsAreRecordedOnceWithoutANewRevision(t *testing.T) {
	l := newLogAt(t, raftfsm.Level)
	revision := l.ok(monitor("m", 1)).Index
	for _, c := range []*raftlogv1.Command{
		recordBackup("m", "h", time.Hour), dismissBackup("m"), recordRotation("m", "b", 1, false),
		recordRotation("m", "a", 2, false), recordRotation("m", "c", 3, false), recordRotation("m", "b", 4, true),
	} {
		if first, second := l.ok(c).Changed, l.ok(c).Changed; !first || second {
			t.Errorf("%v: changed %t, then %t; want true, then false", c, first, second)
		}
	}
	l.ok(recordRotation("m", "a", 5, false))
	got := l.backup().State.Rotations("m")
	want := []raftfsm.Rotation{{Master: "m", User: "a", SinceMs: 2}, {Master: "m", User: "c", SinceMs: 3}}
	if !slices.Equal(got, want) {
		t.Errorf("got the rotations %v; want %v", got, want)
	}
	if m, _ := l.state.Master("m"); m.Revision != revision {
		t.Errorf("the revision has changed from %d to %d", revision, m.Revision)
	}
}

func TestInvalidBackupsAndRotationsAreRefused(t *testing.T) {
	l := newLogAt(t, raftfsm.Level)
	l.ok(monitor("m", 1))
	long := strings.Repeat("x", 256)
	l.refused(raftfsm.NotFound, recordBackup("n", "h", 0))
	l.refused(raftfsm.NotFound, dismissBackup("n"))
	l.refused(raftfsm.NotFound, recordRotation("n", "a", 0, false))
	l.refused(raftfsm.InvalidArgument, recordBackup("m", long, 0))
	l.refused(raftfsm.InvalidArgument, recordRotation("m", long, 0, false))
	l.refused(raftfsm.InvalidArgument, recordRotation("m", "", 0, false))
	for i := range 100 {
		l.ok(recordRotation("m", fmt.Sprint(i), 0, false))
	}
	l.refused(raftfsm.InvalidArgument, recordRotation("m", "a", 0, false))
}

// The records in a backup are outdated, and would be reported as overdue.
func TestRestoreKeepsThePresentBackupHistories(t *testing.T) {
	l := newLogAt(t, raftfsm.Level)
	l.ok(monitor("m", 1))
	l.ok(recordBackup("m", "old", time.Hour))
	l.ok(recordRotation("m", "app", 1, false))
	saved := l.backup()
	l.ok(recordRotation("m", "app", 2, true))
	l.ok(monitor("n", 2))
	for _, name := range []string{"", "m", "n"} {
		l.ok(recordBackup(name, "new", 2*time.Hour))
	}
	l.ok(restore(saved, "era", true))
	var got []string
	for h := range l.state.BackupHistories() {
		got = append(got, h.Master+"@"+h.Host)
	}
	if want := []string{"@new", "m@new"}; !slices.Equal(got, want) || l.state.Rotations("m") != nil {
		t.Errorf("got %q and the rotations %v; want %q and none", got, l.state.Rotations("m"), want)
	}
}
