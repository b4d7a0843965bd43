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
	lastIO          time.Time // zero = never
	downAt          time.Time // zero = it never was up
	connectingSince time.Time // since when it could be connecting; zero = it cannot
	syncing         bool      // a full copy is under way
	offsetDiscarded bool      // a full copy was begun: the offset of before is forgotten
	timer           *time.Timer
}

// maxChain bounds chains of replicas, and ends cycles.
const maxChain = 16

func (n *Net) catchUpAll() {
	for _, i := range n.order {
		i.catchUp(0)
	}
}

// catchUp brings offset and link up to the present. It is called with the lock, before and after every change, so that
// between two calls nothing but time has changed.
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

// accrue adds what clients wrote.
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

// advanceLink follows the stream, or ends the link: at once where the master's end closes, after the timeout where it is
// silent.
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

// receivesFrom: packets of m come through, and m sends some.
func (i *Instance) receivesFrom(m *Instance) bool {
	return !m.frozen() && !m.busy && !i.net.isCut(i.addr.Host, m.addr) && !i.net.isCut(m.addr.Host, i.addr)
}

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

// scheduleCatchUp catches up again when the next thing is due.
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

// canPartialResync is the condition of a partial resynchronisation, with a backlog without end (Redis replication.c,
// masterTryPartialResync).
func (i *Instance) canPartialResync(m *Instance) bool {
	return !i.link.offsetDiscarded && (i.replID == m.replID && i.offset <= m.offset || i.replID == m.replID2 && i.offset < m.second)
}

// attach brings the link up: what the instance has that m never had is gone. A master's first replica begins m's history
// (Redis replication.c, syncCommand).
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

// follow is REPLICAOF HOST PORT; the replicas of its own must ask anew. The offset and ids stay, to resume from.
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

// promote is REPLICAOF NO ONE.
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

// setFollows keeps the index of followers.
func (i *Instance) setFollows(master raftfsm.Addr) {
	index := i.net.followers
	index[i.follows] = slices.DeleteFunc(index[i.follows], func(r *Instance) bool { return r == i })
	i.follows = master
	if !master.IsZero() {
		index[master] = append(index[master], i)
	}
}

// replicas are the running instances that follow i, in the order they began to.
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
