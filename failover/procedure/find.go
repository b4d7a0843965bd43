package procedure

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Found is the result of a search for the master of an unverified group.
type Found struct {
	Address raftfsm.Addr
	// PauseReason is the reason to pause the group, or "" if the cluster may act on it.
	PauseReason string
	// NotFoundReason explains why no master was found and what the search waits for. It is "" if
	// the master was found.
	NotFoundReason string
	// NoMasterResponds is set if no master was found because no instance that could be the master
	// responds.
	NoMasterResponds bool
}

// findMaster searches for the master of an unverified group, and commits its address. The same
// commit pauses the group if the search reports a reason to. If no master is committed, it records
// the reason in the group's memory. It always returns nil, because the rules schedule the next
// search.
func (x *execution) findMaster(ctx context.Context, m *raftfsm.Master) error {
	found := Found{Address: m.Address}
	if x.o.Find != nil {
		found = x.o.Find(ctx, m)
	}
	settle := &raftlogv1.Settle{Name: m.Name, Generation: m.Generation, PausedReason: sanitize(found.PauseReason)}
	if found.Address != m.Address {
		settle.Found = found.Address.Proto()
	}
	if found.NotFoundReason == "" {
		_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: settle}})
		if err == nil {
			x.result.search = &observed.Search{}
			x.log.Info("master found", "master", m.Name, "address", found.Address.String(), "paused",
				found.PauseReason)
			return nil
		}
		found.NotFoundReason = err.Error()
	}
	last, now := x.group.memory.Search, x.clock.Now()
	if last.NotFoundReason != found.NotFoundReason {
		x.log.Warn("master not found", "master", m.Name, "reason", found.NotFoundReason)
	}
	x.result.search = &observed.Search{
		NotFoundReason: sanitize(found.NotFoundReason), At: now,
		NoMasterSince: observed.TrueSince(found.NoMasterResponds, last.NoMasterSince, now),
	}
	return nil
}
