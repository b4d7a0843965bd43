package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
)

// action changes one instance of a group.
type action func(in *instance, ctx context.Context) error

// fault is a kind of event. A repair must accept an instance that a later event has already repaired.
type fault struct {
	what   string
	inject []action
	// repair is nil for an event that leaves nothing to repair.
	repair *repair
	// hitsAll is true if the fault affects every instance.
	hitsAll bool
	// leavesServing is true if a master keeps serving the nodes, so that its last writes are no accepted tail.
	leavesServing bool
	// clean is true if the processes shut down in an orderly way.
	clean bool
}

type repair struct {
	what string
	do   []action
}

var (
	starts     = &repair{"starts", []action{(*instance).start}}
	boots      = &repair{"boots", []action{(*instance).reconnect, (*instance).start}}
	reconnects = &repair{"is connected again", []action{(*instance).reconnect}}
	resumes    = &repair{"resumes", []action{(*instance).thaw}}

	shutDown, kill action = (*instance).shutDown, (*instance).kill
	reset                 = []action{(*instance).partition, kill}
)

var (
	diskRollback = &fault{
		what: "crashes, and its disk is rolled back", inject: []action{kill, (*instance).rollBackDisk}, repair: starts,
	}
	powerFailure = &fault{what: "loses power with all hosts", inject: reset, repair: boots, hitsAll: true}

	networkPartition = &fault{what: "is partitioned", inject: []action{(*instance).partition}, repair: reconnects}
	// onlyNodes is the fault of an event in which only nodes stop.
	onlyNodes = &fault{repair: &repair{}}
)

var faults = []*fault{
	{what: "shuts down", inject: []action{shutDown}, repair: starts, clean: true},
	{what: "crashes", inject: []action{kill}, repair: starts},
	{what: "is reset with its host, and sends no FIN", inject: reset, repair: boots},
	{what: "crashes and loses its disk", inject: []action{kill, (*instance).wipeDisk}, repair: starts},
	diskRollback,
	{what: "shuts down for an upgrade", inject: []action{shutDown, (*instance).upgrade}, repair: starts, clean: true},
	{what: "hangs", inject: []action{(*instance).freeze}, repair: resumes},
	networkPartition,
	{
		what: "loses its replication links", inject: []action{(*instance).breakReplication}, repair: reconnects,
		leavesServing: true,
	},
	{
		what: "shuts down in a reboot of all hosts", inject: []action{shutDown}, repair: starts, hitsAll: true,
		clean: true,
	},
	powerFailure,
	{what: "turns its AOF on or off at run time", inject: []action{(*instance).toggleAOF}, leavesServing: true},
	{what: "rewrites its AOF, or saves", inject: []action{(*instance).compact}, leavesServing: true},
	{what: "is in a group with a switchover", inject: []action{(*instance).requestSwitchover}, leavesServing: true},
	{what: "receives FLUSHALL", inject: []action{(*instance).flush}, leavesServing: true},
}

// playEvents plays the events of the story, and repairs all faults.
func (g *group) playEvents(ctx context.Context) error {
	if err := g.makeDecision(ctx); err != nil {
		return err
	}
	var pending []func() error
	for i, e := range g.story.events {
		targets := g.targetsOf(e)
		if err := g.inject(ctx, e, targets); err != nil {
			return err
		}
		if e.repair != nil {
			g.pass(ctx, e.length)
			pending = append(pending, func() error { return g.repair(ctx, e, targets) })
		}
		if e.overlaps && i < len(g.story.events)-1 {
			continue
		}
		for ; len(pending) > 0; pending = pending[:len(pending)-1] {
			if err := pending[len(pending)-1](); err != nil {
				return err
			}
		}
		g.pass(ctx, e.pause)
	}
	return nil
}

func (g *group) targetsOf(e event) (targets []*instance) {
	switch {
	case e.fault == onlyNodes:
	case e.hitsAll:
		for _, i := range e.order {
			targets = append(targets, g.instances[i])
		}
	case e.target == 0:
		targets = append(targets, g.master)
	default:
		others := g.master.peers()
		targets = append(targets, others[e.target%len(others)])
	}
	return targets
}

// inject applies a fault between two readings of all instances, so that its losses are not blamed on a resync.
func (g *group) inject(ctx context.Context, e event, targets []*instance) error {
	g.inspect(ctx)
	var tasks []func() error
	if e.nodes != nil {
		tasks = append(tasks, g.prepareOutage(ctx, e.nodes))
	}
	for _, in := range targets {
		g.logf("%s %s", in.name, e.what)
		if in == g.master && !e.leavesServing {
			g.ledger.acceptTail(in.name, time.Now())
			g.switchingOver = false
		}
		tasks = append(tasks, func() error { return in.apply(ctx, e.inject) })
	}
	err := g.step(func() error { return lab.Each(tasks, func(task func() error) error { return task() }) })
	g.inspect(ctx)
	return err
}

