package failover_test

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// node holds the observations of one node of the cluster.
type node struct {
	id        string
	up        bool
	began     time.Time
	lags      bool                  // it has not applied the last entries yet
	unreached map[raftfsm.Addr]bool // instances that it does not reach
	obs       map[raftfsm.Addr]detector.Observation
	// lastContact is when it last reached the leader, and transferredAt when it last gave up leadership.
	lastContact, transferredAt time.Time
	// the history in which an instance was seen in sync, if it has shown it ever since
	synced map[raftfsm.Addr]string
	asked  map[raftfsm.Addr]bool            // instances to be read again
	readAt map[raftfsm.Addr]uint64          // the group's revision at the last reading of an instance
	tracks map[raftfsm.Addr]*detector.Track // for the outages of the instances
	turned map[raftfsm.Addr]time.Time       // when an instance was last seen to change its role
	// inFlight has the readings that were requested, and have not arrived yet.
	inFlight map[raftfsm.Addr]reading
	// checkpoints stands for the file in which the node keeps its readings across a restart.
	checkpoints map[raftfsm.Addr]*detector.Checkpoint
}

func newNode(id string, now time.Time) *node {
	n := &node{id: id, up: true, unreached: map[raftfsm.Addr]bool{}}
	n.forget(now)
	return n
}

// restart replaces the node's process. Only its checkpoints remain.
func (n *node) restart(now time.Time) {
	stored := n.checkpoints
	n.forget(now)
	n.checkpoints = stored
	for a, checkpoint := range stored {
		n.obs[a] = detector.Observation{Addr: a, Checkpoint: checkpoint}
	}
}

// start begins a new process of the node, which reaches every instance.
func (n *node) start(now time.Time) {
	stored := n.checkpoints
	*n = *newNode(n.id, now)
	n.checkpoints = stored
	n.restart(now)
}

// forget resets the node's observations, as if it had just started.
func (n *node) forget(now time.Time) {
	n.began, n.obs, n.synced = now, map[raftfsm.Addr]detector.Observation{}, map[raftfsm.Addr]string{}
	n.tracks, n.checkpoints = map[raftfsm.Addr]*detector.Track{}, map[raftfsm.Addr]*detector.Checkpoint{}
	n.asked, n.readAt, n.turned = map[raftfsm.Addr]bool{}, map[raftfsm.Addr]uint64{}, map[raftfsm.Addr]time.Time{}
	n.inFlight = map[raftfsm.Addr]reading{}
}

// infoEvery returns how often an instance of an idle group is read. A new master is read every
// second for a minute, and a master with max-failover-loss-milliseconds always is. The leader
// keeps reading a master in synchronous mode.
func (n *node) infoEvery(a raftfsm.Addr, c *cluster) time.Duration {
	if n == c.leader && a == c.master().Address && c.master().Sync != nil {
		return fence.AckCheckInterval
	}
	if turned, ok := n.turned[a]; a == c.master().Address &&
		(ok && c.now.Sub(turned) < time.Minute || c.master().Options.MaxFailoverLoss > 0) {
		return time.Second
	}
	return 10 * time.Second
}

