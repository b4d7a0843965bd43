package fakeredis

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// link is a replica's connection to its master.
type link struct {
	up              bool
	since           time.Time // when it came up
	lastIO          time.Time // zero if there was none
	downAt          time.Time // zero if the link was never up
	connectingSince time.Time // zero if the master cannot be reached
	syncing         bool      // a full resync is in progress
	offsetDiscarded bool      // a full resync has started, so the old offset is lost
	timer           *time.Timer
}

// maxChain limits the depth of a replica chain, so that catchUp terminates on a cycle.
const maxChain = 16

func (n *Net) catchUpAll() {
	for _, i := range n.order {
		i.catchUp(0)
	}
}

// catchUp advances the offset and the link to the current time. It is called with the lock held,
// before and after every change, so it only has to account for the time that has passed.
func (i *Instance) catchUp(depth int) {
	now := time.Now()
	if i.process == nil || depth > maxChain {
		return
	}
	if i.follows.IsZero() {
		i.accrue(now)
		return
	}
	m := i.net.instances[i.follows]
	if m != nil {
		m.catchUp(depth + 1)
	}
	switch {
	case i.link.up:
		i.advanceLink(m, now)
	case i.canConnect(m):
		i.connect(m, now)
	default:
		i.link.connectingSince, i.link.syncing = time.Time{}, false
	}
}

// accrue applies the writes that the write rate has produced since the last call.
func (i *Instance) accrue(now time.Time) {
	if i.frozen() || i.loading || i.rate == 0 || i.hasTooFewReplicas(now) {
		i.accrued = now
		return
	}
	if i.accrued.Before(i.process.pausedUntil) {
		i.accrued = earlier(now, i.process.pausedUntil)
	}
	bytes := int64(now.Sub(i.accrued).Seconds() * float64(i.rate))
	if bytes > 0 {
		i.accrued = i.accrued.Add(time.Duration(float64(bytes) / float64(i.rate) * float64(time.Second)))
		i.applyWrite(bytes)
	}
}

// advanceLink applies the master's replication stream, or takes the link down. The link goes down
// immediately if the master has closed it, and after repl-timeout if the master is unresponsive.
func (i *Instance) advanceLink(m *Instance, now time.Time) {
	switch {
	case m == nil || m.process == nil || i.cutLink || m.replID != i.replID:
		i.disconnect(now)
	case i.frozen():
	case !i.receivesFrom(m):
		if now.Sub(i.link.lastIO) >= i.replTimeout {
			i.disconnect(i.link.lastIO.Add(i.replTimeout))
		}
	default:
		i.link.lastIO = now
		if reached := m.offset - i.lag; reached > i.offset {
			i.offset = reached
		}
		i.keys = m.keys
	}
}

func (i *Instance) disconnect(at time.Time) {
	i.link.up, i.link.downAt, i.link.connectingSince = false, at, time.Time{}
}

func (i *Instance) canConnect(m *Instance) bool {
	return m != nil && m != i && m.process != nil && !i.cutLink && !i.frozen() && i.receivesFrom(m) && !m.loading &&
		(m.follows.IsZero() || m.link.up)
}

// receivesFrom reports whether m is sending data and its packets reach i.
func (i *Instance) receivesFrom(m *Instance) bool {
	return !m.frozen() && !m.busy && !i.net.isCut(i.addr.Host, m.addr) && !i.net.isCut(m.addr.Host, i.addr)
}

// connect advances a connection attempt to m: first the handshake, then a full resync if one is
// needed. It brings the link up once both delays have passed.
func (i *Instance) connect(m *Instance, now time.Time) {
	l := &i.link
	if l.connectingSince.IsZero() {
		l.connectingSince = now
	}
	waited := now.Sub(l.connectingSince)
	if waited < i.connectTime {
		i.scheduleCatchUp(i.connectTime - waited)
		return
	}
	if !l.syncing && !i.canPartialResync(m) {
		l.syncing, l.offsetDiscarded = true, true
	}
	if waited -= i.connectTime; l.syncing && waited < i.fullSyncTime {
		i.scheduleCatchUp(i.fullSyncTime - waited)
		return
	}
	i.attach(m)
}

// scheduleCatchUp runs catchUp after d. It replaces any earlier timer.
func (i *Instance) scheduleCatchUp(d time.Duration) {
	if i.link.timer != nil {
		i.link.timer.Stop()
	}
	i.link.timer = time.AfterFunc(d, func() {
		i.net.mu.Lock()
		defer i.net.mu.Unlock()
		i.catchUp(0)
	})
}

// canPartialResync reports whether i can resume from its offset, assuming that m has an unlimited
// backlog (Redis replication.c, masterTryPartialResync).
func (i *Instance) canPartialResync(m *Instance) bool {
	return !i.link.offsetDiscarded &&
		(i.replID == m.replID && i.offset <= m.offset || i.replID == m.replID2 && i.offset < m.second)
}

// attach brings the link up, and discards any writes that m never had. The first replica of a
// master makes that master start a new history (Redis replication.c, syncCommand).
func (i *Instance) attach(m *Instance) {
	if !m.backlog {
		m.backlog, m.history = true, history{replID: i.net.newID(), replID2: noReplID, second: -1}
	}
	i.backlog = true
	switch {
	case !i.canPartialResync(m):
		i.history = history{replID: m.replID, replID2: noReplID, second: -1}
		i.offset, i.keys = max(0, m.offset-i.lag), m.keys
	case i.replID != m.replID:
		i.history = history{replID: m.replID, replID2: i.replID, second: i.offset + 1}
	}
	now := time.Now()
	i.link = link{up: true, since: now, lastIO: now, timer: i.link.timer}
	i.advanceLink(m, now)
}

// follow implements REPLICAOF HOST PORT. The instance keeps its offset and IDs for a partial
// resync. Its own replicas must reconnect.
func (i *Instance) follow(master raftfsm.Addr) {
	i.catchUp(0)
	if i.link.up {
		i.disconnect(time.Now())
	}
	i.setFollows(master)
	i.link = link{timer: i.link.timer, offsetDiscarded: i.link.offsetDiscarded, downAt: i.link.downAt}
	i.disconnectReplicas()
	i.catchUp(0)
}

// promote implements REPLICAOF NO ONE.
func (i *Instance) promote() {
	if i.follows.IsZero() {
		return
	}
	i.catchUp(0)
	i.setFollows(raftfsm.Addr{})
	i.link, i.accrued = link{timer: i.link.timer}, time.Now()
	i.newHistory()
	i.disconnectReplicas()
}

func (i *Instance) disconnectReplicas() {
	for _, r := range i.replicas() {
		if r.link.up {
			r.disconnect(time.Now())
		}
		r.catchUp(0)
	}
}

// setFollows sets the master and updates the Net's index of replicas.
func (i *Instance) setFollows(master raftfsm.Addr) {
	index := i.net.followers
	index[i.follows] = slices.DeleteFunc(index[i.follows], func(r *Instance) bool { return r == i })
	i.follows = master
	if !master.IsZero() {
		index[master] = append(index[master], i)
	}
}

// replicas returns the running instances that are configured to replicate from i, oldest first.
func (i *Instance) replicas() []*Instance {
	var list []*Instance
	for _, r := range i.net.followers[i.addr] {
		if r.process != nil {
			list = append(list, r)
		}
	}
	return list
}

func (i *Instance) frozen() bool { return i.process != nil && i.process.thawed != nil }

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
