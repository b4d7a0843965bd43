package node

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// abstainTimeouts is the number of election timeouts without a leader after which a drained or
	// diverged node stands for election anyway. By then the other nodes are probably down, and a cluster
	// without a leader could not even undrain the node.
	abstainTimeouts = 10
	// yieldTimeouts is the number of election timeouts for which a former leader leaves the election
	// to the other nodes. It allows them to notice the loss, and to repeat a failed round.
	yieldTimeouts = 6
	// recentAckTimeouts is the number of election timeouts for which a former leader assumes that a
	// voter is still running after its last acknowledgement.
	recentAckTimeouts = 2 * yieldTimeouts
	// leaderLossTimeouts is the number of heartbeat timeouts within which every follower notices
	// the loss of its leader. Raft checks for a timeout at random intervals of up to two timeouts.
	leaderLossTimeouts = 3
	// preVoteRetriesPerTimeout is how often per heartbeat timeout a pre-vote request is repeated.
	preVoteRetriesPerTimeout = 10
)

// candidacyTransport decides whether this node stands for election, by sending or withholding its
// pre-vote requests. A candidate without pre-votes keeps its term and still votes for others, so it
// disturbs no election. Real vote requests always pass through, so that a leadership transfer to
// this node succeeds.
type candidacyTransport struct {
	raftTransport
	server *raftServer
	// started is when Raft was started.
	started time.Time
}

// RequestPreVote implements raft.WithPreVote. If this node abstains, it sends nothing and stores a
// rejection in resp.
func (t candidacyTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if !t.awaitSlowVoters() || !t.awaitCandidacy(id, req) {
		*resp = raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader, Term: req.Term}
		return nil
	}
	for {
		err := t.raftTransport.RequestPreVote(id, target, req, resp)
		if err != nil || resp.Granted || resp.Term >= req.Term || !t.shouldAskAgain(id, req) {
			return err
		}
		time.Sleep(t.server.o.Timing.Heartbeat / preVoteRetriesPerTimeout)
	}
}

// shouldAskAgain reports whether to repeat a request that a voter rejected because it still has a
// leader. An undrained voter starts its own election when it notices the loss of that leader. A
// drained voter does not, so the cluster would have to wait for another election timeout.
func (t candidacyTransport) shouldAskAgain(voter raft.ServerID, req *raft.RequestPreVoteRequest) bool {
	r := t.server.raft.Load()
	return r != nil && t.server.raftState(r) == raft.Candidate && r.CurrentTerm() < req.Term &&
		t.server.state().Drained(string(voter)) &&
		time.Since(t.lastLeaderContact()) < leaderLossTimeouts*t.server.o.Timing.Heartbeat
}

// awaitSlowVoters gives the candidate for which this node has voted the time to collect votes from slow disks. Raft
// would stand against it after a heartbeat timeout. It returns false if the node stops first.
func (t candidacyTransport) awaitSlowVoters() bool {
	select {
	case <-time.After(t.server.extraElectionTime() - time.Since(t.lastLeaderContact())):
		return true
	case <-t.server.stopping:
		return false
	}
}

// awaitCandidacy waits until this node may send req to a voter. It returns false if the election
// round expires or the node stops first.
func (t candidacyTransport) awaitCandidacy(voter raft.ServerID, req *raft.RequestPreVoteRequest) bool {
	// Raft starts the next round after one to two election timeouts.
	expired := time.After(2 * t.server.o.Timing.Election)
	for {
		updated := t.server.rivals.updated.next()
		if t.mayAsk(voter, req) {
			return true
		}
		select {
		case <-updated:
		case <-expired:
			return false
		case <-t.server.stopping:
			return false
		case <-t.server.removed:
			return false
		}
	}
}

// mayAsk reports whether this node may ask a voter for its pre-vote now.
func (t candidacyTransport) mayAsk(voter raft.ServerID, req *raft.RequestPreVoteRequest) bool {
	leaderless, election := time.Since(t.lastLeaderContact()), t.server.o.Timing.Election
	if t.server.state().Drained(string(t.server.self)) || !t.server.integrity.isTrusted() {
		return leaderless >= abstainTimeouts*election || t.blocksElectionOf(voter, req)
	}
	return leaderless >= yieldTimeouts*election || !t.wasLastLeader(req) || !t.othersCanElect()
}

// wasLastLeader reports whether this node was the leader in the term of its last log entry. If such
// a node is a candidate, it has lost leadership without a successor, usually because its lease
// expired on slow or lossy links. It would probably win again: it has the longest log, and it is
// the only candidate that its former followers accept before their own timeouts.
func (t candidacyTransport) wasLastLeader(req *raft.RequestPreVoteRequest) bool {
	return t.server.lastLedTerm.Load() == req.LastLogTerm
}

// othersCanElect reports whether the voters that recently responded to this node are a majority
// without it, and at least one of them is not drained.
func (t candidacyTransport) othersCanElect() bool {
	s := t.server.state()
	running, hasCandidate := 0, false
	for _, v := range s.Servers() {
		lastAck := t.server.acks.latest(raft.ServerID(v.ID)).at
		if v.Voter && time.Since(lastAck) < recentAckTimeouts*t.server.o.Timing.Election {
			running++
			hasCandidate = hasCandidate || !s.Drained(v.ID)
		}
	}
	return hasCandidate && running > s.Voters()/2
}

// blocksElectionOf reports whether a voter stands for election with a log that is behind the log in
// req, so that this node cannot vote for it. A drained node asks only such voters, and therefore
// wins only with a majority in which no undrained node could have won. Other drained voters do not
// reveal their logs, and count as soon as any candidate is blocked.
func (t candidacyTransport) blocksElectionOf(voter raft.ServerID, req *raft.RequestPreVoteRequest) bool {
	blocked := t.server.rivals.behind(req, t.lastLeaderContact())
	return blocked[voter] || len(blocked) > 0 && t.server.state().Drained(string(voter))
}

// lastLeaderContact returns when this node last had contact with a leader, was the leader, or
// voted. If that has not happened yet, it returns when Raft was started.
func (t candidacyTransport) lastLeaderContact() time.Time {
	if r := t.server.raft.Load(); r != nil && t.server.lastContact(r).After(t.started) {
		return t.server.lastContact(r)
	}
	return t.started
}
