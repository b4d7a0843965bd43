package node

import (
	"testing"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCloneIsDistinguishedFromItsOriginal(t *testing.T) {
	here, there := addr(1, 26479), addr(2, 26479)
	running := func(raftID, processID string) *peerv1.DescribeResponse {
		return &peerv1.DescribeResponse{RaftId: raftID, Grpc: here.Proto(), ProcessId: processID}
	}
	refused := running("n-1", "p")
	refused.Removed = true
	for _, c := range []struct {
		name    string
		caller  nodeProcess
		running *peerv1.DescribeResponse
		want    bool
	}{
		{"same process", nodeProcess{"n-1", here, "p"}, running("n-1", "p"), false},
		{"another address", nodeProcess{"n-1", there, "q"}, running("n-1", "p"), true},
		{"copied announce-ip", nodeProcess{"n-1", here, "q"}, running("n-1", "p"), true},
		{"another node has the old address", nodeProcess{"n-1", there, "q"}, running("m-1", "p"), false},
		{"the other process was refused first", nodeProcess{"n-1", there, "q"}, refused, false},
		{"only one is v0.16.0", nodeProcess{"n-1", here, "q"}, running("n-1", ""), true},
		{"v0.16.0 at another address", nodeProcess{"n-1", there, ""}, running("n-1", ""), true},
		{"v0.16.0 at its own address", nodeProcess{"n-1", here, ""}, running("n-1", ""), false},
		{"v0.16.0 asks for a repair", nodeProcess{"n-1", raftfsm.Addr{}, ""}, running("n-1", ""), false},
	} {
		if got := c.caller.isCloneOf(c.running); got != c.want {
			t.Errorf("%s: got %t; want %t", c.name, got, c.want)
		}
	}
}
