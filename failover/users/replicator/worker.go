package replicator

import "github.com/raftsentinel/raftsentinel/failover/users/round"

// worker serializes the rounds of one group. Only the goroutine that has acquired it may use the group.
type worker struct {
	name  string
	group *round.Group
	// hastenedEpoch is the last epoch whose master got an early round. Only the loop of the duties uses it.
	hastenedEpoch uint64
	// busy has an element while the worker is acquired.
	busy chan struct{}
}

func newWorker(env round.Env, name string) *worker {
	return &worker{name: name, group: round.NewGroup(env, name), busy: make(chan struct{}, 1)}
}

func (w *worker) acquire() { w.busy <- struct{}{} }

func (w *worker) release() { <-w.busy }

func (w *worker) tryAcquire() bool {
	select {
	case w.busy <- struct{}{}:
		return true
	default:
		return false
	}
}
