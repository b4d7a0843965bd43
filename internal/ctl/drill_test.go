package ctl

import (
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestHostCrashRisk(t *testing.T) {
	type instance = sentinelv1.Instance
	const noReplica = "Every replica of m that could take over is also on 10.0.0.1"
	here, there := addr("10.0.0.1", 6380), addr("10.0.0.2", 6379)
	masterAt := func(name string, at *sentinelv1.Address, replicas ...*instance) *sentinelv1.Master {
		master := &instance{Address: at, Role: sentinelv1.Role_ROLE_MASTER}
		return &sentinelv1.Master{Name: name, Address: at, Instances: append([]*instance{master}, replicas...)}
	}
	priority := func(n int32) *sentinelv1.Observation {
		return &sentinelv1.Observation{Follows: addr("10.0.0.1", 6379), Priority: n}
	}
	for _, c := range []struct {
		name     string
		replicas []*instance
		other    *sentinelv1.Address
		want     string
	}{
		{"replica on another host", []*instance{{Address: there, Observation: priority(100)}}, there, ""},
		{"replicas on both hosts", []*instance{{Address: here}, {Address: there}}, there, ""},
		{"only replica on the host", []*instance{{Address: here}}, there, noReplica},
		{"same host by name", []*instance{{Address: addr("redis-a", 6380), ResolvedIp: "10.0.0.1"}}, there, noReplica},
		{"priority 0", []*instance{{Address: here}, {Address: there, Observation: priority(0)}}, there, noReplica},
		{"maintenance", []*instance{{Address: there, Maintenance: &sentinelv1.Pause{}}}, there, noReplica},
		{"quarantine", []*instance{{Address: there, Quarantine: &sentinelv1.Quarantine{}}}, there, noReplica},
		{"another master", []*instance{{Address: there}}, here, "The master of other is on the same host"},
	} {
		m := masterAt("m", addr("10.0.0.1", 6379), c.replicas...)
		got := hostCrashRisk(m, []*sentinelv1.Master{m, masterAt("other", c.other)})
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
