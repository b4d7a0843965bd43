package data

import (
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestSourceIsTheLeastLikelyCandidateUnlessItLags(t *testing.T) {
	const masterPort, candidatePort, sparePort = 1, 2, 3
	at := func(port uint32) *sentinelv1.Address { return &sentinelv1.Address{Host: "redis", Port: port} }
	for name, tt := range map[string]struct {
		spare       *sentinelv1.Observation
		unlinked    bool
		allowMaster bool
		want        uint32 // 0 means refused
	}{
		"in sync":        {spare: &sentinelv1.Observation{LinkUp: true, LagBytes: 4096}, want: sparePort},
		"lagging":        {spare: &sentinelv1.Observation{LinkUp: true, LagBytes: 1 << 30}, want: candidatePort},
		"down":           {spare: &sentinelv1.Observation{LinkUp: true, Down: true}, want: candidatePort},
		"none":           {unlinked: true},
		"master allowed": {unlinked: true, allowMaster: true, want: masterPort},
	} {
		if tt.spare != nil {
			tt.spare.Follows = at(masterPort)
		}
		m := &sentinelv1.Master{Address: at(masterPort), Instances: []*sentinelv1.Instance{
			{Address: at(masterPort)},
			{Address: at(candidatePort), Observation: &sentinelv1.Observation{LinkUp: !tt.unlinked, Priority: 100}},
			{Address: at(sparePort), Observation: tt.spare},
		}}
		if got, err := chooseSource(m, nil, tt.allowMaster); got.GetPort() != tt.want || (err != nil) != (got == nil) {
			t.Errorf("%s: got %v, %v; want port %d", name, got, err, tt.want)
		}
	}
}

func TestSourceIsAReplicaWhoseAddressPreventsItsPromotion(t *testing.T) {
	master := &sentinelv1.Address{Host: "10.0.0.1", Port: 1}
	replica := func(host string, priority int32) *sentinelv1.Instance {
		return &sentinelv1.Instance{
			Address:     &sentinelv1.Address{Host: host, Port: 2},
			Observation: &sentinelv1.Observation{LinkUp: true, Follows: master, Priority: priority},
		}
	}
	m := &sentinelv1.Master{Address: master, Instances: []*sentinelv1.Instance{
		{Address: master}, replica("10.0.0.2", 100), replica("127.0.0.1", 10),
	}}
	if got, err := chooseSource(m, nil, false); got.GetHost() != "127.0.0.1" {
		t.Errorf("got %v, %v; want 127.0.0.1", got, err)
	}
}
