package executor

import (
	"context"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Found is the master of an unverified group.
type Found struct {
	Address raftfsm.Addr
	// Pause is why the cluster must not act on it yet; "" where it may.
	Pause string
	// Missing is why there is none, and what is waited for; "" where it was found.
	Missing string
	// Nobody: it is missing because nobody answers who could be it.
	Nobody bool
}

// findDeadline bounds the search for a master.
const findDeadline = 12 * time.Second

// findMaster looks for the master of an unverified group, and commits where it is.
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
