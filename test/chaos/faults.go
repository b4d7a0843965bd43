package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// fault is one kind of fault. It affects all groups at the same time.
type fault struct {
	name string
	// prepare, if not nil, runs before the writers speed up.
	prepare func(ctx context.Context, s *step) error
	// inject causes the fault, verifies that it took effect, and returns when the fault should end.
	inject func(ctx context.Context, s *step) error
	// planned is true if the fault does nothing to the servers except switchovers. No write may be
	// lost.
	planned bool
	// inSync is true if the fault at most crashes a master whose replicas are in sync. No instance
	// may be quarantined.
	inSync bool
	// outsidePromise is true if the fault kills all servers of a group. Synchronous mode does not
	// promise to keep writes then.
	outsidePromise bool
	// losesSite is true if the fault powers off a site.
	losesSite bool
	// lasting is true if the fault stays in place for minutes, while servers and nodes crash.
	lasting bool
}

var faults = []fault{
	{name: "kill: master", inSync: true, prepare: func(ctx context.Context, s *step) error {
		return s.setDownAfter(ctx, 10*waitLimit)
	}, inject: killMasters},
	{name: "kill: replica and node", inSync: true, inject: func(ctx context.Context, s *step) error {
		victims, which := []*member{&s.node.member}, s.rand.IntN(2)
		for _, g := range s.groups {
			victims = append(victims, &g.replicas()[which].member)
		}
		s.downNode = s.node
		return errors.Join(kill(victims...), s.awaitServed(ctx, func(*group, string) bool { return true }))
	}},
	{name: "kill: master, then leader", inSync: true, inject: func(ctx context.Context, s *step) error {
		err := kill(s.masters()...)
		s.sleepIntoFailover(ctx)
		s.downNode = s.leader
		return errors.Join(err, kill(&s.leader.member), s.awaitNewMasters(ctx))
	}},
	{name: "kill: leader in a switchover", inject: killInSwitchover, planned: true},
	{name: "kill: all nodes", inSync: true, inject: func(ctx context.Context, s *step) error {
		err := lab.Each(s.nodes, func(n *node) error { return kill(&n.member) })
		wait.Sleep(ctx, time.Second)
		return err
	}},
	{name: "kill: host of master and node", inject: func(ctx context.Context, s *step) error {
		// A host without power sends nothing, not even a reset for its closed ports.
		victims := append(s.masters(), &s.node.member)
		s.downNode = s.node
		err := s.net.Part(hostsOf(victims), s.hostsExcept(hostsOf(victims)))
		return errors.Join(err, kill(victims...), checkUnreachable(ctx, s.node.app, victims), s.awaitNewMasters(ctx))
	}},
	{name: "stop: master", inject: func(ctx context.Context, s *step) error {
		return errors.Join(stop(ctx, s.masters()...), s.awaitNewMasters(ctx))
	}},
	{name: "stop: leader, after master's kill", inSync: true, inject: func(ctx context.Context, s *step) error {
		err := kill(s.masters()...)
		s.sleepIntoFailover(ctx)
		s.downNode = s.leader
		return errors.Join(err, stop(ctx, &s.leader.member), s.awaitNewMasters(ctx))
	}},
	{name: "partition: master and writers", inject: func(ctx context.Context, s *step) error {
		s.isolatedHost = s.node.app
		return s.partitionMasters(ctx, s.node.app)
	}},
	{name: "partition: master, leader and writers", inject: func(ctx context.Context, s *step) error {
		s.isolatedHost = s.leader.app
		return s.partitionMasters(ctx, s.leader.app, s.leader.host)
	}},
	{name: "partition: master from nodes", inject: func(ctx context.Context, s *step) error {
		err := s.net.Part(hostsOf(s.masters()), []string{s.nodes[0].host, s.nodes[1].host, s.nodes[2].host})
		return errors.Join(err, checkUnreachable(ctx, s.node.host, s.masters()), s.awaitNewMasters(ctx))
	}},
	{name: "partition: replicas, then master's kill", prepare: prepareRestart, inject: killAheadOfReplicas},
	{name: "full disk: all nodes, then master's kill", inSync: true, inject: func(ctx context.Context, s *step) error {
		err := lab.Each(s.nodes, func(n *node) error { return n.disk.fill(ctx) })
		return errors.Join(err, kill(s.masters()...), s.awaitNewMasters(ctx))
	}},
	{name: "full disk: master", inject: fillMasters},
	{name: "restart: master, with its disk", prepare: prepareRestart, inject: func(ctx context.Context, s *step) error {
		return s.forEachGroup(func(g *group) error { return restart(ctx, g, false) })
	}},
	{name: "restart: master, empty", prepare: prepareRestart, inject: func(ctx context.Context, s *step) error {
		return s.forEachGroup(func(g *group) error { return restart(ctx, g, true) })
	}},
}

