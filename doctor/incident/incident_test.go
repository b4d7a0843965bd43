package incident

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func problem(code, master string) *sentinelv1.Finding {
	return &sentinelv1.Finding{
		Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: code, Master: master, Subject: "master " + master,
		Text: code + " of " + master, Advice: "fix " + master, Commands: []string{"repair " + master},
		ClientsFailing: new(code == "master_down"),
	}
}

func problems(code string, masters int) (all []*sentinelv1.Finding) {
	for i := range masters {
		all = append(all, problem(code, fmt.Sprint("m", i)))
	}
	return all
}

// group calls Entries, and checks that the entries cover every finding exactly once.
func group(t *testing.T, v *sentinelv1.Verdict) []Entry {
	t.Helper()
	entries, covered := Entries(v), map[*sentinelv1.Finding]int{}
	for _, e := range entries {
		for _, f := range e.findings() {
			covered[f]++
		}
	}
	for _, f := range v.GetFindings() {
		if covered[f] != 1 {
			t.Errorf("%q is covered %d times, want once", f.GetText(), covered[f])
		}
	}
	return entries
}

func TestSameFindingOfManyMastersIsOneEntry(t *testing.T) {
	for masters, want := range map[int]string{
		3:    "maxmemory_smaller of m0; 2 other masters have a similar finding: m1, m2",
		40:   "m37, m38, m39",
		9000: "m41, m42 and 8957 more",
	} {
		entries := group(t, &sentinelv1.Verdict{Findings: problems("maxmemory_smaller", masters)})
		if len(entries) != 1 || !strings.HasSuffix(entries[0].GetText(), want) {
			t.Errorf("%d masters: got %d entries, first %q; want one that ends with %q", masters, len(entries),
				entries[0].GetText(), want)
		}
	}
	if entries := group(t, &sentinelv1.Verdict{Findings: problems("maxmemory_smaller", 2)}); len(entries) != 2 {
		t.Errorf("two masters have %d entries, want one each", len(entries))
	}
}

func TestCountOfTruncatedFindingsIsALowerLimit(t *testing.T) {
	v := &sentinelv1.Verdict{Findings: problems("paused", 50), Omitted: map[string]uint32{"paused": 7}}
	if got := group(t, v)[0].GetText(); !strings.Contains(got, "at least 49 other masters") {
		t.Errorf("got %q, want a lower limit", got)
	}
}

func TestFailingClientsComeFirstAndAreNotMergedWithOthers(t *testing.T) {
	findings := problems("saving_fails", 4)
	findings[3].ClientsFailing = new(true)
	entries := group(t, &sentinelv1.Verdict{Findings: findings})
	if len(entries) != 2 || entries[0].Finding != findings[3] {
		t.Errorf("got %v, want the failing master first, and one entry for the others", entries)
	}
}

func TestCommonCauseShowsTheFixThatRestoresService(t *testing.T) {
	host := &sentinelv1.Finding{
		Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: "host_unreachable", Text: "host h is unreachable",
		Commands: []string{"list"},
	}
	findings := slices.Concat(problems("no_promotable", 5), []*sentinelv1.Finding{problem("master_down", "orders")})
	for _, f := range findings {
		f.Cause = host.GetCode()
	}
	unrelated := problem("held", "m0")
	v := &sentinelv1.Verdict{Findings: append(findings[:5:5], unrelated), CommonCauses: []*sentinelv1.Finding{host}}
	if e := group(t, v); len(e) != 2 || e[0].GetClientsFailing() || e[0].GetCommands()[0] != "list" {
		t.Errorf("got %v, want the host with its own command, and the hold", e)
	}
	if got, want := *Count(Group(v)), (doctor.Count{Problems: 2, NeedOperator: 2}); got != want {
		t.Errorf("got the count %+v, want %+v", got, want)
	}

	v.Findings = findings
	e := group(t, v)[0]
	if !e.GetClientsFailing() || e.GetBriefAdvice() != "for master orders, fix orders" ||
		!slices.Equal(e.GetCommands(), []string{"repair orders"}) {
		t.Errorf("got %v, want the fix for master orders", e.Finding)
	}
	if host.ClientsFailing != nil {
		t.Error("Group has modified the verdict")
	}
}
