package raftfsm_test

import (
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A port routes to only one target, and only a command that names that master closes it.
func TestProxyPortRoutesToOneTarget(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(monitor("n", 2))
	for _, tt := range []struct {
		name, host string
		port       int
		to         string
		want       raftfsm.Code
		changed    bool
	}{
		{"m", "", 6379, "master", raftfsm.OK, true},
		{"m", "", 6379, "master", raftfsm.OK, false},
		{"m", "", 6379, "replicas", raftfsm.AddressTaken, false},
		{"n", "", 6379, "master", raftfsm.AddressTaken, false},
		{"n", "10.0.0.1", 6379, "master", raftfsm.AddressTaken, false},
		{"n", "10.0.0.2", 6378, "replicas master", raftfsm.OK, true},
		{"n", "10.0.0.1", 6378, "replicas", raftfsm.OK, true},
		{"m", "", 6378, "master", raftfsm.AddressTaken, false},
		{"x", "", 1, "master", raftfsm.NotFound, false},
		{"m", "", 0, "master", raftfsm.InvalidArgument, false},
		{"m", "", 65536, "master", raftfsm.InvalidArgument, false},
		{"m", "", 1, "slaves", raftfsm.InvalidArgument, false},
		{"n", "", 6379, "", raftfsm.OK, false},              // the port routes to m
		{"n", "", 6378, "", raftfsm.OK, false},              // the host does not match
		{"n", "10.0.0.2", 6378, "", raftfsm.OK, true},       // closes the port
		{"n", "10.0.0.2", 6378, "", raftfsm.OK, false},      // already closed
		{"m", "10.0.0.2", 6378, "master", raftfsm.OK, true}, // the port is free again
	} {
		if res := l.apply(setProxy(tt.name, tt.host, tt.port, tt.to)); res.Code != tt.want ||
			res.Changed != tt.changed {
			t.Errorf("%+v: got code %d (%s), changed %v", tt, res.Code, res.Detail, res.Changed)
		}
	}
	want := []raftfsm.Proxy{
		{"n", "10.0.0.1", 6378, "replicas"}, {"m", "10.0.0.2", 6378, "master"}, {"m", "", 6379, "master"},
	}
	if got := l.state.Proxies(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	// The port stays open for the next master with that name.
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "n"}}})
	if got := l.state.Proxies(); !slices.Equal(got, want) {
		t.Errorf("after the removal of a master: got %v, want %v", got, want)
	}
}
