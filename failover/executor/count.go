package executor

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxCounts limits the counts of live keys that run concurrently on this node.
const maxCounts = 4

// groupCounts holds a group's counts of live keys. The loop owns it, even while the group has a worker.
type groupCounts struct {
	running map[raftfsm.Addr]*countJob
	results map[raftfsm.Addr]observed.Count
}

// countJob is a count that is running, or waiting for one of the maxCounts slots.
type countJob struct {
	group   *group
	request observed.CountRequest
	cancel  context.CancelFunc
	// result belongs to the job's goroutine until it sends the job to duties.counted.
	result observed.Count
}

// maintainCounts stops the group's counts that must not continue, starts those that are due, and makes sure
// that the group is evaluated when the next count is due. It does not wait for any count.
func (d *duties) maintainCounts(ctx context.Context, s *group, v observed.View) {
	for a, job := range s.counts.running {
		if !topology.MayContinueCount(v, job.request) {
			job.cancel()
			delete(s.counts.running, a)
		}
	}
	due, next := topology.DueCounts(v)
	for _, r := range due {
		if s.counts.running[r.Instance] == nil {
			d.startCount(ctx, s, v.Master, r)
		}
	}
	if !next.IsZero() {
		s.wakeBy(next)
	}
}

// stopCounts stops all counts of a group that is no longer monitored.
func (s *group) stopCounts() {
	for _, job := range s.counts.running {
		job.cancel()
	}
	s.counts.running = nil
}

// startCount runs a count in a new goroutine, as soon as a slot is free. A cancelled count has no result.
func (d *duties) startCount(ctx context.Context, s *group, m *raftfsm.Master, r observed.CountRequest) {
	ctx, cancel := context.WithCancel(ctx)
	job := &countJob{group: s, request: r, cancel: cancel}
	s.counts.running = observed.With(s.counts.running, r.Instance, job)
	d.workers.Go(func() {
		defer cancel()
		select {
		case d.countSlots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		job.result = s.Count(ctx, m, r)
		<-d.countSlots
		select {
		case d.counted <- job:
		case <-ctx.Done():
		}
	})
}

// countDone records the result of a count, and queues its group for evaluation. Only a changed outcome is
// logged, because counts repeat for as long as the quarantine lasts.
func (d *duties) countDone(job *countJob) {
	s, c := job.group, job.result
	if s.counts.running[c.Instance] != job { // it was cancelled
		return
	}
	delete(s.counts.running, c.Instance)
	last := s.counts.results[c.Instance]
	s.counts.results = observed.With(s.counts.results, c.Instance, c)
	d.markDue(d.e.o.Cluster.State(), s.name)
	switch {
	case last.SinceMs == c.SinceMs && last.Failure == c.Failure && last.Complete == c.Complete:
	case c.Failure != 0:
		d.e.o.Log.Warn("cannot count the live keys of the quarantined instance", "master", s.name,
			"instance", c.Instance.String(), "error", c.Detail)
	default:
		d.e.o.Log.Info("counted the live keys of the quarantined instance", "master", s.name,
			"instance", c.Instance.String(), "keys", c.Data.Keys, "live_keys", c.Live, "complete", c.Complete,
			"duration_ms", c.EndedAt.Sub(c.BegunAt).Milliseconds())
	}
}
