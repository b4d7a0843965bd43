package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSafeStartsAreClaimedOnlyOnEvidence(t *testing.T) {
	const passed, warned = "restarts", "sync_restart_unsafe"
	const allSeen = "the unused address 127.0.0.1:1"
	for _, c := range []struct {
		what       string
		async      bool
		host, seen string
		in         Instance
		code, end  string
	}{
		{what: "the current process was seen", host: "r1", seen: "now", code: passed, end: allSeen},
		{what: "an earlier process was seen", host: "r1", seen: "old", code: passed, end: "still applies to r1:6379"},
		{what: "a pod of the chart", host: redisPod, in: Instance{ChartConfigFile: true}, code: passed, end: allSeen},
		{what: "another pod", host: redisPod, code: warned},
		{what: "a host with the chart's path", host: "r1", in: Instance{ChartConfigFile: true}, code: warned},
		{what: "an instance that was not checked", host: "r1", in: Instance{Unvisited: true}},
		{what: "an asynchronous group", async: true, host: "r1"},
		{what: "a safe asynchronous group", async: true, host: "r1", seen: "now", code: passed, end: allSeen},
	} {
		c.in.Addr = at(c.host)
		g := Group{Instances: []Instance{c.in}, Master: &raftfsm.Master{
			Name: "m", Address: c.in.Addr, Options: raftfsm.DefaultOptions(),
			Instances: []raftfsm.Instance{{Addr: c.in.Addr, RunID: "now", SafeStartRunID: c.seen}},
		}}
		if !c.async {
			g.Master.Sync = &raftfsm.SyncSet{}
		}
		var r report
		checkGroup(&r, healthyFacts(), g)
		var got Finding
		i := slices.IndexFunc(r.findings, func(f Finding) bool { return f.Code == passed || f.Code == warned })
		if i >= 0 {
			got = r.findings[i]
		}
		if got.Code != c.code || !strings.HasSuffix(got.What, c.end) {
			t.Errorf("%s: got %q (%s), want %q that ends with %q", c.what, got.Code, got.What, c.code, c.end)
		}
	}
}

func TestGroupWithDataNeedsEvidenceOfSafeRestarts(t *testing.T) {
	for _, c := range []struct {
		what           string
		keys           int64
		cache, noWrite bool
		record         raftfsm.Instance
		want           string
	}{
		{what: "no evidence", keys: 1, want: "safe_restarts_missing"},
		{what: "no data"},
		{what: "a cache", keys: 1, cache: true},
		{what: "an observed start", keys: 1, record: raftfsm.Instance{SafeStartRunID: "run"}, want: "restarts"},
		{
			what: "the command, with config-rewrite no", keys: 1, noWrite: true, want: "restarts",
			record: raftfsm.Instance{SafeRestartSetup: raftfsm.SafeRestartEnabled},
		},
		{
			what: "a removal after an observed start", keys: 1, want: "safe_restarts_missing",
			record: raftfsm.Instance{SafeStartRunID: "run", SafeRestartSetup: raftfsm.SafeRestartDisabled},
		},
	} {
		g := identicalGroup()
		g.Master.Options.Quarantine, g.Master.Options.ConfigRewrite = !c.cache, !c.noWrite
		for i, in := range g.Instances {
			g.Instances[i].Keys, c.record.Addr, c.record.RunID = c.keys, in.Addr, "run"
			g.Master.Instances = append(g.Master.Instances, c.record)
		}
		var r report
		checkGroup(&r, healthyFacts(), g)
		got := ""
		for _, f := range r.findings {
			if f.Code == "restarts" || f.Code == "safe_restarts_missing" {
				got = f.Code
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
}
