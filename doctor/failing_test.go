package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCommandForFailingClientsFollowsOneSentence(t *testing.T) {
	for code, e := range Catalogue {
		lead := e.Advice
		if e.Brief != "" {
			lead = e.Brief
		}
		if e.ClientsFailing && len(e.Commands) > 0 && strings.Contains(lead, ". ") {
			t.Errorf("%s needs a Brief of one sentence, but has %q", code, lead)
		}
	}
}

func TestClientsFailDependingOnTheSituation(t *testing.T) {
	seenDown := func(s *scene) { s.master.Down, s.master.Cause = true, raftfsm.CauseTimeout }
	noMajority := func(s *scene) { s.ready.Quorum.MajorityOK = false }
	masterMisconf := func(s *scene) { s.master.Refusal = detector.ReplyMisconf }
	replicaMisconf := func(s *scene) { s.replica.Refusal = detector.ReplyMisconf }
	overdue := func(switched bool) func(*scene) {
		return func(s *scene) {
			s.Failover = &raftfsm.Failover{Switched: switched, BegunAtMs: ago(time.Hour), SwitchedAtMs: ago(time.Hour)}
		}
	}
	for name, c := range map[string]struct {
		found []Finding
		want  bool
	}{
		"objectively down":           {masterFindings(func(s *scene) { s.ODown = 1 }), true},
		"down for one node":          {masterFindings(seenDown), false},
		"down without a majority":    {masterFindings(seenDown, noMajority), true},
		"the master cannot save":     {masterFindings(masterMisconf), true},
		"a replica cannot save":      {masterFindings(replicaMisconf), false},
		"stuck before the promotion": {masterFindings(overdue(false)), true},
		"stuck after the promotion":  {masterFindings(overdue(true)), false},
	} {
		got := slices.ContainsFunc(c.found, func(f Finding) bool { return f.ClientsFailing })
		if len(c.found) == 0 || got != c.want {
			t.Errorf("%s: got %+v, want a finding with ClientsFailing %v", name, c.found, c.want)
		}
	}
}

func TestHeadlineCountsFailingMastersOfOmittedFindings(t *testing.T) {
	var l List
	for i := range 900 {
		l.Findings = append(l.Findings, Finding{
			Severity: Problem, Code: "master_down", Subject: Subject{Master: fmt.Sprintf("m%03d", i)},
			ClientsFailing: true,
		})
	}
	l.Judge(Evidence{})
	l.Truncate()
	const want = "Clients of m000, m001, m002 and 897 more are failing. 1 incident needs attention"
	if got := l.Headline(false, &Count{Problems: 1, NeedOperator: 1}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func revertedPromotionCases() []findingCase {
	reverted := func(age time.Duration, bytes int64) []Finding {
		return masterFindings(func(s *scene) {
			s.RevertedPromotion = &raftfsm.RevertedPromotion{Instance: at("r2"), AtMs: ago(age), DroppedBytes: bytes}
		})
	}
	return []findingCase{
		{"a reverted promotion", reverted(time.Minute, 0), "promotion_reverted", "no writes were dropped"},
		{
			"a reverted promotion with writes",
			reverted(time.Minute, 54),
			"promotion_reverted",
			"the 54 bytes of writes",
		},
		{"an old reverted promotion", reverted(time.Hour, 54), "", ""},
	}
}
