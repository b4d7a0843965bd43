package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// InfoEvery is how often an INFO replaces a PING. The probe nearest to the due time is used, so
	// [detector.MaxInfoAge] applies even if probes are rare. Load balancer checks and
	// the health check of a group reject readings older than 20 s.
	InfoEvery = 10 * time.Second
	// fastInfoInterval is the shorter INFO interval that applies after INFO was refused, or while a
	// replica is not receiving its master's writes. Such a replica cannot be promoted after its
	// master fails until it has been seen in sync under the master's current history, and its lag
	// is only as precise as the master's last reading. Redis Sentinel also polls every second.
	fastInfoInterval = time.Second
	// newMasterPeriod is how long a new master is read every [fastInfoInterval]. An operator who
	// changed roles manually during the failover may turn it into a replica again.
	newMasterPeriod = time.Minute
)

// chooseProbe chooses whether the next probe is PING or INFO. It chooses INFO if one is due or was
// requested, or if [prober.readsAhead], and then clears the request. While PING is failing,
// or the last save has failed, every other probe is a PING regardless, because INFO does not show whether
// the instance rejects writes. The caller holds mu.
func (pr *prober) chooseProbe(now time.Time) detector.ProbeKind {
	deciding := pr.readsAhead(now)
	mayRejectWrites := pr.info != nil && pr.info.SaveFailed
	if pr.forcedPing = (pr.track.PingFailing() || mayRejectWrites) && !pr.forcedPing; pr.forcedPing {
		return detector.ProbePing
	}
	if !pr.infoRequested && !deciding && now.Add(pr.period()/2).Before(pr.infoDue) {
		return detector.ProbePing
	}
	pr.infoAwaited, pr.infoRequested = pr.infoRequested || deciding, false
	return detector.ProbeInfo
}

// readsAhead reports whether every probe is an INFO, so that a decision does not have to wait for fresh readings.
// In a mass failure, the cost of that would grow with the backlog, and most readings would expire unused. The
// executor then requests a group's readings when it needs them. The caller holds mu.
func (pr *prober) readsAhead(now time.Time) bool {
	return pr.failoverMayBeNear(now) && !pr.f.hasFailoverBacklog()
}

// failoverMayBeNear reports whether this node is the leader and may soon have to decide on a
// failover of the group: a failover or a data restore is in progress, the master has a down vote, or (for a
// replica's prober) the master has not replied for half of down-after. The caller holds mu.
func (pr *prober) failoverMayBeNear(now time.Time) bool {
	if !pr.f.opts.Cluster.Leading() {
		return false
	}
	if pr.plan.failoverLikely || pr.plan.isMaster {
		return pr.plan.failoverLikely
	}
	master, ok := pr.f.probers.lookup(pr.plan.masterRecord.Addr)
	return ok && master.published.check(func(s *snapshot) bool {
		return !s.obs.LastReply.IsZero() && now.Sub(s.obs.LastReply) > pr.plan.limits.DownAfter/2
	})
}

// isLoadingMaster reports whether the instance is loading its data and will accept writes
// afterwards. The caller holds mu.
func (pr *prober) isLoadingMaster() bool {
	return pr.info != nil && pr.info.Loading && pr.info.Role == raftfsm.RoleMaster
}

// refresh requests an immediate INFO. If the instance is disconnected but not yet considered down,
// it also requests an early connection attempt.
func (pr *prober) refresh() {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if o := &pr.published.obs; !o.Connected && !o.Down {
		pr.redialRequested.Store(true)
	}
	pr.infoRequested = true
	pr.wakeUp()
}

