package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
)

const (
	// shutdownTransferTimeout limits the leadership transfer at shutdown.
	shutdownTransferTimeout = time.Second
	// pendingCallsTimeout is how long shutdown waits for Raft calls that are in progress.
	pendingCallsTimeout = 300 * time.Millisecond
	// shutdownTimeout limits stopping Raft, and separately closing its stores, in case the disk is
	// stalled.
	shutdownTimeout = 700 * time.Millisecond
)

// Run opens the stores, bootstraps or joins a cluster, and serves until ctx is done. It then
// transfers leadership, and returns after its goroutines have exited. It returns an error if the
// node cannot continue, for example because a store cannot be opened or this build does not
// understand a log entry. It returns ErrOldVoter if the cluster is too old for a rolling upgrade, and
// ErrRejoin if the node has begun to repair itself. A node that was removed, is a clone or has damaged
// files keeps running and refuses requests. Run can be called only once.
func (n *Node) Run(ctx context.Context) (err error) {
	if !n.running.CompareAndSwap(false, true) {
		return errors.New("node: Run was called before")
	}
	defer func() { err = errors.Join(err, n.client.conns.Close(), n.server.id.Close()) }()
	defer n.server.markStopping()
	defer n.runLink(ctx)()

	if n.server.id.Get().Removed {
		n.server.markRemoved()
	} else {
		err = n.runRaft(ctx)
	}
	if n.server.integrity.reportDamage(err) {
		n.markLoaded()
		n.repairer.run(ctx)
		err = nil
	}
	if n.server.integrity.isClone() {
		n.markLoaded()
		n.repairer.reportAsClone(ctx)
		return err
	}
	if !n.server.isRemoved() {
		return err
	}
	n.markLoaded()
	if repair := n.server.integrity.file.get().Pending; repair != nil {
		return n.setAside(ctx, repair)
	}
	// The error is not fatal: after a restart, the other nodes report the removal again.
	if err := n.server.id.Remove(); err != nil {
		n.log.Warn("removal from the cluster not written to disk", "error", err)
	}
	<-ctx.Done()
	return err
}

// runRaft opens the stores, and runs Raft on them until ctx is done or the node is removed. It returns
// a [checksum.DamageError] if a file is damaged.
func (n *Node) runRaft(ctx context.Context) (err error) {
	var st *stores
	err = n.storage.retryWhileDiskFull(ctx.Done(), func() (err error) {
		if err = n.server.id.Flush(); err == nil {
			_ = n.server.integrity.file.flush() // recordPeers tries again.
			st, err = n.openStores()
		}
		return err
	})
	if err != nil {
		return ignoreIfCanceled(ctx, err)
	}
	defer func() {
		if err == nil || checksum.IsDamage(err) { // Unless ctx is done, the process keeps running.
			n.storage.awaitStallEnd(ctx)
		}
		err = errors.Join(err, n.storage.closeStores(st))
	}()
	founded, err := n.loadState(ctx, st)
	switch {
	case errors.Is(err, ErrRemoved):
		n.server.markRemoved()
		return nil
	case errors.Is(err, ErrClone):
		return nil
	case checksum.IsDamage(err):
		return err
	case err != nil:
		return ignoreIfCanceled(ctx, err)
	}
	guard := newStoreGuard(st, n.server.integrity)
	r, err := n.startRaft(ctx, st, guard, founded)
	if err != nil {
		return ignoreIfCanceled(ctx, err)
	}
	return n.serve(ctx, r, guard)
}

// setAside moves the data of a node that was removed for a repair, and returns ErrRejoin. The removal
// is written first, so that a node that is interrupted here never starts Raft on a part of its files.
func (n *Node) setAside(ctx context.Context, repair *repairRecord) error {
	aside := n.server.integrity.setAsidePath(repair)
	err := n.storage.retryWhileDiskFull(ctx.Done(), func() error {
		if err := n.server.id.Remove(); err != nil {
			return err
		}
		return moveState(n.o.Dir, aside)
	})
	if err != nil {
		return ignoreIfCanceled(ctx, err)
	}
	n.log.Warn("set this node's data aside; joining the cluster as a new member", "dir", aside, "reason", repair.Cause)
	return ErrRejoin
}

