package apply

import (
	"context"
	"slices"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// applyZones updates the zones that a file names, and returns the finished changes, which have no
// request left to send. In a dry run, it adjusts the changes in masters to the planned map. An error
// means that nothing was changed.
func (a *Applier) applyZones(
	ctx context.Context,
	wanted config.ZoneMap,
	masters []*applyplan.Change,
	stored map[string]*sentinelv1.Master,
	dryRun bool,
) ([]*applyplan.Change, error) {
	if len(wanted) == 0 && !slices.ContainsFunc(masters, (*applyplan.Change).SetsHomeZone) {
		return nil, nil
	}
	present, err := a.Cluster.CurrentZones(ctx)
	if err != nil {
		return nil, err
	}
	zones := applyplan.NewZones(wanted, present.GetZones())
	if err := zones.Check(masters); err != nil {
		return nil, refuseFile(err)
	}
	if err := zones.CheckStoredHomeZones(masters, stored); err != nil {
		return nil, refuseFile(err)
	}
	pending := slices.DeleteFunc(
		slices.Clone(zones.Changes),
		func(c *applyplan.Change) bool { return c.Request == nil },
	)
	switch {
	case len(pending) == 0:
	case !a.validateZones(ctx, zones, pending, dryRun):
	case dryRun:
		for _, c := range masters {
			zones.AdjustDryRun(c)
		}
	default:
		a.releasePatterns(ctx, zones, pending)
		a.attemptAll(ctx, a.send, pending, false)
	}
	for _, c := range pending {
		c.Request = nil
	}
	return zones.Changes, nil
}

// validateZones reports whether the cluster accepts all pending changes. If it refuses one, the others
// are skipped, because a partial map could put instances into the wrong zone.
func (a *Applier) validateZones(
	ctx context.Context,
	zones *applyplan.Zones,
	pending []*applyplan.Change,
	dryRun bool,
) bool {
	for _, c := range pending {
		if _, err := a.sendRequest(ctx, c, zones.ValidationRequest(c), true); err != nil {
			for _, other := range pending {
				skip(other, err, "the zone map is not changed if a zone fails")
			}
			c.Error = a.Console.Describe(err)
			return false
		}
		// The real request repeats the warnings, and they are wrong for a pattern that only moves.
		if !dryRun || zones.ReleaseRequest(c) != nil {
			c.Notes = c.Notes[:0]
		}
	}
	return true
}

// releasePatterns removes patterns from their current zones before other zones get theirs, because the
// cluster refuses a pattern that is taken or exceeds the limit.
func (a *Applier) releasePatterns(ctx context.Context, zones *applyplan.Zones, pending []*applyplan.Change) {
	for _, c := range pending {
		release := zones.ReleaseRequest(c)
		if release == nil {
			continue
		}
		if _, err := a.call(ctx, release, false); err != nil {
			c.Err, c.Error = err, a.Console.Describe(err)
			continue
		}
		c.Done = true
	}
}
