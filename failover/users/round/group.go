// Package round performs the rounds that replicate the ACL users of one group. All of its effects go through
// an [Env], so package replicator and the scenarios of package failover run the same code.
package round

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Group is one leader's state for one group. It is not safe for concurrent use.
type Group struct {
	env       Env
	name      string
	closed    bool
	instances map[raftfsm.Addr]*instance
	problems  []users.Problem
	// sourceChanges has the changes in the last list of a source. Only the steps for the master use it.
	sourceChanges redisacl.Users
}

// NewGroup returns the state for the master with the given name. It opens no connection.
func NewGroup(env Env, name string) *Group {
	return &Group{env: env, name: name, instances: map[raftfsm.Addr]*instance{}}
}

// Problems returns the problems that the last round has found.
func (g *Group) Problems() []users.Problem { return g.problems }

// Close closes the group's connections. Later rounds do nothing.
func (g *Group) Close() {
	for _, in := range g.instances {
		in.disconnect()
	}
	g.closed = true
}

// master returns the latest state of the group, or nil if its users must not be followed now.
func (g *Group) master() *raftfsm.Master {
	if m, ok := g.env.Log.State().Master(g.name); ok && users.MayCommit(m) && !g.closed {
		return m
	}
	return nil
}

// Run performs one round: it reads every instance, commits the master's changes, and updates the other instances.
func (g *Group) Run(ctx context.Context) {
	if needsCommit := g.runOnce(ctx); needsCommit {
		g.runOnce(ctx)
	}
}

// runOnce performs the steps of a round. It reports whether a new source already has changes.
func (g *Group) runOnce(ctx context.Context) (needsCommit bool) {
	g.problems = nil
	m := g.master()
	if m == nil {
		return false
	}
	g.trackInstances(m)
	g.forEach(m, func(in *instance) error { return in.read(ctx, m) })
	if master := g.instances[m.Address]; master.err == nil {
		master.fail(g.commitChanges(ctx, m, master))
	}
	g.forEach(m, func(in *instance) error { return in.update(ctx, g.master()) })
	for _, in := range m.Instances {
		g.problems = append(g.problems, g.instances[in.Addr].finishRound()...)
		needsCommit = needsCommit || g.instances[in.Addr].needsCommit
	}
	g.updateCommandRules(ctx)
	return needsCommit
}

// trackInstances prepares the instances of m for a round, and forgets all others.
func (g *Group) trackInstances(m *raftfsm.Master) {
	isFirstRound := len(g.instances) == 0
	for a, in := range g.instances {
		if m.InstanceRef(a) == nil {
			in.disconnect()
			delete(g.instances, a)
		}
	}
	for _, recorded := range m.Instances {
		if g.instances[recorded.Addr] == nil {
			g.instances[recorded.Addr] = &instance{env: g.env, group: g, addr: recorded.Addr}
			if !isFirstRound && recorded.Addr != m.Address {
				g.instances[recorded.Addr].history = users.NewHistory()
			}
		}
		in := g.instances[recorded.Addr]
		in.err, in.problems, in.isDangerous, in.needsCommit = nil, nil, false, false
		in.history = in.history.BeforeRound(m)
	}
}

// forEach runs a step concurrently for the instances of m that have not failed in this round.
func (g *Group) forEach(m *raftfsm.Master, step func(*instance) error) {
	tasks := make([]func(), 0, len(m.Instances))
	for _, recorded := range m.Instances {
		if in := g.instances[recorded.Addr]; in.err == nil {
			tasks = append(tasks, func() { in.fail(step(in)) })
		}
	}
	g.env.Scheduler.RunAll(tasks)
}

