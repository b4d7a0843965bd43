package data

import (
	"context"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// A resync saves, transfers and loads the data, so the wait for a replica is limited to replicaWait plus
	// resyncFactor times the duration of the restore's own load.
	replicaWait, resyncFactor = time.Minute, 3
	waitProgressInterval      = 5 * time.Second
)

// AwaitReplica waits until a replica has the data of a successful restore, and reports whether one has. It changes
// nothing, so a timeout or an interruption causes only a warning.
func (r *Restorer) AwaitReplica(ctx context.Context, p *RestorePlan) bool {
	limit := (replicaWait + resyncFactor*p.loadTime).Round(time.Second)
	limited, cancel := r.Clock.WithTimeout(ctx, limit)
	defer cancel()
	began, nextProgress := r.Clock.Now(), time.Duration(0)
	err := poll.UntilOn(limited, r.Clock, func() error {
		if waited := r.since(began); waited >= nextProgress {
			r.Console.Progressf(
				"waiting for a replica to resync, because only %s has the restored data (%v of at most %v)",
				p.target,
				waited.Round(time.Second),
				limit,
			)
			nextProgress = waited + waitProgressInterval
		}
		m, err := r.Cluster.Master(limited, p.group.GetName())
		if err != nil {
			return poll.NotYet("%v", err)
		}
		replica, err := p.resyncedReplica(m)
		if err == nil {
			r.Console.Progressf("%s has the restored data too", client.HostPort(replica))
		}
		return err
	})
	switch {
	case err == nil:
	case ctx.Err() != nil:
		r.warnAboutSingleCopy(p, "the wait was interrupted")
	case limited.Err() != nil:
		r.warnAboutSingleCopy(p, fmt.Sprint("no replica has resynced within ", limit))
	default:
		r.Console.Noticef("warning: %v; check the data, and see sentinelctl status", err)
	}
	return err == nil
}

// resyncedReplica returns a replica of m that has the replication history of the target. The error is final if the
// target has failed.
func (p *RestorePlan) resyncedReplica(m *sentinelv1.Master) (*sentinelv1.Address, error) {
	for _, in := range m.GetInstances() {
		if !p.target.is(in.GetAddress()) && (in.GetReplId() == p.promotedID || in.GetReplId2() == p.promotedID) {
			return in.GetAddress(), nil
		}
	}
	if m.GetOdownAt() != nil {
		return nil, fmt.Errorf(
			"%s is down, and has the only copy of the restored data, so clients cannot write",
			p.target,
		)
	}
	if render.InstanceAt(m, p.target.at).GetReplId() != p.promotedID {
		return nil, fmt.Errorf("%s has restarted or resynced before a replica had the restored data", p.target)
	}
	return nil, poll.NotYet("no replica has the restored data")
}

func (r *Restorer) warnAboutSingleCopy(p *RestorePlan, cause string) {
	r.Console.Noticef("warning: %s, so only %s may have the restored data. The restore stays in effect. "+
		"To check the resyncs, run: sentinelctl replicas %s", cause, p.target, text.Args(p.group.GetName()))
}
