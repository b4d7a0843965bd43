package failover_test

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/failover/users/round"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file runs the rounds of package round on the simulated leader.

// pollUsers runs a round every second.
func (c *cluster) pollUsers() {
	if c.users != nil && c.hasLeader() && c.now.Sub(c.users.polled) >= time.Second {
		c.users.polled = c.now
		c.runUserRound()
	}
}

// syncUsers runs the round before the handover of a switchover. It returns why the switchover must be rolled
// back, or "". The candidate is nil if none has been chosen yet.
func (c *cluster) syncUsers(old, candidate *redis) string {
	hasSteppedDown := old.role != raftfsm.RoleMaster
	if c.users == nil || !users.MayCommit(c.master()) || hasSteppedDown {
		return ""
	}
	term := c.runUserRound()
	if term.hasEnded() {
		return errUserTermEnded.Error()
	}
	if candidate == nil {
		return ""
	}
	if err := term.group.Failure(candidate.addr); err != nil {
		return "the Redis users could not be replicated (" + err.Error() + ")"
	}
	c.checkCandidateUsers(old, candidate, term.read)
	return ""
}

// runUserRound runs a round on the leader, and returns the term in which it began.
func (c *cluster) runUserRound() *userTerm {
	u, m := c.users, c.master()
	if u.term == nil || u.term.hasEnded() || !m.Options.ReplicateUsers {
		u.term = newUserTerm(c)
	}
	if m.RedisUsers == nil { // The master's users are imported again, as they are.
		u.trusted = masterProcess{}
		clear(u.revoked)
	}
	term, master := u.term, c.server(m.Address)
	c.deleteOnNewMaster()
	term.runRound()
	if term.wasInterrupted && !c.master().IsUserSource(master.runID) {
		return term // The changes on a master are reverted until a round has made it the source.
	}
	if slices.Contains(term.read, master) && !c.isTrusted(master) && c.hasCommittedUsers(master) {
		u.trusted = masterProcess{master.runID, m.Epoch}
		clear(u.expected)
	}
	return term
}

// userTerm is one term of a leader. It implements [round.Log] and [round.Instances].
type userTerm struct {
	c     *cluster
	node  *node
	since time.Time
	group *round.Group
	// hasCrashed is set once the leader can send nothing more.
	hasCrashed bool

	// These fields describe the latest round. read has the servers whose users it has listed.
	read           []*redis
	requests       int
	wasInterrupted bool
}

func newUserTerm(c *cluster) *userTerm {
	t := &userTerm{c: c, node: c.leader, since: c.ledSince}
	env := round.Env{Log: t, Instances: t, Scheduler: userScheduler{c}, Logger: slog.New(slog.DiscardHandler)}
	t.group = round.NewGroup(env, c.master().Name)
	return t
}

func (t *userTerm) hasEnded() bool { return t.node != t.c.leader || !t.since.Equal(t.c.ledSince) }

// runRound runs a round, and logs the new problems.
func (t *userTerm) runRound() {
	known := t.group.Problems()
	t.read, t.requests, t.wasInterrupted = nil, 0, false
	t.group.Run(context.Background())
	if t.hasEnded() {
		return
	}
	for _, p := range t.group.Problems() {
		switch {
		case slices.Contains(known, p):
		case p.User == "":
			t.c.logf("problem with the users of %s: %s", p.Instance, p.Detail)
		default:
			t.c.logf("problem with user %s on %s: %s", p.User, p.Instance, p.Detail)
		}
	}
}

func (t *userTerm) Observe(a raftfsm.Addr) (detector.Observation, bool) {
	o, probed := t.node.obs[a]
	return o, probed
}

func (t *userTerm) State() *raftfsm.State { return t.c.st }

func (t *userTerm) Verify(context.Context) error {
	return t.request("a leadership check", func() error {
		if t.hasEnded() {
			return errUserTermEnded
		}
		return nil
	})
}

func (t *userTerm) Commit(_ context.Context, command *raftlogv1.Command) error {
	return t.request("a commit", func() error {
		if t.hasEnded() {
			return errUserTermEnded
		}
		t.c.commitUsers(command)
		return nil
	})
}

// commitUsers applies, logs and checks a command of a round.
func (c *cluster) commitUsers(command *raftlogv1.Command) {
	was := c.master().RedisUsers
	if !c.submit(command) {
		c.t.Fatalf("the state machine refuses the Redis users")
	}
	if reverted := command.GetRevertedRedisUsers(); reverted != nil {
		c.checkRevertedUsers(reverted)
	}
	for _, r := range command.GetRevertedRedisUsers().GetReinstated() {
		c.logf("user %s is reported as put back", r.GetName())
	}
	for _, r := range command.GetSetRedisUsers().GetReinstated() {
		c.logf("the revocation of user %s is reported as undone", r.GetName())
		for _, hash := range usableHashes(c.master().RedisUsers.Users.Rules(string(r.GetName()))) {
			delete(c.users.revoked, hash)
		}
	}
	c.checkUserCommit(was)
}

// userScheduler implements [round.Scheduler]. A round takes no virtual time, so no timeout expires.
type userScheduler struct{ c *cluster }

func (s userScheduler) Now() time.Time { return s.c.now }

func (userScheduler) WithTimeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return ctx, func() {}
}

func (userScheduler) RunAll(tasks []func()) {
	for _, task := range tasks {
		task()
	}
}
