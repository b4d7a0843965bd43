package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// transportTimeout is the time limit of each exchange between the Rafts of two nodes.
	transportTimeout = time.Second
	// transferLimit is the time limit of the transfer of leadership at the end.
	transferLimit = time.Second
	// drainLimit is how long Run waits at its end for calls of Raft that are under way.
	drainLimit = 300 * time.Millisecond
	// endLimit is the time limit of the end of Raft, and of closing its stores, where a disk hangs.
	endLimit = 700 * time.Millisecond
)

// Run opens the stores, founds or joins a cluster, and serves until ctx ends. It transfers leadership then, and returns after its last goroutine has
// ended. It returns an error where this node cannot go on: a store that cannot be opened, or a log entry that this build does not understand.
// A node that was removed keeps running and refuses requests. Run can be called once.
func (n *Node) Run(ctx context.Context) (err error) {
	if !n.running.CompareAndSwap(false, true) {
		return errors.New("node: Run was called before")
	}
	defer func() { err = errors.Join(err, n.conns.Close(), n.id.Close()) }()
	defer n.stop()
	defer n.runLink(ctx)()

	if n.id.Get().Removed {
		n.becomeRemoved()
		n.markLoaded()
		<-ctx.Done()
		return nil
	}
	var st *stores
	err = n.whileDiskFull(ctx.Done(), func() (err error) {
		if err = n.id.Flush(); err == nil {
			st, err = n.openStores()
		}
		return err
	})
	if err != nil {
		return unlessDone(ctx, err)
	}
	defer func() { err = errors.Join(err, n.closeStores(st)) }()
	founded, err := n.loadState(ctx, st)
	if errors.Is(err, ErrRemoved) {
		n.becomeRemoved()
		<-ctx.Done()
		return nil
	}
	if err != nil {
		return unlessDone(ctx, err)
	}
	r, err := n.startRaft(ctx, st, founded)
	if err != nil {
		return unlessDone(ctx, err)
	}
	return n.serve(ctx, r)
}

// unlessDone returns err, or nil where ctx has ended: what fails then fails because of that.
func unlessDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// runLink runs the link until stop is called.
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

func (n *Node) stop() { n.stopOnce.Do(func() { close(n.stopping) }) }

// loadState loads the state from before a restart, or finds or founds a cluster for a node without state. founded means that Raft must be
// bootstrapped with this node alone.
func (n *Node) loadState(ctx context.Context, st *stores) (founded bool, err error) {
	n.fsm.applied = diskApplied{st.applied, &n.disk}
	state, minIndex, err := n.fsm.load(st.snaps, st.logs)
	if err != nil {
		return false, err
	}
	has, err := raft.HasExistingState(st.logs, st.stable, st.snaps)
	if err != nil {
		return false, fmt.Errorf("check for raft state: %w", err)
	}
	n.minIndex.Store(minIndex) // before the state: goroutines that it wakes call mayAnswer
	n.fsm.setState(state)
	n.markLoaded()
	rec := n.id.Get()
	switch {
	case rec.Founding: // Raft's log may have begun, or not
		return true, nil
	case has || n.hooks.voters != nil:
		return false, nil
	case rec.HasState:
		return false, fmt.Errorf("data directory %s: the Raft log of node %s is missing: remove the node from the cluster, empty the directory and let it join again", n.o.Dir, rec.RaftID)
	case rec.ClusterID != "":
		return false, nil
	}
	_, founded, err = n.formation.Run(ctx)
	return founded, err
}

const (
	// maxAppend is how many entries share a write to the disks. Each of hundreds of concurrent failovers has one waiting.
	maxAppend = 512
	// compactAfter is after how many entries a snapshot is made: the file of the log never shrinks, and a restart applies all entries after the
	// snapshot. The last trailing entries stay, for followers that were away.
	compactAfter = 1024
	trailing     = 2048
	// compactEvery is how often, or half as often, Raft checks their number.
	compactEvery = 10 * time.Second
)

func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = n.self
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = n.o.Timing.Heartbeat, n.o.Timing.Election, n.o.Timing.Lease
	c.MaxAppendEntries = maxAppend
	c.CommitTimeout = n.o.Timing.Lease // the commit notifier is faster, and heartbeats keep the followers
	c.TrailingLogs, c.SnapshotThreshold, c.SnapshotInterval = trailing, compactAfter, compactEvery
	c.ShutdownOnRemove = false
	c.NoSnapshotRestoreOnStart = true // loadState has done it
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLog(n.log)
	return c
}

// startRaft starts Raft on the stores, and opens the link to the members.
func (n *Node) startRaft(ctx context.Context, st *stores, founded bool) (*raft.Raft, error) {
	cached, err := raft.NewLogCache(logCache, diskLogs{st.logs, &n.disk})
	if err != nil {
		return nil, err
	}
	var trans raftTransport
	if n.hooks.transport != nil {
		trans = n.hooks.transport()
	} else {
		trans = link.NewTransport(n.link, transportTimeout, newRaftLog(n.log))
	}
	trans = movedTransport{raftTransport: trans, moves: &n.moves}
	trans = ackTransport{raftTransport: stallTransport{trans, n.disk.stalled}, book: n.acks}
	notifier := newCommitNotifier(trans, n.committedIn)
	liveness := newLivenessTransport(retryTransport{raftTransport: notifier, still: n.replicates})
	began := time.Now()
	trans = drainTransport{raftTransport: liveness, abstains: func() bool { return n.abstains(began) }}
	conf := n.raftConfig()
	begin := n.hooks.voters
	if founded {
		begin = []raft.Server{{ID: n.self, Address: trans.LocalAddr(), Suffrage: raft.Voter}}
	}
	if begin != nil {
		err := n.whileDiskFull(ctx.Done(), func() error {
			return n.bootstrap(st, founded, func() error {
				return raft.BootstrapCluster(conf, cached, st.stable, st.snaps, trans, raft.Configuration{Servers: begin})
			})
		})
		if err != nil {
			return nil, errors.Join(err, trans.Close())
		}
	}
	r, err := raft.NewRaft(conf, n.fsm, cached, diskStable{st.stable, &n.disk, n.keepTerm}, diskSnaps{st.snaps, &n.disk}, trans)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	n.trans.Store(&trans)
	n.commitNotifier.Store(notifier)
	n.liveness.Store(liveness)
	n.raft.Store(r)
	if n.link != nil {
		n.link.Open(n.id.Get().ClusterID)
	}
	return r, nil
}

