package failover_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// This file simulates the option replicate-users. The rounds repeat those of package replicator, so change
// both together.

const (
	// moduleRule is the rule that some instances reject.
	moduleRule = "+json.get"
	// replicationUser is the masteruser and the masterauth of every instance.
	replicationUser = "repl"
	// setUpUsers is the event that must precede all other [userEvents].
	setUpUsers = "the instances have Redis users"
)

// applicationUsers are the users whose changes are never withheld.
var applicationUsers = []string{"app", "web"}

// redisUsers is the state of the simulation.
type redisUsers struct {
	tables map[*redis]*userTable
	// passwords numbers the passwords. No password is ever added twice.
	passwords int

	// processes is the memory of the leader that was elected at ledSince.
	processes        map[raftfsm.Addr]*userProcess
	leader           *node
	ledSince, polled time.Time

	// revoked has the hashes whose revocation has been committed.
	revoked map[string]bool
	// trusted is the master process that a round has found with the committed users. expected has the
	// application users that an operator has changed on it since.
	trusted  masterProcess
	expected map[string]redisacl.Rules
}

type masterProcess struct {
	runID string
	epoch uint64
}

// userTable has the users of one server, in memory and in its file.
type userTable struct {
	fakeredis.ACL
	file   fakeredis.ACL
	noFile bool
	runID  string
	// edited has the users that an operator has changed on the process.
	edited []string
}

func (t *userTable) users() redisacl.Users { return redisacl.Parse(t.List()).Users }

// userProcess is the leader's state for one process.
type userProcess struct {
	users.Process
	// options are those with which the open connection has authenticated.
	options  raftfsm.Options
	isSaved  bool
	retryAt  time.Time
	problems []users.Problem
}

// userEvents are the events about Redis users. "The master" is the committed one.
var userEvents = []event{
	{form(setUpUsers), func(c *cluster, _ eventArgs) { c.setUpUsers() }},
	{form("I lists rules differently"), func(c *cluster, w eventArgs) { c.table(w.redis(0)).ListsPayloadFlag = true }},
	{form("I rejects the rules of a module"), func(c *cluster, w eventArgs) {
		c.table(w.redis(0)).UnknownRule = moduleRule
	}},
	{form("I cannot save its users"), func(c *cluster, w eventArgs) { c.table(w.redis(0)).noFile = true }},
	{form("user W is created on W"), func(c *cluster, w eventArgs) {
		c.changeUser(w, "SETUSER", "reset", "on", ">"+c.newPassword(), "+@all")
	}},
	{form("user W gets another password on W"), func(c *cluster, w eventArgs) {
		c.changeUser(w, "SETUSER", ">"+c.newPassword())
	}},
	{form("user W has its passwords replaced on W"), func(c *cluster, w eventArgs) {
		c.changeUser(w, "SETUSER", "resetpass", ">"+c.newPassword())
	}},
	{form("user W gets the rules of a module on W"), func(c *cluster, w eventArgs) {
		c.changeUser(w, "SETUSER", moduleRule)
	}},
	{form("user W is disabled on W"), func(c *cluster, w eventArgs) { c.changeUser(w, "SETUSER", "off") }},
	{form("user W is opened on W"), func(c *cluster, w eventArgs) { c.changeUser(w, "SETUSER", "on", "nopass") }},
	{form("user W is deleted on W"), func(c *cluster, w eventArgs) { c.changeUser(w, "DELUSER") }},
	{form("the nodes move to a new password of user W"), func(c *cluster, w eventArgs) { c.moveNodes(w.text[0]) }},
	{form("the nodes move to user W, which has the rules of a module"), func(c *cluster, w eventArgs) {
		c.moveNodes(w.text[0], moduleRule)
	}},
}

// allEvents are the events that [cluster.play] knows.
var allEvents = slices.Concat(events, userEvents)

// userOptionValues is like [optionValues], for [withUsers].
var userOptionValues = map[string][]string{raftfsm.ReplicateUsersOption: {"yes", "no", "no"}}

