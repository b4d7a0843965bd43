package node

import (
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// Errors that callers can test for with [errors.Is].
var (
	// ErrNoLeader means that no leader was found in time, and that nothing was appended.
	ErrNoLeader = errors.New("no leader")
	// ErrNotLeader means that this node is not the leader, and that nothing was appended.
	ErrNotLeader = errors.New("not the leader")
	// ErrUnknownOutcome means that the command may or may not have been committed. The caller must
	// check the state.
	ErrUnknownOutcome = errors.New("unknown outcome")
	// ErrLoading means that the local state is older than a state that this node has served before,
	// or older than the state that the leader had a second ago.
	ErrLoading = errors.New("this node has not caught up with the cluster")
	// ErrUntrusted means that this node's state differs from the majority's, or that its files are
	// damaged. It wraps ErrLoading, because callers should try another node in both cases.
	ErrUntrusted = fmt.Errorf("%w: its state has diverged or is damaged, and it needs a repair", ErrLoading)
	// ErrClone means that another node runs with this node's identity. It wraps ErrLoading, as ErrUntrusted does.
	ErrClone error = cloneError{}
	// ErrRejoin is returned by [Node.Run] after the node has set its data aside in order to repair
	// itself. A new Node with the same directory joins the cluster as a new member.
	ErrRejoin = errors.New("this node has set its data aside, and must be started again")
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = identity.ErrRemoved
	// ErrLeadershipLost is the cause with which the context of a leadership is canceled.
	ErrLeadershipLost = errors.New("leadership lost")
	// ErrQuorum means that a membership change would leave the cluster without a majority of voters
	// that replicate the log.
	ErrQuorum = errors.New("the cluster would lose its quorum")
	// ErrChanging means that another membership change did not finish in time.
	ErrChanging = errors.New("another membership change is in progress")
	// ErrDiskFull means that this node refuses configuration changes because its disk is full, and
	// that nothing was appended.
	ErrDiskFull = errors.New("the disk is full")
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = identity.ErrInUse
	// ErrNoSuccessor means that the requested voter cannot become the leader, or that no voter can
	// if none was requested. No transfer was attempted.
	ErrNoSuccessor = errors.New("leadership cannot be transferred")
	// ErrNotTaken means that a leadership transfer failed, and that this node remains the leader.
	ErrNotTaken = errors.New("leadership was not taken over")
	// ErrOldVoter is returned by [Node.Run] if a running voter is too old for a rolling upgrade. The node
	// has not changed its data.
	ErrOldVoter = errors.New("a rolling upgrade needs " + minRelease + " or later on every voter")
	// errVoterAsObserver keeps a voter from running without probes. It would count as healthy, but would
	// report no failure, and could not fail over as the leader.
	errVoterAsObserver = errors.New(
		"node-role is observer, but this node is a voter. Delete that line to keep it a voter. " +
			"To make it an observer, remove it from the cluster, empty its data directory, and start it again",
	)
	// errCannotApply stops Run after an entry or snapshot that this build cannot apply. If the node
	// continued, its state would diverge from that of the other nodes.
	errCannotApply = errors.New(
		"this node is stopping so that its state does not diverge from the other nodes; run the version that wrote the entry",
	)
	// errStopping is the cause with which all work is canceled when the node stops.
	errStopping = errors.New("the node is stopping")
)

// cloneError is the type of [ErrClone]. It omits the text of ErrLoading, because a clone will never catch up.
type cloneError struct{}

func (cloneError) Error() string {
	return "this node was refused, because its data directory is a copy of another node's"
}

func (cloneError) Unwrap() error { return ErrLoading }