// repair ends the fault of an event on one target after another. The nodes start before or after all targets.
func (g *group) repair(ctx context.Context, e event, targets []*instance) (err error) {
	var repairs []func() error
	for _, in := range targets {
		repairs = append(repairs, func() error { return g.repairInstance(ctx, e, in) })
	}
	if e.nodes != nil {
		position := 0
		if e.nodes.returnLast {
			position = len(repairs)
		}
		repairs = slices.Insert(repairs, position, func() error { return g.startNodes(ctx) })
	}
	for i, do := range repairs {
		if i > 0 {
			g.pass(ctx, e.pause/2)
		}
		err = errors.Join(err, do())
	}
	return err
}

func (g *group) repairInstance(ctx context.Context, e event, in *instance) error {
	g.logf("%s %s", in.name, e.repair.what)
	if !e.leavesServing {
		in.recoveredAt = time.Now()
	}
	return g.step(func() error { return in.apply(ctx, e.repair.do) })
}

func (in *instance) apply(ctx context.Context, actions []action) error {
	for _, act := range actions {
		if err := act(in, ctx); err != nil {
			return err
		}
	}
	return nil
}

func (in *instance) freeze(context.Context) error {
	if in.frozen = in.Running(); !in.frozen {
		return nil
	}
	return in.Freeze()
}

func (in *instance) thaw(context.Context) error {
	if !in.frozen {
		return nil
	}
	in.frozen = false
	return in.Thaw()
}

func (in *instance) peerHosts() (hosts []string) {
	for _, peer := range in.peers() {
		hosts = append(hosts, peer.host)
	}
	return hosts
}

// partition separates the instance from the nodes and the other instances. The application still reaches it.
func (in *instance) partition(ctx context.Context) error {
	in.partitioned, in.linksBroken = true, true
	if g := in.group; in == g.master && g.story.splitsClients && g.proxy == nil {
		in.hasOwnClient = true
	}
	return setLinks(ctx, false, in.host, append(in.peerHosts(), nodesHost))
}

func (in *instance) breakReplication(ctx context.Context) error {
	in.linksBroken = true
	return setLinks(ctx, false, in.host, in.peerHosts())
}

func (in *instance) reconnect(ctx context.Context) error {
	in.partitioned, in.linksBroken, in.hasOwnClient, in.partitionCommands = false, false, false, 0
	hosts := []string{nodesHost}
	for _, peer := range in.peers() {
		if !peer.partitioned {
			hosts = append(hosts, peer.host)
		}
	}
	return setLinks(ctx, true, in.host, hosts)
}

// The remaining actions are an operator's commands. If one is refused, the story continues.

func (in *instance) toggleAOF(ctx context.Context) error {
	if in.responds() {
		in.filesOutdated = true
		value := "yes"
		if in.client.ConfigGet(ctx, "appendonly").Val()["appendonly"] == value {
			value = "no"
		}
		in.group.logf("%v", in.client.ConfigSet(ctx, "appendonly", value))
	}
	return nil
}

func (in *instance) compact(ctx context.Context) error {
	if in.responds() {
		command := "SAVE"
		if in.client.ConfigGet(ctx, "appendonly").Val()["appendonly"] == "yes" {
			command = "BGREWRITEAOF"
		}
		in.group.logf("%v", in.client.Do(ctx, command))
	}
	return nil
}

func (in *instance) requestSwitchover(ctx context.Context) error {
	g := in.group
	result := g.monitor.clients[0].Do(ctx, "SENTINEL", "FAILOVER", g.name)
	g.logf("%v", result)
	// Shortly after a fault of the master, a failover may replace it instead.
	isHealthy := g.master.responds() && !g.master.partitioned && time.Since(g.master.recoveredAt) > acceptedTail
	if isHealthy && !isRefusal(result.Err()) {
		g.switchingOver = true
	}
	return nil
}

func (in *instance) flush(ctx context.Context) error {
	if !in.responds() {
		return nil
	}
	result := in.client.FlushAll(ctx)
	if in.group.logf("%v", result); !isRefusal(result.Err()) {
		for id := range in.contents {
			in.group.ledger.retire(id)
		}
	}
	return nil
}
