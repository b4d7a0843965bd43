package data

import (
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestChosenTargetNeedsAUsableAddressButNoPriority(t *testing.T) {
	for _, tt := range []struct{ master, replica, refusal string }{
		{"10.0.0.1", "10.0.0.2", ""},
		{"127.0.0.1", "127.0.0.2", ""},
		{"10.0.0.1", "127.0.0.2", "loopback"},
		{"127.0.0.1", "10.0.0.2", "loopback"},
		{"10.0.0.1", "0.0.0.0", "wildcard"},
	} {
		master, to := &sentinelv1.Address{Host: tt.master, Port: 1}, &sentinelv1.Address{Host: tt.replica, Port: 2}
		m := &sentinelv1.Master{Address: master, Instances: []*sentinelv1.Instance{
			{Address: master},
			{Address: to, Observation: &sentinelv1.Observation{LinkUp: true, Follows: master, Priority: 0}},
		}}
		_, err := new(Restorer).chooseTarget(t.Context(), m, to)
		if (err != nil) != (tt.refusal != "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
			t.Errorf("master %s, replica %s: got %v; want the refusal %q", tt.master, tt.replica, err, tt.refusal)
		}
	}
}
