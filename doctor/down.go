package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkMasterDown reports a master that is down, unresponsive, has never been reached, or rejects
// this node's credentials. It returns true if any node considers the master down, even without a
// quorum.
func checkMasterDown(rep *reporter, w MasterView, blockers []failover.Blocker) bool {
	m := w.Master
	seen, votes := w.Seen(m.Address), w.State.DownVotes(m, m.Address)
	if w.Ready != nil {
		checkMasterUnresponsive(rep, w, seen)
	}
	if !m.IsODown() && votes == 0 && (!seen.Down || !raftfsm.CountsAsDown(seen.Cause)) {
		known, _ := m.Instance(m.Address)
		switch {
		case slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool {
			return v.Instance == m.Address && v.Cause == raftfsm.CauseAuth
		}):
			// The caller reports each of these votes.
		case seen.AuthRejected:
			reportAuthRejection(rep, w, m.Address, w.Node)
		case known.Role == raftfsm.RoleUnknown && (seen.Info == nil || seen.Info.Role == raftfsm.RoleUnknown):
			rep.addVerbatim(m.Address, "master_unseen", "master %s at %s has never been reached%s",
				m.Name, m.Address, faultSuffix(seen))
		}
		return false
	}
	count := fmt.Sprintf("%s, quorum %d", text.Count(votes, "vote"), m.Options.Quorum)
	how := "is subjectively down (SDOWN): " + count
	if m.IsODown() {
		how = "is down: " + count
	} else if votes == 0 {
		how = fmt.Sprintf("appears down to node %s, which has not voted yet", w.Node)
	}
	f := rep.addVerbatim(m.Address, "master_down", "master %s at %s %s", m.Name, m.Address, how)
	f.ClientsFailing = w.isDownForMostClients()
	f.What += faultSuffix(seen)
	if len(blockers) > 0 {
		why := "; failover is blocked: " + blockers[0].Detail
		f.What, f.Text = f.What+why, f.Text+why
	}
	noLastingBlocker := len(blockers) == 0 || isTransient(blockers[0]) && !w.awaitsIndefinitely()
	f.Settling = m.IsODown() && !m.PausedOrHeld() && noLastingBlocker &&
		elapsedSince(m.ODownAtMs, w.Now) < usualFailoverTime
	if isRunningScript(seen) {
		adviseOnScript(f, rep, w)
	} else {
		adviseOnDown(f, rep, w, blockers)
	}
	return true
}

// checkMasterUnresponsive reports a master that has stopped sending valid replies, but is not
// considered down yet.
func checkMasterUnresponsive(rep *reporter, w MasterView, o detector.Observation) {
	m, silence := w.Master, o.UnresponsiveFor(w.Now)
	// The master responds, but only with errors such as BUSY.
	if o.LastAnyReply.After(o.LastReply) && !o.LastReply.IsZero() {
		silence = w.Now.Sub(o.LastReply)
	}
	if !o.Down && !o.AuthRejected && silence > detector.UnresponsiveAfter {
		f := rep.addVerbatim(m.Address, "master_silent",
			"master %s at %s has sent no valid reply for %v%s; it is considered down after %v",
			m.Name, m.Address, silence.Truncate(time.Second), faultSuffix(o), m.Options.DownAfter)
		f.Settling = !m.PausedOrHeld()
		if isRunningScript(o) {
			adviseOnScript(f, rep, w)
		}
	}
}

// faultSuffix returns the fault of an instance's last reply in parentheses, to append to a sentence
// about the instance. It returns "" if there was no fault.
func faultSuffix(o detector.Observation) string {
	if o.Fault == "" {
		return ""
	}
	return " (" + o.Fault + ")"
}

