package node

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// electionPace lengthens Raft's election timeout while slow disks need more time for an election. The candidate and
// then a voter each store a vote, and with a fixed timeout every round would expire before they have finished.
//
// Raft reads the timeout at the start of a round, so the first round of an election always has the configured one.
type electionPace struct {
	mu    sync.Mutex
	extra time.Duration
}

// extraElectionTime returns the time by which the rounds of the current election are lengthened.
func (rs *raftServer) extraElectionTime() time.Duration {
	rs.pace.mu.Lock()
	defer rs.pace.mu.Unlock()
	return rs.pace.extra
}

// allowForVote lengthens the next rounds of the current election, given the time that one node needs for a vote.
func (rs *raftServer) allowForVote(took time.Duration) {
	rs.pace.mu.Lock()
	defer rs.pace.mu.Unlock()
	if rs.leaderID() == "" {
		rs.setExtraElectionTime(max(rs.pace.extra, 2*min(took, timing.VoteWrites*timing.Write)))
	}
}

// endElection restores the configured election timeout.
func (rs *raftServer) endElection() {
	rs.pace.mu.Lock()
	defer rs.pace.mu.Unlock()
	rs.setExtraElectionTime(0)
}

// setExtraElectionTime changes Raft's election timeout. The caller must hold pace.mu.
func (rs *raftServer) setExtraElectionTime(extra time.Duration) {
	r := rs.raft.Load()
	if r == nil {
		return
	}
	config := r.ReloadableConfig()
	config.ElectionTimeout = rs.o.Timing.Election + extra
	_ = r.ReloadConfig(config) // It fails only if the election timeout is shorter than the heartbeat timeout.
	rs.pace.extra = extra
}

// writeTerm is [storage.writeTerm], which also shows how long this node needs for a vote.
func (rs *raftServer) writeTerm(write func() error) error {
	err := rs.storage.writeTerm(write)
	rs.allowForVote(timing.VoteWrites * rs.storage.disk.writeTime(1))
	return err
}

// RequestVote implements raft.Transport. It measures how long the voter needs for a vote.
func (t candidacyTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	sent := time.Now()
	err := t.raftTransport.RequestVote(id, target, req, resp)
	if err == nil && resp.Granted {
		t.server.allowForVote(time.Since(sent))
	}
	return err
}
