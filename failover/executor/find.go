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
	// Pause is the reason to pause the group, or "" if the cluster may act on it.
	Pause string
	// Missing explains why no master was found and what the search waits for. It is "" if the
	// master was found.
	Missing string
	// Nobody is set if no master was found because no instance that could be the master responds.
	Nobody bool
}

// findDeadline limits the search for a master.
const findDeadline = 12 * time.Second

// findMaster searches for the master of an unverified group, and commits its address. If that
// fails, it records the reason in the group's memory. It always returns nil, because the rules
// schedule the next search.
func (d *duties) findMaster(ctx context.Context, s *group, m *raftfsm.Master) error {
	found := Found{Address: m.Address}
	if d.e.o.Find != nil {
		limit, cancel := context.WithTimeout(ctx, findDeadline)
		found = d.e.o.Find(limit, m)
		cancel()
	}
	settle := &raftlogv1.Settle{Name: m.Name, Generation: m.Generation, PausedReason: sanitize(found.Pause)}
	if found.Address != m.Address {
		settle.Found = found.Address.Proto()
	}
	if found.Missing == "" {
		_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Settle{Settle: settle}})
		if err == nil {
			s.memory.Search.NotFoundReason, s.memory.Search.At, s.memory.Search.NoMasterSince = "", time.Time{}, time.Time{}
			d.e.o.Log.Info("master found", "master", m.Name, "address", found.Address.String(), "paused", found.Pause)
			return nil
		}
		found.Missing = err.Error()
	}
	if s.memory.Search.NotFoundReason != found.Missing {
		d.e.o.Log.Warn("master not found", "master", m.Name, "reason", found.Missing)
	}
	s.memory.Search.NotFoundReason, s.memory.Search.At = sanitize(found.Missing), time.Now()
	switch {
	case !found.Nobody:
		s.memory.Search.NoMasterSince = time.Time{}
	case s.memory.Search.NoMasterSince.IsZero():
		s.memory.Search.NoMasterSince = s.memory.Search.At
	}
	return nil
}
