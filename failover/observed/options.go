package observed

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// minTimeout is the lowest effective failover-timeout. With less, not even one attempt could
// finish.
const minTimeout = 2 * time.Second

// FailoverTimeout returns the effective failover-timeout. It limits the attempts of one failover,
// and separately the time to reconfigure the replicas afterwards.
func FailoverTimeout(o raftfsm.Options) time.Duration { return max(o.FailoverTimeout, minTimeout) }
