package executor

import (
	"context"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// syncUsersTimeout allows for a running round of the replicator, and for the requested one, in a LAN.
	syncUsersTimeout = 8 * time.Second
	// readingsPerUserSync is how many times longer than an INFO those rounds take on a slow link.
	readingsPerUserSync = 12
)

// syncUsers brings the latest changes to the master's ACL users to a candidate, which may be zero, if the group
// has the option replicate-users.
func (e *Executor) syncUsers(ctx context.Context, m *raftfsm.Master, candidate raftfsm.Addr) error {
	if !m.Options.ReplicateUsers || e.o.SyncUsers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncUsersTimeout+readingsPerUserSync*e.readingDelay(m))
	defer cancel()
	if err := e.o.SyncUsers(ctx, m.Name, candidate); err != nil {
		return fmt.Errorf("the Redis users could not be replicated (%w); fix that, or turn %s off", err,
			raftfsm.ReplicateUsersOption)
	}
	return nil
}
