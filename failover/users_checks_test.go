package failover_test

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// This file has the invariants of the option replicate-users.

// hasCommittedUsers reports whether the master lists exactly the committed users, or has accepted all of them.
func (c *cluster) hasCommittedUsers(master *redis) bool {
	m := c.master()
	return m.IsUserSource(master.runID) && len(users.SourceProblems(m)) == 0 ||
		m.RedisUsers != nil && slices.Equal(c.table(master).users(), m.RedisUsers.Users)
}

// checkUserCommit logs and checks the commit that has replaced the users in was.
func (c *cluster) checkUserCommit(was *raftfsm.RedisUsers) {
	if was == nil {
		return
	}
	before, after := was.Users, c.master().RedisUsers.Users
	if changes := raftfsm.DescribeUserChanges(before, after); changes != "" {
		c.logf("users are committed: %s", changes)
		c.checkUserChanges("a commit", before, after)
	}
	if c.aclOf(before).Accepts(replicationUser, replicationUser) &&
		!c.aclOf(after).Accepts(replicationUser, replicationUser) {
		c.t.Fatalf("a commit locks out the replicas")
	}
	isUpgrade := was.Commands.Release.IsOlderThan(c.master().RedisUsers.Commands.Release)
	for p := range redisacl.Pairs(before, after) {
		isKept := isUpgrade && p.Old.WithCommandsOf(p.New) == p.New
		if p.Old != p.New && !isKept && !slices.Contains(c.table(c.server(c.master().Address)).edited, p.Name) {
			c.t.Fatalf("a change to user %s is committed that no operator has made on the master", p.Name)
		}
		for _, hash := range usableHashes(p.Old) {
			c.users.revoked[hash] = !slices.Contains(usableHashes(p.New), hash)
		}
	}
}

// checkRevertedUsers logs a report of reverted changes, and checks that an operator has made them.
func (c *cluster) checkRevertedUsers(report *raftlogv1.RevertedRedisUsers) {
	at := report.GetInstance()
	r := c.server(raftfsm.Addr{Host: at.GetHost(), Port: uint16(at.GetPort())})
	for _, name := range report.GetNames() {
		c.logf("changes on %s are reverted: %s", r.addr, name)
		if !slices.Contains(c.table(r).edited, string(name)) {
			c.t.Fatalf("a change to user %s is reported as reverted, but no operator has made it", name)
		}
	}
}

// aclOf returns a table with the given users.
func (c *cluster) aclOf(list redisacl.Users) *fakeredis.ACL {
	acl := fakeredis.NewACL()
	for _, u := range list {
		if err := acl.Change(append([]string{"SETUSER", u.Name}, u.Rules.Arguments()...)...); err != nil {
			c.t.Fatal(err)
		}
	}
	return &acl
}

// checkUserChanges checks the invariants of every commit and every write.
func (c *cluster) checkUserChanges(cause string, before, after redisacl.Users) {
	if c.acceptsNodes(c.aclOf(before)) && !c.acceptsNodes(c.aclOf(after)) {
		c.t.Fatalf("%s locks out the nodes", cause)
	}
	if !c.aclOf(before).Accepts("default", "anything") && c.aclOf(after).Accepts("default", "anything") {
		c.t.Fatalf("%s opens the default user", cause)
	}
	c.checkRevocations(cause, before, after)
}

func (c *cluster) checkRevocations(cause string, before, after redisacl.Users) {
	for p := range redisacl.Pairs(before, after) {
		for _, hash := range usableHashes(p.New) {
			if c.users.revoked[hash] && !slices.Contains(usableHashes(p.Old), hash) {
				c.t.Fatalf("%s brings back a revoked password of user %s", cause, p.Name)
			}
		}
	}
}

func (c *cluster) checkMayWriteUsers(r *redis) {
	m := c.master()
	isCandidate := m.Failover != nil && m.Failover.Kind == raftfsm.KindPlanned && m.Failover.To == r.addr
	if m.InMaintenance(r.addr) || m.Pause != nil && !isCandidate || !detector.IsRedis7OrLater(r.version) {
		c.t.Fatalf("the users of %s are written during a pause, in maintenance, or on Redis 6", r.addr)
	}
}

// checkUserWriter records a write to a table, and checks that the latest leader has locked out its predecessors.
func (c *cluster) checkUserWriter(t *userTable, writer *userTerm) {
	if latest := c.users.term; t.writer == latest && writer != latest {
		c.t.Fatalf("a former leader writes a user after its successor")
	}
	t.writer = writer
}

