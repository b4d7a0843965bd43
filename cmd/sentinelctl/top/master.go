package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// masterPage returns the page of the selected master. It prefers data from the watch, which is
// newer, and adds polled details once they arrive.
func (m *Model) masterPage() []line {
	r, d := m.rows[m.selected], m.lastPoll.Detail
	if d == nil || d.Name != m.selected {
		d = &Detail{}
	}
	if r == nil {
		if d.Err != "" {
			return m.wrap(bad, 1, d.Err)
		}
		return []line{{busy, " " + render.Printable(m.selected) + ": no master with this name is monitored"}}
	}
	out := []line{
		{head, fmt.Sprintf(" %s  %s  %s  epoch %d  quorum %d of %d", r.name, r.status, r.address, r.m.GetEpoch(),
			r.m.GetOptions().GetQuorum(), r.m.GetVoters())},
	}
	out = append(out, m.problemsOf(m.selected)...)
	if r.note != render.Printable(r.problem.GetText()) && r.note != "" {
		out = append(out, m.wrap(busy, 1, r.note)...)
	}
	if d.Err != "" {
		out = append(out, m.wrap(bad, 1, d.Err)...)
	}
	out = append(out, m.instanceTable(r.m, d.Master)...)
	if set := r.m.GetSyncSet(); set != nil {
		out = append(out, m.wrap(plain, 1, "in-sync set: "+render.SyncSet(set))...)
	}
	out = append(out, m.fenceLines(r, d)...)
	out = append(out, m.candidateLines(d.Explain)...)
	out = append(out, m.failoverTable(d.Failovers)...)
	return append(append(out, line{head, " EVENTS, newest first"}), m.eventsOf(m.selected)...)
}

// instanceTable returns the instance table. The instances and their down votes come from now, the
// watched state, and their states and the queried node's observations come from seen.
func (m *Model) instanceTable(now, seen *sentinelv1.Master) []line {
	rows := [][]string{{"INSTANCE", "ZONE", "ROLE", "STATUS", "REPLICA OF", "LINK", "LAG", "PING"}}
	styles := []style{head}
	var below [][]line
	for _, in := range now.GetInstances() {
		at := client.HostPort(in.GetAddress())
		// Until the first poll, only the watch has a state.
		polled := cmp.Or(render.InstanceAt(seen, in.GetAddress()), in)
		o, state := polled.GetObservation(), render.InstanceState(polled)
		row := []string{at, render.Enum(in.GetRole()), state, "?", "?", "?", "?"}
		if o != nil && o.GetInfoAgeMs() >= 0 {
			row = append(row[:3], client.HostPort(o.GetFollows()), render.Link(o), "", "?")
			if o.GetFollows() != nil {
				row[5] = render.Bytes(o.GetLagBytes())
			}
			if !o.GetDown() && o.GetConnected() {
				row[6] = fmt.Sprintf("%.2f ms", o.GetPingMs())
			}
		}
		s := plain
		switch {
		case state == inventory.StateWrongRole && now.GetHold() != nil:
			s = bad
		case inventory.HasFault(state):
			s = busy
		}
		var more []line
		if len(in.GetVotes()) > 0 {
			s = bad
			var by []string
			for _, v := range in.GetVotes() {
				by = append(by, fmt.Sprintf("%s (%s)", v.GetNodeId(), render.Enum(v.GetCause())))
			}
			more = m.wrap(bad, 3, "seen as down by "+strings.Join(by, ", "))
		}
		if p := in.GetMaintenance(); p != nil {
			more = append(more, m.wrap(busy, 3, "in maintenance "+render.Maintenance(p))...)
		}
		if q := in.GetQuarantine(); q != nil {
			more = append(more, m.wrap(busy, 3, "quarantined "+render.Quarantine(q))...)
		}
		row = slices.Insert(row, 1, in.GetZone())
		rows, styles, below = append(rows, row), append(styles, s), append(below, more)
	}
	return withDetails(table(render.OmitEmptyColumn(rows, "ZONE"), styles), below)
}

// withDetails returns the lines of a table, with the lines in below[i] after row i. The heading is not a row.
func withDetails(lines []line, below [][]line) []line {
	out := lines[:1:1]
	for i, l := range lines[1:] {
		out = append(append(out, l), below[i]...)
	}
	return out
}

// fenceLines returns the lines that name the replicas that the fence option requires to be in sync
// for writes, and warns of any that are not in sync. It returns nil if writes require no replica.
func (m *Model) fenceLines(r *row, d *Detail) []line {
	var needed, missing []string
	for _, a := range d.Explain.GetWritesNeed() {
		needed = append(needed, client.HostPort(a))
		if inventory.HasFault(render.InstanceState(render.InstanceAt(d.Master, a))) {
			missing = append(missing, client.HostPort(a))
		}
	}
	switch text := "writes require " + strings.Join(needed, " and ") + " to be in sync"; {
	case len(needed) == 0:
		return nil
	case len(missing) > 0 && r.isUp():
		return m.wrap(bad, 1, text+". Not in sync: "+strings.Join(missing, ", ")+"; clients may get NOREPLICAS")
	default:
		return m.wrap(plain, 1, text)
	}
}

// candidateLines returns the lines that show which replica a failover would promote, and why the
// others would not be chosen.
func (m *Model) candidateLines(e *sentinelv1.ExplainMasterResponse) []line {
	out := []line{{head, " FAILOVER CANDIDATE"}}
	switch {
	case e == nil:
		return append(out, line{busy, " Querying the leader"})
	case e.GetWinner() == nil || len(e.GetFailoverBlockers()) > 0:
		out = append(out, line{bad, " no replica can take over now"})
	default:
		text := " " + client.HostPort(e.GetWinner())
		if loss := render.PredictedLoss(e); loss != "" {
			text += "; writes lost: " + loss
		}
		out = append(out, line{good, text})
	}
	for _, b := range e.GetFailoverBlockers() {
		out = append(out, m.wrap(bad, 1, "blocked: "+b.GetDetail())...)
	}
	for _, b := range e.GetWarnings() {
		out = append(out, m.wrap(busy, 1, "warning: "+b.GetDetail())...)
	}
	for _, c := range e.GetCandidates() {
		if !c.GetChosen() {
			out = append(out,
				m.wrap(plain, 1, "not chosen: "+client.HostPort(c.GetAddress())+": "+render.RejectionReason(c))...)
		}
	}
	return out
}

// failoverTable returns the table of a master's failovers, or a heading and "none recorded" if
// there are none. A loss is too long for a column, so it follows its row.
func (m *Model) failoverTable(all []*sentinelv1.Failover) []line {
	rows, styles := [][]string{{"FAILOVERS", "EPOCH", "KIND", "TO", "OUTCOME", "TOOK", "FROM"}}, []style{head}
	var below [][]line
	for _, f := range all {
		kind := render.Enum(f.GetKind())
		if f.GetFailback() {
			kind = "failback"
		}
		rows = append(rows, []string{
			f.GetBegunAt().AsTime().UTC().Format(time.DateTime)[5:], fmt.Sprint(f.GetEpoch()), kind,
			client.HostPort(f.GetTo()),
			render.Outcome(f.GetOutcome()), render.SwitchDuration(f), client.HostPort(f.GetFrom()),
		})
		var more []line
		if loss := render.FailoverLoss(f); loss != "" {
			more = m.wrap(plain, 3, "writes lost: "+loss)
		}
		styles, below = append(styles, plain), append(below, more)
	}
	if len(all) == 0 {
		return []line{{head, " FAILOVERS"}, {plain, " none recorded"}}
	}
	return withDetails(table(rows, styles), below)
}
