package failover

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Order is an operator's request for a failover or a switchover.
type Order struct {
	Master string
	// From is the master to replace. If it is zero, any master is replaced.
	From raftfsm.Addr
	// To is the replica to promote. If it is zero, the best replica is chosen.
	To raftfsm.Addr
	// EligibleOnly makes a forced failover check To like a replica that it chooses itself. Otherwise,
	// naming a replica overrides most objections.
	EligibleOnly bool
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

// CheckMaster returns a [raftfsm.Refusal] if the order was meant for another master than that of m.
func (o Order) CheckMaster(m *raftfsm.Master) error {
	if o.From.IsZero() || o.From == m.Address {
		return nil
	}
	return raftfsm.Refusal{Code: raftfsm.StaleGeneration, Detail: fmt.Sprintf(
		"the master of %s is now %s, not %s; nothing was changed", m.Name, m.Address, o.From)}
}
