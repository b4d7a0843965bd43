package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// missingUserFindings returns the faults of a group whose replica r2 is missing the user app.
func missingUserFindings(change func(g *Group)) []Finding {
	f := healthyFacts()
	g := &f.Groups[0]
	both := redisacl.Users{
		{Name: "app", Rules: userWith("a", "+@all")},
		{Name: "default", Rules: userWith("d", "+@all")},
	}
	g.Instances[0].Users, g.Instances[1].Users, g.Instances[2].Users = both, both[1:], both
	change(g)
	g.CompareUsers()
	return FindingsToRemember(CheckGroups(f))
}

func TestUsersMissingOnPromotableReplicasAreReported(t *testing.T) {
	const option, diff = "sentinelctl set m replicate-users=yes", "sentinelctl diff m"
	setUser := func(in *Instance, name string, rules redisacl.Rules) {
		in.Users = in.Users.With(redisacl.Users{{Name: name, Rules: rules}})
	}
	for _, c := range []struct {
		name   string
		change func(g *Group)
		want   []string // the host, the users and the command of each finding
	}{
		{"a missing user", func(*Group) {}, []string{"r2 app " + option}},
		{"another password on the second replica", func(g *Group) {
			setUser(&g.Instances[2], "app", userWith("other", "+@all"))
		}, []string{"r2 app " + option, "r3 app " + option}},
		{"other permissions", func(g *Group) { setUser(&g.Instances[1], "app", userWith("a", "+get")) }, nil},
		{"the nodes' own user", func(g *Group) { g.Master.Options.AuthUser = "app" }, nil},
		{"replicate-users", func(g *Group) { g.Master.Options.ReplicateUsers = true }, nil},
		{"the master denies ACL LIST", func(g *Group) { g.Instances[0].Users = nil }, nil},
		{"the replica denies ACL LIST", func(g *Group) { g.Instances[1].Users = nil }, nil},
		{"another requirepass without ACL LIST", func(g *Group) {
			g.Master.Options.AuthUser = "sentineld"
			g.Instances[1].Users, g.Instances[1].Requirepass = nil, raftfsm.NewSecret("other")
		}, []string{"r2 default " + option}},
		{"an outdated requirepass", func(g *Group) {
			g.Master.Options.AuthUser, g.Instances[2].Requirepass = "sentineld", raftfsm.NewSecret("other")
		}, []string{"r2 app " + option}},
		{"priority 0", func(g *Group) { g.Instances[1].Priority = 0 }, nil},
		{"a wildcard address", func(g *Group) {
			g.Master.Instances[1].Addr, g.Instances[1].Addr = at("0.0.0.0"), at("0.0.0.0")
		}, nil},
		{"maintenance", func(g *Group) { g.Master.Instances[1].Maintenance = &raftfsm.Pause{Actor: "eve"} }, nil},
		{"quarantine", func(g *Group) { g.Master.Instances[1].Quarantine = &raftfsm.Quarantine{} }, nil},
		{"Redis 6", func(g *Group) { g.Instances[2].Version = "6.2.14" }, []string{"r2 app " + diff}},
		{"the chart", func(g *Group) {
			g.Master.Instances[2].Addr = at(redisPod)
			g.Instances[2].Addr, g.Instances[2].ChartConfigFile = at(redisPod), true
		}, []string{"r2 app " + diff}},
	} {
		var got []string
		for _, f := range missingUserFindings(c.change) {
			if f.Code == "users_missing" {
				_, names, _ := strings.Cut(f.What, "on the master: ")
				got = append(got, f.Instance.Host+" "+names+" "+strings.Join(f.Commands, "; "))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q; want %q", c.name, got, c.want)
		}
	}
}

func TestCompareUsersDropsHashes(t *testing.T) {
	var group *Group
	missingUserFindings(func(g *Group) { group = g })
	for _, in := range group.Instances {
		if in.Users != nil {
			t.Errorf("%s still has the users %v", in.Addr, in.Users)
		}
	}
}
