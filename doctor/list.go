package doctor

import (
	"cmp"
	"slices"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// List is the single list of findings. Every user interface shows it, and none makes diagnoses of
// its own.
type List struct {
	Findings []Finding
	// Omitted counts, by code, the findings that were left out. OmittedSettling is how many of them
	// are problems that the cluster is resolving automatically.
	Omitted         map[string]int
	OmittedSettling int
	// Partial is set if the list lacks the findings of the leader's examinations.
	Partial bool
	// OmittedFailing names the masters whose clients are failing according to the findings that the leader
	// has omitted.
	OmittedFailing []string
	// Services holds the result of [List.Judge].
	Services Services
	// CommonCauses holds the results of [List.FindCommonCauses].
	CommonCauses []Finding
}

// Add adds the findings of one node or one examination, without sorting. It skips a redundant finding, and
// one with the same code, subject and instance as a finding that the list already had. Within one call,
// duplicates are kept unless they make the cluster unhealthy. It also skips findings about a master if their
// code is counted in Omitted.
func (l *List) Add(found []Finding) {
	type key struct {
		findingKey
		instance raftfsm.Addr
	}
	there := make(map[key]bool, len(l.Findings))
	for _, f := range l.Findings {
		there[key{findingKey{f.Code, f.Subject}, f.Instance}] = true
	}
	for _, f := range found {
		k := key{findingKey{f.Code, f.Subject}, f.Instance}
		// A finding about a master may already be counted among the omitted ones.
		if f.Redundant || there[k] || l.Omitted[f.Code] > 0 && f.Subject.Master != "" {
			continue
		}
		// Other findings may repeat within one call, once for each vote or blocker.
		// node_port_taken is found once for each master of the Redis Sentinel.
		there[k] = f.Unhealthy || f.Code == "node_port_taken"
		l.Findings = append(l.Findings, f)
	}
}

// indexFindings returns the set of codes and subjects that occur in the findings.
func indexFindings(all []Finding) map[findingKey]bool {
	out := make(map[findingKey]bool, len(all))
	for _, f := range all {
		out[findingKey{f.Code, f.Subject}] = true
	}
	return out
}

// PruneAndSort removes the findings that are superseded by a finding about their cause, and sorts
// the most important first.
func (l *List) PruneAndSort() {
	l.correctMajorityAdvice()
	found := indexFindings(l.Findings)
	l.Findings = slices.DeleteFunc(l.Findings, func(f Finding) bool {
		return slices.ContainsFunc(supersededBy[f.Code], func(code string) bool {
			return found[findingKey{code, f.Subject}] || found[findingKey{code: code}] ||
				found[findingKey{code, Subject{Node: f.Peer}}]
		})
	})
	l.sort()
}

func (l *List) sort() {
	slices.SortStableFunc(l.Findings, func(a, b Finding) int { return cmp.Compare(a.rank(), b.rank()) })
}

// rank returns the sort key of a finding. Lower ranks are more important.
func (f *Finding) rank() int {
	effect := f.Effect
	if !slices.Contains(effects, effect) { // a node of another version may word it differently
		effect = Catalogue[f.Code].Effect
	}
	switch {
	case f.ClientsFailing && f.Severity == Problem && !f.Settling:
		return 0
	case f.ClientsFailing:
		return 1
	case f.ClientsMayFail:
		return 2
	case f.Severity != Problem && (f.Unhealthy || f.leavesNoReplica()):
		return 10
	case f.Severity != Problem:
		return 11
	case f.Settling:
		return 9
	case f.Code == "paused": // An operator asked for the pause.
		return 8
	case f.Code == "no_majority", f.Code == "no_leader", f.Code == "node_port_taken":
		return 3
	case f.Code == "master_down":
		return 4
	case effect == effectLostWrites, effect == effectMissingData:
		return 5
	case effect != effectNone:
		return 6
	}
	return 7
}

// noReplicaCodes are the warnings that a master has no replica that could take over.
var noReplicaCodes = []string{"no_replica", "replica_syncing"}

func (f *Finding) leavesNoReplica() bool { return slices.Contains(noReplicaCodes, f.Code) }

// MaxFindingsPerCode limits the findings with one code in a status, so that a thousand paused
// masters cannot hide a master that is down.
const MaxFindingsPerCode = 50

// Truncate removes the findings beyond the first [MaxFindingsPerCode] of each code, and counts them
// in Omitted.
func (l *List) Truncate() {
	kept := map[string]int{}
	if l.Omitted == nil {
		l.Omitted = map[string]int{}
	}
	l.Findings = slices.DeleteFunc(l.Findings, func(f Finding) bool {
		if kept[f.Code]++; kept[f.Code] <= MaxFindingsPerCode {
			return false
		}
		l.Omitted[f.Code]++
		if f.Severity == Problem && f.Settling {
			l.OmittedSettling++
		}
		return true
	})
}

// FailingMasters returns the sorted names of the masters whose clients are failing according to the findings.
func (l *List) FailingMasters() []string {
	names := slices.Clone(l.OmittedFailing)
	for i := range l.Findings {
		if f := &l.Findings[i]; f.ClientsFailing {
			names = append(names, f.AffectedMasters()...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Count holds the numbers of findings in a list. NeedOperator counts the problems that the cluster
// does not resolve automatically.
type Count struct{ Problems, NeedOperator, Warnings, Passed int }

// Count returns the numbers of problems, warnings and passed checks, including the findings that
// [List.Truncate] omitted. Problems that are not settling also count as needing an operator.
func (l *List) Count() Count {
	by, settling := map[Severity]int{}, l.OmittedSettling
	for code, n := range l.Omitted {
		by[cmp.Or(Catalogue[code].Severity, Problem)] += n
	}
	for _, f := range l.Findings {
		by[f.Severity]++
		if f.Severity == Problem && f.Settling {
			settling++
		}
	}
	return Count{Problems: by[Problem], NeedOperator: by[Problem] - settling, Warnings: by[Warning], Passed: by[OK]}
}
