package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/served"
)

// checkOutage asks the nodes for their verdict if the application has been failing for too long. It returns an error
// if one of them calls the application served. The caller must confirm that the next write fails too, because the
// group may have recovered in the meantime.
func (g *group) checkOutage(ctx context.Context) error {
	m := g.monitor
	if m.cluster == nil || time.Since(g.ackedAt) < served.FailingLimit || time.Since(g.askedAt) < inspectionInterval {
		return nil
	}
	if g.proxy != nil && !m.cluster.Nodes[0].Running() {
		return nil // The application cannot use the proxies of the other nodes.
	}
	g.askedAt, g.outageJudged = time.Now(), true
	return served.ByNone(ctx, m.cluster.Running(), g.name)
}

// checkRecovery lets the application write until every node calls it served. It returns an error if the application
// has succeeded for too long before that. All faults must have ended.
func (g *group) checkRecovery(ctx context.Context) error {
	if g.monitor.cluster == nil || g.nodesError != nil {
		return nil
	}
	for began := time.Now(); g.mustCountAsServed() && ctx.Err() == nil; g.pass(ctx, inspectionInterval) {
		err := served.ByAll(ctx, g.monitor.cluster.Nodes, g.name)
		if err == nil {
			g.recoveryJudged = true
			return nil
		}
		if time.Since(began) > served.RecoveryLimit {
			return fmt.Errorf("the application has succeeded for %v, but %w", served.RecoveryLimit, err)
		}
	}
	return nil
}

// mustCountAsServed reports whether the application succeeds, and the group has no second master. The test's own
// connection would be a client of that master.
func (g *group) mustCountAsServed() bool {
	isMaster := func(in *instance) bool { return in.role != nil && in.role.masterHost == "" }
	return g.acceptsWrites() && !slices.ContainsFunc(g.master.peers(), isMaster)
}