// userChances are the events that [withUsers] inserts. Each line of an entry is one event.
var userChances = []string{
	"user app is created on master", "user web is created on master", "user app is created on I",
	"user app gets another password on master", "user web gets another password on I",
	"user app has its passwords replaced on master", "user web has its passwords replaced on master\n2s later",
	"user app gets the rules of a module on master", "user web gets the rules of a module on master",
	"user app is disabled on master", "user app is deleted on master\n2s later", "user web is deleted on I",
	"user default is opened on master", "user default is opened on I",
	"user default has its passwords replaced on master", "user default is disabled on master",
	"user repl has its passwords replaced on master", "user repl is deleted on master",
	"user nodes is deleted on master", "the nodes move to a new password of user default",
	"the nodes move to a new password of user nodes\nuser default has its passwords replaced on master",
	"the nodes move to user nodes, which has the rules of a module\nuser default is disabled on master",
	"user app has its passwords replaced on master\nan operator requests a switchover\n5s later",
	"user web is deleted on master\nan operator requests a switchover to I\n5s later",
	"an operator sets replicate-users to no\nT later\nan operator sets replicate-users to yes",
	"an operator pauses the group for 30s", "I restarts\n2s later", "2s later",
}

// withUsers adds Redis users to some schedules. It has its own random stream, so that the other draws of a
// seed do not depend on it.
func withUsers(s schedule, seed uint64) schedule {
	d := dice{Rand: rand.New(rand.NewPCG(seed, 1))}
	if s.ordinary || d.pick(userOptionValues[raftfsm.ReplicateUsersOption]...) == "no" {
		return s
	}
	first := []string{setUpUsers}
	for _, line := range s.instances {
		d.instances = append(d.instances, line[:1])
		for _, trait := range []string{"lists rules differently", "rejects the rules of a module", "cannot save its users"} {
			if d.IntN(3) == 0 {
				first = append(first, line[:1]+" "+trait)
			}
		}
	}
	first = append(first, "an operator sets replicate-users to yes", "2s later")
	for range 3 + d.IntN(12) {
		lines := strings.Split(blanks.ReplaceAllStringFunc(d.pick(userChances...), d.fill), "\n")
		// A group is damaged more and more, so early changes are more likely to be replicated.
		earliest := slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) })
		s.events = slices.Insert(s.events, earliest+d.IntN(1+d.IntN(len(s.events)-earliest+1)), lines...)
	}
	s.events = slices.Insert(s.events, slices.IndexFunc(s.events, func(line string) bool { return !isPlacement(line) }),
		first...)
	return s
}

func isPlacement(line string) bool { return strings.HasPrefix(line, "the nodes are in zones") }

// setUpUsers gives every instance the same users, and the nodes the password of the default user.
func (c *cluster) setUpUsers() {
	acl := fakeredis.NewACL()
	for _, name := range slices.Concat(applicationUsers, []string{"default", replicationUser}) {
		if err := acl.Change("SETUSER", name, "reset", "on", ">"+name, "+@all"); err != nil {
			c.t.Fatal(err)
		}
	}
	c.users = &redisUsers{
		tables: map[*redis]*userTable{}, revoked: map[string]bool{}, expected: map[string]redisacl.Rules{},
	}
	for _, r := range c.servers {
		c.users.tables[r] = &userTable{ACL: acl, file: acl}
	}
	c.set("auth-pass", "default")
}

// table returns the users of a server. A new process has those of its file.
func (c *cluster) table(r *redis) *userTable {
	t := c.users.tables[r]
	if t.runID != r.runID {
		t.Load(t.file)
		t.edited = nil
		t.runID, t.ListsPayloadFlag = r.runID, t.ListsPayloadFlag || r.version == newRelease
	}
	return t
}

func (c *cluster) newPassword() string {
	c.users.passwords++
	return fmt.Sprint("password", c.users.passwords)
}

// changeUser plays an operator's ACL command. The event names the user, and an instance or "master".
func (c *cluster) changeUser(w eventArgs, subcommand string, rules ...string) {
	name, r := w.text[0], c.server(c.master().Address)
	if w.text[1] != "master" {
		r = w.redis(1)
	}
	if !r.responds() || c.table(r).Change(append([]string{subcommand, name}, rules...)...) != nil {
		return
	}
	c.table(r).edited = append(c.table(r).edited, name)
	if c.isTrusted(r) && slices.Contains(applicationUsers, name) {
		c.users.expected[name] = c.table(r).users().Rules(name)
	}
}

