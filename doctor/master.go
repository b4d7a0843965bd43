package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MasterView is a node's current view of a master, based on the replicated state and the node's own
// probes.
type MasterView struct {
	Now    time.Time
	State  *raftfsm.State
	Master *raftfsm.Master
	// Node is the name of this node, and IsLeader is set if it is the leader.
	Node     string
	IsLeader bool
	Platform Platform
	// Seen returns this node's latest observation of an instance.
	Seen func(raftfsm.Addr) detector.Observation
	// Ready reports whether a failover would succeed. It is nil if this node leaves that evaluation
	// to the leader.
	Ready *failover.Readiness
	// Successor returns the replica that a failover would promote, or the zero Addr if there is
	// none.
	Successor func() raftfsm.Addr
}

// usualFailoverTime is the longest that a failover normally takes, from ODOWN to the switch.
const usualFailoverTime = 10 * time.Second

// CheckMaster returns the findings about a master that follow from the state and the probes,
// without contacting any node or instance. It includes no passed checks, and is cheap for a healthy
// master.
func CheckMaster(w MasterView) []Finding {
	m := w.Master
	rep := &reporter{report: &report{}, subject: Subject{Master: m.Name}, master: m, noConfigFile: w.noConfigFile}
	blockers := w.blockers()
	down := checkMasterDown(rep, w, blockers)
	checkLoading(rep, w)
	checkAwaitedLeader(rep, w)
	checkRecentFailovers(rep, w)
	checkVanishedKeys(rep, w)
	checkSyncReset(rep, w)
	if m.Hold != nil {
		reportHold(rep, w)
	}
	for _, in := range m.Instances {
		if in.Quarantine != nil {
			reportQuarantine(rep, w, in)
		}
	}
	checkOpenFailover(rep, w, blockers)
	if voters := w.State.Voters(); m.Options.Quorum > voters {
		rep.withValue(majorityArg(voters)).addVerbatim(raftfsm.Addr{}, "quorum_unreachable",
			"master %s has quorum %d, but the cluster has only %s", m.Name, m.Options.Quorum,
			text.Count(voters, "voter"))
	}
	for _, vote := range m.Votes {
		if vote.Cause == raftfsm.CauseAuth {
			reportAuthRejection(rep, w, vote.Instance, w.State.NodeName(vote.Node))
		}
	}
	if onlyMinority := !m.IsODown() && w.Ready != nil && !w.Ready.MasterInDoubt; !down || onlyMinority {
		blockers = checkSyncSet(rep, w, blockers)
		checkUnsuitableReplicas(rep, w)
		checkRejectedCommands(rep, w)
	}
	for _, b := range blockers {
		reportBlocker(rep, w, b, down)
	}
	for _, c := range m.Disputed() {
		rep.addVerbatim(c.Addr, "address_conflict",
			"%s is listed as a replica of %s, but belongs to master %s", c.Addr, m.Name, c.Other)
	}
	if w.Ready != nil {
		checkPause(rep, m)
		checkUnfinishedRestore(rep, m)
		checkProbedInstances(rep, w)
		checkProxiedReplicas(rep, w)
		checkAnnouncedAddresses(rep, w)
		checkPortlessClients(rep, w)
		checkSlowMembers(rep, w)
		checkMasterZones(rep, w)
		checkReinstatedUsers(rep, m, w.Now)
		checkRevertedPromotion(rep, w)
		checkDataBackup(rep, w)
		checkRotations(rep, w)
	}
	needsReplica := slices.ContainsFunc(rep.report.findings, func(f Finding) bool {
		return f.Code == "sync_strict_no_member"
	})
	for i, f := range rep.report.findings {
		switch {
		case m.IsODown() && f.Effect == effectNoFailover:
			rep.report.findings[i].Effect = effectNoSuccessor
		case needsReplica && f.Code == "instance_silent":
			rep.report.findings[i].Effect = effectNoReplies
		}
	}
	deferSyncAdvice(rep, m)
	blameMinLevel(rep.report.findings, w.State)
	return rep.report.findings
}

const cancelRestoreCommand = "sentinelctl data restore --cancel {master}"

// checkPause reports a paused group. The pause of a data restore must not simply be resumed, because
// one instance may be left with other data than the rest.
func checkPause(rep *reporter, m *raftfsm.Master) {
	p := m.Pause
	if p == nil {
		return
	}
	f := rep.addVerbatim(raftfsm.Addr{}, "paused", "master %s is paused by %s: %s", m.Name,
		cmp.Or(p.Actor, "the cluster"), cmp.Or(p.Reason, noReason))
	if !m.IsPausedForRestore() {
		return
	}
	outcome := "discards any restored data, unless the master has failed or restarted"
	if p.RestoreInstance == m.Address {
		outcome = "accepts writes again, and keeps the data that it has"
	}
	f.Advice = fmt.Sprintf("if the restore is still running, wait for it. Otherwise cancel it: %s then %s",
		p.RestoreInstance, outcome)
	f.Commands = rep.expandCommands(raftfsm.Addr{}, cancelRestoreCommand)
}

