// Package preflight checks a requested change against the Redis instances before it is proposed. It
// also protects the takeover of a master from Redis Sentinel: the cluster does not act on a master
// that Sentinels still monitor, because two independent failovers can cause a split-brain.
package preflight

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// checkTimeout limits one check of instances that keep replying. The [Inspector] gives up on any other instance
	// much sooner.
	checkTimeout = 15 * time.Second
	// MaxReason is the maximum length, in bytes, of a reason that is stored in the replicated
	// state.
	MaxReason = 512
)

// Checker checks a change against the Redis instances before the change is proposed.
type Checker struct {
	// Inspector connects to the instances. If it is nil, checks that need a connection are skipped.
	Inspector Inspector
	// State returns this node's latest state.
	State func() *raftfsm.State
	// Observe returns this node's latest observation of an instance, or the zero value if the node
	// does not probe the instance.
	Observe func(raftfsm.Addr) detector.Observation
}