// probe probes one instance from this node.
func (n *node) probe(r *redis, c *cluster) {
	o := n.obs[r.addr]
	o.Addr, o.LatestCause, o.Refusal = r.addr, 0, detector.ReplyNone
	refused := !r.up && c.reachesHost(n, r)
	if refused {
		o.LatestCause = raftfsm.CauseRefused
	}
	n.track(r, c)
	if !c.reaches(n, r) {
		delete(n.inFlight, r.addr)
		if o.LastPingSent.IsZero() {
			o.LastPingSent = c.now
		}
		o.Connected = r.up && o.Connected
		if !o.Down && c.now.Sub(later(o.LastReply, n.began)) >= c.master().Options.DownAfter {
			o.Down, o.DownSince, o.Cause = true, c.now, raftfsm.CauseTimeout
			if refused {
				o.Cause = raftfsm.CauseRefused
			}
		}
		o.Outage = n.tracks[r.addr].Outage()
		if !o.Down && refused && n.crashed(r, c) {
			o.Down, o.DownSince, o.Cause = true, o.LastPingSent, raftfsm.CauseRefused
		}
		n.obs[r.addr] = o
		return
	}
	if r.rejects {
		o.Connected, o.AuthRejected, o.LastPingSent, o.LastAnyReply = true, true, time.Time{}, c.now
		if !o.Down && c.now.Sub(later(o.LastReply, n.began)) >= c.master().Options.DownAfter {
			o.Down, o.DownSince, o.Cause = true, c.now, raftfsm.CauseAuth
		}
		n.obs[r.addr] = o
		return
	}
	o.AuthRejected, o.FormerLogin, o.Denied = false, r.oldLogin, r.denied
	o.SettingsPending = c.now.Before(r.settingsReadAt)
	o.SavesNothing = !r.saves && !o.SettingsPending
	o.Modules = append([]string{}, r.modules...)
	if !r.loads(c.now) {
		o.LastPong = c.now
	}
	back := !o.Connected || o.Info == nil || o.Info.RunID != r.runID
	o.Connected, o.Down, o.Cause, o.LastPingSent, o.LastReply, o.LastAnyReply = true, false, 0,
		time.Time{}, c.now, c.now
	if was := n.obs[r.addr]; r.pingReply() == detector.ReplyMisconf {
		o.Refusal, o.LastReply, o.LastPong = detector.ReplyMisconf, was.LastReply, was.LastPong
		if downAt := later(o.LastReply, n.began).Add(c.master().Options.DownAfter); !c.now.Before(downAt) {
			o.Down, o.DownSince, o.Cause = true, downAt, raftfsm.CauseError
		}
	}
	o.Outage = n.tracks[r.addr].Outage()
	o.Rebooted = r.loads(c.now) && r.starts > 1
	limit := c.master().Options.MasterRebootDownAfter
	loadsTooLong := o.Rebooted && r.addr == c.master().Address && limit > 0 && c.now.Sub(r.started) >= limit
	if loadsTooLong || r.loads(c.now) && n.crashed(r, c) && n.hasSuccessor(o.Outage.Since, c) {
		o.Down, o.DownSince, o.Cause = true, o.Outage.Since, raftfsm.CauseReboot
	}
	due := back || n.asked[r.addr] || o.Info.Loading && o.Info.Role == raftfsm.RoleMaster ||
		!o.Info.MasterLinkUp && o.Info.Role == raftfsm.RoleReplica || c.now.Sub(o.InfoAt) >= n.infoEvery(r.addr, c)
	x, arrived := n.read(r, c, due)
	measureRoundTrip(&o, r.latency, c.now, arrived)
	switch {
	case arrived:
		o = n.record(o, x, back, c)
	case back: // The first probe on a connection is an INFO, so nothing shows yet that the instance is back.
		o = n.obs[r.addr]
		o.Connected = false
	}
	n.obs[r.addr] = o
}

// record returns the observation o with the new reading x. back is set if x is the first reading on its connection.
func (n *node) record(o detector.Observation, x reading, back bool, c *cluster) detector.Observation {
	a, i := o.Addr, x.info
	if o.Info == nil || o.Info.Role != i.Role {
		o.RoleSince = c.now
	}
	if o.Info != nil && o.Info.Role != i.Role {
		n.turned[a] = c.now
	}
	if o.FirstReading.RunID != i.RunID {
		o.FirstReading = detector.FirstReading{RunID: i.RunID, Changes: i.Changes}
	}
	if i.InSync() {
		n.synced[a] = i.ReplID
	} else if i.SyncInProgress || i.ReplID != n.synced[a] || back {
		n.synced[a] = ""
	}
	o = o.WithInfo(i, x.at)
	o.Writes = o.Writes.Add(x.at, i, &c.master().Options)
	n.checkpoints[a] = n.checkpoints[a].Next(&o)
	if i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && a != c.master().Address {
		n.asked[c.master().Address] = true // the replica's lag is what a failover would lose
	}
	n.readAt[a] = x.revision
	return o
}