// moveNodes adds a password to a user on the master, and then makes it the nodes' auth-pass.
func (c *cluster) moveNodes(name string, rules ...string) {
	password := c.newPassword()
	c.changeUser(eventArgs{c, []string{name, "master"}}, "SETUSER",
		append([]string{"reset", "on", ">" + password, "+@all"}, append(rules, c.keptPasswords(name)...)...)...)
	c.pass(2 * time.Second)
	if r := c.server(c.master().Address); r.responds() && c.table(r).Accepts(name, password) {
		c.set("auth-user", name, "auth-pass", password)
	}
}

// keptPasswords returns the usable hashes of a user on the master.
func (c *cluster) keptPasswords(name string) []string {
	if r := c.server(c.master().Address); r.responds() {
		return usableHashes(c.table(r).users().Rules(name))
	}
	return nil
}

func usableHashes(r redisacl.Rules) []string {
	if !r.IsEnabled() {
		return nil
	}
	return slices.Sorted(slices.Values(r.Hashes()))
}

func (c *cluster) isTrusted(r *redis) bool {
	m := c.master()
	return r.addr == m.Address && m.RedisUsers != nil && c.users.trusted == masterProcess{r.runID, m.Epoch}
}

// acceptsNodes reports whether the nodes can authenticate with their current or former credentials.
func (c *cluster) acceptsNodes(acl *fakeredis.ACL) bool {
	o := c.master().Options
	return acl.Accepts(cmp.Or(o.AuthUser, "default"), o.AuthPass.Reveal()) ||
		acl.Accepts(cmp.Or(o.FormerAuthUser, o.AuthUser, "default"), cmp.Or(o.FormerAuthPass, o.AuthPass).Reveal())
}

// pollUsers runs a round every second.
func (c *cluster) pollUsers() {
	if c.users != nil && c.hasLeader() && c.now.Sub(c.users.polled) >= time.Second {
		c.users.polled = c.now
		c.runUserRound()
	}
}

// runUserRound reads every instance, commits the master's changes, and updates the instances. It returns the
// servers that it has read.
func (c *cluster) runUserRound() (read []*redis) {
	u, m := c.users, c.master()
	if u.leader != c.leader || !u.ledSince.Equal(c.ledSince) || !m.Options.ReplicateUsers {
		u.leader, u.ledSince, u.processes = c.leader, c.ledSince, map[raftfsm.Addr]*userProcess{}
	}
	if m.RedisUsers == nil { // The master's users are imported again, as they are.
		u.trusted = masterProcess{}
		clear(u.revoked)
	}
	if !users.MayCommit(m) {
		return nil
	}
	for _, in := range m.Instances {
		if r, ok := c.reach(in.Addr); ok && c.connectForUsers(r, in) {
			read = append(read, r)
		}
	}
	master, isDangerous := c.server(m.Address), false
	if slices.Contains(read, master) {
		isDangerous = c.commitUserChanges(master)
	}
	for _, r := range read {
		c.updateUsers(r, r == master && isDangerous)
	}
	if slices.Contains(read, master) && !c.isTrusted(master) && c.hasCommittedUsers(master) {
		u.trusted = masterProcess{master.runID, m.Epoch}
		clear(u.expected)
	}
	return read
}

// connectForUsers reports whether the leader may read the users of a server, and has a connection to it.
func (c *cluster) connectForUsers(r *redis, in raftfsm.Instance) bool {
	m, o := c.master(), c.obs[r.addr]
	v := observed.View{State: c.st, Master: m, Now: c.now, Observe: func(a raftfsm.Addr) (detector.Observation, bool) {
		seen, ok := c.obs[a]
		return seen, ok
	}}
	if !v.Responds(r.addr) || o.Info == nil || o.Info.RunID != r.runID || lineage.IsForeign(v, in, o.Info) ||
		!users.IsSupported(o.Info.Release()) {
		return false
	}
	p := c.users.processes[r.addr]
	isKnown := p != nil && p.RunID == r.runID
	if !(isKnown && p.options.Equal(m.Options)) && !c.acceptsNodes(&c.table(r).ACL) {
		return false
	}
	if !isKnown {
		p = &userProcess{Process: users.Process{Addr: r.addr, RunID: r.runID}}
		c.users.processes[r.addr] = p
	}
	p.options = m.Options
	return true
}

