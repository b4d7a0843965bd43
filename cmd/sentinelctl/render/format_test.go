package render

import (
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestMemberMarksDivergedAndDamagedNodes(t *testing.T) {
	for want, n := range map[string]*sentinelv1.Node{
		"voter, drained, diverged": {Voter: true, Drain: &sentinelv1.Pause{}, Diverged: true},
		"non-voter, damaged":       {Role: new(sentinelv1.NodeRole_NODE_ROLE_NONE), Damaged: true},
	} {
		if got := Member(n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