// track passes the result of a probe to the real tracker, which records since when an instance has
// not served.
func (n *node) track(r *redis, c *cluster) {
	t := n.tracks[r.addr]
	if t == nil {
		t = &detector.Track{}
		n.tracks[r.addr] = t
	}
	_, awaitsInfo := n.inFlight[r.addr]
	if known := n.obs[r.addr].Info; known != nil && known.RunID != r.runID && !t.Outage().Ongoing && !awaitsInfo &&
		r.started.After(n.obs[r.addr].LastReply.Add(-time.Nanosecond)) {
		t.RecordBreak(r.started, raftfsm.CauseRefused) // it was restarted between two probes
	}
	switch {
	case !c.reachesHost(n, r) || r.up && r.hangs:
		t.RecordSent(c.now)
	case !r.up:
		t.RecordBreak(c.now, raftfsm.CauseRefused)
		t.RecordEOF(c.now)
	case r.loads(c.now):
		t.RecordReply(c.now, detector.ProbePing, detector.ReplyLoading)
	default:
		t.RecordSent(c.now)
		t.RecordReply(c.now, detector.ProbePing, r.pingReply())
	}
	t.UpdateDownState(c.now, detector.Limits{DownAfter: c.master().Options.DownAfter})
}

// crashed reports whether the master has not served for crash-after-milliseconds since a crash, and
// its replicas agree.
func (n *node) crashed(r *redis, c *cluster) bool {
	m := c.master()
	since, crashed := n.tracks[r.addr].CrashedAt()
	if !crashed || r.addr != m.Address || m.Options.CrashAfter == 0 || c.now.Sub(since) < m.Options.CrashAfter {
		return false
	}
	return slices.ContainsFunc(m.Replicas(), func(in raftfsm.Instance) bool {
		other := c.server(in.Addr)
		return c.reaches(n, other) && !other.link
	})
}

// hasSuccessor reports whether an in-sync replica can take over, or is taking over.
func (n *node) hasSuccessor(exited time.Time, c *cluster) bool {
	m := c.master()
	return m.Failover != nil && !m.Failover.Switched ||
		slices.ContainsFunc(m.Replicas(), func(in raftfsm.Instance) bool {
			o := n.obs[in.Addr]
			return o.Connected && !o.Down && in.Maintenance == nil && in.Quarantine == nil && o.InSyncUntil(exited) &&
				o.Info.Priority > 0
		})
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// vote commits a node's new and withdrawn down votes.
func (c *cluster) vote(n *node) {
	m := c.master()
	known, _ := c.st.Node(n.id)
	r := &raftlogv1.Report{Node: n.id, Base: known.ReportBase}
	for _, in := range m.Instances {
		i := slices.IndexFunc(m.Votes, func(v raftfsm.Vote) bool { return v.Node == n.id && v.Instance == in.Addr })
		o, held := n.obs[in.Addr], i >= 0
		report := &raftlogv1.Verdict{
			Master: m.Name, Instance: in.Addr.Proto(), Generation: m.Generation, Cause: o.Cause,
		}
		exited := o.Down && o.CurrentCause() == raftfsm.CauseRefused && m.Sync.HasMember(in.Addr)
		if exited {
			report.Cause = raftfsm.CauseRefused
		}
		switch {
		case o.Down && (!held || exited && m.Votes[i].Cause != report.GetCause()):
			r.Down = append(r.Down, report)
		case !o.Down && held && o.HasEvidence():
			r.Up = append(r.Up, report)
		}
	}
	if len(r.GetDown())+len(r.GetUp()) > 0 {
		c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Report{Report: r}})
	}
}

// expire drops the votes of a node that is gone.
func (c *cluster) expire(n *node) {
	known, _ := c.st.Node(n.id)
	if slices.ContainsFunc(c.master().Votes, func(v raftfsm.Vote) bool { return v.Node == n.id }) {
		c.apply(&raftlogv1.Command{
			Op: &raftlogv1.Command_ExpireReports{
				ExpireReports: &raftlogv1.ExpireReports{Node: n.id, Base: known.ReportBase},
			},
		})
	}
}