// ignoreIfCanceled returns nil if ctx is done, because err is then a consequence of the shutdown.
// Otherwise it returns err.
func ignoreIfCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// runLink starts accepting Raft connections. It continues after ctx is done, until stop is called.
func (n *Node) runLink(ctx context.Context) (stop func()) {
	if n.link == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := n.link.Run(ctx); err != nil && ctx.Err() == nil {
			n.log.Error("stopped accepting connections from other nodes", "error", err)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// loadState loads and publishes the state from before a restart. A node without state instead waits
// until it has joined or founded a cluster. If founded is true, the caller must bootstrap Raft with
// this node as the only voter.
func (n *Node) loadState(ctx context.Context, st *stores) (founded bool, err error) {
	rec := n.server.id.Get()
	if err := st.verify(rec.HasState); err != nil {
		return false, err
	}
	n.server.fsm.applied = monitoredAppliedStore{st.applied, &n.storage.disk}
	state, minIndex, err := n.server.fsm.load(st)
	if err != nil {
		return false, err
	}
	has, err := raft.HasExistingState(st.logs, st.stable, st.snaps)
	if err != nil {
		return false, fmt.Errorf("check for raft state: %w", err)
	}
	if id := state.Cluster().ID; id != "" && rec.ClusterID == "" {
		// The identity file was lost, and the new one is not that of a member. The node needs the cluster ID to
		// learn that from the leader, and to ask for a repair.
		if err := n.server.id.Join(id); err != nil {
			return false, err
		}
	}
	// This comes before the node serves anything or reports that it is ready. Formation checks a blank node.
	if has || rec.ClusterID != "" {
		if err := n.checkStoredCluster(ctx, st, state); err != nil {
			return false, err
		}
	}
	if v, registered := state.Node(n.RaftID()); registered && v.GRPC != n.o.GRPC && n.detectOriginal(ctx, v.GRPC) {
		return false, ErrClone
	}
	n.reader.minIndex.Store(minIndex) // first, because setState wakes callers of canServe
	n.server.fsm.setState(state)
	n.markLoaded()
	switch {
	case rec.Founding: // Raft may or may not have been bootstrapped
		return true, nil
	case has || n.hooks.voters != nil || rec.ClusterID != "":
		return false, nil
	}
	_, founded, err = n.formation.Run(ctx)
	return founded, err
}

const (
	// maxAppendEntries is the largest number of entries that share one disk write. Each of hundreds
	// of concurrent failovers may have an entry waiting.
	maxAppendEntries = 512
	// snapshotThreshold is the number of entries after which a snapshot is taken. It is low because
	// the log file never shrinks, and a restart replays all entries after the snapshot. The last
	// trailingLogs entries are kept for followers that were down.
	snapshotThreshold = 1024
	trailingLogs      = 2048
	// snapshotInterval is the shortest time between two checks of snapshotThreshold. Raft adds a
	// random delay, so it checks every 10 to 20 seconds.
	snapshotInterval = 10 * time.Second
)

// raftConfig returns the hashicorp/raft configuration for this node.
func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = n.server.self
	c.HeartbeatTimeout, c.ElectionTimeout = n.o.Timing.Heartbeat, n.o.Timing.Election
	// With a shorter lease, a stalled leader would step down before any follower has missed it. No read relies on
	// the lease.
	c.LeaderLeaseTimeout = n.o.Timing.Heartbeat
	c.MaxAppendEntries = maxAppendEntries
	// Followers do not depend on this: the commit notifier is faster, and heartbeats keep the
	// contact.
	c.CommitTimeout = n.o.Timing.Heartbeat / 2
	c.TrailingLogs, c.SnapshotThreshold, c.SnapshotInterval = trailingLogs, snapshotThreshold, snapshotInterval
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart = true // loadState has restored it
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLog(n.log)
	return c
}

// startRaft builds the transport layers, bootstraps the log if founded is true, starts Raft, and
// opens the link to the other members. If the disk is too full to prepare the log, it waits for
// free space until ctx is done.
func (n *Node) startRaft(ctx context.Context, st *stores, guard *storeGuard, founded bool) (*raft.Raft, error) {
	cached, err := raft.NewLogCache(logCacheSize, monitoredLogStore{guardedLogStore{st.logs, guard}, &n.storage.disk})
	if err != nil {
		return nil, err
	}
	// A crash or an earlier release may have left the log untrimmed.
	boundary := &snapshotBoundary{stores: st, logs: cached}
	if err := n.storage.retryWhileDiskFull(ctx.Done(), boundary.trimLog); err != nil {
		return nil, err
	}
	var trans raftTransport
	if n.hooks.transport != nil {
		trans = n.hooks.transport()
	} else {
		trans = link.NewTransport(n.link, n.o.Timing, newRaftLog(n.log))
	}
	trans = integrityTransport{raftTransport: trans, integrity: n.server.integrity}
	trans = checksumTransport{raftTransport: trans, logs: cached}
	trans = overrideTransport{raftTransport: trans, overrides: &n.membership.overrides}
	trans = stallTransport{trans, n.storage.disk.stalled}
	trans = &silenceTransport{raftTransport: trans, server: n.server, onGiveUp: n.handover.hastenElection}
	trans = ackTransport{raftTransport: trans, tracker: n.server.acks}
	notifier := newCommitNotifier(trans, n.server.commitIndexInTerm)
	liveness := newLivenessTransport(retryTransport{raftTransport: notifier, shouldRetry: n.server.replicatesTo},
		func(request any) error { return n.server.screen(boundary, request) })
	trans = heartbeatTransport{livenessTransport: liveness, server: n.server}
	trans = candidacyTransport{raftTransport: trans, server: n.server, started: time.Now()}
	conf := n.raftConfig()
	begin := n.hooks.voters
	if founded {
		begin = []raft.Server{{ID: n.server.self, Address: trans.LocalAddr(), Suffrage: raft.Voter}}
	}
	if begin != nil {
		err := n.storage.retryWhileDiskFull(ctx.Done(), func() error {
			return n.bootstrap(st, founded, func() error {
				return raft.BootstrapCluster(conf, cached, st.stable, st.snaps, trans,
					raft.Configuration{Servers: begin})
			})
		})
		if err != nil {
			return nil, errors.Join(err, trans.Close())
		}
	}
	r, err := raft.NewRaft(conf, trimmingFSM{n.server.fsm, boundary}, cached,
		monitoredStableStore{guardedStableStore{st.stable, guard}, &n.storage.disk, n.server.writeTerm},
		monitoredSnapshotStore{guardedSnapshotStore{st.snaps, guard}, &n.storage.disk}, trans)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	guard.raft.Store(r)
	n.server.trans.Store(&trans)
	n.server.commitNotifier.Store(notifier)
	n.server.liveness.Store(liveness)
	n.server.raft.Store(r)
	if n.link != nil {
		n.link.Open(n.server.id.Get().ClusterID)
	}
	return r, nil
}

// serve runs the node's background goroutines until ctx is done, an entry cannot be applied, a file
// is found to be damaged, or the node is removed or refused as a clone. It then stops them and shuts down Raft. If ctx is
// done, a leader first tries to transfer leadership.
func (n *Node) serve(ctx context.Context, r *raft.Raft, guard *storeGuard) error {
	life, end := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.leader.watchLeadership(life, r, n.leader.reestablish) })
	wg.Go(func() { n.finder.watchLeader(life, r) })
	wg.Go(func() { n.reporter.renewReports(life, r) })
	wg.Go(func() { n.reporter.reportProbes(life, r) })
	wrongRole := make(chan error, 1)
	wg.Go(func() { wrongRole <- n.registrar.keepRegistered(life) })
	wg.Go(func() { n.finder.findLeader(life, r) })
	wg.Go(func() { n.pruneFormerMembers(life, r) })
	wg.Go(func() { n.server.recordHasState(life) })
	wg.Go(func() { n.confirmStoredState(life) })
	wg.Go(func() { n.replaceLostIndex(life) })
	wg.Go(func() { n.reader.syncWithLeader(life) })
	wg.Go(func() { n.storage.reserveLogSpace(life) })
	wg.Go(func() { n.server.watchMainLoop(life, n.server.liveness.Load()) })
	wg.Go(func() { n.server.rivals.watch(life, r) })
	wg.Go(func() { n.handover.stepDownWhenDrained(life) })
	wg.Go(func() { n.handover.stepDownWhenUntrusted(life, r) })
	wg.Go(func() { n.comparer.requestAfterStart(life, r) })
	wg.Go(func() { n.repairer.run(life) })
	wg.Go(func() { n.repairer.recordPeers(life) })
	wg.Go(func() { guard.writeRequestedSnapshots(life, n.server) })
	wg.Go(func() { n.stopWhenDispensable(life) })
	wg.Go(func() { n.peerUsers.record(life, r) })
	wg.Go(func() {
		_ = n.Lead(life, func(ctx context.Context, term uint64) error { return n.runDuties(ctx, r, term) })
	})
	wg.Go(func() { n.watchOwnAddress(life) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-wrongRole:
	case <-n.server.removed:
	case <-n.server.integrity.refused:
	case <-n.server.integrity.damaged:
		err = n.server.integrity.damage.Load()
	case <-n.server.fsm.Failed():
		err = n.server.fsm.Err()
		n.log.Error("this node cannot continue", "error", err)
	}
	n.leader.slot.close(errStopping)
	if ctx.Err() != nil && n.server.raftState(r) == raft.Leader && len(n.State().Servers()) > 1 {
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTransferTimeout)
		next, err := n.handover.awaitSuccessor(limit, r)
		if err == nil {
			err = n.handover.transfer(limit, r, next)
		}
		if err != nil {
			n.log.Info("leadership not transferred", "error", err)
		}
		cancel()
	}
	if !n.server.isRemoved() {
		n.server.markStopping()
	}
	end(errStopping)
	wg.Wait()
	n.server.shutdown(ctx, r)
	return err
}

