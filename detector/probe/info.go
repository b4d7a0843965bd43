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
// requested, or if [watch.readsAhead], and then clears the request. While PING is failing,
// or the last save has failed, every other probe is a PING regardless, because INFO does not show whether
// the instance rejects writes. The caller holds mu.
func (w *watch) chooseProbe(now time.Time) detector.ProbeKind {
	deciding := w.readsAhead(now)
	mayRejectWrites := w.info != nil && w.info.SaveFailed
	if w.forcedPing = (w.track.PingFailing() || mayRejectWrites) && !w.forcedPing; w.forcedPing {
		return detector.ProbePing
	}
	if !w.infoRequested && !deciding && now.Add(w.period()/2).Before(w.infoDue) {
		return detector.ProbePing
	}
	w.infoAwaited, w.infoRequested = w.infoRequested || deciding, false
	return detector.ProbeInfo
}

// readsAhead reports whether every probe is an INFO, so that a decision does not have to wait for fresh readings.
// In a mass failure, the cost of that would grow with the backlog, and most readings would expire unused. The
// executor then requests a group's readings when it needs them. The caller holds mu.
func (w *watch) readsAhead(now time.Time) bool {
	return w.failoverMayBeNear(now) && !w.f.hasFailoverBacklog()
}

// failoverMayBeNear reports whether this node is the leader and may soon have to decide on a
// failover of the group: a failover is in progress, the master has a down vote, or (for a replica's
// watch) the master has not replied for half of down-after. The caller holds mu.
func (w *watch) failoverMayBeNear(now time.Time) bool {
	if !w.f.opts.Cluster.Leading() {
		return false
	}
	if w.plan.failoverLikely || w.plan.isMaster {
		return w.plan.failoverLikely
	}
	master, ok := w.f.watches.lookup(w.plan.masterRecord.Addr)
	return ok && master.published.check(func(s *snapshot) bool {
		return !s.obs.LastReply.IsZero() && now.Sub(s.obs.LastReply) > w.plan.limits.DownAfter/2
	})
}

// isLoadingMaster reports whether the instance is loading its data and will accept writes
// afterwards. The caller holds mu.
func (w *watch) isLoadingMaster() bool {
	return w.info != nil && w.info.Loading && w.info.Role == raftfsm.RoleMaster
}

// refresh requests an immediate INFO. If the instance is disconnected but not yet considered down,
// it also requests an early connection attempt.
func (w *watch) refresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := &w.published.obs; !o.Connected && !o.Down {
		w.redialRequested.Store(true)
	}
	w.infoRequested = true
	w.wakeUp()
}

// recordInfo stores the INFO in a reply, if there is one, updates the values derived from it, and
// schedules the next INFO. The reading is dated to when it was requested, because it may describe
// any moment since then. The caller holds mu.
func (w *watch) recordInfo(now time.Time, asked *plan, sent time.Time, r probeResult) {
	i := r.info
	if i == nil {
		if r.kind == detector.ProbeInfo {
			w.infoDue = now.Add(fastInfoInterval)
		}
		return
	}
	w.recordProcess(now, asked, i)
	previous := &w.published.obs // The snapshot still describes the previous reading.
	w.start, w.lastMasterInfo = previous.NextStart(i, sent), previous.NextMasterInfo(i)
	w.symptoms = w.symptoms.Next(w.info, i, now)
	w.recordReplication(sent, i)
	w.info, w.infoAt, w.infoPlan = i, sent, asked
	w.portless = w.portless.Next(w.info, w.infoAt)
	w.infoDue = now.Add(w.nextInfoAfter(now))
}

// recordProcess notes restarts and changes of role that the new reading i shows. The caller holds mu.
func (w *watch) recordProcess(now time.Time, asked *plan, i *detector.Info) {
	w.track.RecordRunID(now, i.RunID)
	if w.info == nil || w.info.Role != i.Role {
		w.roleSince = now
	}
	if w.info != nil && w.info.Role != i.Role {
		w.roleChangedAt = now
	}
	if w.info == nil || w.info.RunID != i.RunID {
		w.inspection = nil
		w.startedSafely = showsSafeStart(i, asked.record)
	}
	if i.RunID != w.began.RunID && !i.Loading {
		w.began = detector.FirstReading{RunID: i.RunID, Changes: i.Changes}
	}
}

// recordReplication notes the writes and resyncs that the new reading i shows. The caller holds mu.
func (w *watch) recordReplication(sent time.Time, i *detector.Info) {
	if i.InSync() {
		w.syncedReplID = i.ReplID
	} else if i.SyncInProgress || i.ReplID != w.syncedReplID || w.info != nil && w.info.RunID != i.RunID {
		w.syncedReplID = ""
	}
	w.fullResync = w.fullResync.Next(w.info, i, sent)
	w.writes = w.writes.Add(sent, i, &w.plan.group.Options)
}

// nextInfoAfter returns the delay between the latest reading and the next. The caller holds mu.
func (w *watch) nextInfoAfter(now time.Time) time.Duration {
	switch i := w.info; {
	case !w.infoPlan.sameRecordedFacts(w.plan), w.isLoadingMaster():
		return 0
	case i.Role == raftfsm.RoleReplica && !i.MasterLinkUp, i.HasLaggingReplica(), w.symptoms.Unsettled(),
		w.plan.isMaster && now.Sub(w.roleChangedAt) < newMasterPeriod,
		// Writes since the last reading would not count toward the failover loss limit.
		w.plan.isMaster && w.plan.group.Options.MaxFailoverLoss > 0:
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
// caller must not hold mu, because the master's watch may be refreshing this one.
func (w *watch) refreshMasterIfStale(i *detector.Info, p *plan) {
	if i == nil || p.isMaster || i.Role != raftfsm.RoleReplica {
		return
	}
	master, ok := w.f.watches.lookup(p.masterRecord.Addr)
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
