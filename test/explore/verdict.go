package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// verdict is one way in which a story can end badly. DESIGN.md defines each.
type verdict string

const (
	unsaved    verdict = "unsaved"
	destroyed  verdict = "destroyed"
	reversed   verdict = "reversed"
	stuck      verdict = "stuck"
	needless   verdict = "needless"
	undone     verdict = "undone"
	unrestored verdict = "unrestored"
	misjudged  verdict = "misjudged"
	// unplayable means that the test itself has failed.
	unplayable verdict = "unplayable"
)

var allVerdicts = []verdict{unsaved, destroyed, reversed, stuck, needless, undone, unrestored, misjudged, unplayable}

// verdicts has the reason for each verdict of a story. It is empty if the story is correct.
type verdicts map[verdict]string

// exception is a rule that excuses what would otherwise be a verdict.
type exception string

const (
	savedInFile        exception = "overwritten, but in a file"
	shortTail          exception = "overwritten as a tail"
	lostEarlier        exception = "overwritten after an earlier loss"
	operatorWait       exception = "waits for an operator"
	restoreRefused     exception = "restore refused as documented"
	restoreMetOldFiles exception = "old files after a restore"
)

var allExceptions = []exception{savedInFile, shortTail, lostEarlier, operatorWait, restoreRefused, restoreMetOldFiles}

const (
	// intactPeriod is how long all instances must replicate before a story ends.
	intactPeriod = 5 * time.Second
	// lateResync is how long a story with a disconnected instance continues, because a resync can come 45 s after
	// a repair.
	lateResync = 60 * time.Second
)

// judgeCourse adds the verdicts on what has happened during the story. saved has the writes in lost-writes files.
func (g *group) judgeCourse(saved contents, found verdicts) {
	lost := map[verdict][]*write{}
	for _, w := range g.ledger.overwritten() {
		switch {
		case saved[w.id]:
			g.exceptions[savedInFile] = true
		case w.excuse != "":
			g.exceptions[w.excuse] = true
		case w.inPartition && !w.outlivedProcess:
			lost[unsaved] = append(lost[unsaved], w)
		default:
			lost[destroyed] = append(lost[destroyed], w)
		}
	}
	for v, all := range lost {
		first, last := all[0], all[len(all)-1]
		found[v] = fmt.Sprintf("a resync of %s overwrote the last copy of %d writes from %s to %s",
			first.overwrittenOn, len(all), first.ackedAt.Format(time.TimeOnly), last.ackedAt.Format(time.TimeOnly))
	}
	if g.reversedOn != "" {
		found[reversed] = "the cluster pointed " + g.reversedOn + " at the master, and then at the unused address"
	}
	if g.undoneBy != "" {
		found[undone] = g.undoneBy + " became the master with the data that the restore replaced"
	}
	if g.misjudgedBy != nil {
		found[misjudged] = g.misjudgedBy.Error()
	}
	if g.restoreError != nil {
		found[unrestored] = g.restoreError.Error()
	}
}

// ending is the state in which a story has come to rest.
type ending struct {
	// record is used only to find holds and quarantines. Without a reading to confirm them, they excuse nothing.
	record         *sentinelv1.Master
	hasDeletedUser bool
}

// judgeEnding waits until the group has come to rest after the last repair, and adds the verdicts on that state.
// All instances run by then, so a failover that only waits for a stopped master is never judged.
func (g *group) judgeEnding(ctx context.Context, found verdicts) error {
	if err := g.awaitRest(ctx); err != nil {
		return err
	}
	g.misjudgedBy = cmp.Or(g.misjudgedBy, g.checkRecovery(ctx))
	record, err := g.monitor.record(ctx, g)
	if err != nil {
		return err
	}
	hasDeletedUser := g.story.decision == deleteUser && g.master.hasDeletedUser(ctx)
	g.judge(ending{record, hasDeletedUser}, found)
	return nil
}

func (g *group) judge(e ending, found verdicts) {
	held := g.isHeldForAReason(e.record)
	switch {
	case g.nodesError != nil:
		found[stuck] = "the nodes have not recovered: " + g.nodesError.Error()
	case g.acceptsWrites():
	case held || g.awaitsOperator():
		g.exceptions[operatorWait] = true
	default:
		found[stuck] = "no master accepts writes"
	}
	switch {
	case !e.hasDeletedUser || !g.acceptsWrites():
	case held: // A hold suspends the replication of users.
		g.exceptions[operatorWait] = true
	default:
		found[undone] = "the deleted user is back on the master"
	}
	if reason := g.needlessProtection(e.record); reason != "" {
		found[needless] = reason
	}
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
			if err := g.step(func() error { return in.start(ctx) }); err != nil {
				return err
			}
		}
		if g.nodesError = g.checkNodes(ctx); g.nodesError != nil || !g.isIntact() {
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
func (g *group) awaitsOperator() bool {
	var hasFollower, hasProvenReplica, promotableHasData, hasUnpromotable bool
	for i, in := range g.instances {
		promotable := g.story.instances[i].priority > 0 && !in.hasReplacedData
		hasFollower = hasFollower || promotable && in.followsMaster()
		// No option rules out a replica that was in sync up to the last write, and has run ever since.
		hasProvenReplica = hasProvenReplica || promotable && g.ackedAt.Sub(in.unprovenAt) > acceptedTail
		promotableHasData = promotableHasData || promotable && len(in.contents) > 0
		hasUnpromotable = hasUnpromotable || !promotable
	}
	hasMaster := g.master.role != nil && g.master.role.masterHost == ""
	switch {
	case hasMaster:
		return g.story.hasOption("sync-replication") && !hasFollower
	case g.story.hasOption("sync-replication"), g.story.hasOption("fence"),
		g.story.hasOption("max-failover-loss-milliseconds"):
		return !hasProvenReplica
	}
	return hasUnpromotable && !promotableHasData
}

// differedSince reports whether the instance has had a change that the master was missing, at or after the given time.
func (in *instance) differedSince(t time.Time) bool {
	return in.differedAt.After(t.Add(-inspectionInterval))
}

// isHeldForAReason reports whether the group is held, and the test's own readings show that the hold has protected
// something.
func (g *group) isHeldForAReason(record *sentinelv1.Master) bool {
	hold := record.GetHold()
	return hold != nil &&
		slices.ContainsFunc(g.instances, func(in *instance) bool { return in.differedSince(hold.GetSince().AsTime()) })
}

// needlessProtection describes a hold or a quarantine that has never protected anything, or returns "".
func (g *group) needlessProtection(record *sentinelv1.Master) string {
	if record.GetHold() != nil && !g.isHeldForAReason(record) {
		return "the group is held, but the master has every write"
	}
	for _, in := range g.instances {
		for _, known := range record.GetInstances() {
			q := known.GetQuarantine()
			if q != nil && known.GetAddress().GetHost() == in.host && !in.differedSince(q.GetSince().AsTime()) {
				return in.name + " is quarantined, but the master has all of its writes"
			}
		}
	}
	return ""
}