// commitUserChanges commits the first users, or the changes on the source. It reports whether one is withheld.
func (c *cluster) commitUserChanges(master *redis) (isDangerous bool) {
	m, listed := c.master(), c.table(master).users()
	var command *raftlogv1.SetRedisUsers
	var problems []users.Problem
	switch {
	case m.RedisUsers == nil:
		command, problems = users.Import(m, master.runID, listed)
	case m.IsUserSource(master.runID):
		login := users.ReplicationLogin{Instance: m.Address, Login: redisacl.NewLogin(replicationUser, replicationUser)}
		command, problems = users.Commit(m, listed, []users.ReplicationLogin{login})
		c.reportUserProblems(master, append(problems, users.SourceProblems(m)...))
	}
	if command != nil {
		c.users.processes[master.addr].isSaved = false
		c.commitUsers(command)
	}
	return len(problems) > 0
}

// updateUsers brings the committed users to a server, and saves them.
func (c *cluster) updateUsers(r *redis, isDangerous bool) {
	m, p, t := c.master(), c.users.processes[r.addr], c.table(r)
	isSource, mayWrite := r.addr == m.Address && m.IsUserSource(r.runID), users.MayWrite(m, r.addr)
	if mayWrite && !c.now.Before(p.retryAt) {
		p.Process, p.retryAt = p.WithoutRejections(), c.now.Add(10*time.Second)
	}
	switch {
	case isSource:
		p.Process = p.AsSource(t.users())
	case mayWrite || p.MayBecomeSourceUnchanged(m, t.users()):
		c.receiveUsers(r)
	}
	if mayWrite && !p.isSaved && !isDangerous && !t.noFile {
		c.checkMayWriteUsers(r)
		t.file, p.isSaved = t.ACL, true
	}
}

// receiveUsers writes the users that differ from the committed ones. It makes the master the source afterwards.
func (c *cluster) receiveUsers(r *redis) {
	m, p := c.master(), c.users.processes[r.addr]
	plan := c.carryOutUserPlan(r)
	if plan.IsPartial {
		plan = c.carryOutUserPlan(r)
	}
	c.reportUserProblems(r, p.Problems(plan))
	if r.addr == m.Address && !plan.IsPartial {
		c.commitUsers(p.MakeSource(m, plan))
	}
}

func (c *cluster) carryOutUserPlan(r *redis) users.Plan {
	p, t := c.users.processes[r.addr], c.table(r)
	before := t.users()
	plan, after := p.Plan(c.master(), before), before
	rejections := make([]string, len(plan.Writes))
	for i, w := range plan.Writes {
		c.checkMayWriteUsers(r)
		if err := t.Change(w.Arguments()...); err != nil {
			rejections[i] = err.Error()
			if fallback := w.FallbackArguments(); fallback != nil {
				_ = t.Change(fallback...) // The list shows the result.
			}
		}
		previous := after
		after = t.users()
		c.checkUserChanges("a write", previous, after)
	}
	if changes := raftfsm.DescribeUserChanges(before, after); changes != "" {
		p.isSaved = false
		c.logf("%s receives users: %s", r.addr, changes)
	}
	if len(plan.Reverted) > 0 {
		c.logf("changes on %s are reverted: %s", r.addr, raftfsm.JoinUserNames(plan.Reverted))
	}
	p.Process = p.After(plan, rejections, after)
	return plan
}

// reportUserProblems logs the problems of a server that are new.
func (c *cluster) reportUserProblems(r *redis, problems []users.Problem) {
	p := c.users.processes[r.addr]
	for _, x := range problems {
		if !slices.Contains(p.problems, x) {
			c.logf("problem with user %s on %s: %s", x.User, x.Instance, x.Detail)
		}
	}
	p.problems = problems
}

// syncUsers runs the round before the handover of a switchover. It returns why the switchover must be rolled
// back, or "".
func (c *cluster) syncUsers(old, candidate *redis) string {
	if c.users == nil || !users.MayCommit(c.master()) {
		return ""
	}
	read := c.runUserRound()
	if old.role != raftfsm.RoleMaster { // A handover that has begun continues.
		return ""
	}
	if !slices.Contains(read, old) || !slices.Contains(read, candidate) ||
		users.WhyNotReplicated(c.master(), candidate.addr) != "" {
		return "the Redis users could not be replicated"
	}
	if c.isTrusted(old) {
		for _, name := range slices.Sorted(maps.Keys(c.users.expected)) {
			if !c.hasUser(candidate, name, c.users.expected[name]) {
				c.t.Fatalf("the candidate of a switchover is missing a change to user %s", name)
			}
		}
	}
	return ""
}
