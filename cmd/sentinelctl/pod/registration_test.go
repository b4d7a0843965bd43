package pod

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestRegistrationNamesTheCurrentMaster(t *testing.T) {
	pods := []*sentinelv1.Address{{Host: "p0"}, {Host: "p1"}, {Host: "p2"}}
	master := &detector.Info{Role: raftfsm.RoleMaster}
	replicaOf := func(host string) *detector.Info { return &detector.Info{Role: raftfsm.RoleReplica, MasterHost: host} }
	unassigned := replicaOf(raftfsm.QuarantineAddr.Host)
	for name, c := range map[string]struct {
		infos []*detector.Info
		want  int
	}{
		"new group":             {[]*detector.Info{nil, unassigned, unassigned}, 0},
		"running group":         {[]*detector.Info{unassigned, replicaOf("p2"), master}, 2},
		"replica not repointed": {[]*detector.Info{nil, master, replicaOf("p0")}, 1},
		"master is down":        {[]*detector.Info{replicaOf("p1"), nil, unassigned}, 1},
	} {
		if got := currentMaster(pods, c.infos); got != c.want {
			t.Errorf("%s: got pod %d; want pod %d", name, got, c.want)
		}
	}
}
