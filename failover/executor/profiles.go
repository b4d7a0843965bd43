package executor

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// profileWait is how long a request waits for profiles in a LAN. requiredProfileWait applies if the
	// request is refused without them.
	profileWait         = 500 * time.Millisecond
	requiredProfileWait = 3 * time.Second
	// readingsPerProfile is how many times longer than an INFO a profile takes on a slow link, because
	// it needs a new connection.
	readingsPerProfile = 3
)

// readProfiles requests new profiles of the master and of the replicas that the order may promote,
// and waits for them for a limited time. It skips unresponsive instances, and does nothing if the
// master is one of them.
func (e *Executor) readProfiles(ctx context.Context, m *raftfsm.Master, order failover.Order) {
	v := e.baseView(e.o.Cluster.State(), m, e.o.Fleet.Observe)
	wait := profileWait
	if order.RefuseHarm {
		wait = requiredProfileWait
	}
	wait += readingsPerProfile * v.ReadingDelay
	isSkipped := func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		wanted := order.To.IsZero() || a == order.To || a == m.Address
		return !wanted || !v.Responds(a) || o.LatestCause == raftfsm.CauseRefused || o.UnresponsiveFor(v.Now) > wait
	}
	if isSkipped(m.Address) {
		return
	}
	missing := slices.DeleteFunc(v.AllAddrs(), isSkipped)
	for _, a := range missing {
		e.o.Fleet.RefreshProfile(a)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ctx.Err() == nil {
		changed := e.o.Fleet.Changed()
		missing = slices.DeleteFunc(missing, func(a raftfsm.Addr) bool {
			o, _ := e.o.Fleet.Observe(a)
			return o.Profile != nil && !o.Profile.At.Before(v.Now)
		})
		if len(missing) == 0 {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}
