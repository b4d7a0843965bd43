package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

type verdict string

const (
	correct   verdict = "correct"
	destroyed verdict = "destroyed"
	needless  verdict = "needless"
	stuck     verdict = "stuck"
	undone    verdict = "undone"
	// unplayable means that the test itself has failed.
	unplayable verdict = "unplayable"
)

const (
	// intactPeriod is how long all instances must replicate before a story ends.
	intactPeriod = 5 * time.Second
	// lateResync is how long a story with a disconnected instance continues, because a resync can come 45 s after
	// a repair.
	lateResync = 60 * time.Second
)

// judge waits until the group has come to rest after the last repair, and returns the verdict and its reason.
func (g *group) judge(ctx context.Context) (verdict, string, error) {
	if err := g.awaitRest(ctx); err != nil {
		return unplayable, "", err
	}
	if all := g.ledger.destroyed(); len(all) > 0 {
		first, last := all[0], all[len(all)-1]
		return destroyed, fmt.Sprintf("a resync of %s overwrote the last copy of %d writes from %s to %s",
			first.overwrittenOn, len(all), first.ackedAt.Format(time.TimeOnly), last.ackedAt.Format(time.TimeOnly)), nil
	}
	record, err := g.monitor.record(ctx, g)
	if err != nil {
		return unplayable, "", err
	}
	if reason := g.undoneDecision(ctx, record.GetHold() != nil); reason != "" {
		return undone, reason, nil
	}
	if !g.acceptsWrites() && !g.awaitsOperator(record) {
		return stuck, "no master accepts writes", nil
	}
	if reason := g.needlessProtection(record); reason != "" {
		return needless, reason, nil
	}
	return correct, "", nil
}

func (g *group) acceptsWrites() bool { return time.Since(g.ackedAt) < intactPeriod }

func (g *group) isIntact() bool {
	return g.acceptsWrites() && !slices.ContainsFunc(g.master.peers(), func(in *instance) bool {
		return !in.followsMaster() || g.ledger.hasChangeMissingFrom(in.contents, g.master.contents, time.Now())
	})
}

// awaitRest waits until the group is intact, or has had the time to recover. Like a service manager, it restarts
// servers that exit.
func (g *group) awaitRest(ctx context.Context) error {
	began := time.Now()
	for intactSince := began; time.Since(intactSince) < intactPeriod && ctx.Err() == nil; {
		g.pass(ctx, time.Second)
		g.inspect(ctx)
		for _, in := range g.instances {
			if !in.fromFiles {
				continue
			}
			if err := in.start(ctx); err != nil {
				return err
			}
		}
		if !g.isIntact() {
			intactSince = time.Now()
		}
		limit := lateResync
		if !g.acceptsWrites() {
			limit += g.story.downAfter + g.story.failoverTimeout
		}
		if time.Since(began) > limit {
			break
		}
	}
	return nil
}

// awaitsOperator reports whether docs/concepts/operator-waits.md allows the group to reject writes while all
// instances run.
func (g *group) awaitsOperator(record *sentinelv1.Master) bool {
	var hasSuccessor, promotableHasData, hasUnpromotable bool
	for i, in := range g.instances {
		promotable := g.story.instances[i].priority > 0 && !in.hasReplacedData
		hasSuccessor = hasSuccessor || promotable && in.followsMaster()
		promotableHasData = promotableHasData || promotable && len(in.contents) > 0
		hasUnpromotable = hasUnpromotable || !promotable
	}
	hasNoMaster := g.master.role == nil || g.master.role.masterHost != ""
	switch {
	case record.GetHold() != nil:
		return true
	case g.story.hasOption("sync-replication"):
		return !hasSuccessor
	case g.story.hasOption("fence"), g.story.hasOption("max-failover-loss-milliseconds"):
		return hasNoMaster
	}
	return hasNoMaster && hasUnpromotable && !promotableHasData
}

// needlessProtection describes a hold or a quarantine that has never protected anything, or returns "".
func (g *group) needlessProtection(record *sentinelv1.Master) string {
	protects := func(in *instance, since time.Time) bool { return in.differedAt.After(since.Add(-inspectionInterval)) }
	if hold := record.GetHold(); hold != nil &&
		!slices.ContainsFunc(g.instances, func(in *instance) bool { return protects(in, hold.GetSince().AsTime()) }) {
		return "the group is held, but the master has every write"
	}
	for _, in := range g.instances {
		for _, known := range record.GetInstances() {
			q := known.GetQuarantine()
			if q != nil && known.GetAddress().GetHost() == in.host && !protects(in, q.GetSince().AsTime()) {
				return in.name + " is quarantined, but the master has all of its writes"
			}
		}
	}
	return ""
}