// checkCandidateUsers checks the candidate of a switchover, after a round that has allowed the handover.
func (c *cluster) checkCandidateUsers(old, candidate *redis, read []*redis) {
	if !slices.Contains(read, old) || !slices.Contains(read, candidate) {
		c.t.Fatalf("a switchover proceeds although the users of an instance were not read")
	}
	if !c.isTrusted(old) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.users.expected)) {
		if !c.hasUser(candidate, name, c.users.expected[name]) {
			c.t.Fatalf("the candidate of a switchover is missing a change to user %s", name)
		}
	}
}

// hasUser reports whether a server has a user with the given rules. If it rejects them, it must only have no
// other password. It may have other command rules if that is reported.
func (c *cluster) hasUser(r *redis, name string, want redisacl.Rules) bool {
	t := c.table(r)
	has := t.users().Rules(name)
	if t.UnknownRule != "" && slices.Contains(want.Arguments(), t.UnknownRule) {
		return want.IsOpen() || !slices.ContainsFunc(usableHashes(has), func(hash string) bool {
			return !slices.Contains(usableHashes(want), hash)
		})
	}
	if slices.Contains(c.users.term.group.Problems(), users.Problem{
		Kind: users.KeepsCommands, Instance: r.addr, Detail: "user " + name,
	}) {
		want = want.WithCommandsOf(has)
	}
	withoutFlag := strings.NewReplacer(" sanitize-payload", "")
	return withoutFlag.Replace(string(has)) == withoutFlag.Replace(string(want))
}

// checkUsersConverge checks that every instance that the nodes can read has the committed users, and that
// further rounds change nothing.
func (c *cluster) checkUsersConverge() {
	if c.users == nil {
		return
	}
	c.users.fault = nil
	c.pass(3 * time.Second)
	read, m := c.runUserRound().read, c.master()
	c.checkUsersAreRead(read)
	if m.RedisUsers == nil {
		return
	}
	for _, r := range read {
		if m.Pause != nil || m.InMaintenance(r.addr) {
			continue
		}
		c.checkUsersAreSaved(r)
		for p := range redisacl.Pairs(c.table(r).users(), m.RedisUsers.Users) {
			if !c.hasUser(r, p.Name, p.New) && !c.mayWithhold(r, p) {
				c.t.Fatalf("%s never gets the committed user %s", r.addr, p.Name)
			}
			if want, changed := c.users.expected[p.Name]; changed && c.isTrusted(r) && !c.hasUser(r, p.Name, want) {
				c.t.Fatalf("a change to user %s on the master is undone", p.Name)
			}
		}
	}
	index, logged := c.st.Index(), c.log.Len()
	if c.runUserRound(); c.st.Index() != index || c.log.Len() != logged {
		c.t.Fatalf("the users keep changing")
	}
}

// checkUsersAreRead checks that a round in a recovered group has not skipped an instance without a reason.
func (c *cluster) checkUsersAreRead(read []*redis) {
	if !users.MayCommit(c.master()) {
		return
	}
	for _, in := range c.master().Instances {
		r, reachable := c.reach(in.Addr)
		if !reachable || slices.Contains(read, r) || lineage.IsForeign(c.view(), in, r.info(c.servers, c.now)) {
			continue
		}
		if detector.IsRedis7OrLater(r.version) && c.acceptsNodes(&c.table(r).ACL) {
			c.t.Fatalf("the users of %s are never read", r.addr)
		}
	}
}

// checkUsersAreSaved checks that a restart of a server would not bring back a revoked password, unless a
// problem of that server is reported.
func (c *cluster) checkUsersAreSaved(r *redis) {
	isReported := slices.ContainsFunc(c.users.term.group.Problems(), func(p users.Problem) bool {
		return p.Instance == r.addr && (p.Kind == users.NotSaved || p.Kind == users.Withheld)
	})
	if t := c.table(r); !t.noFile && !isReported {
		c.checkRevocations("the aclfile", t.users(), redisacl.Parse(t.file.List()).Users)
	}
}

// mayWithhold reports whether there is a reported reason why a user of a server differs from the committed one.
func (c *cluster) mayWithhold(r *redis, p redisacl.Pair) bool {
	isReported := slices.ContainsFunc(c.users.term.group.Problems(), func(x users.Problem) bool {
		return x.Instance == r.addr && x.User == p.Name
	})
	if !isReported || slices.Contains(applicationUsers, p.Name) {
		return false
	}
	written := c.aclOf(c.table(r).users().With(redisacl.Users{{Name: p.Name, Rules: p.New}}))
	return r.addr == c.master().Address || p.New.IsOpen() || !c.acceptsNodes(written)
}
