package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// InfoEvery is how often an INFO replaces a PING. The probe nearest to the due time is used, so
	// a reading is at most 15 s old even if probes are rare. Load balancer checks and the health
	// check of a group reject readings older than 20 s.
	InfoEvery = 10 * time.Second
	// infoSoon is the shorter INFO interval that applies after INFO was refused, or while a replica
	// is not receiving its master's writes. Such a replica cannot be promoted after its master
	// fails until it has been seen in sync under the master's current history, and its lag is only
	// as precise as the master's last reading. Redis Sentinel also polls every second.
	infoSoon = time.Second
	// turning is how long a new master is read every [infoSoon]. An operator who changed roles
	// manually during the failover may turn it into a replica again.
	turning = time.Minute
)

// kind chooses whether the next probe is PING or INFO, and clears a pending refresh if it chooses
// INFO. The caller holds mu.
func (w *watch) kind(now time.Time) detector.ProbeKind {
	deciding := w.deciding(now)
	// While PING fails, send PING every other time, because INFO cannot show a recovery.
	if w.pinged = w.track.Refused() && !w.pinged; w.pinged {
		return detector.ProbePing
	}
	if !w.urgent && !deciding && now.Add(w.period()/2).Before(w.infoDue) {
		return detector.ProbePing
	}
	w.awaited, w.urgent = w.urgent || deciding, false
	return detector.ProbeInfo
}

// deciding reports whether this node is the leader and may soon have to decide on a failover of the
// group: a failover is in progress, the master has a down vote, or the master has not replied for
// half of down-after. Every probe is then an INFO, so that the decision does not have to wait for
// fresh readings. A new leader requests its own readings.
func (w *watch) deciding(now time.Time) bool {
	if !w.f.o.Cluster.Leading() {
		return false
	}
	if w.plan.hot || w.plan.primary {
		return w.plan.hot
	}
	o, ok := w.f.Observe(w.plan.head.Addr)
	return ok && !o.LastReply.IsZero() && now.Sub(o.LastReply) > w.plan.limits.DownAfter/2
}

// loadsAsMaster reports whether the instance is loading its data and will accept writes afterwards. The caller holds mu.
func (w *watch) loadsAsMaster() bool {
	return w.info != nil && w.info.Loading && w.info.Role == raftfsm.RoleMaster
}

// refresh requests an immediate INFO. If the instance is disconnected but not yet considered down,
// it also requests an early connection attempt.
func (w *watch) refresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := w.snapshot.Load().obs; !o.Connected && !o.Down {
		w.redial.Store(true)
	}
	w.urgent = true
	w.wakeUp()
}

// read stores the INFO in a reply, if there is one, and schedules the next INFO. The reading is
// dated to when it was requested, because it may describe any moment since then. The caller holds
// mu.
func (w *watch) read(now time.Time, asked *plan, sent time.Time, r reply) {
	i := r.info
	switch {
	case i == nil && r.kind == detector.ProbeInfo:
		w.infoDue = now.Add(infoSoon)
	case i != nil:
		w.track.Process(now, i.RunID)
		if w.info == nil || w.info.Role != i.Role {
			w.roleAt = now
		}
		if w.info != nil && w.info.Role != i.Role {
			w.turnedAt = now
		}
		if w.info == nil || w.info.RunID != i.RunID {
			w.rights = nil
		}
		if i.RunID != w.began.RunID && !i.Loading {
			w.began = detector.Beginning{RunID: i.RunID, Changes: i.Changes}
		}
		if i.InSync() {
			w.synced = i.ReplID
		} else if i.SyncInProgress || i.ReplID != w.synced || w.info != nil && w.info.RunID != i.RunID {
			w.synced = ""
		}
		w.start = detector.Observation{Info: w.info, InfoAt: w.infoAt, Start: w.start, Outage: w.track.Outage()}.With(i, sent).Start
		w.symptoms = w.symptoms.Next(w.info, i, now)
		w.info, w.infoAt, w.infoPlan = i, sent, asked
		w.writes = w.writes.Add(sent, i, w.plan.group.Options.FailoverTimeout)
		switch {
		case !asked.sameFacts(w.plan), w.loadsAsMaster():
			w.infoDue = now
		case i.Role == raftfsm.RoleReplica && !i.MasterLinkUp, i.Lags(), w.symptoms.Unsettled(),
			w.plan.primary && now.Sub(w.turnedAt) < turning,
			// Writes since the last reading would not count toward that limit.
			w.plan.primary && w.plan.group.Options.MaxFailoverLoss > 0:
			w.infoDue = now.Add(infoSoon)
		default:
			w.infoDue = now.Add(InfoEvery)
		}
	}
}

// askMaster refreshes the master if a replica's INFO suggests that the master's reading is stale.
// Either the replica is in sync under an unknown replication ID, so the master has started a new
// history, or the replica's link is down, so the master's new writes are at risk. The caller must
// not hold mu, because the master's watch may be refreshing this one.
func (w *watch) askMaster(i *detector.Info, p *plan) {
	if i == nil || p.primary || i.Role != raftfsm.RoleReplica {
		return
	}
	master, _ := w.f.Observe(p.head.Addr)
	if i.InSync() && !p.ownHistory(i.ReplID) || !i.MasterLinkUp && master.Connected && time.Since(master.InfoAt) >= infoSoon {
		w.f.Refresh(p.head.Addr)
	}
}
