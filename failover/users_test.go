package failover_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// This file simulates the Redis users of the instances, and the operators who change them.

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

	// term is the latest leader that has run a round, or nil.
	term   *userTerm
	polled time.Time
	// fault is the scheduled interruption of a round, or nil.
	fault *userFault

	// deleteOnNextMaster is the user that an operator deletes directly after the next promotion, or "".
	deleteOnNextMaster string
	// held has the user of each password whose return to an instance must be reported.
	held map[heldPassword]string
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
	// conns has all connections that rounds have opened to the process. The index is the client ID.
	conns []*userConn
	// writer is the term that has last written a user, or nil.
	writer *userTerm
}

func (t *userTable) users() redisacl.Users { return redisacl.Parse(t.List()).Users }

// change runs ACL SETUSER or ACL DELUSER. Like Redis, it closes the connections of a deleted user.
func (t *userTable) change(args ...string) error {
	if err := t.Change(args...); err != nil {
		return err
	}
	for _, conn := range t.conns {
		if args[0] == "DELUSER" && conn.user == args[1] {
			conn.closed = true
		}
	}
	return nil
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
var allEvents = slices.Concat(events, interruptionEvents, restoreEvents, userEvents, userFaultEvents(),
	revocationEvents, latencyEvents)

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
	if d.IntN(4) == 0 {
		first = append(first, d.userFault().event())
	}
	first = append(first, "an operator sets replicate-users to yes", "2s later")
	for range 3 + d.IntN(12) {
		lines := strings.Split(blanks.ReplaceAllStringFunc(d.pick(userChances...), d.fill), "\n")
		if d.IntN(2) == 0 {
			lines = slices.Insert(lines, 0, d.userFault().event())
		}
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
		held: map[heldPassword]string{},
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
		t.edited, t.conns = nil, nil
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
	if !r.responds() || c.table(r).change(append([]string{subcommand, name}, rules...)...) != nil {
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
