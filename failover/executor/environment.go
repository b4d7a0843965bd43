package executor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// newLeader connects the procedures of one term to the Raft node, the network and the system clock.
func (d *duties) newLeader(term uint64) *procedure.Leader {
	o := d.e.o
	return procedure.NewLeader(o.Cluster, instances{d}, systemClock{o.Fleet}, o.Log, procedure.Options{
		Term: term, Workers: &d.workers, View: d.view, Find: o.Find, Keep: o.Keep, VotersReaching: o.VotersReaching,
		SyncUsers: d.e.syncUsers, Deadline: o.Deadline, OnPoint: d.e.passPoint,
	})
}

// view returns the leader's view of a group, without its memory. It omits nodes that recently failed to take
// over leadership.
func (d *duties) view(st *raftfsm.State, m *raftfsm.Master, observe procedure.Observer) observed.View {
	v := d.e.baseView(st, m, observe)
	v.LeadershipIndex, v.TransferredAt = d.startIndex, d.e.transferredAt()
	v.Reachable = slices.DeleteFunc(slices.Clone(v.Reachable), func(id string) bool {
		return d.e.transferFailedRecently(id, v.Now)
	})
	return v
}

// instances implements [procedure.Instances].
type instances struct{ *duties }

func (i instances) Observe(a raftfsm.Addr) (detector.Observation, bool) {
	return i.e.o.Fleet.Observe(a)
}

func (i instances) Dial(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, name string) (procedure.Conn, error) {
	return i.e.o.Dial(ctx, m, a, name)
}

func (i instances) Borrow(ctx context.Context, a raftfsm.Addr) (procedure.Conn, func(), error) {
	return i.e.o.Fleet.Lend(ctx, a)
}

func (i instances) Deadline(a raftfsm.Addr) time.Duration { return i.e.timeoutFor(a, i.e.o.Deadline) }

func (i instances) ReplicaOfAddr(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) raftfsm.Addr {
	return i.replicaOfAddr(ctx, m, a)
}

// systemClock implements [procedure.Clock].
type systemClock struct{ fleet Fleet }

func (c systemClock) Stalled() time.Duration { return c.fleet.Stalled() }

func (systemClock) Now() time.Time { return time.Now() }

func (systemClock) Sleep(d time.Duration) { time.Sleep(d) }

func (systemClock) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// workers implements [procedure.Workers] with a goroutine for each task.
type workers struct{ sync.WaitGroup }

func (*workers) All(tasks ...func()) {
	var each sync.WaitGroup
	for _, task := range tasks {
		each.Go(task)
	}
	each.Wait()
}
