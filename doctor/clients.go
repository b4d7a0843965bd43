package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// blockedTooLong is how long a write may wait before the wait counts as a pause.
	blockedTooLong = 2 * time.Second
	// readOnlyGracePeriod is how long clients may keep writing to a former master without a
	// warning.
	readOnlyGracePeriod = time.Minute
)

// DrillClientName names the connection over which a crash drill pauses writes.
const DrillClientName = "sentinelctl-drill"

// checkClients reports instances that block clients or reject them.
func checkClients(rep *reporter, g Group) {
	for _, in := range g.Instances {
		checkMaxClients(rep, g, in)
		switch {
		case !in.inspected():
		case in.Addr == g.Master.Address:
			checkWritePause(rep, g.Master, in)
		case in.Role == raftfsm.RoleReplica:
			checkReadOnlyErrors(rep, g.Master, in)
		}
	}
}

// Paused reports whether the inspection found a sign of a write pause, however brief.
func (in Instance) Paused() bool {
	return in.AwaitsFailover || in.Clients.Paused || len(in.Blocked) > 0
}

// checkWritePause reports a master whose writes stay paused. It ignores a brief pause, and any
// pause during a switchover, a drill or loading, when sentineld itself pauses writes.
func checkWritePause(rep *reporter, m *raftfsm.Master, in Instance) {
	if !in.Paused() || isSwitchPending(m) || in.Drill || in.Loading {
		return
	}
	persistent := in.Symptoms.Of(detector.WritesPaused).Confirmed() ||
		len(in.Blocked) > 0 && in.Symptoms.Of(detector.ClientsWaiting).Confirmed() ||
		slices.ContainsFunc(in.Blocked, func(c Call) bool { return c.Took >= blockedTooLong })
	if !persistent {
		return
	}
	waiting := ""
	if len(in.Blocked) > 0 {
		waiting = "; waiting clients: " + describeCallers(in.Blocked)
	}
	if in.AwaitsFailover {
		brief := "cancel the FAILOVER command; no data is lost"
		advice := brief + ". To move the master, use sentinelctl switchover"
		if in.Role == raftfsm.RoleReplica {
			brief = "stop the target of the FAILOVER command to prevent a split-brain, and then cancel the command"
			advice = "cancel the FAILOVER command. Its target has already been asked to take over, " +
				"so stop that replica first. Otherwise, both instances may become masters (split-brain)"
		}
		if !rep.master.PausedOrHeld() {
			advice += ". The leader cancels the command after failover-timeout, if it has the ACL permission +failover"
		}
		f := rep.addForInstance(in.Addr, "writes_blocked",
			"blocks all writes, because a FAILOVER command is waiting for a replica%s", waiting)
		f.setAdvice(advice, rep.expand(in.Addr, "{redis-cli} FAILOVER ABORT"))
		f.Brief = brief
		return
	}
	rep.addForInstance(in.Addr, "writes_blocked", "blocks all writes (CLIENT PAUSE)%s", waiting)
}

// isSwitchPending reports whether a failover or a switchover is about to replace the master.
func isSwitchPending(m *raftfsm.Master) bool { return m.Failover != nil && !m.Failover.Switched }

// describeCallers lists the first few distinct clients, each with its command.
func describeCallers(calls []Call) string {
	var all []string
	for _, c := range calls {
		all = append(all, c.Client+" ("+c.Command+")")
	}
	slices.Sort(all)
	return text.JoinFirstFew(slices.Compact(all), ", ")
}

// checkReadOnlyErrors reports an application that keeps sending writes to a replica. It reports
// nothing during a failover, or if the errors stopped within readOnlyGracePeriod of the last
// switch.
func checkReadOnlyErrors(rep *reporter, m *raftfsm.Master, in Instance) {
	errors := in.Symptoms.Of(detector.ReadOnly)
	if !errors.Confirmed() || m.Failover != nil {
		return
	}
	if all := switchedFailovers(m); len(all) > 0 &&
		elapsedSince(all[0].SwitchedAtMs, errors.Last) < readOnlyGracePeriod {
		return
	}
	from := ""
	if len(in.Writers) > 0 {
		from = "; writing clients: " + describeCallers(in.Writers)
	}
	rep.addForInstance(in.Addr, "readonly_errors", "is a replica, and has rejected %s with READONLY%s",
		text.Count(errors.Count, "write"), from)
}

