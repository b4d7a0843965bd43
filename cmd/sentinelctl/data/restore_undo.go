package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// cancelReason replaces the reason of a restore's pause. From then on, the cluster refuses to finish
	// that restore, so a delayed request cannot promote an instance that is already resyncing.
	cancelReason = "a data restore is being canceled"
	// resyncStartLimit is how long the target may take to start resyncing from the master.
	resyncStartLimit = time.Minute
	// maxResyncs is how many full resyncs the master may begin before an undo gives up on the target.
	maxResyncs = 5
	// busyLimit is how long an undo waits for an unresponsive instance.
	busyLimit = 15 * time.Second
)

// errFinished means that the target has become the master, so there is nothing to undo.
var errFinished = errors.New("the restore has already finished")

// errFailedOver means that a manual failover has made the target the master during the restore's pause.
var errFailedOver = errors.New("a failover has made the restore's replica the master")

// errOtherRestore means that the target belongs to another restore, which must not be disturbed.
var errOtherRestore = errors.New("another restore is running")

// leftToCluster is the reason why an undo has not resynced the target. The undo still resumes the group,
// so that the cluster's own rules promote, quarantine or resync the target.
type leftToCluster string

func (reason leftToCluster) Error() string {
	return "the restore was canceled, but the group needs attention: " + string(reason) +
		". The group is resumed; see sentinelctl status, and check the data"
}

// recoverFrom undoes a restore that failed with cause, even if ctx is canceled. It returns the error
// to report, or nil if the restore turns out to have finished.
func (r *Restorer) recoverFrom(ctx context.Context, p *RestorePlan, l Listener, cause error) error {
	err := r.undoAndExplain(ctx, p, l, cause)
	if err != nil && p.failedWhileLoading {
		return fmt.Errorf("%w\n%s", err, r.restartSteps(p))
	}
	return err
}

// restartSteps explains how to start a target that has replaced its RDB file with one that it cannot load.
func (r *Restorer) restartSteps(p *RestorePlan) string {
	const file = "its RDB file (see dir and dbfilename in redis.conf; usually dump.rdb)"
	problem := fmt.Sprintf("If %s exits again at every start, it has kept the file that it cannot load. "+
		"To bring it back:\n", p.target)
	if !p.isInPlace() {
		return problem + "  1. On its host, rename " + file + ".\n" +
			"  2. Start Redis, which then resyncs from the master."
	}
	return problem + "  1. On its host, replace " + file + " with a copy of " + p.previousData + ".\n" +
		"  2. Make the copy readable for Redis, and start Redis.\n" +
		"  3. Run: sentinelctl data restore --cancel " + r.RedisArgs + text.Args(p.group.GetName())
}

// undoAndExplain undoes a restore, and describes the outcome for [Restorer.recoverFrom].
func (r *Restorer) undoAndExplain(ctx context.Context, p *RestorePlan, l Listener, cause error) error {
	code, why := exit.Code(cause, false, false), r.Console.Describe(cause)
	if ctx.Err() != nil {
		code, why = exit.Interrupted, "interrupted"
	}
	ctx = context.WithoutCancel(ctx)
	name := p.group.GetName()
	r.Console.Noticef("%s; undoing the restore", why)
	err := r.undo(ctx, p)
	if p.isInPlace() && err == nil {
		if seen, err := p.target.info(ctx); err == nil && seen.fields["master_replid2"] == l.ReplID() {
			return exit.Failedf("the restore did not finish normally, but %s has the restored data", name)
		}
	}
	switch {
	case errors.Is(err, errOtherRestore):
		return exit.With(code, errors.New("the restore failed: "+why))
	case errors.Is(err, errFinished) && p.promoted:
		return nil
	case errors.Is(err, errFinished), errors.Is(err, errFailedOver):
		return exit.Failedf("the restore did not finish, and %s has become the master in another way; "+
			"check its data, and see sentinelctl events", p.target)
	case errors.As(err, new(leftToCluster)):
		return exit.Failedf("%w", err)
	case err != nil:
		return exit.Failedf("the restore could not be undone: %s. When that is fixed, run: "+
			"sentinelctl data restore --cancel %s%s", r.Console.Describe(err), r.RedisArgs, text.Args(name))
	case p.isInPlace() && l.Transfer().Finished:
		return exit.With(code, fmt.Errorf("the restore failed after the transfer, so %s may now be empty, and may be "+
			"unable to load its RDB file. Check its data, and restore the previous data before Redis restarts",
			p.target))
	case p.isInPlace() && l.Transfer().Begun:
		return exit.With(code, fmt.Errorf("the restore failed during the transfer; check the data of %s", name))
	}
	r.Console.Noticef("%s still has its previous data", name)
	return exit.With(code, errors.New("the restore failed: "+why))
}

