package rollplan

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

var now = time.Unix(1_800_000_000, 0)

// master parses "NAME INSTANCE...", with the master first. An instance is a host and port, such as
// a1, followed by its attributes, as in a1,young,redis=8.0.2.
func master(line string) *sentinelv1.Master {
	words := strings.Fields(line)
	m := &sentinelv1.Master{Name: words[0], Status: sentinelv1.MasterStatus_MASTER_STATUS_OK}
	for i, word := range words[1:] {
		o := &sentinelv1.Observation{Connected: true, RunId: word, UptimeMs: 3_600_000, Version: "7.0.15"}
		in := &sentinelv1.Instance{
			Address: &sentinelv1.Address{Host: word[:1], Port: uint32(word[1] - '0')},
			Role:    sentinelv1.Role_ROLE_REPLICA, Observation: o,
		}
		if i == 0 {
			m.Address, in.Role = in.GetAddress(), sentinelv1.Role_ROLE_MASTER
		} else {
			o.Follows, o.Priority = m.GetAddress(), 100
		}
		for _, special := range strings.Split(word, ",")[1:] {
			switch kind, value, _ := strings.Cut(special, "="); kind {
			case "young":
				o.UptimeMs = 1000
			case "down":
				o.Connected = false
			case "no-run-id":
				o.RunId = ""
			case "paused":
				m.Pause = &sentinelv1.Pause{}
			case "redis":
				o.Version = value
			case "valkey":
				o.Version, o.ValkeyVersion = "7.2.4", value
			case "maintenance":
				in.Maintenance = &sentinelv1.Pause{Reason: value}
			case "quarantined":
				in.Quarantine = &sentinelv1.Quarantine{}
			case "zone":
				in.Zone = value
			case "strict":
				m.Options = &sentinelv1.MasterOptions{SyncReplication: new("strict"), CrossZoneFailover: new("manual")}
			case "wildcard":
				in.Address.Host = "0.0.0.0"
			case "ip":
				in.ResolvedIp = value
			case "priority":
				_, _ = fmt.Sscan(value, &o.Priority)
			default:
				panic(special)
			}
		}
		m.Instances = append(m.Instances, in)
	}
	return m
}

// formatPlan formats a plan compactly: the number, switchovers and members of each step. Brackets
// mark members that need not restart, and ! marks an unprotected master.
func formatPlan(p Plan) string {
	var steps []string
	for _, s := range p.Steps {
		words := []string{fmt.Sprint(s.Number)}
		for _, w := range s.Switchovers {
			words = append(words, w.From+">"+w.To)
		}
		for _, in := range s.Members {
			words = append(words, map[bool]string{true: in.Address, false: "(" + in.Address + ")"}[in.Restarts])
		}
		if len(s.Unprotected) > 0 {
			words = append(words, "!"+strings.Join(s.Unprotected, ","))
		}
		steps = append(steps, strings.ReplaceAll(strings.Join(words, " "), ":", ""))
	}
	return strings.Join(steps, "; ")
}