// killMasters kills the masters and waits for the failovers. Groups with crash-after-milliseconds
// have a down-after longer than any wait, so only crash detection can trigger their failover.
func killMasters(ctx context.Context, s *step) error {
	if err := kill(s.masters()...); err != nil {
		return err
	}
	err := s.forEachGroup(func(g *group) error {
		p := writesUnavailable
		if g.guards.has(crashAfter) {
			p = crashIgnored
		}
		s.reportIfError(g, p, s.awaitGroupServed(ctx, g, isNewMaster))
		return context.Cause(ctx)
	})
	return errors.Join(err, s.setDownAfter(ctx, downAfter))
}

// setDownAfter sets down-after-milliseconds of the groups with crash-after-milliseconds.
func (s *step) setDownAfter(ctx context.Context, d time.Duration) error {
	return s.forEachGroup(func(g *group) error {
		if !g.guards.has(crashAfter) {
			return nil
		}
		return until(ctx, "down-after is set", func() error {
			return s.node.client.Do(ctx, "SENTINEL", "SET", g.Name, "down-after-milliseconds", d.Milliseconds()).Err()
		})
	})
}

// sleepIntoFailover sleeps for a random time, after which some groups are likely to be in the
// middle of a failover.
func (s *step) sleepIntoFailover(ctx context.Context) {
	wait.Sleep(ctx, time.Duration(s.rand.Int64N(int64(downAfter+downAfter/4))))
}

// partitionMasters partitions the masters and the given hosts from all other hosts. It waits until the
// masters have been replaced and the old masters with a fence reject writes.
func (s *step) partitionMasters(ctx context.Context, with ...string) error {
	side := append(hostsOf(s.masters()), with...)
	others := s.hostsExcept(side)
	if err := errors.Join(s.net.Part(side, others), checkUnreachable(ctx, others[0], s.masters()),
		s.awaitNewMasters(ctx)); err != nil {
		return err
	}
	return s.forEachGroup(func(g *group) error {
		if g.guards.has(fence) {
			s.reportIfError(g, unfenced, until(ctx, "the partitioned master rejects writes", func() error {
				if err := g.master.client.Set(ctx, "probe", value, 0).Err(); !redis.HasErrorPrefix(err, "NOREPLICAS") {
					return errors.Join(errors.New("the reply is not NOREPLICAS"), err)
				}
				return nil
			}))
		}
		return nil
	})
}

// killInSwitchover requests a switchover of every group, and kills the leader as soon as one has
// begun.
func killInSwitchover(ctx context.Context, s *step) error {
	begun := make(chan error, len(s.groups))
	for _, g := range s.groups {
		go func() { begun <- s.system.switchover(ctx, s.leader, g) }()
	}
	delay := time.Duration(s.rand.Int64N(int64(20 * time.Millisecond)))
	var killed time.Time
	for range s.groups {
		if err := <-begun; err == nil && killed.IsZero() {
			wait.Sleep(ctx, delay)
			killed, s.downNode = time.Now(), s.leader
			if err := kill(&s.leader.member); err != nil {
				return err
			}
		}
	}
	if killed.IsZero() {
		return errMissed
	}
	s.openAt = killed
	return s.awaitServed(ctx, func(*group, string) bool { return true })
}

// killAheadOfReplicas breaks replication for at least 2 s and then kills the masters. They stay
// down for twice down-after, and until the groups that no guard protects have been failed over. A
// group with max-failover-loss-milliseconds must still have its old master at that point.
func killAheadOfReplicas(ctx context.Context, s *step) error {
	err := s.forEachGroup(func(g *group) error {
		replicas := g.replicas()
		if err := s.net.Refuse(g.master.host, false, replicas[0].host, replicas[1].host); err != nil {
			return err
		}
		return lab.Each(replicas, func(r *server) error {
			return until(ctx, "the replica loses its link", func() error {
				info, err := r.replication(ctx)
				if err == nil && info["master_link_status"] == "up" && info["master_host"] == g.master.host {
					return errNoEffect
				}
				return err
			})
		})
	})
	if err != nil {
		return err
	}
	wait.Sleep(ctx, 2*time.Second)
	// The guard relies on the nodes' latest probes, which may be delayed on a busy machine.
	if err := s.forEachGroup(func(g *group) error {
		if !g.guards.has(maxLoss) {
			return nil
		}
		return until(ctx, "explain reports that no replica may take over", func() error {
			return s.system.(*sentineld).checkFailoverBlocked(ctx, g)
		})
	}); err != nil {
		return err
	}
	if err := errors.Join(kill(s.masters()...), s.forEachGroup(func(g *group) error {
		return s.net.Admit(g.master.host)
	})); err != nil {
		return err
	}
	wait.Sleep(ctx, 2*downAfter)
	_ = s.forEachGroup(func(g *group) error {
		// The fence may have dropped both replicas, and so may the in-sync set.
		if !g.guards.has(maxLoss) && !g.guards.has(fence) && !g.guards.synchronous() {
			s.reportIfError(g, writesUnavailable, s.awaitGroupServed(ctx, g, isNewMaster))
		}
		return nil
	})
	return s.forEachGroup(func(g *group) error {
		moved := g.tracker.checkAgreement(s.nodes, g.master.addr)
		if g.guards.has(maxLoss) {
			s.reportIfError(g, lossLimitExceeded, moved)
		}
		if moved == nil && g.losesByRestart(false) {
			g.restart = g.master
		}
		return context.Cause(ctx)
	})
}