// Cancel undoes the restore of the named master that another process began. It describes the outcome, and
// reports whether there was such a restore.
func (r *Restorer) Cancel(ctx context.Context, name string) (outcome string, changed bool, err error) {
	m, err := r.committedMaster(ctx, name)
	if err != nil {
		return "", false, err
	}
	at := m.GetPause().GetRestoreInstance()
	for _, in := range m.GetInstances() {
		if at == nil && isWithdrawn(m, instance{at: in.GetAddress()}) {
			at = in.GetAddress()
		}
	}
	if at == nil {
		return name + " has no unfinished restore; nothing was changed", false, nil
	}
	p := &RestorePlan{group: m, target: instance{r.Redis, m, at}}
	if err := checkAccess(ctx, p.master()); err != nil {
		return "", false, err
	}
	if err := r.undo(ctx, p); err != nil {
		return "", false, err
	}
	outcome = name + " still has its previous data"
	if p.isInPlace() {
		outcome = name + " accepts writes again. " +
			"If the transfer had finished, its previous data is gone; check its data"
	}
	return "canceled the restore; " + outcome, true, nil
}

// checkAccess fails if the cluster can use the master, but this command cannot. Missing credentials or TLS
// flags must be noticed before anything changes.
func checkAccess(ctx context.Context, master instance) error {
	_, err := master.info(ctx)
	seen := masterOf(master.group).GetObservation()
	hangs := seen.GetDown() && isTimeout(err) // Its connections stay open.
	if !seen.GetConnected() || hangs {
		return nil
	}
	return err
}

// undo returns the target to its former role, ends its maintenance mode and resumes the group. It
// skips the steps that the restore did not reach, and can be repeated after any interruption.
func (r *Restorer) undo(ctx context.Context, p *RestorePlan) error {
	name, target := p.group.GetName(), p.target
	var group *sentinelv1.Master
	err := r.changeGroup(ctx, name, func(m *sentinelv1.Master) error {
		if group = m; !target.is(m.GetPause().GetRestoreInstance()) {
			return nil
		}
		if reason := m.GetPause().GetReason(); p.reason != "" && reason != p.reason && reason != cancelReason {
			return errOtherRestore
		}
		return r.pause(ctx, m, target, cancelReason)
	})
	switch {
	case err != nil:
	case p.isInPlace():
		err = r.promoteWhenLoaded(ctx, target)
	case target.is(group.GetAddress()) && target.is(group.GetPause().GetRestoreInstance()):
		err = errFailedOver // The restore's last entry would have ended the pause.
	case target.is(group.GetAddress()):
		err = errFinished
	case target.is(group.GetPause().GetRestoreInstance()):
		err = r.reattach(ctx, target, group, group.GetPause().GetRestoreMasterRunId())
	case p.repointed:
		err = r.reattach(ctx, target, group, masterOf(p.group).GetRunId())
	case isWithdrawn(group, target):
		err = r.reattach(ctx, target, group, "")
	}
	switch {
	case errors.As(err, new(leftToCluster)):
		if err := r.disconnectFromListener(ctx, target, group); err != nil {
			return err
		}
		if err := r.awaitCurrentReadings(ctx, instance{r.Redis, group, group.GetAddress()}, target); err != nil {
			r.Console.Noticef("warning: %s", r.Console.Describe(err))
		}
	case err != nil && !errors.Is(err, errFailedOver):
		return err
	}
	return cmp.Or(r.release(ctx, target), err)
}

// unusedAddress returns the address at which no master responds.
func unusedAddress() *sentinelv1.Address {
	return &sentinelv1.Address{Host: raftfsm.QuarantineAddr.Host, Port: uint32(raftfsm.QuarantineAddr.Port)}
}

// disconnectFromListener points the target to an unused address if it replicates from a server outside the
// group m. The cluster would take a connected listener for another copy of the data, and overwrite the target.
func (r *Restorer) disconnectFromListener(ctx context.Context, target instance, m *sentinelv1.Master) error {
	respondedAt := r.Clock.Now()
	return poll.UntilOn(ctx, r.Clock, func() error {
		seen, err := target.info(ctx)
		isSource := func(in *sentinelv1.Instance) bool { return seen.replicatesFrom(in.GetAddress()) }
		switch {
		case isTimeout(err) && r.since(respondedAt) < busyLimit:
			return poll.NotYet("%s is busy", target)
		case err != nil: // The group may need a failover, so it must not stay paused.
			r.Console.Noticef("warning: %v. If the restore is still running, stop it", err)
			return nil
		case seen.isMaster() || slices.ContainsFunc(m.GetInstances(), isSource):
			return nil
		}
		respondedAt = r.Clock.Now()
		if err := target.replicateFrom(ctx, unusedAddress()); !redis.HasErrorPrefix(err, "LOADING") {
			return err
		}
		return poll.NotYet("%s is loading", target)
	})
}

