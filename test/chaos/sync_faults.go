package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// syncFaults are the faults that are added for the groups in synchronous mode.
var syncFaults = []fault{
	{name: "stale proxy: frozen, replica crashes", inject: staleProxy{frozen: true, change: crashes}.inject},
	{name: "stale proxy: frozen, replica hangs", inject: staleProxy{frozen: true, change: hangs}.inject},
	{name: "stale proxy: frozen, replica rejoins", inject: staleProxy{frozen: true, change: rejoins}.inject},
	{name: "stale proxy: partitioned, replica crashes", inject: staleProxy{change: crashes}.inject},
	{name: "stale proxy: partitioned, replica hangs", inject: staleProxy{change: hangs}.inject},
	{name: "stale proxy: partitioned, replica rejoins", inject: staleProxy{change: rejoins}.inject},
	{name: idleFaultName, prepare: suspendPings, inject: partitionIdleMasters},
	{name: "restart: master, empty, no leader", inject: restartWithoutLeader},
	{name: "no promise: all servers restart", outsidePromise: true, inject: restartAllServers},
}

// setChange is the event that makes a replica leave or join the in-sync set.
type setChange int

const (
	// crashes kills a member.
	crashes setChange = iota
	// hangs freezes a member. It resumes on the old master's side of the partition, and acknowledges
	// that master's writes again.
	hangs
	// rejoins restarts a replica that had left the set. The other replica, which is the only member
	// of the old set, stays on the old master's side of the partition.
	rejoins
)

// staleProxy is a fault in which the in-sync set changes while one node cannot learn of it. That
// node and its clients are then partitioned together with the master, so that its proxy still has
// the old set during the failover. The asynchronous groups get the same fault, for comparison.
type staleProxy struct {
	// frozen is true if the node is frozen during the change. Otherwise it is partitioned from the
	// other nodes, and still reaches all servers.
	frozen bool
	change setChange
}

func (f staleProxy) inject(ctx context.Context, s *step) error {
	which := s.rand.IntN(2)
	side := []string{s.node.host, s.node.app}
	resuming := []*member{&s.node.member}
	var changing []*member
	for _, g := range s.groups {
		replicas := g.replicas()
		changing, side = append(changing, &replicas[which].member), append(side, g.master.host)
		switch f.change {
		case hangs:
			side, resuming = append(side, replicas[which].host), append(resuming, &replicas[which].member)
		case rejoins:
			side = append(side, replicas[1-which].host)
		case crashes:
		}
	}
	if err := f.changeSet(ctx, s, changing); err != nil {
		return err
	}
	s.downNode, s.isolatedHost = s.node, s.node.app
	if err := errors.Join(s.net.Part(side, s.hostsExcept(side)), lab.Each(resuming, (*member).Thaw),
		checkUnreachable(ctx, s.otherNodes()[0].host, []*member{&s.node.member})); err != nil {
		return err
	}
	_ = s.forEachGroup(func(g *group) error {
		s.reportIfError(g, writesUnavailable, s.awaitFailover(ctx, g))
		return nil
	})
	wait.Sleep(ctx, time.Second) // The clients of the stale proxy get more time to try.
	return context.Cause(ctx)
}

// changeSet isolates the step's node, and then makes the replicas leave or join their in-sync sets.
func (f staleProxy) changeSet(ctx context.Context, s *step, replicas []*member) error {
	switch f.change {
	case crashes:
		return errors.Join(f.isolate(ctx, s), kill(replicas...), s.awaitMembers(ctx, s.otherNodes()[0], 1))
	case hangs:
		return errors.Join(f.isolate(ctx, s), stop(ctx, replicas...), s.awaitMembers(ctx, s.otherNodes()[0], 1))
	default:
		return f.rejoin(ctx, s, replicas)
	}
}

