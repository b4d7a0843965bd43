// Package incident groups findings by their common cause. Every screen shows the result of [Group], so
// that all screens agree. The package is pure.
package incident

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Entry is a finding, or a summary that stands for several findings.
type Entry struct {
	*sentinelv1.Finding
	// Summarized are the findings that a summary stands for. It is nil for an ordinary finding.
	Summarized []*sentinelv1.Finding
}

// Size returns the number of findings that the entry stands for.
func (e Entry) Size() int { return max(1, len(e.Summarized)) }

// findings returns the findings that the entry stands for.
func (e Entry) findings() []*sentinelv1.Finding {
	if e.Summarized == nil {
		return []*sentinelv1.Finding{e.Finding}
	}
	return e.Summarized
}

// Incident is a cause, and the findings that are grouped under it.
type Incident struct {
	Cause Entry
	// Repeated are findings whose facts and fix the cause already gives.
	Repeated []*sentinelv1.Finding
	// Related are findings with their own fix.
	Related []Entry
	// Deferred are findings whose fix must wait for that of the cause.
	Deferred []*sentinelv1.Finding
}

// findings returns all findings of the incident.
func (in *Incident) findings() (all []*sentinelv1.Finding) {
	for _, e := range append([]Entry{in.Cause}, in.Related...) {
		all = append(all, e.findings()...)
	}
	return slices.Concat(all, in.Repeated, in.Deferred)
}

// FailsClients reports whether clients are failing according to any finding of the incident.
func (in *Incident) FailsClients() bool {
	return slices.ContainsFunc(in.findings(), (*sentinelv1.Finding).GetClientsFailing)
}

// Group returns the incidents of a verdict in the order of their first findings, except that those with
// failing clients come first. Each finding belongs to exactly one incident:
//
//   - A common cause, such as an unreachable host, stands for all findings that it explains.
//   - A finding that follows from another one, by [doctor.Relate], is listed under that finding.
//   - The same finding about several masters or nodes is one entry that counts and names them.
func Group(v *sentinelv1.Verdict) []*Incident {
	all := mergeSimilar(groupByCause(v.GetFindings(), v.GetCommonCauses()), v.GetOmitted())
	var failing, others []*Incident
	for _, in := range all {
		if in.FailsClients() {
			failing = append(failing, in)
		} else {
			others = append(others, in)
		}
	}
	return append(failing, others...)
}

// Entries returns the result of [Group] as one list, for screens that do not indent. A cause also stands for
// the findings that only repeat it.
func Entries(v *sentinelv1.Verdict) (all []Entry) {
	for _, in := range Group(v) {
		cause := in.Cause
		if len(in.Repeated) > 0 {
			cause.Summarized = slices.Concat(cause.findings(), in.Repeated)
		}
		all = append(append(all, cause), in.Related...)
		for _, f := range in.Deferred {
			all = append(all, Entry{Finding: f})
		}
	}
	return all
}

// Count counts incidents for a headline. It returns nil if no cause is a summary, because the headline
// then counts the findings themselves.
func Count(all []*Incident) *doctor.Count {
	var c doctor.Count
	hasSummary := false
	for _, in := range all {
		hasSummary = hasSummary || in.Cause.Size() > 1
		switch {
		case in.Cause.IsProblem():
			c.Problems++
			if !in.Cause.GetSettling() {
				c.NeedOperator++
			}
		case in.Cause.GetSeverity() == sentinelv1.Severity_SEVERITY_WARNING:
			c.Warnings++
		}
	}
	if !hasSummary {
		return nil
	}
	return &c
}

// groupByCause groups findings under the common causes, and the remaining ones under the findings that
// they follow from. A finding without a cause is an incident of its own.
func groupByCause(findings, common []*sentinelv1.Finding) (all []*Incident) {
	commonOf := func(f *sentinelv1.Finding) int {
		return slices.IndexFunc(common, func(c *sentinelv1.Finding) bool { return c.GetCode() == f.GetCause() })
	}
	keys := make([]doctor.Finding, len(findings))
	bySubject := map[doctor.Subject][]int{}
	var ofNodes []int
	for i, f := range findings {
		keys[i] = keyOf(f)
		switch {
		case !f.IsProblem(), commonOf(f) >= 0: // Only a problem that is shown can be a cause.
		case f.GetMaster() == "":
			ofNodes = append(ofNodes, i)
		default:
			bySubject[keys[i].Subject] = append(bySubject[keys[i].Subject], i)
		}
	}
	byCause := map[*sentinelv1.Finding]*Incident{}
	incidentOf := func(cause *sentinelv1.Finding) *Incident {
		if byCause[cause] == nil {
			byCause[cause] = &Incident{Cause: Entry{Finding: cause}}
			all = append(all, byCause[cause])
		}
		return byCause[cause]
	}
	for i, f := range findings {
		if c := commonOf(f); c >= 0 {
			in := incidentOf(common[c])
			in.Cause.Summarized = append(in.Cause.Summarized, f)
			continue
		}
		cause, relation := causeOf(keys, i, slices.Concat(bySubject[keys[i].Subject], ofNodes))
		switch in := incidentOf(findings[cause]); {
		case cause == i:
		case repeats(in.Cause.Finding, f, relation):
			in.Repeated = append(in.Repeated, f)
		case relation == doctor.Deferred:
			in.Deferred = append(in.Deferred, f)
		default:
			in.Related = append(in.Related, Entry{Finding: f})
		}
	}
	for _, in := range all {
		if in.Cause.Summarized != nil {
			in.Cause.Finding = summarizeCommonCause(in.Cause.Finding, in.Cause.Summarized)
		}
	}
	return all
}

// causeOf returns the first of the candidates that is a cause of finding i, or i if there is none.
// candidates and i are indexes into keys. If the possible causes have different subjects, such as
// two unreachable nodes, it returns i.
func causeOf(keys []doctor.Finding, i int, candidates []int) (int, doctor.Relation) {
	cause, relation := i, doctor.Unrelated
	for _, c := range candidates {
		switch r := doctor.Relate(keys[c], keys[i]); {
		case r == doctor.Unrelated:
		case relation == doctor.Unrelated:
			cause, relation = c, r
		case keys[c].Subject != keys[cause].Subject:
			return i, doctor.Unrelated
		}
	}
	return cause, relation
}

// keyOf returns the fields of a finding that [doctor.Relate] reads.
func keyOf(f *sentinelv1.Finding) doctor.Finding {
	return doctor.Finding{
		Code:     f.GetCode(),
		Subject:  doctor.Subject{Node: f.GetNodeId(), Master: f.GetMaster()},
		Instance: raftfsm.Addr{Host: f.GetInstance().GetHost(), Port: uint16(f.GetInstance().GetPort())},

		ClientsFailing: f.GetClientsFailing(),
	}
}

// repeats reports whether the cause already gives the facts and the fix of f. The two findings may
// come from different nodes or versions, so the relation of their codes is not enough.
func repeats(cause, f *sentinelv1.Finding, relation doctor.Relation) bool {
	if relation == doctor.Quoted {
		return f.GetWhat() != "" && strings.Contains(cause.GetText(), f.GetWhat())
	}
	missing := func(command string) bool { return !slices.Contains(cause.GetCommands(), command) }
	return relation == doctor.Restated && !slices.ContainsFunc(f.GetCommands(), missing)
}