// RestoreMaintenanceReason is the reason of the maintenance mode of a replica that a data restore uses.
const RestoreMaintenanceReason = "data restore"

// checkUnfinishedRestore reports a replica that a data restore has put into maintenance mode, unless the
// pause of that restore is reported already.
func checkUnfinishedRestore(rep *reporter, m *raftfsm.Master) {
	for _, in := range m.Instances {
		paused := m.Pause != nil && m.Pause.RestoreInstance == in.Addr
		if in.Maintenance != nil && in.Maintenance.Reason == RestoreMaintenanceReason && !paused {
			// The message has the command, because status prints no advice for a warning.
			rep.addForInstance(in.Addr, "restore_unfinished",
				"is in maintenance mode for a data restore; if the restore was killed, run: %s",
				rep.expand(in.Addr, cancelRestoreCommand))
		}
	}
}

func (w MasterView) noConfigFile(a raftfsm.Addr) bool {
	i := w.Seen(a).Info
	return i != nil && i.NoConfigFile
}

// blockers returns the conditions that block a failover, or nil if w.Ready is nil. It omits an open
// failover that is not overdue and, on a follower, unreachable voters. Lasting blockers come first,
// because the end of a transient blocker would not help while they remain.
func (w MasterView) blockers() []failover.Blocker {
	if w.Ready == nil {
		return nil
	}
	var lasting, passing []failover.Blocker
	for _, b := range w.Ready.Blockers {
		switch {
		case b.Code == failover.BlockVotersUnheard && !w.IsLeader, b.Code == failover.BlockInProgress &&
			!w.failoverOverdue():
		case isTransient(b):
			passing = append(passing, b)
		default:
			lasting = append(lasting, b)
		}
	}
	return append(lasting, passing...)
}

// adviseOnPriority sets the advice of f for a running master that has no eligible replica. excluded
// is a replica that would be eligible if its priority were not 0. If another replica can be
// repaired, the commands do not change that priority, so that pasting them does not undo a
// deliberate setting.
func adviseOnPriority(f *Finding, rep *reporter, w MasterView, excluded raftfsm.Addr) {
	var broken []string
	for _, in := range w.Master.Replicas() {
		i := w.Seen(in.Addr).Info
		if w.Master.MayEverPromote(in.Addr, i.ReplicaPriority()) && in.Maintenance == nil && in.Quarantine == nil {
			broken = append(broken, in.Addr.String())
		}
	}
	if len(broken) == 0 {
		f.setAdvice("add a replica that may be promoted, or "+overridePriorityAdvice(excluded)+rep.howToPersist(),
			rep.expandCommands(excluded, setPriorityCommand, configRewriteCommand)...)
		return
	}
	f.setAdvice(
		fmt.Sprintf("fix %s first: the replica must be running, reach the master, and have the right masterauth. "+
			"Only as a last resort, %s", text.JoinFirstFew(broken, ", "), overridePriorityAdvice(excluded)),
		rep.expand(excluded, "sentinelctl doctor {master}"),
	)
}

// majorityArg returns the smallest majority of the given number of voters, as a command argument.
func majorityArg(voters int) string { return strconv.Itoa(voters/2 + 1) }

// checkOpenFailover reports a failover that is still in progress, and also as stuck if it is overdue.
func checkOpenFailover(rep *reporter, w MasterView, blockers []failover.Blocker) {
	m, f := w.Master, w.Master.Failover
	if f == nil {
		return
	}
	kind := "failover"
	if f.Kind == raftfsm.KindPlanned {
		kind = "switchover"
	}
	what := fmt.Sprintf("%s %d of master %s is still in progress", kind, f.Epoch, m.Name)
	if w.failoverOverdue() {
		reportStuckFailover(rep, w, blockers, what)
	}
	rep.addVerbatim(raftfsm.Addr{}, "failover_open", "%s", what).Settling = !w.failoverOverdue()
}

