package node

import (
	"testing"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
)

func TestOnlyAnotherProcessOfTheSameMemberIsAnOriginal(t *testing.T) {
	for name, c := range map[string]struct {
		d    *peerv1.DescribeResponse
		want bool
	}{
		"this process":         {&peerv1.DescribeResponse{RaftId: "n1-a", ProcessId: "own"}, false},
		"another member":       {&peerv1.DescribeResponse{RaftId: "n1-b", ProcessId: "other"}, false},
		"a removed original":   {&peerv1.DescribeResponse{RaftId: "n1-a", ProcessId: "other", Removed: true}, false},
		"another process":      {&peerv1.DescribeResponse{RaftId: "n1-a", ProcessId: "other"}, true},
		"the previous release": {&peerv1.DescribeResponse{RaftId: "n1-a"}, true},
	} {
		if got := isOtherProcess(c.d, "n1-a", "own"); got != c.want {
			t.Errorf("%s: got %t; want %t", name, got, c.want)
		}
	}
}