// adviseOnDown sets the advice and commands of a master_down finding according to the blockers of
// the failover. If the master is not objectively down, it may narrow the finding's effect instead.
func adviseOnDown(f *Finding, rep *reporter, w MasterView, blockers []failover.Blocker) {
	m := w.Master
	has := func(codes ...string) bool {
		return slices.ContainsFunc(blockers, func(b failover.Blocker) bool { return slices.Contains(codes, b.Code) })
	}
	resume := rep.expand(m.Address, "sentinelctl resume {master}")
	aboutRestart := false // whether the advice is about restarting the master
	noSuccessor := slices.ContainsFunc(blockers, isAboutReplicas) ||
		has(failover.BlockCrossZone, failover.BlockNoReplica, failover.BlockHistory) || w.awaitsIndefinitely()
	switch {
	case has(failover.BlockQuorumImpossible), has(failover.BlockVotersUnheard) && w.Ready.Quorum.MajorityOK:
		adviseOnQuorum(f, rep, w,
			"lower the quorum to a majority of the voters, so that the remaining nodes can start a failover")
	case has(failover.BlockNoLeader, failover.BlockVotersUnheard):
		f.setAdvice(restoreMajorityAdvice, Catalogue["no_leader"].Commands...)
	case !m.IsODown():
		f.Effect = "clients on the same side of the network as those nodes cannot write"
		adviseOnSDown(f, rep, w)
	case noSuccessor && !w.downByMinority().IsZero():
		adviseOnQuorum(f, rep, w, "raise the quorum to a majority of the voters, or repair the network. Only a "+
			"minority considers "+w.downByMinority().String()+" down, so do not restart it")
	case has(failover.BlockUnverified):
		f.setAdvice("start Redis on "+m.Address.String()+". If it is permanently gone, remove the group and monitor "+
			"the instance that is now the master", rep.expand(m.Address, "{redis-cli} PING"))
	case noSuccessor && !w.replicaWithReplacedData().IsZero():
		adviseOnLostRestore(f, w)
	case has(failover.BlockCrossZone):
		adviseOnManualFailover(f, w, w.Ready.ManualChoice)
	case has(failover.BlockWaiting) && w.awaitsIndefinitely():
		adviseOnManualFailover(f, w, m.Await.Replica)
	case has(failover.BlockNoReplica), has(failover.BlockNoSyncReplica) && len(m.Replicas()) == 0:
		aboutRestart = true
		f.setAdvice("start Redis on "+m.Address.String()+", because there is no replica to promote",
			rep.expand(m.Address, "{redis-cli} PING"))
	case has(failover.BlockNoSyncReplica):
		aboutRestart = len(w.suitableMembers()) == 0
		adviseOnSyncDown(f, rep, w)
	case has(failover.BlockNoGoodReplica, failover.BlockHistory, failover.BlockSyncing):
		aboutRestart = true
		adviseWithoutSuccessor(f, rep, w)
	case has(failover.BlockPaused) && len(blockers) == 1:
		f.setAdvice("resume automatic failover. The master then fails over to "+w.Successor().String()+" immediately",
			resume)
		f.Brief = "resume automatic failover, which promotes " + w.Successor().String() + " immediately"
		return
	}
	master := w.Seen(m.Address)
	if aboutRestart && master.IsDownByTLS() {
		f.setAdvice(fixTLSAdvice(m.Address), rep.expand(m.Address, "sentinelctl explain {master}"))
	} else if cause := master.CurrentCause(); aboutRestart &&
		(cause == raftfsm.CauseTimeout || cause == raftfsm.CauseError) {
		f.Advice = "if Redis is still running, do not kill it: unblock it or fix the network. If it has exited, " +
			f.Advice
		if f.Brief != "" {
			f.Brief = "if Redis has exited and does not just hang, " + f.Brief
		}
	}
	if has(failover.BlockPaused) {
		f.setAdvice(f.Advice+". Automatic failover is paused, so you must also resume it",
			append(slices.Clone(f.Commands), resume)...)
	}
}

