package node

import (
	"errors"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// Errors that callers distinguish.
var (
	// ErrNoLeader means that no leader was found in time, and that nothing was appended.
	ErrNoLeader = errors.New("no leader")
	// ErrNotLeader means that this node does not lead, and that nothing was appended.
	ErrNotLeader = errors.New("not the leader")
	// ErrUnknownOutcome means that the command may or may not be committed: look at the state.
	ErrUnknownOutcome = errors.New("unknown outcome")
	// ErrLoading means that the state is still older than what this node has answered before, or than what the leader had a second ago.
	ErrLoading = errors.New("this node has not caught up with the cluster")
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = identity.ErrRemoved
	// ErrLeadershipLost is the cause with which the context of a leadership ends.
	ErrLeadershipLost = errors.New("leadership lost")
	// ErrQuorum means that the change would leave the cluster without a majority of voters that take entries.
	ErrQuorum = errors.New("the cluster would lose its quorum")
	// ErrChanging means that another change of the members did not end in time.
	ErrChanging = errors.New("another membership change is in progress")
	// ErrDiskFull means that this node takes no change of the configuration, and that nothing was appended.
	ErrDiskFull = errors.New("the disk is full")
	// ErrInUse means that another process has the data directory.
	ErrInUse = identity.ErrInUse
	// ErrNoSuccessor means that the named voter, or any, cannot take leadership over, and that nothing was tried.
	ErrNoSuccessor = errors.New("leadership cannot be transferred")
	// ErrNotTaken means that the voter did not take leadership over, and that this node leads on.
	ErrNotTaken = errors.New("leadership was not taken over")
	// errCannotApply ends Run, because the state would diverge from that of the other nodes.
	errCannotApply = errors.New("this node is stopping so that its state does not diverge from the other nodes; run the version that wrote the entry")
	// errStopping is the cause with which everything ends after the context of Run.
	errStopping = errors.New("the node is stopping")
)