// runDuties runs the leader's tasks that maintain the sentineld cluster itself, such as membership
// changes and the expiry of reports, until ctx is done or one fails. It returns nil immediately if
// this node is no longer the leader in term.
func (n *Node) runDuties(ctx context.Context, r *raft.Raft, term uint64) error {
	l := n.leader.slot.get()
	if l == nil || l.term != term {
		return nil
	}
	return runAll(ctx,
		func(ctx context.Context) error { return n.membership.commitOwnAddress(ctx, l) },
		func(ctx context.Context) error { return n.reporter.expireReports(ctx, l) },
		func(ctx context.Context) error { return n.membership.watchNonVoters(ctx, r, l) },
		func(ctx context.Context) error { return n.leader.raiseFeatureLevel(ctx, r, l) },
		func(ctx context.Context) error { return n.comparer.run(ctx, r, l) },
		n.clocks.watchClocks,
		n.foreign.watchForeignNodes,
		func(ctx context.Context) error { return n.membership.watchAbsences(ctx, r, l) },
	)
}

// runAll runs duties concurrently and waits for all of them. The first error cancels the others and
// is returned.
func runAll(ctx context.Context, duties ...func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, duty := range duties {
		g.Go(func() error { return duty(ctx) })
	}
	return g.Wait()
}