// serve runs a member until ctx ends, an entry cannot be applied, or the node is removed.
func (n *Node) serve(ctx context.Context, r *raft.Raft) error {
	life, end := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { n.watchLeadership(life, r, n.reestablish) })
	wg.Go(func() { n.watchLeader(life, r) })
	wg.Go(func() { n.renewReports(life, r) })
	wg.Go(func() { n.reportProbes(life, r) })
	wg.Go(func() { n.register(life) })
	wg.Go(func() { n.findLeader(life, r) })
	wg.Go(func() { n.forgetFormer(life, r) })
	wg.Go(func() { n.keepState(life) })
	wg.Go(func() { n.keepUp(life) })
	wg.Go(func() { n.keepRoom(life) })
	wg.Go(func() { n.watchMainLoop(life, n.liveness.Load()) })
	wg.Go(func() { n.leaveLeadership(life) })
	wg.Go(func() {
		_ = n.Lead(life, func(ctx context.Context, term uint64) error { return n.runDuties(ctx, r, term) })
	})
	var err error
	select {
	case <-ctx.Done():
	case <-n.removed:
		if err := n.id.Remove(); err != nil { // after a restart the other nodes answer it again
			n.log.Warn("removal from the cluster not written to disk", "error", err)
		}
	case <-n.fsm.Failed():
		err = n.fsm.Err()
		n.log.Error("this node cannot continue", "error", err)
	}
	n.leads.close(errStopping)
	if ctx.Err() != nil && r.State() == raft.Leader && len(n.State().Servers()) > 1 {
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferLimit)
		next, err := n.awaitSuccessor(limit, r)
		if err == nil {
			err = n.transfer(limit, r, next)
		}
		if err != nil {
			n.log.Info("leadership not transferred", "error", err)
		}
		cancel()
	}
	if !n.isRemoved() {
		n.stop()
	}
	end(errStopping)
	wg.Wait()
	n.shutdown(ctx, r)
	if n.isRemoved() && err == nil {
		<-ctx.Done()
	}
	return err
}

// shutdown ends Raft after the calls that are under way. It does not wait for a log store that hangs.
func (n *Node) shutdown(ctx context.Context, r *raft.Raft) {
	limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainLimit)
	defer cancel()
	_ = n.futures.wait(limit)
	n.raft.Store(nil)
	end := r.Shutdown()
	// Raft waits for exchanges with other nodes, and one may not answer: closing the transport ends them.
	if trans := n.trans.Load(); trans != nil {
		_ = (*trans).Close()
	}
	notified, cancelNotified := context.WithTimeout(context.WithoutCancel(ctx), drainLimit)
	defer cancelNotified()
	_ = n.commitNotifier.Load().inFlight.wait(notified) // notifications have ended with the transport
	ended, cancelEnded := context.WithTimeout(context.WithoutCancel(ctx), endLimit)
	defer cancelEnded()
	if err := within(endLimit, end.Error); err != nil {
		n.log.Warn("raft did not shut down", "error", err)
	}
	// A heartbeat of a new term writes that term in a goroutine of the transport, which Raft does not wait for.
	_ = n.disk.calls.wait(ended)
}

func (n *Node) closeStores(st *stores) error {
	if n.disk.stalled() {
		return errors.New("the log store is stalled and was not closed")
	}
	return within(endLimit, st.Close)
}

// within returns the error of do, or one of its own after the limit.
func within(limit time.Duration, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		return errors.New("the disk does not respond")
	}
}

// watchLeader signals each change of the leader, notes when the last one was heard, and connects to the new one in advance.
func (n *Node) watchLeader(ctx context.Context, r *raft.Raft) {
	seen := make(chan raft.Observation, 16)
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	for {
		_, id := r.LeaderWithID()
		n.contacts.noteLeader(id, r.LastContact())
		if a, err := n.leaderAddr(); err == nil && a != n.o.GRPC {
			n.conns.Warm(a.String())
		}
		n.leaderChanged.wake()
		select {
		case <-ctx.Done():
			return
		case <-seen:
		}
	}
}

// keepState records in the identity, once, that this node has entries, so that an empty log is known to be a loss.
func (n *Node) keepState(ctx context.Context) {
	log := sparselog.New(n.log)
	for {
		changed, wait := n.Changed(), (<-chan time.Time)(nil)
		if n.State().Index() > 0 {
			err := n.id.MarkState()
			if err == nil {
				return
			}
			log.Warn("", "identity not written", "error", err)
			changed, wait = nil, time.After(diskFullRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-wait:
		}
	}
}
