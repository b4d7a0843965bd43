package failover

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Order is an operator's request for a failover or a switchover.
type Order struct {
	Master string
	// To is the replica to promote. If it is zero, the best replica is chosen.
	To raftfsm.Addr
	// Kind is forced or planned. A forced failover may lose writes, and does not check whether the
	// master is down. A planned failover, or switchover, loses no writes.
	Kind raftfsm.FailoverKind
	// Force allows a switchover to a replica that could keep no member of its in-sync set in strict
	// mode. The switchover still loses no writes.
	Force bool
	// RefuseHarm limits a switchover to the replicas without [candidates.Harms]. It overrides Force.
	RefuseHarm bool
	// MaxWait limits the time until a switchover has promoted its candidate. After that it is
	// rolled back.
	MaxWait time.Duration
	// OperationID makes the request idempotent: a repeated request returns the first result.
	OperationID string
	Actor       string
}
