package raftfsm_test

import (
	"bytes"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// unverified returns the command that adds a master from a configuration file.
func unverified(name string, port int) *raftlogv1.Command {
	c := seedOf(name, port)
	c.GetMonitor().Unverified = true
	return c
}

// foundAt returns the command that records where a group's master was found. Port 0 means the
// committed address.
func (l *log) foundAt(name string, port int, pause string) *raftlogv1.Command {
	c := &raftlogv1.Settle{Name: name, Generation: l.master(name).Generation, PausedReason: pause}
	if port > 0 {
		c.Found = addr(port)
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: c}}
}

// If the master is found at another address, clients get a switch, and the instances known before
// are dropped.
func TestMasterFoundAtAnotherAddressEmitsASwitch(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("n", 9))
	l.ok(unverified("m", 1))
	l.ok(l.down("a", "m", 1, raftfsm.CauseRefused))
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	if m, _ := back.Master("m"); !m.Unverified {
		t.Error("the snapshot lost the Unverified flag")
	}
	l.refused(raftfsm.AddressTaken, l.foundAt("m", 9, ""))
	before := l.index
	l.ok(l.foundAt("m", 2, ""))
	m := l.master("m")
	if m.Unverified || m.Address != raftfsm.AddrOf(addr(2)) || len(m.Instances) != 1 || len(m.Votes) != 0 ||
		m.Pause != nil {
		t.Errorf("got %+v; want only the instance at port 2, without votes or a pause", m)
	}
	if got := l.kinds(before); !slices.Equal(got, []string{raftfsm.EventSwitch}) {
		t.Errorf("got events %v; want one switch", got)
	}
	l.ok(monitor("o", 1)) // its address is free
}

// A master that Sentinels monitor is paused by the same entry, so that the cluster cannot act in
// between.
func TestMasterFoundWithActiveSentinelsIsPaused(t *testing.T) {
	l := newLog(t)
	l.ok(unverified("m", 1))
	l.ok(l.foundAt("m", 0, "Sentinels are still active on it"))
	if m := l.master("m"); m.Unverified || m.Address != raftfsm.AddrOf(addr(1)) || m.Pause == nil ||
		m.Pause.Reason != "Sentinels are still active on it" {
		t.Errorf("got %+v; want port 1, paused with the reason", m)
	}
}