// fillMasters fills the masters' disks and waits until the masters are replaced. Their append-only
// files are rewritten afterwards, because Redis 7.0 and Valkey 8.1 can leave a file that they
// cannot start from. The other masters save an RDB file. Until a save succeeds, they would reject
// writes after a promotion, so this fault would continue into later steps.
func fillMasters(ctx context.Context, s *step) error {
	var damaged, unsaved []*server
	for _, g := range s.groups {
		if g.appendOnly {
			damaged = append(damaged, g.master)
		} else {
			unsaved = append(unsaved, g.master)
		}
	}
	s.cleanup = func() error {
		return errors.Join(
			lab.Each(damaged, func(v *server) error { return v.rewriteAOF(ctx) }),
			lab.Each(unsaved, func(v *server) error {
				return until(ctx, "the RDB file is written", func() error { return v.client.Save(ctx).Err() })
			}),
		)
	}
	return errors.Join(s.forEachGroup(func(g *group) error { return fillMaster(ctx, g) }), s.awaitNewMasters(ctx),
		s.awaitParkedMasters(ctx))
}

// awaitParkedMasters waits, with the disks still full, until the former masters are replicas of the unused address.
func (s *step) awaitParkedMasters(ctx context.Context) error {
	if _, ours := s.system.(*sentineld); !ours {
		return nil
	}
	return s.forEachGroup(func(g *group) error {
		s.reportIfError(g, noProgress, until(ctx, "the former master is parked", func() error {
			info, err := g.master.client.InfoMap(ctx, "replication").Result()
			if info["Replication"]["master_port"] == "1" {
				return nil
			}
			return errors.Join(err, fmt.Errorf("%s reports %v", g.master.addr, info["Replication"]))
		}))
		return context.Cause(ctx)
	})
}

// fillMaster fills a master's disk and waits until the master rejects writes or exits.
func fillMaster(ctx context.Context, g *group) error {
	m := g.master
	if err := m.disk.fill(ctx); err != nil {
		return err
	}
	return until(ctx, "the master finds its disk full", func() error {
		// The last page of a file still has some room, and an RDB file is written only
		// occasionally.
		if !m.Running() || redis.HasErrorPrefix(m.client.Set(ctx, "probe", make([]byte, 8<<10), 0).Err(), "MISCONF") ||
			redis.HasErrorPrefix(m.client.Ping(ctx).Err(), "MISCONF") {
			return nil
		}
		if !g.appendOnly {
			m.client.BgSave(ctx)
		}
		return errNoEffect
	})
}

// prepareRestart makes the masters without an append-only file write an RDB file, as at a save
// point. It also sets repl-diskless-sync-delay, which is otherwise 0 here, to Redis's default for
// this step. That delay is the time that restart-guard has to act.
func prepareRestart(ctx context.Context, s *step) error {
	var masters []*server
	for _, g := range s.groups {
		masters = append(masters, g.master)
	}
	s.cleanup = func() error { return lab.Each(masters, func(m *server) error { return setSyncDelay(ctx, m, "0") }) }
	return s.forEachGroup(func(g *group) error {
		if err := setSyncDelay(ctx, g.master, "5"); err != nil || g.appendOnly {
			return err
		}
		return until(ctx, "the RDB file is written", func() error { return g.master.client.Save(ctx).Err() })
	})
}

// restart kills a master and starts it again immediately, as a service manager does. If empty is
// true, the master's disk is wiped in between.
func restart(ctx context.Context, g *group, empty bool) error {
	m := g.master
	if err := kill(&m.member); err != nil {
		return err
	}
	if empty {
		if err := m.disk.wipe(); err != nil {
			return err
		}
	}
	if g.losesByRestart(empty) {
		g.restart, g.wiped = m, empty
	}
	return m.Start(ctx)
}

func setSyncDelay(ctx context.Context, s *server, seconds string) error {
	return s.configure(ctx, "repl-diskless-sync-delay", seconds)
}

// configure sets an option and saves it, so that it survives a restart.
func (s *server) configure(ctx context.Context, option, setting string) error {
	return until(ctx, option+" is set", func() error {
		return errors.Join(s.client.ConfigSet(ctx, option, setting).Err(), s.client.ConfigRewrite(ctx).Err())
	})
}

// selectFaults returns the faults of the run's mode whose names contain the text of -only.
func selectFaults(o options) ([]fault, error) {
	all := slices.Clone(faults)
	if o.sites != "" {
		all = siteFaults(o)
	} else if o.sync {
		all = append(all, syncFaults...)
	}
	if o.sites == "" && !o.redisSentinel {
		all = append(all, outageFault)
	}
	if o.sites == "" && o.lastingPeriod() > 0 {
		all = append(all, lastingFaults...)
	}
	some := slices.DeleteFunc(all, func(f fault) bool { return !strings.Contains(f.name, o.only) })
	if len(some) == 0 {
		return nil, fmt.Errorf("no fault has %q in its name", o.only)
	}
	return some, nil
}