// fixTLSAdvice is the advice about an instance that is down because it fails the TLS handshake.
func fixTLSAdvice(a raftfsm.Addr) string {
	return "Redis is running on " + a.String() + ", so fix its certificate or its TLS settings. " +
		"CONFIG SET tls-cert-file loads a certificate without a restart, but needs a connection that still works " +
		"or skips the verification. A restart loses any data that is not on disk"
}

// adviseOnSDown sets the advice of a master_down finding if the votes do not reach the quorum.
func adviseOnSDown(f *Finding, rep *reporter, w MasterView) {
	switch drained := w.drainedNodesReachingMaster(); {
	case w.hasMajorityAgainst(w.Master.Address):
		adviseOnQuorum(f, rep, w, "repair the network, or lower the quorum to a majority of the voters. The master "+
			"is then failed over, even if the other nodes still reach it")
	case len(drained) > 0:
		adviseOnDrained(f, w, drained)
	case w.State.ZonesConfigured():
		f.Advice = "if the master still responds to the other nodes, do not force a failover. Repair the " +
			"network between the master and the nodes that consider it down"
	}
}

// awaitsIndefinitely reports whether the failover waits for the master until an operator intervenes.
func (w MasterView) awaitsIndefinitely() bool {
	return w.Master.Await != nil && w.Master.Await.UntilMs == 0
}

// adviseOnManualFailover sets the advice of f if only an operator may promote the given replica.
func adviseOnManualFailover(f *Finding, w MasterView, replica raftfsm.Addr) {
	m := w.Master
	f.setAdvice("if "+m.Address.String()+" can return soon with its data, wait for it. Otherwise make sure that it "+
		"accepts no writes, and promote "+replica.String()+". That permanently loses the writes that this replica "+
		"is missing", "sentinelctl failover "+text.Args(m.Name, "--force", "--to", replica.String()))
	f.Brief = "if " + m.Address.String() + " cannot return soon and accepts no writes, promote " + replica.String() +
		", which permanently loses the writes that this replica is missing"
}

const setPriorityCommand = "{redis-cli} CONFIG SET replica-priority 100"

// restorePriorityAdvice ends the advice for an emergency override. If the promotion runs CONFIG
// REWRITE, a restart does not undo the override.
func restorePriorityAdvice(rep *reporter) string {
	advice := ". After the failover, set replica-priority back to 0"
	if rep.allowsConfigRewrite() {
		advice += " and run CONFIG REWRITE"
	}
	return advice
}

// overridePriorityAdvice is the advice to make a replica with priority 0 eligible for promotion.
func overridePriorityAdvice(a raftfsm.Addr) string {
	return "set replica-priority above 0 on " + a.String() +
		" so that it can be promoted. This overrides a setting that is usually deliberate"
}