// reportRestartAsFollower lets a follower commit a restart of the master that the leader cannot see.
func (c *cluster) reportRestartAsFollower() {
	m := c.master()
	master := c.server(m.Address)
	for _, n := range c.peersOf(c.leader) {
		i := n.obs[m.Address].Info
		if !c.reaches(c.leader, master) && c.reaches(n, master) && i != nil &&
			i.Restarted(m.InstanceRef(m.Address).RunID) {
			c.state(n)
			return
		}
	}
}

// state commits the facts about the instances that the node can reach.
func (c *cluster) state(n *node) {
	m := c.master()
	if m.Failover != nil && !m.Failover.Switched {
		return
	}
	facts := &raftlogv1.StateFacts{Master: m.Name, Generation: m.Generation}
	for _, r := range c.servers {
		was, member := m.Instance(r.addr)
		i := n.obs[r.addr].Info
		head := n.obs[m.Address].Info
		listed := head != nil &&
			slices.ContainsFunc(head.Replicas, func(l detector.ReplicaLine) bool { return l.Addr == r.addr })
		unlisted := was.Unconfirmed && r.addr != m.Address && !listed && was.Quarantine == nil
		if unlisted && head != nil && head.Role == raftfsm.RoleMaster {
			otherHistory := was.ReplID != "" && was.ReplID != m.InstanceRef(m.Address).ReplID
			// it may not have been repointed yet
			if !m.Unverified && !m.Restored && !otherHistory && !m.PredatesGuess(was) &&
				!(i != nil && i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && i.MasterLinkDown < 0) {
				facts.Gone = append(facts.Gone, r.addr.Proto())
			}
			continue
		}
		if i == nil || i.Loading || !member && !listed || unlisted && !(m.Unverified && r.of == m.Address) {
			continue
		}
		if n.readAt[r.addr] != m.Revision { // its earlier INFO may be what changed the state
			n.asked[r.addr] = true
			continue
		}
		now := was
		now.RunID, now.Role, now.ReplID, now.ReplID2, now.SecondOffset = i.RunID, i.Role, i.ReplID, i.ReplID2,
			i.SecondOffset
		if id := n.synced[r.addr]; id != "" && m.IsMasterReplID(id) {
			now.SyncedReplID = id
		}
		var zeroPriority *bool
		if i.Role == raftfsm.RoleReplica {
			now.ZeroPriority, zeroPriority = i.Priority == 0, new(i.Priority == 0)
		}
		switch {
		case i.SyncInProgress || !i.AOF:
			now.KeptReplID = ""
		case i.InSync() && m.IsMasterReplID(i.ReplID) || r.addr == m.Address && i.Role == raftfsm.RoleMaster:
			now.KeptReplID = i.ReplID
		}
		if !member || now != was || was.Unconfirmed && (listed || was.Quarantine != nil) {
			facts.Instances = append(facts.Instances, &raftlogv1.InstanceFacts{
				Address: r.addr.Proto(), RunId: now.RunID, Role: now.Role, ReplId: now.ReplID, ReplId2: now.ReplID2,
				SecondOffset: now.SecondOffset, ZeroPriority: zeroPriority,
				SyncedReplId: now.SyncedReplID, KeptReplId: now.KeptReplID,
			})
		}
	}
	seen := n.obs[m.Address]
	if b, missing := seen.Branch(m.Lineage); missing && n.readAt[m.Address] == m.Revision {
		facts.Branch = b.Proto()
	}
	if n == c.leader && c.st.RecordsLinks() {
		facts.Links = detector.ChangedLinks(m, func(a raftfsm.Addr) (detector.Observation, bool) {
			o, ok := n.obs[a]
			return o, ok
		})
	}
	if len(facts.GetInstances())+len(facts.GetGone())+len(facts.GetLinks()) > 0 || facts.GetBranch() != nil {
		c.apply(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: facts}})
	}
}

func (c *cluster) node(id string) *node {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == id })]
}

// refreshInfo requests a new INFO from the instances in the next round.
func (c *cluster) refreshInfo(all ...raftfsm.Addr) {
	for _, a := range all {
		c.leader.asked[a] = true
	}
}