// reportStuckFailover reports an overdue failover. what describes it, unless a blocker gives the cause.
func reportStuckFailover(rep *reporter, w MasterView, blockers []failover.Blocker, what string) {
	m, f := w.Master, w.Master.Failover
	i := slices.IndexFunc(blockers, func(b failover.Blocker) bool { return b.Code == failover.BlockInProgress })
	if i >= 0 {
		what = fmt.Sprintf("master %s has still not been replaced: %s", m.Name, blockers[i].Detail)
	}
	stuck := rep.addVerbatim(raftfsm.Addr{}, "failover_stuck", "%s", what)
	stuck.ClientsFailing = !f.Switched
	if i >= 0 && w.Ready.PromotionFailed {
		stuck.setAdvice("fix the error on "+f.To.String()+". If it is NOPERM, grant the permission to "+
			"sentineld's user, and persist it "+text.HowToPersistACL(rep.allowsConfigRewrite())+
			". The failover then continues",
			rep.withACLRules("replicaof", "slaveof").expand(f.To, "{redis-cli} ACL SETUSER {value}"))
		stuck.Brief = "if the error is NOPERM, grant the permission, so that the failover continues"
	}
}

// failoverOverdue reports whether the open failover is taking too long: more than usualFailoverTime
// plus its max-wait to reach the switch, or more than failover-timeout after the switch. The master
// must have an open failover.
func (w MasterView) failoverOverdue() bool {
	f := w.Master.Failover
	if !f.Switched {
		return elapsedSince(f.BegunAtMs, w.Now) > usualFailoverTime+time.Duration(f.MaxWaitMs)*time.Millisecond
	}
	return elapsedSince(f.SwitchedAtMs, w.Now) > w.Master.Options.FailoverTimeout
}

// elapsedSince returns the time from a timestamp in the state until now. The timestamp is in Unix
// milliseconds on the clock of the node that proposed it.
func elapsedSince(atMs int64, now time.Time) time.Duration { return now.Sub(time.UnixMilli(atMs)) }

// checkProbedInstances reports the faults that the probes show on instances, and the warnings of
// the readiness check, whether or not they block a failover. It skips replicas in maintenance.
// w.Ready must not be nil.
func checkProbedInstances(rep *reporter, w MasterView) {
	m := w.Master
	if o := w.Seen(m.Address); o.CannotSave() {
		reportSaveFailure(rep, m.Address, raftfsm.RoleMaster, false)
	}
	for _, in := range m.Instances {
		if in.Addr == m.Address || in.Maintenance != nil {
			continue
		}
		switch o := w.Seen(in.Addr); {
		case o.CannotSave():
			i := cmp.Or(o.Info, &detector.Info{})
			reportSaveFailure(rep, in.Addr, i.Role, i.ReplicatesFromUnusedAddr())
		case o.Down && in.RunID == "" && w.mayHideProxiedReplica(in): // checkProxiedReplicas reports it.
		case o.Down && raftfsm.CountsAsDown(o.Cause):
			f := rep.addVerbatim(in.Addr, "instance_silent", "master %s: replica %s is down: %s", m.Name, in.Addr,
				o.DownReason())
			if w.isSecondMaster(in) {
				f.Effect, f.ClientsMayFail = effectKeepsClients, true
			}
			if isRunningScript(o) {
				adviseOnScript(f, rep, w)
			} else if o.IsDownByTLS() {
				f.Advice = fixTLSAdvice(in.Addr)
				if w.isSecondMaster(in) { // The cluster cannot connect to demote it.
					f.Effect = effectLostWrites
				}
			} else if o.CurrentCause() == raftfsm.CauseError {
				f.Advice = "the replica is running, but replies with an error. Fix the cause of that error"
			}
		case len(o.Denied) > 0:
			rep.withACLRules(o.Denied...).addForInstance(in.Addr, "command_denied",
				"does not allow sentineld to run %s", strings.ToUpper(text.JoinFirstFew(o.Denied, ", ")))
		}
	}
	for _, b := range w.Ready.Warnings {
		reportReadinessWarning(rep, w, b)
	}
}

// reportAuthRejection reports that the instance at a rejects the named node. It gives the cause if
// this node's own probes are rejected too.
func reportAuthRejection(rep *reporter, w MasterView, a raftfsm.Addr, node string) {
	code, why := "login_rejected", "rejects the password of node "+node
	switch seen := w.Seen(a); {
	case seen.TLSError != "":
		code, why = "tls_refused", fmt.Sprintf("fails the TLS handshake with node %s: %s", node, seen.TLSError)
	case !seen.AuthRejected:
		why = fmt.Sprintf("rejects the credentials or the TLS handshake of node %s; that node's log has the details",
			node)
	case w.Master.Options.AuthPass.IsZero():
		why = fmt.Sprintf("requires a password from node %s, but none is configured", node)
	}
	rep.addVerbatim(a, code, "%s of master %s %s", a, w.Master.Name, why)
}
