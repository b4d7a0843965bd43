package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// InfoEvery is how often INFO takes the place of a PING. It is the probe nearest to that, so that a reading is never more than 15 s old, however
	// rare probes are: one of more than 20 s is too old for the checks of load balancers and for finding a group in order.
	InfoEvery = 10 * time.Second
	// infoSoon is how soon it is asked for again where it was refused, and where a replica does not get what its master writes. Until such a one is read in
	// sync under the history that its master has now, it cannot be promoted without its master; and how much it lacks is known as exactly as its master
	// was read. Redis Sentinel asks every second, too.
	infoSoon = time.Second
	// turning is for how long a new master is read every infoSoon: whoever moved the master by hand while the failover went on may make it a replica again.
	turning = time.Minute
)

// kind chooses the next probe. The caller holds mu.
func (w *watch) kind(now time.Time) detector.ProbeKind {
	deciding := w.deciding(now)
	if w.pinged = w.track.Refused() && !w.pinged; w.pinged { // in turns: an INFO would not say that it works again
		return detector.ProbePing
	}
	if !w.urgent && !deciding && now.Add(w.period()/2).Before(w.infoDue) {
		return detector.ProbePing
	}
	w.awaited, w.urgent = w.urgent || deciding, false
	return detector.ProbeInfo
}

// deciding reports whether this node may have to decide about a failover of the group: it leads, and there is one, or a verdict stands against the
// master, or the master has been silent towards this node for half of down-after. What the instances say is then kept fresh, so that nobody has
// to wait for it. One that takes the lead over asks anew.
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

// refresh asks for an INFO now. If the instance is disconnected but not yet considered down, it also asks for an early attempt to connect.
func (w *watch) refresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := w.snapshot.Load().obs; !o.Connected && !o.Down {
		w.redial.Store(true)
	}
	w.urgent = true
	w.wakeUp()
}

// read takes the INFO in a reply, if it holds one, and plans the next. What it says may be as old as its question: it counts as of then. The
// caller holds mu.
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
			w.plan.primary && w.plan.group.Options.MaxFailoverLoss > 0: // writes since its last reading would not count against that bound
			w.infoDue = now.Add(infoSoon)
		default:
			w.infoDue = now.Add(InfoEvery)
		}
	}
}

// askMaster has the master asked where a replica is in sync under a history that the state does not know of, for it has begun one; and where a replica has
// no link to it, for its writes are lost with it. It is called without w's lock, for the other watch may be asking in turn.
func (w *watch) askMaster(i *detector.Info, p *plan) {
	if i == nil || p.primary || i.Role != raftfsm.RoleReplica {
		return
	}
	master, _ := w.f.Observe(p.head.Addr)
	if i.InSync() && !p.ownHistory(i.ReplID) || !i.MasterLinkUp && master.Connected && time.Since(master.InfoAt) >= infoSoon {
		w.f.Refresh(p.head.Addr)
	}
}
