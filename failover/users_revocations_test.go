package failover_test

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file injects faults after a change of users has succeeded, and checks that access that an operator has
// removed never returns without the finding users_reinstated.

var revocationEvents = []event{
	{form("user W is removed from the file of I"), func(c *cluster, w eventArgs) {
		t := c.table(w.redis(1))
		if err := t.file.Change("DELUSER", w.text[0]); err != nil {
			c.t.Fatal(err)
		}
	}},
	{form("user W will be deleted on the next master"), func(c *cluster, w eventArgs) {
		c.users.deleteOnNextMaster = w.text[0]
	}},
}

var (
	revocations = []string{
		"user app is deleted on master", "user app is deleted on I", "user web is deleted on I",
		"user web is disabled on I", "user app has its passwords replaced on I",
		"user default has its passwords replaced on master", "user default has its passwords replaced on I",
		"user app is removed from the file of A\nA restarts", "user web is removed from the file of B\nB restarts",
		"user web will be deleted on the next master\nA crashes\n1m later",
		"user app will be deleted on the next master\nan operator requests a switchover\n5s later",
	}
	faultsAfterRevocation = []string{
		"A crashes\n1m later", "I restarts", "I is partitioned", "I hangs", "I is upgraded",
		"all instances and nodes lose power", "an operator requests a switchover",
		"an operator pauses the group for 30s",
		"the leader will restart before request 1 of a user round",
	}
)

// withRevocations adds a revocation and a following fault to half of the schedules that have Redis users. It has its
// own random stream.
func withRevocations(s schedule, seed uint64) schedule {
	const stream = 0x7265766f6b65
	d := dice{Rand: rand.New(rand.NewPCG(seed, stream))}
	enabled := slices.Index(s.events, "an operator sets replicate-users to yes")
	if enabled < 0 || len(s.instances) < 2 || d.IntN(2) == 0 {
		return s
	}
	for _, line := range s.instances {
		d.instances = append(d.instances, line[:1])
	}
	story := d.pick(revocations...) + d.pick("\n", "\n2s later\n") + d.pick(faultsAfterRevocation...) + "\n2s later"
	lines := strings.Split(blanks.ReplaceAllStringFunc(story, d.fill), "\n")
	if d.IntN(2) == 0 {
		lines = slices.Insert(lines, 0, d.userFault().event())
	}
	earliest := enabled + 2
	s.events = slices.Insert(s.events, earliest+d.IntN(1+d.IntN(len(s.events)-earliest+1)), lines...)
	return s
}

// deleteOnNewMaster plays a scheduled deletion between a promotion and the next round.
func (c *cluster) deleteOnNewMaster() {
	m, name := c.master(), c.users.deleteOnNextMaster
	if name != "" && m.RedisUsers != nil && m.RedisUsers.SourceEpoch != m.Epoch {
		c.users.deleteOnNextMaster = ""
		c.changeUser(eventArgs{c, []string{name, "master"}}, "DELUSER")
	}
}

// heldPassword is a committed password that an instance has accepted.
type heldPassword struct {
	instance raftfsm.Addr
	hash     string
}

// forgetHeldPasswords forgets the passwords that are no longer committed, and the instances that have left the group.
func (c *cluster) forgetHeldPasswords() {
	if c.users == nil {
		return
	}
	m := c.master()
	for held, name := range c.users.held {
		if m.RedisUsers == nil || m.InstanceRef(held.instance) == nil ||
			!slices.Contains(usableHashes(m.RedisUsers.Users.Rules(name)), held.hash) {
			delete(c.users.held, held)
		}
	}
}

// noteHeldPasswords records the committed passwords of a server that a round has read or written.
func (c *cluster) noteHeldPasswords(r *redis) {
	c.forgetHeldPasswords()
	m := c.master()
	if m.RedisUsers == nil {
		return
	}
	for p := range redisacl.Pairs(c.table(r).users(), m.RedisUsers.Users) {
		for _, hash := range usableHashes(p.Old) {
			if slices.Contains(usableHashes(p.New), hash) {
				c.users.held[heldPassword{r.addr, hash}] = p.Name
			}
		}
	}
}

// checkNoSilentReturn checks a write that has replaced the users in before. The finding must exist already, because
// the leader may crash next.
func (c *cluster) checkNoSilentReturn(r *redis, before redisacl.Users) {
	for p := range redisacl.Pairs(before, c.table(r).users()) {
		for _, hash := range usableHashes(p.New) {
			_, wasHeld := c.users.held[heldPassword{r.addr, hash}]
			if wasHeld && !p.Old.IsOpen() && !slices.Contains(usableHashes(p.Old), hash) && !c.isReinstated(p.Name) {
				c.t.Fatalf("user %s regains access without a finding", p.Name)
			}
		}
	}
	c.noteHeldPasswords(r)
}

// isReinstated reports whether the state has the record that causes the finding users_reinstated.
func (c *cluster) isReinstated(name string) bool {
	return slices.ContainsFunc(c.master().RedisUsers.Reinstated, func(r raftfsm.ReinstatedUser) bool {
		return r.Name == name && !r.IsOlderThan(raftfsm.ReinstatedUserLifetime, c.now.UnixMilli())
	})
}
