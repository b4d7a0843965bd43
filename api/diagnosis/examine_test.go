package diagnosis

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestNewInstanceIsUnreachableOnlyAfterAFailure(t *testing.T) {
	at := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}
	masters := []*raftfsm.Master{{Instances: []raftfsm.Instance{{Addr: at}}}}
	for name, c := range map[string]struct {
		seen api.Observation
		want int
	}{
		"not probed yet":    {api.Observation{}, 0},
		"first probe sent":  {api.Observation{LastPingSent: time.Now()}, 0},
		"first probe hangs": {api.Observation{LastPingSent: time.Now().Add(-time.Minute)}, 1},
		"refused":           {api.Observation{LatestCause: raftfsm.CauseRefused}, 1},
	} {
		s := Service{fleet: fakeFleet{at.String(): c.seen}}
		if got, _ := s.unreachableInstances(masters); len(got) != c.want {
			t.Errorf("%s: got %v, want %d unreachable instances", name, got, c.want)
		}
	}
}
