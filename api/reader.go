package api

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/status"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stateReader reads the replicated state at the consistency that a request needs.
type stateReader struct {
	node  Node
	fleet Fleet
	errs  *errorMapper
	// createdAt is when the server was created. A node that has never had contact with a leader
	// counts its time without a leader from here.
	createdAt time.Time
}

// read returns the state at the requested consistency, and the age_ms value for the response. A
// linearizable read fails immediately if the leader is lost.
func (r *stateReader) read(ctx context.Context, c sentinelv1.Consistency) (*raftfsm.State, int64, error) {
	if c == sentinelv1.Consistency_CONSISTENCY_LOCAL {
		st, age, err := r.node.Local()
		if err != nil {
			return nil, 0, r.errs.readError(err)
		}
		return st, status.ContactAgeMs(age), nil
	}
	if _, known := sentinelv1.Consistency_name[int32(c)]; !known {
		return nil, 0, apierror.Invalid("consistency: %d is not a valid value", c)
	}
	if elapsed, lost := r.timeWithoutLeader(); lost {
		return nil, 0, r.noLeaderError(elapsed)
	}
	st, err := r.node.Read(ctx)
	if err != nil {
		return nil, 0, r.errs.readError(err)
	}
	return st, 0, nil
}

// minLevelTimeout limits how long a change waits for a cluster that is about to reach [raftfsm.MinLevel].
const minLevelTimeout = 5 * time.Second

// readForChange makes a linearizable read of the state that a change is based on. It fails if the
// cluster is below [raftfsm.MinLevel]. A new cluster accepts requests shortly before it raises its
// level, so readForChange waits unless a member is known to be too old.
func (r *stateReader) readForChange(ctx context.Context) (*raftfsm.State, error) {
	st, err := r.readFromLeader(ctx)
	if err != nil {
		return nil, err
	}
	if st.BelowMinLevel() {
		st = r.awaitMinLevel(ctx)
	}
	if err := st.RequireLevel(raftfsm.MinLevel); err != nil {
		return nil, r.errs.readError(err)
	}
	return st, nil
}

// awaitMinLevel returns the latest state once it is at [raftfsm.MinLevel], a member is known not to
// support that level, or minLevelTimeout has passed.
func (r *stateReader) awaitMinLevel(ctx context.Context) *raftfsm.State {
	ctx, cancel := context.WithTimeout(ctx, r.node.Status().Delays.ForChange(minLevelTimeout))
	defer cancel()
	for {
		changed := r.node.Changed()
		st := r.node.State()
		if !st.BelowMinLevel() || len(st.NodesBelow(raftfsm.MinLevel)) > 0 {
			return st
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return st
		}
	}
}

// readFromLeader makes a linearizable read. Unlike read, it waits for a leader even if the leader is lost.
func (r *stateReader) readFromLeader(ctx context.Context) (*raftfsm.State, error) {
	st, err := r.node.Read(ctx)
	if err != nil {
		return nil, r.errs.noChangeError(err, "")
	}
	return st, nil
}

// FreshestState returns the state that a leader confirms within leaderLostAfter, or else this
// node's own state, in which case local is true. With LOCAL consistency it does not contact the
// leader. It never fails.
func (r *stateReader) FreshestState(
	ctx context.Context,
	c sentinelv1.Consistency,
) (st *raftfsm.State, ageMs int64, local bool) {
	if c != sentinelv1.Consistency_CONSISTENCY_LOCAL {
		ctx, cancel := context.WithTimeout(ctx, r.node.Status().Delays.ForQuery(leaderLostAfter))
		defer cancel()
		if st, age, err := r.read(ctx, c); err == nil {
			return st, age, false
		}
	}
	return r.node.State(), status.ContactAgeMs(r.node.Status().LastContact), true
}

// timeWithoutLeader returns the time since this node's last contact with a leader. lost is true
// after leaderLostAfter, when reads stop waiting for a leader. An election usually takes less time,
// so by then the caller is better served by a LOCAL read.
func (r *stateReader) timeWithoutLeader() (d time.Duration, lost bool) {
	d = r.node.LastContact()
	if d < 0 {
		d = time.Since(r.createdAt)
	}
	return d, d > leaderLostAfter
}

// noLeaderError is the error for a read on a node that has had no leader for the elapsed time. If
// the node was removed from the cluster, the error reports that instead.
func (r *stateReader) noLeaderError(elapsed time.Duration) error {
	if r.node.Status().Role == roleRemoved {
		return nodeRemovedError()
	}
	return apierror.New(
		codes.Unavailable,
		sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
		"this node has had no contact with a leader for %v; nothing was changed. Try again, or read with LOCAL consistency",
		elapsed.Round(100*time.Millisecond),
	)
}

// view returns a view of st that includes this node's observations.
func (r *stateReader) view(st *raftfsm.State) view {
	return view{st: st, fleet: r.fleet, now: time.Now()}
}

// MasterMessage describes the named master in st. It returns nil if there is no such master.
func (r *stateReader) MasterMessage(st *raftfsm.State, name string) *sentinelv1.Master {
	m, ok := st.Master(name)
	if !ok {
		return nil
	}
	return r.view(st).master(m)
}

// FindInstance reads the state for a change, and finds an instance by its recorded or its announced
// address.
func (r *stateReader) FindInstance(
	ctx context.Context,
	a *sentinelv1.Address,
) (*raftfsm.State, *raftfsm.Master, raftfsm.Instance, error) {
	addr, err := parseAddress("instance", a)
	if err != nil {
		return nil, nil, raftfsm.Instance{}, err
	}
	st, err := r.readForChange(ctx)
	if err != nil {
		return nil, nil, raftfsm.Instance{}, err
	}
	if m, ok := st.Owner(addr); ok {
		in, _ := m.Instance(addr)
		return st, m, in, nil
	}
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if st.Announced(in.Addr) == addr {
				return st, m, in, nil
			}
		}
	}
	return nil, nil, raftfsm.Instance{},
		apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
			"no monitored master has an instance at %s", addr)
}

// observe returns this node's latest observation of an instance, or the zero value if the node does
// not probe the instance.
func (r *stateReader) observe(a raftfsm.Addr) Observation { return view{fleet: r.fleet}.observe(a) }