// adviseWithoutSuccessor sets the advice of f on whether to restart a failed master that no replica
// can replace. The advice depends on the master's RDB and AOF files, because the replicas will
// resync from the data that the master loads.
func adviseWithoutSuccessor(f *Finding, rep *reporter, w MasterView) {
	at := w.Master.Address
	instead, commands := "fix a replica so that it can be promoted", f.Commands
	doNotStart := "do not start Redis on " + at.String() + ", because the replicas could lose their data; "
	firstStep := "check why no replica can be promoted"
	if w.Master.Sync != nil { // a replica cannot join the in-sync set while the master is down
		instead = "promote a replica manually"
	} else if a := w.bestZeroPriorityReplica(); !a.IsZero() {
		instead = overridePriorityAdvice(a) + restorePriorityAdvice(rep)
		commands = rep.expandCommands(a, setPriorityCommand)
		firstStep = "allow the promotion of " + a.String() + ", although its priority of 0 is usually deliberate"
	} else if a := w.zeroPriorityMaster(); !a.IsZero() {
		instead = "promote " + a.String() + " in spite of its priority 0, which permanently loses the writes that it " +
			"is missing: sentinelctl failover " + text.Args(w.Master.Name, "--force", "--to", a.String())
	} else if allReplicasQuarantined(w.Master) {
		instead = "promote a quarantined instance with sentinelctl failover --force --to"
	} else if a := w.bestReplicaOutsideFence(); !a.IsZero() {
		instead = "promote a replica outside the fence, which permanently loses the writes that it is missing: " +
			"sentinelctl failover " + text.Args(w.Master.Name, "--force", "--to", a.String())
	} else if slices.ContainsFunc(w.blockers(), func(b failover.Blocker) bool {
		return b.Code == failover.BlockHistory
	}) {
		instead = "promote a replica with sentinelctl failover --force --to"
	}
	const fixReplicas = ". Then fix each replica so that it can be promoted in the future"
	uncompared := w.incomparableReplicas()
	start := fmt.Sprintf("start Redis on %s first, because its disk has the most recent data", at)
	if len(uncompared) > 0 {
		start = "start Redis on " + at.String()
	}
	switch o := w.Seen(at); {
	case o.Info == nil, o.Info.Loading: // A reading from the loading period shows no AOF.
		f.setAdvice(
			fmt.Sprintf(
				"start Redis on %s only if it has an AOF or a recent RDB file, because the replicas resync from the data that it loads. "+
					"This node does not know which files exist on that host. If Redis has neither file, %s",
				at,
				instead,
			),
			commands...)
	case o.Info.AOF && !o.Info.AOFComplete:
		f.setAdvice(
			fmt.Sprintf(
				"do not start Redis on %s. Its AOF was being rewritten or could not be written, so the replicas could resync from incomplete data. Instead, %s",
				at,
				instead,
			),
			commands...)
		f.Brief = doNotStart + firstStep
		return
	case o.Info.AOF:
		f.Advice = start + fixReplicas + ". " +
			"If the host itself crashed and appendfsync is not always, the AOF may be missing the last writes, " +
			"and the replicas would lose those writes when they resync"
	case o.Info.HasRDB && !o.SavesNothing:
		gap := w.rdbGap()
		if gap == "" {
			f.Advice = start + fixReplicas
			break
		}
		// Without CONFIG GET, it is unknown whether a clean shutdown saves an RDB file.
		f.setAdvice(fmt.Sprintf(`start Redis on %s only if it saved its data on shutdown `+
			`(its log shows "Saving the final RDB snapshot", then "DB saved on disk"). `+
			"Otherwise, the RDB file %s, and the replicas would lose those writes when they resync. "+
			"If Redis did not save its data, %s",
			at, gap, instead), commands...)
	default:
		f.setAdvice(
			fmt.Sprintf(
				"do not start Redis on %s. It has no known AOF or RDB file with its data, so the replicas would resync from it and lose their data. Instead, %s",
				at,
				instead,
			),
			commands...,
		)
		f.Brief = doNotStart + firstStep
		return
	}
	backUpFirst(f, rep, w, uncompared)
}

// backUpFirst puts a backup of the replicas before the advice to start their master. The backups
// replace the other commands, which could cause a resync before the files have been copied.
func backUpFirst(f *Finding, rep *reporter, w MasterView, replicas []raftfsm.Instance) {
	if len(replicas) == 0 {
		return
	}
	var b backupPlan
	var names []string
	for _, in := range replicas {
		b.add(rep, w, in)
		names = append(names, in.Addr.String())
	}
	f.setAdvice(
		fmt.Sprintf("back up %s first, because a resync could delete newer keys there%s. After the backup, %s",
			text.JoinFirstFew(names, ", "), b.advice(), f.Advice),
		b.commands...)
}

