package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// noSuccessorCodes are the findings that no replica could take over. They and groupSymptoms are the findings
// that a group gets if it loses instances.
var (
	noSuccessorCodes = []string{"no_promotable", "replication_down", "sync_no_member", "sync_strict_no_member"}
	groupSymptoms    = append([]string{
		"failover_blocked", "failover_open", "replica_link_down", "min_replicas_unmet", "min_replicas_at_risk",
		"min_replicas_suspended",
	}, noSuccessorCodes...)
)

// outage describes the loss of hosts or zones, and its impact on the masters.
type outage struct {
	site
	names []string
	// masters are the groups with an instance there.
	masters                                   map[string]bool
	failedOver, lostWrites, down, unprotected int
}

// explainByOutage adds one common cause with the given code for all the sites that are lost.
func (l *List) explainByOutage(w ClusterView, known map[findingKey]bool, code string, sites []*site) {
	o := outage{instances: map[raftfsm.Addr]bool{}, masters: map[string]bool{}}
	for _, s := range sites {
		if s.isLost() {
			o.names, o.nodes, o.timesOut = append(
				o.names,
				s.name,
			), append(
				o.nodes,
				s.nodes...), o.timesOut ||
				s.timesOut
			maps.Copy(o.instances, s.instances)
		}
	}
	if len(o.names) == 0 {
		return
	}
	for m := range w.State.Masters() {
		o.countMaster(w, known, m)
	}
	cause := o.summary(code)
	if l.hasAny("no_leader") {
		cause.Text = "this node has no leader, and may itself be disconnected; in its view, " + cause.Text
	}
	l.addCommonCause(cause, func(f *Finding) bool {
		return o.explainsDirectly(w, f) || o.masters[f.Subject.Master] && slices.Contains(groupSymptoms, f.Code) ||
			f.Code == "quorum_unheard" && len(o.nodes) > 0
	})
}

// countMaster adds the impact of the outage on one master.
func (o *outage) countMaster(w ClusterView, known map[findingKey]bool, m *raftfsm.Master) {
	lost := 0
	for _, in := range m.Instances {
		if o.instances[in.Addr] {
			lost++
		}
	}
	if lost == 0 {
		return
	}
	o.masters[m.Name] = true
	if o.instances[m.Address] {
		o.down++
		return
	}
	if o.lostMasterOf(w, m) {
		o.failedOver++
		if recentFailovers(m, w.Now)[0].Loss.Bytes > 0 {
			o.lostWrites++
		}
	}
	isKnown := func(code string) bool { return known[findingKey{code, Subject{Master: m.Name}}] }
	if lost == len(m.Instances)-1 || slices.ContainsFunc(noSuccessorCodes, isKnown) {
		o.unprotected++
	}
}

// summary returns the common cause.
func (o *outage) summary(code string) Finding {
	kind := "host"
	if code == causeZone {
		kind = "zone"
	}
	subject := plural(len(o.names), kind, kind+"s") + " " + text.JoinFirstFew(o.names, ", ")
	contents := text.Count(len(o.instances), "instance")
	if len(o.nodes) > 0 {
		contents = plural(len(o.nodes), "node ", "nodes ") + text.JoinFirstFew(o.nodes, ", ") + " and " + contents
	}
	f := Finding{
		Code: code, Masters: slices.Sorted(maps.Keys(o.masters)), Effect: effectNone,
		Text:     subject + plural(len(o.names), " is", " are") + " unreachable, with " + contents + o.impact(),
		Why:      "the affected masters have fewer copies of their data, and tolerate fewer failures",
		Advice:   "restore the power or the network of " + subject + ". This command lists the affected instances",
		Commands: []string{"sentinelctl instances"},
	}
	if !o.timesOut {
		f.Text = "nothing is running on " + subject + ", which had " + contents + o.impact()
		f.Advice = "start the services on " + subject + ". This command lists the affected instances"
	}
	if o.unprotected > 0 {
		f.Effect = effectNoFailover
	}
	if len(o.names) == 1 {
		f.Commands[0] += " --" + kind + " " + text.Shell(o.names[0])
	}
	return f
}

// impact returns the clauses that count the affected masters.
func (o *outage) impact() string {
	var clauses []string
	if o.down > 0 {
		clauses = append(clauses, text.Count(o.down, "master")+plural(o.down, " is", " are")+" down")
	}
	failedOver := text.Count(o.failedOver, "master") + plural(o.failedOver, " was", " were") +
		" failed over in the last hour"
	if o.lostWrites > 0 {
		failedOver += fmt.Sprintf(" (%d with lost writes: see sentinelctl history)", o.lostWrites)
	}
	clauses = append(clauses, failedOver,
		text.Count(o.unprotected, "master")+plural(o.unprotected, " has", " have")+" no replica to promote")
	return "; " + strings.Join(clauses[:len(clauses)-1], ", ") + ", and " + clauses[len(clauses)-1]
}

// plural returns one if n is 1, and otherwise several.
func plural(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}
