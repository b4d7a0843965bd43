package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"time"
)

const (
	// waitTimeout limits one wait for acknowledgements. Changes of the set are adopted between waits.
	waitTimeout = 10 * time.Millisecond
	// idleCheckInterval is how often a barrier without held replies checks the master.
	idleCheckInterval = time.Second
	// stallAfter is how long a round may take before it is reported as stalled.
	stallAfter = time.Second
	// confirmTimeout limits one attempt to confirm the set, and confirmRetryDelay follows a failure.
	confirmTimeout    = 3 * time.Second
	confirmRetryDelay = 250 * time.Millisecond
)

// These are the ordinary reasons for a barrier to end.
var (
	errSyncOff       = errors.New("synchronous mode was turned off")
	errMasterChanged = errors.New("the master was replaced or has restarted")
	errLeaving       = errors.New("a failover is in progress")
)

// These are reasons why a barrier cannot release replies.
var (
	errNotOpenYet = errors.New("the barrier connection to the master is not ready yet")
	errNoRunID    = errors.New("the leader has not identified the master's process yet")
	errNoMember   = errors.New("sync-replication is strict, and no replica is in sync")
)

// barrier releases the replies of one master process, and lives as long as its one connection.
type barrier struct {
	gate *gate
	// master and cluster never change. A group with other values ends the barrier.
	master  Backend
	cluster string
	queue   *holdQueue

	// connMu guards the fields up to mu. The goroutine of run holds it from the barrier's creation,
	// and unlocks it only while it waits for work. A relay may then take it for tryRound.
	connMu sync.Mutex
	conn   BarrierConn
	// set is the adopted set, under which the rounds run.
	set *SyncSet
	// dueOffset is the offset that the replicas must have acknowledged by the next idle check. It is
	// the goal of the last round, or the master's offset at the last idle check.
	dueOffset int64
	// slow is set if the last ordinary round suggests that tryRound would fail, as over a long link.
	slow bool

	mu sync.Mutex
	// latest is the newest known set, and revision is the revision of its group.
	latest   *SyncSet
	revision uint64
	state    barrierState
}

// barrierState is the progress of a barrier, as other goroutines see it.
type barrierState struct {
	// ip is the master's IP address. It is empty until the leader has confirmed the set.
	ip string
	// problem is why no round can begin, or nil.
	problem error
	// passedVersion is the version of the set in the last round that passed, or 0.
	passedVersion uint64
	// pendingSince is when the oldest exchange began that no passed round has followed, or zero.
	pendingSince time.Time
	// lagging lists the replicas that the pending round waits for.
	lagging []string
	// lastReply is when the master last responded, or when the barrier was created.
	lastReply time.Time
}

// newBarrier returns a barrier for a group in synchronous mode. It holds replies immediately, and
// releases none before run is called.
func newBarrier(g *gate, group Group) *barrier {
	b := &barrier{
		gate: g, master: group.Master, cluster: group.Cluster, queue: newHoldQueue(), latest: group.Sync,
		revision: group.Revision, state: barrierState{problem: errNotOpenYet, lastReply: time.Now()},
	}
	b.connMu.Lock()
	return b
}

// offer passes a committed state of the group to the barrier, which adopts the set before its next
// exchange. It ignores an unknown group, and a state that is older than an earlier one. It returns
// an error if the barrier must end.
func (b *barrier) offer(group Group) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case group.Master.Addr == "", group.Cluster == b.cluster && group.Revision < b.revision:
		return nil
	case group.Cluster != b.cluster, group.Master.Addr != b.master.Addr:
		return errMasterChanged
	case group.Sync == nil:
		return errSyncOff
	case b.latest.MasterRunID != "" && group.Sync.MasterRunID != b.latest.MasterRunID:
		return errMasterChanged
	}
	if group.Revision > b.revision {
		b.latest, b.revision = group.Sync, group.Revision
		b.queue.wakeBarrier()
	}
	return nil
}

// knowsNewerThan reports whether the barrier has been offered a later state of the group.
func (b *barrier) knowsNewerThan(group Group) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return group.Cluster == b.cluster && group.Revision < b.revision
}

// run opens the barrier connection, and runs rounds until the connection fails or ctx is done.
func (b *barrier) run(ctx context.Context) error {
	dialCtx, cancel := context.WithTimeout(ctx, sessionTimeout)
	conn, err := b.gate.proxy.options.DialBarrier(dialCtx, b.gate.name, b.master, b.latestSet().Version)
	cancel()
	if err != nil {
		return fmt.Errorf("cannot open the barrier connection: %w", err)
	}
	b.conn = conn
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := b.confirm(ctx); err != nil {
		return err
	}
	return fmt.Errorf("the barrier connection failed: %w", b.runRounds(ctx))
}

