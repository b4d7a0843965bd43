package data

import (
	"context"
	"errors"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// clusterWait is how long a step waits for a leader, or for the cluster to act on a change.
	clusterWait = 30 * time.Second
	// syncSetWait is how long a replica may take to leave the in-sync set and the fence.
	syncSetWait = 5 * time.Second
)

// committedMaster reads the state on which a command is based. It fails if there is no leader, or if a
// failover is about to switch the master.
func (r *Restorer) committedMaster(ctx context.Context, name string) (*sentinelv1.Master, error) {
	m, err := r.Cluster.Master(ctx, name)
	if err != nil {
		return nil, err
	}
	return m, session.CheckSwitched(m)
}

// changeGroup reads the committed state of a master and passes it to change. It repeats both while the
// cluster has no leader, and if the master's revision has changed in between.
func (r *Restorer) changeGroup(ctx context.Context, name string, change func(*sentinelv1.Master) error) error {
	ctx, cancel := r.Clock.WithTimeout(ctx, clusterWait)
	defer cancel()
	return poll.UntilOn(ctx, r.Clock, func() error {
		m, err := r.Cluster.Master(ctx, name)
		if errors.Is(err, session.ErrNoLeader) {
			return poll.NotYet("the cluster has no leader")
		}
		if err != nil {
			return err
		}
		err = change(m)
		if reason, _ := exit.Reason(err); reason == "REVISION_MISMATCH" {
			return poll.NotYet("the state of %s keeps changing", name)
		}
		return err
	})
}

// pause pauses m for a restore, unless m has changed since it was read. It replaces any other pause.
// An interrupt does not abandon the request, or the pause could be committed after the undo.
func (r *Restorer) pause(ctx context.Context, m *sentinelv1.Master, target instance, reason string) error {
	_, err := r.Cluster.PauseMaster(context.WithoutCancel(ctx), &sentinelv1.PauseMasterRequest{
		Name: m.GetName(), Reason: reason, RestoreInstance: target.at, ExpectedRevision: m.GetRevision(),
	})
	return err
}

// checkNotCanceled fails unless the group still has the pause of this restore.
func (r *Restorer) checkNotCanceled(ctx context.Context, p *RestorePlan) error {
	return r.changeGroup(ctx, p.group.GetName(), func(m *sentinelv1.Master) error {
		if m.GetPause().GetReason() != p.reason {
			return refusef("another command has canceled the restore, or has resumed %s", m.GetName())
		}
		return nil
	})
}

// resume ends the pause of m, unless m has changed since it was read.
func (r *Restorer) resume(ctx context.Context, m *sentinelv1.Master) error {
	_, err := r.Cluster.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{
		Name: m.GetName(), ExpectedRevision: m.GetRevision(), Force: true, Incomplete: true,
	})
	return err
}

// withdrawReplica puts the target into maintenance mode, so that clients stop reading from it. It
// then gives the target time to leave the in-sync set and the fence, so that no write waits for it.
func (r *Restorer) withdrawReplica(ctx context.Context, p *RestorePlan) error {
	name := p.group.GetName()
	err := r.changeGroup(ctx, name, func(m *sentinelv1.Master) error {
		if err := p.recheck(m); err != nil {
			return err
		}
		p.begun = true
		// An undo must know the outcome, so an interrupt does not abandon the request.
		resp, err := r.Cluster.StartMaintenance(context.WithoutCancel(ctx), &sentinelv1.StartMaintenanceRequest{
			Instance: p.target.at, Reason: maintenanceReason, Force: true, KeepExisting: true,
		})
		if err == nil && !isWithdrawn(resp.GetMaster(), p.target) {
			return refusef("%s has just been put into maintenance mode; run the command again", p.target)
		}
		return err
	})
	if err != nil {
		return err
	}
	r.Console.Progressf("put %s into maintenance mode", p.target)
	limit, cancel := r.Clock.WithTimeout(ctx, syncSetWait)
	defer cancel()
	err = r.changeGroup(limit, name, func(m *sentinelv1.Master) error {
		if render.IsSyncMember(m, p.target.at) {
			return poll.NotYet("%s is a member of the in-sync set", p.target)
		}
		if m.GetOptions().GetFence() && p.master().minReplicas(limit) > len(p.otherReplicas(m)) {
			return poll.NotYet("the fence needs %s", p.target)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		r.Console.Noticef("warning: writes may fail or wait during the restore: %s", r.Console.Describe(err))
	}
	return ctx.Err()
}

// isWithdrawn reports whether a restore has put the target into maintenance mode.
func isWithdrawn(m *sentinelv1.Master, target instance) bool {
	return render.InstanceAt(m, target.at).GetMaintenance().GetReason() == maintenanceReason
}

// completeSwitch saves the new master's role in its configuration file, and waits until the old
// master has been demoted. It fails only if the new master does not respond, or does not have the data
// with the given replication ID.
func (r *Restorer) completeSwitch(ctx context.Context, p *RestorePlan, replID string) error {
	if p.isInPlace() {
		return nil
	}
	if seen, err := p.target.info(ctx); err != nil {
		return exit.Failedf("%s has become the master, but no longer responds: %v. It has the only copy of "+
			"the restored data; see sentinelctl status, and check the data", p.target, err)
	} else if seen.fields["master_replid2"] != replID {
		return exit.Failedf("%s has become the master, but has restarted or resynced since it loaded the file; "+
			"check its data, and see sentinelctl status", p.target)
	} else if !p.group.GetOptions().GetConfigRewrite() {
		r.Console.Noticef("warning: config-rewrite is no, so the new role of %s is not saved in its configuration "+
			"file. Make sure that it starts with --replicaof 127.0.0.1 1", p.target)
	} else if seen.fields["config_file"] != "" {
		if _, err := p.target.do(ctx, "CONFIG", "REWRITE"); err != nil {
			r.Console.Noticef("warning: the new role is not saved in the configuration file: %v", err)
		}
	}
	ctx, cancel := r.Clock.WithTimeout(ctx, clusterWait)
	defer cancel()
	old := p.master()
	err := poll.UntilOn(ctx, r.Clock, func() error {
		if seen, err := old.info(ctx); err == nil && seen.isMaster() {
			return poll.NotYet("%s is still a master", old)
		}
		return nil
	})
	if err != nil {
		r.Console.Noticef("warning: the old master %s still accepts writes; see sentinelctl status", old)
	}
	return nil
}
