package drain

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/promotion"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Reader reads the cluster state. [session.Reader] implements it.
type Reader interface {
	Masters(ctx context.Context) (*sentinelv1.ListMastersResponse, error)
}

// AwaitReplication waits up to limit until each instance replicates from its master, and otherwise
// returns a failed check. It ignores instances that are masters, quarantined or unknown. Unlike
// [operation.Tracker.AwaitInSync], it does not compare offsets, and it gives up if no node is
// reachable.
func AwaitReplication(
	ctx context.Context,
	newReader func() Reader,
	instances []*sentinelv1.Address,
	limit time.Duration,
) error {
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var failed error
	err := poll.Until(within, func() error {
		all, err := newReader().Masters(ctx)
		if err != nil && !exit.IsNoLeader(err) {
			failed = err
		} else if left := notReplicating(all.GetMasters(), instances); err != nil || len(left) > 0 {
			return poll.NotYet("still not replicating from the master after %v: %s", limit,
				text.JoinFirstFew(left, ", "))
		}
		return nil
	})
	return cmp.Or(failed, err)
}

// notReplicating returns the instances that the contacted node does not see replicating from their
// master. In synchronous mode, it also returns the promotable ones that are not members of the
// in-sync set yet. It skips masters, and instances that were removed or quarantined.
func notReplicating(masters []*sentinelv1.Master, instances []*sentinelv1.Address) []string {
	var left []string
	for _, m := range masters {
		for _, a := range instances {
			in := render.InstanceAt(m, a)
			if in == nil || in.GetRole() == sentinelv1.Role_ROLE_MASTER || in.GetQuarantine() != nil {
				continue
			}
			o := in.GetObservation()
			joining := promotion.IsEverPossible(m, in) && in.GetMaintenance() == nil && render.AwaitsMembership(m, in)
			if joining || o.GetDown() || !o.GetLinkUp() || !proto.Equal(o.GetFollows(), m.GetAddress()) {
				left = append(left, client.HostPort(a))
			}
		}
	}
	return left
}