// rejoin kills the replicas, isolates the step's node once it knows the smaller sets, and restarts
// the replicas.
func (f staleProxy) rejoin(ctx context.Context, s *step, replicas []*member) error {
	if err := errors.Join(kill(replicas...), s.awaitMembers(ctx, s.node, 1), f.isolate(ctx, s)); err != nil {
		return err
	}
	if err := errors.Join(s.start(ctx), s.awaitMembers(ctx, s.otherNodes()[0], 2)); err != nil {
		return err
	}
	// The asynchronous groups also need a replica that can take over.
	return s.forEachGroup(func(g *group) error {
		return until(ctx, "the replica rejoins", func() error {
			if _, err := g.Intact(ctx); err != nil {
				return err
			}
			m, err := s.system.(*sentineld).master(ctx, s.otherNodes()[0], g)
			if err != nil {
				return err
			}
			for _, r := range g.replicas() {
				if g.Server(r.addr).In(m).GetSyncedReplId() != g.Server(g.master.addr).In(m).GetReplId() {
					return fmt.Errorf("%s is not known to be in sync", r.addr)
				}
			}
			return nil
		})
	})
}

// isolate keeps the step's node from learning of any further change.
func (f staleProxy) isolate(ctx context.Context, s *step) error {
	if f.frozen {
		return stop(ctx, &s.node.member)
	}
	others := s.otherNodes()
	return errors.Join(s.net.CutOff(s.node.host, others[0].host, others[1].host),
		checkUnreachable(ctx, others[0].host, []*member{&s.node.member}))
}

// otherNodes returns all nodes except the step's node.
func (s *step) otherNodes() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == s.node })
}

func (s *step) syncGroups() []*group {
	return slices.DeleteFunc(slices.Clone(s.groups), func(g *group) bool { return !g.guards.synchronous() })
}

// awaitMembers waits until a node reports that every in-sync set has want members.
func (s *step) awaitMembers(ctx context.Context, at *node, want int) error {
	return forEach(s.syncGroups(), func(g *group) error {
		return until(ctx, "the in-sync set changes", func() error {
			m, err := s.system.(*sentineld).master(ctx, at, g)
			if err != nil {
				return err
			}
			return checkMembers(m.GetSyncSet(), want)
		})
	})
}

// awaitFailover waits for the failover of a group that has only one reachable server left. In
// strict mode, that server cannot acknowledge writes, so only its promotion is awaited.
func (s *step) awaitFailover(ctx context.Context, g *group) error {
	if g.guards != syncStrict {
		return s.awaitGroupServed(ctx, g, isNewMaster)
	}
	return s.awaitPromotion(ctx, g)
}

// awaitPromotion waits until a node other than the step's node reports a new master.
func (s *step) awaitPromotion(ctx context.Context, g *group) error {
	return until(ctx, "a replica is promoted", func() error {
		m, err := s.system.(*sentineld).master(ctx, s.otherNodes()[0], g)
		if err == nil && client.HostPort(m.GetAddress()) == g.master.addr {
			return fmt.Errorf("%s is still the master", g.master.addr)
		}
		return err
	})
}

// restartAllServers kills all servers of the synchronous groups at the same time, as a power loss
// does. They restart from their disks when the fault ends.
func restartAllServers(_ context.Context, s *step) error {
	var victims []*member
	for _, g := range s.syncGroups() {
		for _, v := range g.servers {
			victims = append(victims, &v.member)
		}
	}
	return kill(victims...)
}

// restartWithoutLeader kills all nodes, and restarts the masters of the synchronous groups without
// their data. The nodes stay down until the empty masters have received two requests for a resync.
func restartWithoutLeader(ctx context.Context, s *step) error {
	if err := lab.Each(s.nodes, func(n *node) error { return kill(&n.member) }); err != nil {
		return err
	}
	return forEach(s.syncGroups(), func(g *group) error {
		if err := restart(ctx, g, true); err != nil {
			return err
		}
		return until(ctx, "the replicas request a resync", func() error {
			stats, err := g.Server(g.master.addr).Info(ctx, "commandstats", "cmdstat_psync")
			if err == nil && strings.HasPrefix(stats, "calls=1,") {
				return errNoEffect
			}
			return err
		})
	})
}