// isNearMaxClients reports whether an instance keeps rejecting connections at 90% of maxclients or more. The
// counter of rejected connections is not enough, because protected mode raises it too.
func isNearMaxClients(c detector.Clients, symptoms *detector.Symptoms) bool {
	return symptoms.Of(detector.RejectedConnections).Confirmed() && c.Max > 0 && c.Connected >= c.Max/10*9
}

// checkMaxClients reports an instance that rejects new connections, although the inspection may have connected.
func checkMaxClients(rep *reporter, g Group, in Instance) {
	c := in.Clients
	hovering := in.inspected() && isNearMaxClients(c, in.Symptoms)
	if !in.AtMaxClients && !hovering {
		return
	}
	code := "max_clients"
	if in.Addr != g.Master.Address {
		code = "replica_max_clients"
	}
	limit, holders := "", ""
	if c.Max > 0 {
		limit = " " + strconv.FormatInt(c.Max, 10)
	}
	if len(in.ClientHosts) > 0 {
		var all []string
		for _, h := range in.ClientHosts {
			all = append(all, fmt.Sprintf("%s (%d)", h.Client, h.Connections))
		}
		holders = "; clients with the most connections: " + text.JoinFirstFew(all, ", ")
	}
	rep.withValue(strconv.Itoa(int(in.Addr.Port))).addForInstance(in.Addr, code,
		"has reached maxclients%s, and rejects new connections (ERR max number of clients reached)%s", limit, holders)
}

// checkLoading reports a master that is loading its data, according to this node's probes.
func checkLoading(rep *reporter, w MasterView) {
	m, o := w.Master, w.Seen(w.Master.Address)
	if o.Info == nil || !o.Info.Loading || !o.Connected || o.Down {
		return
	}
	progress := fmt.Sprintf("%d%% done", o.Info.LoadedPercent)
	if o.Info.LoadedPercent > 0 { // before that, the estimate means nothing
		progress += fmt.Sprintf(", about %v left", max(time.Second, o.Info.LoadingLeft))
	}
	f := rep.addVerbatim(m.Address, "master_loading",
		"master %s at %s is loading its data (%s), and rejects commands with LOADING",
		m.Name, m.Address, progress)
	f.Settling = o.Info.Uptime < usualFailoverTime
}

// checkAwaitedLeader reports a master that stays a replica after a safe restart, because there is no leader.
func checkAwaitedLeader(rep *reporter, w MasterView) {
	m, o := w.Master, w.Seen(w.Master.Address)
	if w.hasNoLeader() && o.Connected && !o.Down && o.Info != nil && o.Info.ReplicatesFromUnusedAddr() {
		rep.addVerbatim(m.Address, "master_awaits_leader",
			"master %s at %s has restarted as a replica, and waits for a leader to make it the master again",
			m.Name, m.Address)
	}
}

// liveInstanceCodes are the findings that describe what a running instance does. They stop being
// true when the instance exits or hangs.
var liveInstanceCodes = []string{
	"saving_fails", "master_full", "min_replicas_unmet", "writes_blocked", "max_clients", "replica_max_clients",
	"readonly_errors", "rights_unknown",
}

// IsOutdated reports whether a finding from an earlier inspection no longer applies, because the
// probes show that its instance has exited or hangs, or because a pending failover explains blocked
// writes. It is always false for codes outside liveInstanceCodes.
func IsOutdated(f Finding, m *raftfsm.Master, seen func(raftfsm.Addr) detector.Observation) bool {
	if !slices.Contains(liveInstanceCodes, f.Code) {
		return false
	}
	cause := seen(f.Instance).LatestCause
	return raftfsm.CountsAsDown(cause) && cause != raftfsm.CauseError ||
		f.Code == "writes_blocked" && isSwitchPending(m)
}

// HurtsClients reports whether any finding is a problem that makes clients fail.
func HurtsClients(found []Finding) bool {
	return slices.ContainsFunc(found, func(f Finding) bool { return f.Severity == Problem && f.ClientsFailing })
}
