package data

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Restorer performs the checks and the steps of a restore, and undoes them. All its effects pass through its
// fields and a [Listener], and it starts no goroutine, so the scenarios of package failover run it too.
type Restorer struct {
	Cluster Cluster
	Redis   Redis
	Clock   poll.Clock
	Console Reporter
	// RedisArgs are the Redis flags for the commands that messages suggest, each followed by a space.
	RedisArgs string
}

func (r *Restorer) since(t time.Time) time.Duration { return r.Clock.Now().Sub(t) }

// Apply performs a planned restore with the file that l serves, and returns the number of restored keys.
// If a step fails or ctx is canceled, it undoes the restore.
func (r *Restorer) Apply(ctx context.Context, p *RestorePlan, l Listener) (int64, error) {
	keys, err := r.replaceData(ctx, p, l)
	if err != nil && !p.begun {
		return 0, err
	}
	if err != nil {
		err = r.recoverFrom(ctx, p, l, err)
	}
	if p.previousData != "" && p.presentKeys > 0 && (err == nil || p.repointed) {
		r.Console.Noticef("if you need the previous data, run: sentinelctl data restore %s%s", r.RedisArgs,
			text.Args(p.group.GetName(), p.previousData))
	}
	if err != nil {
		return 0, err
	}
	return keys, r.completeSwitch(context.WithoutCancel(ctx), p, l.ReplID())
}

// maintenanceReason is the reason of the maintenance mode of the replica that loads the file.
const maintenanceReason = doctor.RestoreMaintenanceReason

// replaceData makes the target load the file, and then makes it the master. It returns the number of
// keys that were loaded. After an error, the caller must undo the changes.
func (r *Restorer) replaceData(ctx context.Context, p *RestorePlan, l Listener) (keys int64, err error) {
	p.reason = p.pauseReason(r.Clock.Now())
	name, reason := p.group.GetName(), p.reason
	if p.usesMaintenance() {
		if err := r.withdrawReplica(ctx, p); err != nil {
			return 0, err
		}
	}
	err = r.changeGroup(ctx, name, func(m *sentinelv1.Master) error {
		if m.GetPause().GetReason() == reason { // The outcome of an earlier attempt was unknown.
			return nil
		}
		if err := p.recheck(m); err != nil {
			return err
		}
		if p.usesMaintenance() && !isWithdrawn(m, p.target) {
			return refusef("%s was taken out of maintenance mode; run the command again", p.target)
		}
		p.begun = true
		return r.pause(ctx, m, p.target, reason)
	})
	if err != nil {
		return 0, err
	}
	r.Console.Progressf("paused automatic failover")
	began := r.Clock.Now()
	if keys, err = r.load(ctx, p, l); err != nil {
		return 0, err
	}
	p.promoted, p.loadTime = true, r.since(began)
	r.Console.Progressf("making %s the master", p.target)
	return keys, r.changeGroup(ctx, name, func(m *sentinelv1.Master) error {
		if m.GetPause() == nil && m.GetEpoch() > p.group.GetEpoch() && p.target.is(m.GetAddress()) {
			return nil // The outcome of an earlier attempt was unknown.
		}
		// The cluster identifies the restored data by the replication IDs that it has committed for the target.
		seen := render.InstanceAt(m, p.target.at).GetReplId2()
		if m.GetPause().GetReason() == reason {
			if now, err := p.target.info(ctx); err != nil || now.fields["master_replid2"] != l.ReplID() {
				return exit.Failedf("%s has stopped or restarted; see its log", p.target)
			}
			if seen != l.ReplID() {
				return poll.NotYet("the cluster has not seen the promotion of %s", p.target)
			}
		}
		// The group was running before, so the checks of a resume have nothing to protect.
		_, err := r.Cluster.ResumeMaster(ctx, &sentinelv1.ResumeMasterRequest{
			Name: name, Adopt: p.target.at, FinishRestore: reason, Force: true, Incomplete: true,
		})
		return err
	})
}

// pauseReason returns a reason that describes this restore and distinguishes it from any other.
func (p *RestorePlan) pauseReason(now time.Time) string {
	const maxFileName = 200
	return fmt.Sprintf("data restore from %s, started at %s",
		text.Shorten(render.Printable(filepath.Base(p.file.Path)), maxFileName),
		now.UTC().Format("15:04:05.000000Z"))
}