func TestNewPlansRestartsAndSwitchovers(t *testing.T) {
	since := now.Add(-time.Minute)
	crossed := []string{"m a1 b1 c1", "n b2 a2 c2", "o c3 a3 b3"}
	for _, tt := range []struct {
		name          string
		masters       []string
		o             Options
		want, refusal string
	}{
		{"replicas first", []string{"m a1 b1 c1"}, Options{}, "1 b1; 2 c1; 3 a1>b1 a1", ""},
		{"the priority counts", []string{"m a1 b1 c1,priority=10"}, Options{}, "1 b1; 2 c1; 3 a1>c1 a1", ""},
		{
			"priority 0 is restarted and does not protect its master",
			[]string{"m a1 b1,priority=0 c1"},
			Options{},
			"1 b1; 2 c1 !m; 3 a1>c1 a1 !m", "",
		},
		{
			"a strict master stays in the zone that has members",
			[]string{"m a1,strict,zone=e b1,zone=w,priority=1 c1,zone=e d1,zone=e"},
			Options{},
			"1 b1; 2 c1; 3 d1; 4 a1>c1 a1", "",
		},
		{
			"remote replicas do not protect a strict master",
			[]string{"m a1,strict,zone=e b1,zone=e c1,zone=w"},
			Options{},
			"1 b1 !m; 2 c1; 3 a1>b1 a1 !m", "",
		},
		{
			"a strict master would return to a zone without members",
			[]string{"m a1,strict,zone=w b1,zone=e c1,zone=e"},
			Options{Host: []string{"a"}, Return: true},
			"1 a1>b1 a1; 2 b1>a1 !m", "",
		},
		{"a pair", []string{"m a1 b1"}, Options{}, "1 b1 !m; 2 a1>b1 a1 !m", ""},
		{
			"return to the original master",
			[]string{"m a1 b1 c1"},
			Options{Return: true},
			"1 b1; 2 c1; 3 a1>b1 a1; 4 b1>a1",
			"",
		},
		{
			"masters gather on the host that comes last, and then spread", crossed,
			Options{},
			"1 b2>a2 b1 b2 b3; 2 c3>a3 c1 c2 c3; 3 a1>b1 a2>b2 a3>c3 a1 a2 a3", "",
		},
		{
			"with return, masters move back to their hosts", crossed,
			Options{Return: true},
			"1 b2>a2 b1 b2 b3; 2 c3>a3 c1 c2 c3; 3 a1>b1 a2>b2 a3>c3 a1 a2 a3; 4 b1>a1", "",
		},
		{
			"a command for a host moves masters of any name",
			[]string{"m a1 b1 c1", "n b2 d2 e2"},
			Options{Names: []string{"m"}},
			"1 b2>d2 b1 (b2); 2 c1; 3 a1>b1 a1", "",
		},
		{
			"a command for a port moves only the named masters",
			[]string{"m a1 b1 c1", "n b2 d2 e2"},
			Options{Names: []string{"m"}, ByInstance: true},
			"1 b1; 2 c1; 3 a1>c1 a1", "",
		},
		{
			"two names of one host",
			[]string{"m a1 b1,ip=z c1", "n d2,ip=z e2 f2"},
			Options{Host: []string{"b"}},
			"1 d2>e2 b1 (d2)", "",
		},
		{"one host", crossed, Options{Host: []string{"B"}}, "1 b2>a2 b1 b2 b3", ""},
		{
			"in parallel, never two of one master",
			[]string{"m a1 b1 c1", "n a2 b2 c2", "o a3 b3 c3"},
			Options{ByInstance: true, Parallel: 2},
			"1 b1; 1 b2; 2 c1; 2 c2; 3 a1>b1 a1; 3 a2>c2 a2; 4 b3; 5 c3; 6 a3>b3 a3", "",
		},
		{
			"hosts that share a master are not parallel", crossed,
			Options{Parallel: 3},
			"1 b2>a2 b1 b2 b3; 2 c3>a3 c1 c2 c3; 3 a1>b1 a2>b2 a3>c3 a1 a2 a3", "",
		},
		{
			"recent restarts count only if since is set",
			[]string{"m a1 b1,young c1"},
			Options{},
			"1 b1; 2 c1; 3 a1>b1 a1", "",
		},
		{
			"resumes an interrupted roll",
			[]string{"m a1 b1,young,redis=8.0.2 c1,maintenance=roll"},
			Options{Since: since},
			"1 c1; 2 a1>b1 a1", "",
		},
		{
			"resumes after the switchover, and returns to the original master",
			[]string{"m b1,young,redis=8.0.2 a1 c1,young,redis=8.0.2"},
			Options{Since: since, Return: true, First: map[string]string{"m": "a:1"}},
			"1 a1; 2 b1>a1", "",
		},
		{
			"the oldest version takes over from a host",
			[]string{"m a1 b1,redis=8.0.2 c1"},
			Options{Host: []string{"a"}},
			"1 a1>c1 a1", "",
		},
		{
			"the patch version is ignored",
			[]string{"m a1 b1,redis=7.0.16 c1"},
			Options{Host: []string{"a"}},
			"1 a1>b1 a1", "",
		},
		{
			"maintenance on another host",
			[]string{"m a1 b1 c1,down,maintenance=disk d1"},
			Options{Host: []string{"a"}},
			"1 a1>b1 a1", "",
		},
		{
			"a quarantined instance on another host is not promoted",
			[]string{"m a1 b1,quarantined c1"},
			Options{Host: []string{"a"}},
			"1 a1>c1 a1 !m", "",
		},

		{
			"a quarantined instance is not restarted",
			[]string{"m a1 b1,quarantined c1"},
			Options{},
			"",
			"b:1 of m is quarantined",
		},
		{
			"the host of a quarantined instance is not restarted",
			[]string{"m a1 b1 c1", "n d2 b2,quarantined e2"},
			Options{Names: []string{"m"}},
			"",
			"b:2 of n is quarantined",
		},
		{
			"an older replica would be left",
			[]string{"m a1 b1,redis=8.0.2 c1,priority=0"},
			Options{Host: []string{"a"}},
			"", "c:1 of m runs Redis 7.0.15, which is too old for a full resync from b:1",
		},
		{
			"an older Valkey replica would be left",
			[]string{"m a1,valkey=8.1.1 b1,valkey=9.0.0 c1,valkey=8.1.1,priority=0"},
			Options{Host: []string{"a"}},
			"", "runs Valkey 8.1.1",
		},
		{"only a wildcard replica", []string{"m a1 b1,wildcard"}, Options{}, "", "no replica of m can take over"},
		{"no replica", []string{"m a1"}, Options{}, "", "no replica of m can take over"},
		{"all on one host", []string{"m a1 a2 a3"}, Options{}, "", "no replica of m can take over"},
		{
			"another master on the host has no replica",
			[]string{"m a1 b1 c1", "n b2"},
			Options{Names: []string{"m"}},
			"", "no replica of n",
		},
		{"a dead replica", []string{"m a1 b1 c1,down"}, Options{}, "", "c:1 of m does not respond"},
		{
			"a restarted instance that is down",
			[]string{"m a1 b1 c1,young,down"},
			Options{Since: since},
			"",
			"c:1 of m does not respond",
		},
		{
			"another operator's maintenance",
			[]string{"m a1 b1 c1,maintenance=disk"},
			Options{},
			"",
			"c:1 of m is in maintenance mode (disk)",
		},
		{
			"another maintenance of an instance that has restarted, but is down",
			[]string{"m a1 b1 c1,young,down,maintenance=disk"},
			Options{Since: since},
			"", "may undo another operator's change",
		},
		{"paused", []string{"m a1,paused b1 c1"}, Options{}, "", "master m is paused"},
		{"no run ID", []string{"m a1,no-run-id b1 c1"}, Options{}, "", "reports no run ID"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var masters []*sentinelv1.Master
			for _, line := range tt.masters {
				masters = append(masters, master(line))
			}
			tt.o.Reason, tt.o.Parallel = "roll", max(1, tt.o.Parallel)
			p, err := New(masters, tt.o, now)
			if got := formatPlan(p); got != tt.want || (err != nil) != (tt.refusal != "") ||
				err != nil && !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("got  %q, %v\nwant %q, %q", got, err, tt.want, tt.refusal)
			}
			if printed, _ := json.Marshal(p); err == nil && strings.Contains(string(printed), "null") {
				t.Errorf("got %s; want [] for an empty list", printed)
			}
		})
	}
}

// The old master may be older than its successor, because it is restarted immediately. No other
// instance may be.
func TestOnlyInstancesToBeRestartedMayBeOlderThanNewMaster(t *testing.T) {
	m := master("m a1 b1,redis=8.0.2 c1")
	leaving := []Member{{"m", "a:1", true}, {"m", "c:1", true}}
	if err := CheckVersions(m, "b:1", leaving); err != nil {
		t.Errorf("both are restarted: got %v; want no error", err)
	}
	if err := CheckVersions(m, "b:1", slices.Clip(leaving[:1])); err == nil ||
		!strings.HasPrefix(err.Error(), "instance c:1 of m runs Redis 7.0.15") {
		t.Errorf("c:1 stays: got %v; want it named", err)
	}
	if err := CheckVersions(m, "d:1", leaving); err == nil {
		t.Error("an unknown instance: got no error, want one")
	}
}