// awaitCurrentReadings waits until the leader has seen what has happened to the master and the target, if they respond.
func (r *Restorer) awaitCurrentReadings(ctx context.Context, master, target instance) error {
	return r.changeGroup(ctx, master.group.GetName(), func(m *sentinelv1.Master) error {
		// A leader that has not noticed a restart yet would repoint the target to an empty master.
		seenRunID := render.InstanceAt(m, master.at).GetObservation().GetRunId()
		if now, err := master.info(ctx); err == nil && now.fields["run_id"] != seenRunID {
			return poll.NotYet("the cluster has not seen the restart of %s", master)
		}
		// A leader that still sees the link to the listener would take that for an unknown master, and hold the group.
		seenLinkUp := render.InstanceAt(m, target.at).GetObservation().GetLinkUp()
		if now, err := target.info(ctx); err == nil && seenLinkUp && now.replicatesFrom(unusedAddress()) {
			return poll.NotYet("the cluster has not seen that %s is disconnected", target)
		}
		return nil
	})
}

// release ends the maintenance mode and the pause that a canceled restore has left.
func (r *Restorer) release(ctx context.Context, target instance) error {
	return r.changeGroup(ctx, target.group.GetName(), func(m *sentinelv1.Master) error {
		if isWithdrawn(m, target) {
			request := &sentinelv1.EndMaintenanceRequest{Instance: target.at, Reason: new(maintenanceReason)}
			resp, err := r.Cluster.EndMaintenance(ctx, request)
			if err != nil {
				return err
			}
			m = resp.GetMaster()
		}
		if m.GetPause().GetReason() == cancelReason && target.is(m.GetPause().GetRestoreInstance()) {
			return r.resume(ctx, m)
		}
		return nil
	})
}

// promoteWhenLoaded makes an instance a master. Redis rejects that while it loads a file.
func (r *Restorer) promoteWhenLoaded(ctx context.Context, in instance) error {
	return poll.UntilOn(ctx, r.Clock, func() error {
		seen, err := in.info(ctx)
		if err == nil && !seen.isMaster() {
			err = in.promote(ctx)
		}
		if redis.HasErrorPrefix(err, "LOADING") {
			return poll.NotYet("%s is loading", in)
		}
		return err
	})
}

// awaitSeenInSync waits until the cluster sees the target as a replica with the master's data. If the
// group were resumed while the leader still saw two masters, the leader would hold it. After [clusterWait], it
// returns a [leftToCluster], because the group must not stay paused.
func (r *Restorer) awaitSeenInSync(ctx context.Context, target instance) error {
	err := r.changeGroup(ctx, target.group.GetName(), func(m *sentinelv1.Master) error {
		in := render.InstanceAt(m, target.at)
		if !in.GetObservation().GetLinkUp() || in.GetReplId() != masterOf(m).GetReplId() {
			return poll.NotYet("the cluster has not seen that %s is in sync", target)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		return leftToCluster(r.Console.Describe(err))
	}
	return err
}

// reattach makes the target resync from the master of m, and waits until it is in sync. The pause keeps
// the cluster from quarantining the restored data meanwhile.
//
// The resync deletes what may be the last copy of the data, so it requires the master process with the
// given run ID. Otherwise reattach returns a [leftToCluster].
func (r *Restorer) reattach(ctx context.Context, target instance, m *sentinelv1.Master, runID string) error {
	master := instance{r.Redis, m, m.GetAddress()}
	r.Console.Progressf("waiting until %s is in sync with %s", target, master)
	respondedAt, activeAt := r.Clock.Now(), r.Clock.Now()
	resyncsBefore := int64(math.MaxInt64)
	return poll.UntilOn(ctx, r.Clock, func() error {
		// The master is read last, because it could restart while a busy target delays its reply.
		seen, targetErr := target.info(ctx)
		source, err := master.info(ctx)
		switch {
		case isTimeout(err) && r.since(respondedAt) < busyLimit:
			return poll.NotYet("%s is busy", master)
		case err != nil:
			return leftToCluster(fmt.Sprintf("the master does not respond (%v)", err))
		case runID != "" && (source.fields["run_id"] != runID || !source.isMaster()):
			return leftToCluster("the master has restarted or changed during the restore, and may have lost data")
		case isTimeout(targetErr) && r.since(respondedAt) < busyLimit:
			return poll.NotYet("%s is busy", target)
		case targetErr != nil:
			r.Console.Noticef("warning: %v. When %s returns, it resyncs or is quarantined", targetErr, target)
			return nil
		}
		respondedAt, resyncsBefore = r.Clock.Now(), min(resyncsBefore, source.number("sync_full"))
		switch {
		case runID == "" && seen.hasSynced(source.replID()):
			return nil
		case runID == "":
			return leftToCluster("the replica is not in sync, and the group is not paused")
		case seen.hasSynced(source.replID()):
			return r.awaitSeenInSync(ctx, target)
		case source.number("sync_full")-resyncsBefore > maxResyncs:
			return leftToCluster("the resync keeps failing")
		case seen.number("loading") == 0 && !seen.replicatesFrom(master.at):
			if err := target.replicateFrom(ctx, master.at); err != nil && !redis.HasErrorPrefix(err, "LOADING") {
				return err
			}
		case seen.isSyncing():
			activeAt = r.Clock.Now()
		}
		if r.since(activeAt) > resyncStartLimit {
			return leftToCluster("the resync does not start")
		}
		return poll.NotYet("%s is resyncing", target)
	})
}
