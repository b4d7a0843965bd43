package executor

import (
	"context"
	"time"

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

// findDeadline limits the search for a master.
const findDeadline = 12 * time.Second

// findMaster searches for the master of an unverified group, and commits its address. The same
// commit pauses the group if the search reports a reason to. If no master is committed, it records
// the reason in the group's memory. It always returns nil, because the rules schedule the next
// search.
func (d *duties) findMaster(ctx context.Context, s *group, m *raftfsm.Master) error {
	found := Found{Address: m.Address}
	if d.e.o.Find != nil {
		limit, cancel := context.WithTimeout(ctx, findDeadline)
		found = d.e.o.Find(limit, m)
		cancel()
	}
	settle := &raftlogv1.Settle{Name: m.Name, Generation: m.Generation, PausedReason: sanitize(found.PauseReason)}
	if found.Address != m.Address {
		settle.Found = found.Address.Proto()
	}
	if found.NotFoundReason == "" {
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: settle}})
		if err == nil {
			s.memory.Search.NotFoundReason, s.memory.Search.At, s.memory.Search.NoMasterSince = "",
				time.Time{}, time.Time{}
			d.e.o.Log.Info("master found", "master", m.Name, "address", found.Address.String(), "paused",
				found.PauseReason)
			return nil
		}
		found.NotFoundReason = err.Error()
	}
	if s.memory.Search.NotFoundReason != found.NotFoundReason {
		d.e.o.Log.Warn("master not found", "master", m.Name, "reason", found.NotFoundReason)
	}
	s.memory.Search.NotFoundReason, s.memory.Search.At = sanitize(found.NotFoundReason), time.Now()
	switch {
	case !found.NoMasterResponds:
		s.memory.Search.NoMasterSince = time.Time{}
	case s.memory.Search.NoMasterSince.IsZero():
		s.memory.Search.NoMasterSince = s.memory.Search.At
	}
	return nil
}