// incomparableReplicas returns the replicas that may have keys, and whose offsets cannot be compared
// with the master's because they belong to another replication history. A resync could delete their
// data. It omits replicas that are quarantined or whose INFO this node has not read.
func (w MasterView) incomparableReplicas() (all []raftfsm.Instance) {
	master := w.Seen(w.Master.Address).Info
	if master == nil {
		recorded, _ := w.Master.Instance(w.Master.Address)
		master = &detector.Info{ReplID: recorded.ReplID}
	}
	for _, in := range w.Master.Replicas() {
		switch i := w.Seen(in.Addr).Info; {
		case in.Quarantine != nil: // it does not resync
		case i == nil, i.Keys == 0 && !i.Loading, i.ReplID == master.ReplID:
		case i.ReplID == master.ReplID2 && i.Offset >= 0 && i.Offset < master.SecondOffset:
			// The master had all of this replica's data when it was promoted.
		default:
			all = append(all, in)
		}
	}
	return all
}

// rdbGap describes the writes that the RDB file of a failed master may be missing. It returns ""
// only if no replica can be ahead in the master's replication history. The master's last INFO must
// be known, but is not enough, because the master may have accepted and replicated later writes.
func (w MasterView) rdbGap() string {
	master := w.Seen(w.Master.Address)
	if n := master.Info.Written; n > 0 {
		return "is missing at least " + text.Count(n, "change")
	}
	for _, in := range w.Master.Replicas() {
		switch o := w.Seen(in.Addr); {
		case in.Quarantine != nil: // it does not resync
		case o.Info != nil && o.Info.ReplID == master.Info.ReplID && o.Info.Offset > master.Info.Offset:
			return fmt.Sprintf("may be missing the last %s of the replication stream that %s received",
				text.Bytes(o.Info.Offset-master.Info.Offset), in.Addr)
		case o.Info == nil, o.Down, o.Info.MasterLinkUp: // its final offset is unknown
			return "may be missing writes that " + in.Addr.String() + " received"
		}
	}
	return ""
}

// bestZeroPriorityReplica returns the most up-to-date replica that has priority 0 but could
// otherwise be promoted: it is up, has the master's replication ID, and is neither quarantined nor
// in maintenance. It returns the zero Addr if there is none.
func (w MasterView) bestZeroPriorityReplica() (best raftfsm.Addr) {
	master, _ := w.Master.Instance(w.Master.Address)
	most := int64(-1)
	for _, in := range w.Master.Replicas() {
		o := w.Seen(in.Addr)
		i := o.Info
		available := i != nil && !o.Down && in.Maintenance == nil && in.Quarantine == nil
		replicatesMaster := available && i.Role == raftfsm.RoleReplica && i.ReplID == master.ReplID
		exclusion := raftfsm.ExclusionOf(in.Addr, w.Master.Address, i.ReplicaPriority())
		if replicatesMaster && exclusion == raftfsm.ExcludedByPriority && i.Offset > most {
			best, most = in.Addr, i.Offset
		}
	}
	return best
}

// zeroPriorityMaster returns a former replica with priority 0 that is up, has keys and reports the master role, or
// the zero Addr if there is none.
func (w MasterView) zeroPriorityMaster() raftfsm.Addr {
	for _, in := range w.Master.Replicas() {
		o := w.Seen(in.Addr)
		if in.ZeroPriority && !o.Down && o.Info != nil && o.Info.Role == raftfsm.RoleMaster && o.Info.Keys > 0 {
			return in.Addr
		}
	}
	return raftfsm.Addr{}
}

// bestReplicaOutsideFence returns the most up-to-date replica that only the fence keeps from being
// promoted, or the zero Addr if there is none.
func (w MasterView) bestReplicaOutsideFence() (best raftfsm.Addr) {
	fence, most := w.Master.Fence, int64(-1)
	master, _ := w.Master.Instance(w.Master.Address)
	for _, in := range w.Master.Replicas() {
		i := w.Seen(in.Addr).Info
		outside := fence != nil && !fence.Includes(in.Addr)
		if outside && i != nil && i.ReplID == master.ReplID && i.Offset > most && w.mayJoinSyncSet(in) {
			best, most = in.Addr, i.Offset
		}
	}
	return best
}
