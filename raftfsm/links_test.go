package raftfsm_test

import (
	"bytes"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (l *log) link(name string, port int, disconnected bool) *raftlogv1.Command {
	c := l.facts(name)
	c.GetStateFacts().Links = []*raftlogv1.ReplicaLink{{Address: addr(port), Disconnected: disconnected}}
	return c
}

func TestDisconnectionLastsUntilTheReplicaIsInSyncAgain(t *testing.T) {
	l := newLog(t)
	history := func(id string) *raftlogv1.Command {
		c := l.facts("m", 1, 901)
		for _, f := range c.GetStateFacts().GetInstances() {
			f.ReplId, f.SyncedReplId = id, id
		}
		return c
	}
	check := func(after, id string, want bool) {
		t.Helper()
		restored, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
		if err != nil {
			t.Fatal(err)
		}
		l.state = restored
		if got := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901))).WasConnectedTo(id); got != want {
			t.Errorf("after %s: connected to %q is %v, want %v", after, id, got, want)
		}
	}
	l.ok(monitor("m", 1))
	l.ok(history("h1"))
	check("its first sync", "h1", true)
	check("its first sync", "h0", false)
	l.ok(l.link("m", 901, true))
	check("a disconnection", "h1", false)
	l.ok(history("h1"))
	check("a report that repeats its last sync", "h1", false)
	l.ok(l.link("m", 901, false))
	check("a reconnection", "h1", true)
	l.ok(l.link("m", 901, true))
	l.ok(history("h2"))
	check("a sync in another history", "h2", true)
}

func TestLinksNeedTheirFeatureLevel(t *testing.T) {
	l := newLogAt(t, raftfsm.MinLevel)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 901))
	if err := l.state.CheckLevel(l.link("m", 901, true)); err == nil {
		t.Error("a node of the previous release would get a link that it cannot store")
	}
}