// confirm gets the current set from the leader. The connection already has its name, so the leader
// will find it before a later set gets a new member. confirm retries while the connection works.
func (b *barrier) confirm(ctx context.Context) error {
	for {
		if err := b.checkRunID(b.latestSet()); err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, confirmTimeout)
		group, err := b.gate.proxy.options.Confirm(attempt, b.gate.name)
		cancel()
		if err == nil && group.Master.Addr == "" {
			err = errors.New("the master is not monitored")
		}
		if err == nil {
			return b.offer(group)
		}
		b.update(func(s *barrierState) {
			s.problem = fmt.Errorf("no leader has confirmed the in-sync set: %w", err)
		})
		wait(ctx, confirmRetryDelay, nil)
		if _, _, err := b.conn.Offsets(); err != nil {
			return fmt.Errorf("the barrier connection failed: %w", err)
		}
		b.update(func(s *barrierState) { s.lastReply = time.Now() })
	}
}

// checkRunID returns an error if the set belongs to another process than the connection does.
func (b *barrier) checkRunID(set *SyncSet) error {
	if set.MasterRunID != "" && set.MasterRunID != b.conn.RunID() {
		return fmt.Errorf("%s has restarted, and the in-sync set belongs to its previous process", b.master.Addr)
	}
	return nil
}

// runRounds runs a round whenever replies are held or the set has a new version, and checks the
// master while there is nothing to do. It always returns an error.
func (b *barrier) runRounds(ctx context.Context) error {
	idle := time.NewTicker(idleCheckInterval)
	defer idle.Stop()
	var triedSet *SyncSet
	for {
		err := b.adopt()
		if err != nil {
			return err
		}
		state := b.snapshot()
		unproven := b.set != triedSet && (state.passedVersion != b.set.Version || !state.pendingSince.IsZero())
		if !b.set.Blocked && (b.queue.needsRound() || unproven) {
			triedSet, err = b.set, b.runRound()
		} else {
			err = b.awaitWork(ctx, idle.C)
		}
		if err != nil {
			return err
		}
	}
}

// awaitWork lends the connection to the relays until there is work, or until an idle check is due.
func (b *barrier) awaitWork(ctx context.Context, idle <-chan time.Time) error {
	checkDue := false
	b.connMu.Unlock()
	select {
	case <-ctx.Done():
	case <-b.queue.work:
	case <-idle:
		checkDue = true
	}
	b.connMu.Lock()
	if checkDue {
		return b.checkIdle()
	}
	return ctx.Err()
}

// tryRound runs a round of one exchange in the calling goroutine, if the barrier is idle. It reports
// whether the bytes that were read before the call may be released. If not, the caller must hold
// them in the queue, and the goroutine of run handles the cause.
//
// Passing a single reply to that goroutine and back would wake two threads, which accounts for a
// fifth of the latency of a lone client.
func (b *barrier) tryRound() bool {
	if b.queue.length() > 0 || !b.connMu.TryLock() {
		return false
	}
	defer b.connMu.Unlock()
	if b.slow || b.set != b.latestSet() || b.set.Blocked || len(b.set.Replicas) == 0 {
		return false
	}
	offset, acks, ok := b.conn.TryBegin(len(b.set.Replicas), waitTimeout)
	goal := roundGoal(offset)
	if !ok || len(b.set.lagging(acks, goal)) > 0 {
		return false
	}
	b.dueOffset = goal
	b.markPassed()
	return true
}

// adopt switches to the latest set, and only then shows its version to the leader. No exchange is in
// flight, so no reply is released under an older set after the leader has seen the new version.
func (b *barrier) adopt() error {
	latest := b.latestSet()
	if latest == b.set {
		return nil
	}
	if err := b.checkRunID(latest); err != nil {
		return err
	}
	b.set = latest
	if err := b.conn.SetVersion(latest.Version); err != nil {
		return err
	}
	var problem error
	switch {
	case latest.MasterRunID == "":
		problem = errNoRunID
	case latest.Blocked:
		problem = errNoMember
	}
	opened := b.snapshot().ip == ""
	b.update(func(s *barrierState) { s.ip, s.problem = hostOf(b.conn.RemoteAddr()), problem })
	if opened {
		b.gate.dropLinks(func(l *link) bool { return !b.covers(l.target, l.server) })
	}
	b.gate.wakeClients()
	return nil
}

