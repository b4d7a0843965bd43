package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestDamagedSaveRulesAreReportedAndNeverCopied(t *testing.T) {
	for _, c := range []struct {
		what, master, replica string
		seenSafe, noFile      bool
		// intended is "" if the master's rules do not count as damaged.
		intended string
	}{
		{what: "the defaults", master: defaultSaveRules, replica: "60 10000"},
		{what: "no persistence", replica: "1 1"},
		{what: "a deliberate single rule", master: "60 1000", replica: "1 1"},
		{what: "no configuration file", master: "60 10000", replica: "1 1", noFile: true},
		{what: "a single rule that saves every change", master: "60 1", replica: "1 1", seenSafe: true},
		{what: "the last default rule", master: "60 10000", intended: defaultSaveRules},
		{what: "the replica's last rule", master: "30 5", replica: "900 1 30 5", intended: "900 1 30 5"},
		{what: "an include", master: "30 5", replica: "30 5", seenSafe: true, intended: defaultSaveRules + " 30 5"},
	} {
		g := identicalGroup()
		if c.seenSafe {
			g.Master.Instances = []raftfsm.Instance{{Addr: g.Master.Address, SafeStartRunID: "run"}}
		}
		g.Instances[0].NoConfigFile = c.noFile
		for i, rules := range []string{c.master, c.replica} {
			g.Instances[i].Settings["save"], g.Instances[i].Settings["appendonly"] = rules, "no"
		}
		var r report
		checkGroup(&r, healthyFacts(), g)
		reported := slices.ContainsFunc(r.findings, func(f Finding) bool {
			return f.Code == "save_rules_damaged" && f.Instance == g.Master.Address &&
				strings.Contains(f.Commands[0], c.intended)
		})
		copied := slices.ContainsFunc(Compare(g, "redis-cli").Steps, func(s Step) bool {
			return strings.Contains(s.Command, "SET save")
		})
		if damaged := c.intended != ""; reported != damaged || copied == damaged {
			t.Errorf("%s: doctor reports the rules: %t; diff copies them: %t", c.what, reported, copied)
		}
		for _, f := range r.findings {
			if f.Code == "persistence_missing" && !strings.Contains(f.Commands[0], c.intended) {
				t.Errorf("%s: got the fix %q; want the rules %q", c.what, f.Commands[0], c.intended)
			}
		}
	}
}
