package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Service is the verdict on the clients of a master. A worse verdict has a higher value.
type Service uint8

const (
	// NotJudged means that there is no master to judge.
	NotJudged Service = iota
	// Served means that there is fresh evidence for each step that a client takes.
	Served
	// Unknown means that some evidence is missing.
	Unknown
	// Failing means that clients get errors or no replies.
	Failing
)

// Services holds the verdicts on the masters. The names are sorted.
type Services struct {
	Served, Unknown, Failing []string
	// Worst is the worst verdict. It is Unknown even without a master if the queried node cannot know the masters.
	Worst Service
}

// judgement is a verdict, and the reason for any verdict other than Served.
type judgement struct {
	service Service
	reason  string
}

func unknown(format string, args ...any) judgement {
	return judgement{Unknown, fmt.Sprintf(format, args...)}
}

// judgeLookups judges the first step of a client: the nodes that are up answer lookups, and accept logins.
func judgeLookups(e Evidence) judgement {
	var refusing []NodeEvidence
	byLogins := map[Logins][]string{}
	for _, n := range e.Nodes {
		if n.Refusal != "" {
			refusing = append(refusing, n)
		}
		byLogins[n.Logins] = append(byLogins[n.Logins], n.Node)
	}
	accepted, revoked := len(byLogins[LoginsAccepted]) > 0, byLogins[LoginsRevoked]
	missing := slices.IndexFunc(e.Nodes, func(n NodeEvidence) bool { return n.Missing != "" })
	switch {
	case len(refusing) == len(e.Nodes) && !e.Local && len(e.Masters) > 0:
		return judgement{Failing, "no node that is up answers lookups: " + refusing[0].Refusal}
	case len(revoked) > 0 && !accepted && missing < 0 && !e.Local:
		return judgement{Failing, "the nodes refuse every login of a Sentinel client"}
	case len(refusing) > 0:
		return unknown("node %s answers no lookups: %s", refusing[0].Node, refusing[0].Refusal)
	case len(revoked) > 0 && !accepted:
		return unknown("node %s refuses every login of a Sentinel client", revoked[0])
	case len(byLogins[LoginsRefused]) > 0 && !accepted:
		return unknown("node %s refuses logins, and no Sentinel client is logged in", byLogins[LoginsRefused][0])
	case missing >= 0:
		return unknown("node %s %s", e.Nodes[missing].Node, e.Nodes[missing].Missing)
	}
	return judgement{service: Served}
}

// judgeMaster judges the other steps of a client: the nodes give the same address, that address accepts writes,
// and no client is kept elsewhere.
func judgeMaster(name string, nodes []NodeEvidence) judgement {
	var all []MasterEvidence
	var firstNode string
	for _, n := range nodes {
		switch e, known := n.Masters[name]; {
		case n.Missing != "" || n.Refusal != "": // judgeLookups covers this node.
		case !known:
			return unknown("node %s does not know this master", n.Node)
		case len(all) > 0 && e.Address != all[0].Address:
			return unknown("node %s gives clients the address %s, but node %s gives %s", firstNode, all[0].Address,
				n.Node, e.Address)
		default:
			all, firstNode = append(all, e), cmp.Or(firstNode, n.Node)
		}
	}
	if len(all) == 0 {
		return judgement{service: Unknown}
	}
	best := slices.MinFunc(all, compareReadings)
	reason := best.Address.String() + " " + cmp.Or(best.Reason, "has not been read")
	switch best.Reading {
	case RejectsWrites, Unreachable:
		return judgement{Failing, reason}
	case NoReading, Inconclusive:
		return judgement{Unknown, reason}
	case AcceptsWrites:
	}
	if i := slices.IndexFunc(all, func(e MasterEvidence) bool { return e.Doubt != "" }); i >= 0 {
		return judgement{Unknown, all[i].Doubt}
	}
	return judgement{service: Served}
}

// compareReadings puts the most informative reading first. A reply outranks another node's failure to get one, which
// may be that node's own fault, and the latest reply outranks the earlier ones.
func compareReadings(a, b MasterEvidence) int {
	rank := func(e MasterEvidence) int {
		switch {
		case e.Reading.hasReply():
			return 0
		case e.Reading == Unreachable:
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Age, b.Age))
}

// unreadyCodes are the findings that explain why a node answers no lookups.
var unreadyCodes = []string{"node_loading", "node_diverged", "node_damaged", "node_not_repaired", "node_cloned"}

// Judge prunes and sorts the list, and sets its Services. Only the evidence can make a master count as served, but
// a finding can contradict it, because an examination sees more than the probes do. If no finding explains a verdict
// other than Served, Judge adds one with the reason.
func (l *List) Judge(e Evidence) {
	l.PruneAndSort()
	explained := l.servicesByFindings()
	lookups := judgeLookups(e)
	var r report
	var unexplained []string
	names := slices.Concat(e.Masters, l.FailingMasters())
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		j := judgeMaster(name, e.Nodes)
		if lookups.service > explained[name] {
			unexplained = append(unexplained, name)
		}
		if j.service > max(explained[name], Served) && j.reason != "" {
			r.addService(Subject{Master: name}, j)
		}
		l.Services.add(name, max(j.service, lookups.service, explained[name]))
	}
	explainedByNode := lookups.service == Unknown && l.hasAny(unreadyCodes...)
	if lookups.service != Served && len(unexplained) > 0 && !explainedByNode {
		r.addService(Subject{}, lookups).Masters = unexplained
	}
	if len(e.Nodes) > 0 && e.Nodes[0].Refusal != "" { // This node may not know all masters.
		l.Services.Worst = max(l.Services.Worst, Unknown)
	}
	l.Findings = append(l.Findings, r.findings...)
	l.sort()
}

// servicesByFindings returns, by master name, the worst verdict that the findings explain.
func (l *List) servicesByFindings() map[string]Service {
	worst := map[string]Service{}
	for _, name := range l.OmittedFailing {
		worst[name] = Failing
	}
	for i := range l.Findings {
		f := &l.Findings[i]
		for _, name := range f.AffectedMasters() {
			worst[name] = max(worst[name], f.service())
		}
	}
	return worst
}

// service returns the verdict that the finding explains, or NotJudged if it explains none.
func (f *Finding) service() Service {
	switch {
	case f.ClientsFailing:
		return Failing
	case f.ClientsMayFail:
		return Unknown
	}
	return NotJudged
}

// addService adds the finding that gives the reason for a verdict other than Served.
func (r *report) addService(s Subject, j judgement) *Finding {
	rep, clients := reporter{report: r, subject: s}, "clients"
	if s.Master != "" {
		clients += " of master " + s.Master
	}
	if j.service == Unknown {
		return rep.addVerbatim(raftfsm.Addr{}, "service_unknown", "%s may not be served: %s", clients, j.reason)
	}
	f := rep.addVerbatim(raftfsm.Addr{}, "not_served", "%s are not served: %s", clients, j.reason)
	if s.Master == "" {
		f.Effect = effectNoLookup
		f.setAdvice("fix the other findings about the nodes", "sentinelctl nodes")
	}
	return f
}

func (s *Services) add(name string, service Service) {
	switch s.Worst = max(s.Worst, service); service {
	case Served:
		s.Served = append(s.Served, name)
	case Failing:
		s.Failing = append(s.Failing, name)
	case NotJudged, Unknown:
		s.Unknown = append(s.Unknown, name)
	}
}
