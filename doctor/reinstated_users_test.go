package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func reinstatedUserFindings(masterHost string, age time.Duration) []Finding {
	a, b := raftfsm.Addr{Host: masterHost, Port: 1}, raftfsm.Addr{Host: "b", Port: 1}
	m := &raftfsm.Master{Name: "m", Address: a, RedisUsers: &raftfsm.RedisUsers{Reinstated: []raftfsm.ReinstatedUser{
		{Name: "$app", Instance: b, WasMissing: true}, {Name: "$app", Instance: a}, {Name: "default", Instance: b},
	}}}
	m.RedisUsers.Users = redisacl.Users{{Name: "default", Rules: "on +@all"}}
	rep := &reporter{report: &report{}, subject: Subject{Master: m.Name}, master: m}
	checkReinstatedUsers(rep, m, time.UnixMilli(0).Add(age))
	return rep.report.findings
}

func TestReinstatedUsersAreReportedForADay(t *testing.T) {
	var got []string
	for _, f := range reinstatedUserFindings("a", 23*time.Hour) {
		got = append(got, f.What)
	}
	want := []string{
		"Redis user $app was put back on b:1; if you had revoked it, run: redis-cli -h a -p 1 ACL DELUSER '$app'",
		"a password or permission of Redis user default was put back on b:1; " +
			"if you had revoked it, repeat that on the master",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
	if got := reinstatedUserFindings("a", 24*time.Hour); len(got) > 0 {
		t.Errorf("got %v after a day; want no finding", got)
	}
}

func TestCommandInTheMessageSuitsTheDeployment(t *testing.T) {
	st := applied(stateWithVoters("a"), &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: at("a").Proto(), Options: []*raftlogv1.OptionValue{raftfsm.OptionValue("quorum", "1")},
	}}})
	const command = "redis-cli --tls --cacert /ca -h " + redisPod + " -p 1 ACL DELUSER '$app'"
	for platform, want := range map[Platform]string{
		OnHost:       "run: " + command,
		InKubernetes: "run: kubectl exec -it -n ns r-0 -- " + command,
	} {
		found := reinstatedUserFindings(redisPod, 0)
		Deployment{Platform: platform, RedisTLS: true, RedisCAFile: "/ca"}.Adapt(st, found)
		if f := found[0]; !strings.HasSuffix(f.What, want) || !strings.HasSuffix(f.Text, want) {
			t.Errorf("got %q and %q; want both to end with %q", f.What, f.Text, want)
		}
	}
}

func TestDeletionOfAReinstatedUserHasCaveats(t *testing.T) {
	for _, rules := range []redisacl.Rules{"off +@all", "on +@all -@admin"} {
		got := deletionCaveats(redisacl.Users{{Name: "default", Rules: rules}, {Name: "r", Rules: "on +psync"}}, "r")
		if !strings.Contains(got, "--user") || !strings.Contains(got, "masteruser") {
			t.Errorf("default is %s: got %q; want --user and masteruser", string(rules), got)
		}
	}
}
