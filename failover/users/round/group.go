// Package round performs the rounds that replicate the ACL users of one group. All of its effects go through
// an [Env], so package replicator and the scenarios of package failover run the same code.
package round

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/users"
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
	g.problems = nil
	m := g.master()
	if m == nil {
		return
	}
	g.trackInstances(m)
	g.forEach(m, func(in *instance) error { return in.read(ctx, m) })
	if master := g.instances[m.Address]; master.err == nil {
		master.fail(g.commitChanges(ctx, m, master))
	}
	g.forEach(m, func(in *instance) error { return in.update(ctx, g.master()) })
	for _, in := range m.Instances {
		g.problems = append(g.problems, g.instances[in.Addr].finishRound()...)
	}
}

// trackInstances prepares the instances of m for a round, and forgets all others.
func (g *Group) trackInstances(m *raftfsm.Master) {
	for a, in := range g.instances {
		if m.InstanceRef(a) == nil {
			in.disconnect()
			delete(g.instances, a)
		}
	}
	for _, recorded := range m.Instances {
		if g.instances[recorded.Addr] == nil {
			g.instances[recorded.Addr] = &instance{env: g.env, addr: recorded.Addr}
		}
		in := g.instances[recorded.Addr]
		in.err, in.problems, in.isDangerous = nil, nil, false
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
	case m.IsUserSource(master.process.RunID) && len(users.Changes(m, listed)) > 0:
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
	master.isSaved = false
	return g.env.Log.Commit(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_SetRedisUsers{SetRedisUsers: c}})
}

// replicationLogins returns the logins of the instances that have been read in this round. An instance that
// fails now is omitted, because it must not delay a revocation. It is an error if no login could be read.
func (g *Group) replicationLogins(ctx context.Context, m *raftfsm.Master) (logins []users.ReplicationLogin, err error) {
	ctx, cancel := g.env.Scheduler.WithTimeout(ctx, readTimeout)
	defer cancel()
	g.forEach(m, func(in *instance) error {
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