// recordInfo stores the INFO in a reply, if there is one, updates the values derived from it, and
// schedules the next INFO. The reading is dated to when it was requested, because it may describe
// any moment since then. The caller holds mu.
func (pr *prober) recordInfo(now time.Time, asked *plan, sent time.Time, r probeResult) {
	i := r.info
	if i == nil {
		if r.kind == detector.ProbeInfo {
			pr.infoDue = now.Add(fastInfoInterval)
		}
		return
	}
	pr.recordProcess(now, asked, i)
	previous := &pr.published.obs // The snapshot still describes the previous reading.
	pr.start, pr.lastMasterInfo = previous.NextStart(i, sent), previous.NextMasterInfo(i)
	pr.symptoms = pr.symptoms.Next(pr.info, i, now)
	pr.recordReplication(sent, i)
	pr.info, pr.infoAt, pr.infoPlan = i, sent, asked
	pr.portless = pr.portless.Next(pr.info, pr.infoAt)
	pr.recordKeyLoss()
	pr.infoDue = now.Add(pr.nextInfoAfter(now))
}

// recordProcess notes restarts and changes of role that the new reading i shows. The caller holds mu.
func (pr *prober) recordProcess(now time.Time, asked *plan, i *detector.Info) {
	pr.track.RecordRunID(now, i.RunID)
	if pr.info == nil || pr.info.Role != i.Role {
		pr.roleSince = now
	}
	if pr.info != nil && pr.info.Role != i.Role {
		pr.roleChangedAt = now
	}
	if pr.info == nil || pr.info.RunID != i.RunID {
		pr.inspection = nil
		pr.startedSafely = showsSafeStart(i, asked.record)
	}
	if i.RunID != pr.began.RunID && !i.Loading {
		pr.began = detector.FirstReading{RunID: i.RunID, Changes: i.Changes}
	}
}

// recordReplication notes the writes and resyncs that the new reading i shows. The caller holds mu.
func (pr *prober) recordReplication(sent time.Time, i *detector.Info) {
	if i.InSync() {
		pr.syncedReplID = i.ReplID
	} else if i.SyncInProgress || i.ReplID != pr.syncedReplID || pr.info != nil && pr.info.RunID != i.RunID {
		pr.syncedReplID = ""
	}
	pr.fullResync = pr.fullResync.Next(pr.info, i, sent)
	pr.writes = pr.writes.Add(sent, i, &pr.plan.group.Options)
}

// nextInfoAfter returns the delay between the latest reading and the next. The caller holds mu.
func (pr *prober) nextInfoAfter(now time.Time) time.Duration {
	switch i := pr.info; {
	case !pr.infoPlan.sameRecordedFacts(pr.plan), pr.isLoadingMaster():
		return 0
	case i.Role == raftfsm.RoleReplica && !i.MasterLinkUp, i.HasLaggingReplica(), pr.symptoms.Unsettled(),
		pr.plan.isMaster && now.Sub(pr.roleChangedAt) < newMasterPeriod,
		pr.plan.group.IsPausedForRestore(), // The leader does not read ahead during a mass failure.
		// Writes since the last reading would not count toward the failover loss limit.
		pr.plan.isMaster && pr.plan.group.Options.MaxFailoverLoss > 0:
		return fastInfoInterval
	}
	return InfoEvery
}

// showsSafeStart reports whether i, this node's first reading of a process, shows that the process
// started as a replica of the unused address. If the state already knows the process, a command may
// have set that address since the start. An isolated instance has the address from the cluster.
func showsSafeStart(i *detector.Info, record *raftfsm.Instance) bool {
	return i.ReplicatesFromUnusedAddr() && record.RunID != i.RunID && !record.Isolated()
}

// refreshMasterIfStale refreshes the master if a replica's INFO suggests that the master's reading
// is stale. Either the replica is in sync under an unknown replication ID, so the master has
// started a new history, or the replica's link is down, so the master's new writes are at risk. The
// caller must not hold mu, because the master's prober may be refreshing this one.
func (pr *prober) refreshMasterIfStale(i *detector.Info, p *plan) {
	if i == nil || p.isMaster || i.Role != raftfsm.RoleReplica {
		return
	}
	master, ok := pr.f.probers.lookup(p.masterRecord.Addr)
	if !ok {
		return
	}
	newHistory := i.InSync() && !p.isGroupReplID(i.ReplID)
	writesAtRisk := !i.MasterLinkUp && master.published.check(func(s *snapshot) bool {
		return s.obs.Connected && time.Since(s.obs.InfoAt) >= fastInfoInterval
	})
	if newHistory || writesAtRisk {
		master.refresh()
	}
}