// runRound releases the replies that are held now, once every replica in the set has acknowledged
// more than the master's current offset. It gives up without an error if the set becomes blocked, or if
// the round has stalled and no reply is held any more. It waits at least once before it gives up on a
// stall, so that the master's offset reaches the goal.
func (b *barrier) runRound() error {
	b.markPending()
	if b.queue.length() > 1 {
		// Let the other relays run first, so that the round covers more replies.
		runtime.Gosched()
	}
	round, began := b.queue.begin(), time.Now()
	offset, acks, err := b.begin()
	goal := roundGoal(offset)
	b.dueOffset = goal
	b.slow = time.Since(began) > waitTimeout/2 || len(b.set.lagging(acks, goal)) > 0
	for waited := false; err == nil; waited = true {
		lagging := b.set.lagging(acks, goal)
		if len(lagging) == 0 {
			b.queue.pass(round)
			b.markPassed()
			return nil
		}
		b.update(func(s *barrierState) { s.lagging, s.lastReply = lagging, time.Now() })
		if waited && b.snapshot().isStalled() && !b.queue.needsRound() {
			return nil
		}
		if err = b.adopt(); err != nil || b.set.Blocked {
			return err
		}
		// The master counts any replica, so it must also wait for those that have already acknowledged.
		if missing := len(b.set.lagging(acks, goal)); missing > 0 {
			acks, err = b.conn.Wait(countAcknowledged(acks, goal)+missing, waitTimeout)
		}
	}
	return err
}

// begin sends the first exchange of a round. With an empty set, a round trip is still required,
// because the leader closes the connection to stop a proxy whose set is outdated.
func (b *barrier) begin() (offset int64, acks []Ack, err error) {
	if len(b.set.Replicas) == 0 {
		return b.conn.Offsets()
	}
	return b.conn.Begin(len(b.set.Replicas), waitTimeout)
}

// checkIdle checks the connection, and runs a round only if a replica lags. Replicas acknowledge once
// a second, so they are compared with an earlier offset. The check itself releases no replies.
func (b *barrier) checkIdle() error {
	wasPending := !b.snapshot().pendingSince.IsZero()
	b.markPending()
	offset, acks, err := b.conn.Offsets()
	if err != nil {
		return err
	}
	lagging := b.set.lagging(acks, b.dueOffset)
	b.dueOffset = offset
	switch {
	case !b.set.Blocked && len(lagging) > 0:
		return b.runRound()
	case !b.set.Blocked && wasPending:
		b.markPassed() // The replicas have reached the goal of the round that stalled.
	default:
		b.update(func(s *barrierState) { s.pendingSince, s.lagging, s.lastReply = time.Time{}, nil, time.Now() })
	}
	return nil
}

// markPending records that the barrier waits for the master or its replicas.
func (b *barrier) markPending() {
	b.update(func(s *barrierState) {
		if s.pendingSince.IsZero() {
			s.pendingSince = time.Now()
		}
	})
}

// markPassed records that a round has passed under the adopted set.
func (b *barrier) markPassed() {
	b.gate.rounds.Add(1)
	b.update(func(s *barrierState) {
		s.passedVersion, s.pendingSince, s.lagging, s.lastReply = b.set.Version, time.Time{}, nil, time.Now()
	})
	b.gate.resumeAdmission()
}

// covers reports whether a connection to an instance leads to the same host and port as the barrier
// connection. A host name may resolve to another address for each connection.
func (b *barrier) covers(at target, server net.Conn) bool {
	return at.Addr == b.master.Addr && hostOf(server.RemoteAddr()) == b.snapshot().ip
}

func hostOf(addr net.Addr) string {
	host, _, _ := net.SplitHostPort(addr.String())
	return host
}

func (b *barrier) latestSet() *SyncSet {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.latest
}

func (b *barrier) snapshot() barrierState {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state
}

func (b *barrier) update(edit func(*barrierState)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	edit(&b.state)
}

// isStalled reports whether the barrier has waited for longer than stallAfter.
func (s barrierState) isStalled() bool {
	return !s.pendingSince.IsZero() && time.Since(s.pendingSince) > stallAfter
}

// isReleasing reports whether a round has passed, and nothing keeps the next one from passing.
func (s barrierState) isReleasing() bool { return s.passedVersion != 0 && s.whyHeld() == nil }

// whyHeld returns the reason why replies cannot be released now, or nil if they can.
func (s barrierState) whyHeld() error {
	switch {
	case s.problem != nil:
		return s.problem
	case !s.isStalled():
		return nil
	case len(s.lagging) > 0 && time.Since(s.lastReply) < stallAfter+idleCheckInterval:
		return fmt.Errorf("no acknowledgement from in-sync replica %s", strings.Join(s.lagging, ", "))
	}
	return errUnresponsive
}