// bootstrap calls begin to write the first entry of Raft's log, and then records in the identity
// that the node has state. A log that has already been bootstrapped is not an error.
//
// Raft writes the term before the first entry, and refuses to bootstrap if a term exists. A founder
// with an empty log therefore resets the term first, in case a crash or a full disk interrupted it
// between the two writes.
func (n *Node) bootstrap(st *stores, founded bool, begin func() error) error {
	last, err := st.logs.LastIndex()
	if err == nil && founded && last == 0 {
		err = st.stable.SetUint64([]byte(checksum.TermKey), 0)
	}
	if err == nil {
		err = begin()
	}
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap cluster: %w", err)
	}
	return n.server.id.MarkState()
}

// Loaded returns a channel that is closed once the state from before a restart has been loaded, as
// far as that is possible without a leader.
func (n *Node) Loaded() <-chan struct{} { return n.loaded }

func (n *Node) markLoaded() { n.loadOnce.Do(func() { close(n.loaded) }) }

// openStores opens the stores in the data directory, or in-memory stores if there is no directory.
func (n *Node) openStores() (*stores, error) {
	if n.hooks.stores != nil {
		return n.hooks.stores()
	}
	if n.o.Dir == "" {
		mem := raft.NewInmemStore()
		return &stores{logs: mem, stable: mem, snaps: raft.NewInmemSnapshotStore(), applied: &appliedMemory{}}, nil
	}
	return openStoresIn(n.o.Dir, n.log, n.o.WrapStores)
}