// commitChanges commits the first users of the group, or the changes on a master that is the source.
func (g *Group) commitChanges(ctx context.Context, m *raftfsm.Master, master *instance) error {
	var c *raftlogv1.SetRedisUsers
	var problems []users.Problem
	switch listed := master.listed.Users; {
	case m.RedisUsers == nil:
		if err := master.lockOutOthers(ctx); err != nil {
			return err
		}
		c, problems = users.Import(m, master.process.RunID, master.listed.Users)
		g.sourceChanges = nil
	case m.IsUserSource(master.process.RunID):
		if g.sourceChanges = users.Changes(m, listed); len(g.sourceChanges) == 0 {
			return nil
		}
		logins, err := g.replicationLogins(ctx, m)
		if err != nil {
			return err
		}
		c, problems = users.Commit(m, listed, logins)
	}
	master.problems = append(master.problems, problems...)
	master.isDangerous = slices.ContainsFunc(problems, func(p users.Problem) bool { return p.Kind == users.Withheld })
	if c == nil {
		return nil
	}
	master.isSaved, master.history = false, users.History{}
	return g.commit(ctx, m, c)
}

// commit commits a command of the master process, with the origin of its command rules.
func (g *Group) commit(ctx context.Context, m *raftfsm.Master, c *raftlogv1.SetRedisUsers) error {
	master := g.instances[m.Address]
	c.CommandRules = master.process.CommandRules(m, c, func() bool { return g.allList(master.listed.Users) })
	return g.env.Log.Commit(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_SetRedisUsers{SetRedisUsers: c}})
}

// allList reports whether every instance has listed the given users in this round.
func (g *Group) allList(list redisacl.Users) bool {
	for _, in := range g.instances {
		if in.err != nil || !users.Preview(in.listed.Users, list).IsEmpty() {
			return false
		}
	}
	return true
}

// updateCommandRules records the release of the source, and that changed command rules have reached every instance.
func (g *Group) updateCommandRules(ctx context.Context) {
	m := g.master()
	if m == nil || m.RedisUsers == nil || g.instances[m.Address] == nil {
		return
	}
	isDelivered := len(g.problems) == 0
	for _, in := range g.instances {
		isDelivered = isDelivered && in.err == nil && in.received == m.RedisUsers.Version &&
			!in.process.MayKeepCommands(m)
	}
	if c := g.instances[m.Address].process.UpdateCommandRules(m, isDelivered); c != nil {
		_ = g.commit(ctx, m, c) // The next round tries again.
	}
}

// replicationLogins returns the logins of the instances that have been read in this round. An instance that
// fails now is omitted, because it must not delay a revocation. It is an error if no login could be read.
func (g *Group) replicationLogins(ctx context.Context, m *raftfsm.Master) (logins []users.ReplicationLogin, err error) {
	g.forEach(m, func(in *instance) error {
		ctx, cancel := g.env.Scheduler.WithTimeout(ctx, in.timeout())
		defer cancel()
		in.login, in.loginErr = in.conn.ReplicationLogin(ctx)
		return nil
	})
	for _, recorded := range m.Instances {
		if in := g.instances[recorded.Addr]; in.err == nil && in.loginErr == nil {
			logins = append(logins, users.ReplicationLogin{Instance: in.addr, Login: in.login})
		}
	}
	if len(logins) == 0 {
		return nil, g.instances[m.Address].loginErr
	}
	return logins, nil
}

// Failure returns why the last round has not brought the master's changes to the instance at a, or nil.
func (g *Group) Failure(a raftfsm.Addr) error {
	m := g.master()
	if m == nil {
		return nil
	}
	for _, addr := range []raftfsm.Addr{m.Address, a} {
		if in := g.instances[addr]; in != nil && in.err != nil {
			return fmt.Errorf("%s: %s", addr, describe(in.err))
		}
	}
	for _, p := range g.problems {
		if p.KeepsChangeFrom(m, a) {
			return fmt.Errorf("%s: %s", p.Instance, p)
		}
	}
	if reason := users.WhyNotReplicated(m, a); reason != "" {
		return errors.New(reason)
	}
	return nil
}
