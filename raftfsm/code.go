package raftfsm

import "fmt"

// Code is the result code of a command. The set of codes is closed, so that the RESP texts and the
// gRPC reasons can each be a single table.
type Code uint32

// The numbers of these codes are sent between nodes, and must never be reused.
const (
	// OK means that the command was accepted, whether or not it changed anything.
	OK Code = 0
	// NotFound means that there is no such master, or no such instance in its group.
	NotFound Code = 1
	// DuplicateName means that a master of that name exists with another address or other options.
	DuplicateName Code = 2
	// AddressTaken means that the address belongs to another group, or the port to another proxy.
	AddressTaken Code = 3
	// InvalidArgument means that a value is not allowed.
	InvalidArgument Code = 4
	// StaleBase means that the command is not based on the node's last report.
	StaleBase Code = 5
	// StaleGeneration means that the command was derived from another generation of the group.
	StaleGeneration Code = 6
	// StaleRevision means that the master or record has changed since the proposer read it.
	StaleRevision Code = 7
	// StaleEpoch means that no failover with that epoch exists in the required phase.
	StaleEpoch Code = 8
	// NotDown means that there are too few down votes for an automatic failover.
	NotDown Code = 9
	// Paused means that the master is paused or held.
	Paused Code = 10
	// InProgress means that a failover of this master is open.
	InProgress Code = 11
	// BadCandidate means that the named instance cannot be promoted, or is not eligible for the
	// command.
	BadCandidate Code = 12
	// Removed means that the name was removed manually, so a configuration file cannot add it
	// again.
	Removed Code = 13
	// UnknownNode means that the node is not registered or not a member.
	UnknownNode Code = 14
	// LevelTooHigh means that the cluster or a node does not support the required feature level.
	LevelTooHigh Code = 15
	// Unsettled means that the group is held, and the command does not specify how to resolve the
	// hold.
	Unsettled Code = 16
	// AlreadyFounded means that the cluster already has another identity.
	AlreadyFounded Code = 17
	// Duplicate means that another member has that name or address.
	Duplicate Code = 18
	// StaleTerm means that the command was decided by the leader of an earlier term.
	StaleTerm Code = 19
	// TooMany means that a limit on the state's size, or on the number of drained nodes, is
	// reached.
	TooMany Code = 20
	// MasterDown means that the command, such as a switchover, needs a master that is up.
	MasterDown Code = 21
	// Cooldown means that the master has failed over repeatedly, and the next automatic failover
	// must wait.
	Cooldown Code = 22
	// Fenced means that the fence has changed the master's settings, and the command would leave
	// them changed for good.
	Fenced Code = 23
	// NotEmpty means that a restore would have to replace existing masters.
	NotEmpty Code = 30
	// ForeignCluster means that the backup is from a cluster with another name.
	ForeignCluster Code = 31
)

// Result is the result of applying a command. Code and Detail are the same on every node.
type Result struct {
	// Index is the log index of the entry.
	Index uint64
	// Term is the term in which the entry was committed. The proposer's node sets it; Apply does
	// not.
	Term   uint64
	Code   Code
	Detail string
	// Changed reports whether the command changed anything besides the state's index.
	Changed bool
	// Epoch is the epoch that was assigned to a BeginFailover command.
	Epoch uint64
}

// Err returns nil if the code is OK, and a [Refusal] otherwise.
func (r Result) Err() error {
	if r.Code == OK {
		return nil
	}
	return Refusal{Code: r.Code, Detail: r.Detail}
}

// Refusal is the error for a command that the state machine refused. A refused command changes
// nothing, even if it is in the log.
type Refusal struct {
	Code   Code
	Detail string
}

func (r Refusal) Error() string {
	if r.Detail == "" {
		return fmt.Sprintf("refused (code %d)", r.Code)
	}
	return r.Detail
}
