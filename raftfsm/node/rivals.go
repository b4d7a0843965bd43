package node

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// rivalTTL is how long a rival is remembered, so that former members do not accumulate.
const rivalTTL = time.Minute

// rivalTracker records the other nodes that stand for election.
type rivalTracker struct {
	mu     sync.Mutex
	latest map[raft.ServerID]rival
	// updated is signaled after each pre-vote request.
	updated broadcast
}

// rival describes the latest pre-vote request of another node.
type rival struct {
	lastLogTerm, lastLogIndex uint64
	at                        time.Time
}

// watch records the pre-vote requests that r receives, until ctx is done.
func (rt *rivalTracker) watch(ctx context.Context, r *raft.Raft) {
	seen := make(chan raft.Observation, 16)
	observer := raft.NewObserver(seen, false, nil)
	r.RegisterObserver(observer)
	defer r.DeregisterObserver(observer)
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-seen:
			if req, ok := o.Data.(raft.RequestPreVoteRequest); ok {
				rt.record(&req)
			}
		}
	}
}

// record stores another node's request and signals updated.
func (rt *rivalTracker) record(req *raft.RequestPreVoteRequest) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.latest == nil {
		rt.latest = map[raft.ServerID]rival{}
	}
	maps.DeleteFunc(rt.latest, func(_ raft.ServerID, v rival) bool { return time.Since(v.at) > rivalTTL })
	rt.latest[raft.ServerID(req.ID)] = rival{
		lastLogTerm: req.LastLogTerm, lastLogIndex: req.LastLogIndex, at: time.Now(),
	}
	rt.updated.signal()
}

// behind returns the set of nodes that stood for election after since, with a log that is less up
// to date than the log in this node's own request (Raft paper, section 5.4.1).
func (rt *rivalTracker) behind(own *raft.RequestPreVoteRequest, since time.Time) map[raft.ServerID]bool {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	out := map[raft.ServerID]bool{}
	for id, v := range rt.latest {
		isBehind := v.lastLogTerm < own.LastLogTerm ||
			v.lastLogTerm == own.LastLogTerm && v.lastLogIndex < own.LastLogIndex
		if isBehind && v.at.After(since) {
			out[id] = true
		}
	}
	return out
}
