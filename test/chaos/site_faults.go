package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// These are the values of -sites.
const (
	fullSitesRun  = "full"
	shortSitesRun = "short"
)

// bootPause separates the stages of a site's boot. It is long enough for the nodes to act on each.
const bootPause = downAfter + time.Second

// minSiteDowntime is longer than outageLimit, and than the 6.1 s after which a fence rejects writes.
const minSiteDowntime = 7 * time.Second

// bootStage is a set of hosts that boot together. Servers count by their role before the fault.
type bootStage string

const (
	bootNodes    bootStage = "nodes"
	bootMasters  bootStage = "masters"
	bootReplicas bootStage = "replicas"
)

var bootOrders = [][]bootStage{
	{bootNodes, bootMasters, bootReplicas},
	{bootMasters, bootNodes, bootReplicas},
	{bootReplicas, bootNodes, bootMasters},
	{bootNodes, bootReplicas, bootMasters},
	{bootMasters, bootReplicas, bootNodes},
	{bootReplicas, bootMasters, bootNodes},
}

// siteFaults returns the faults of a run with -sites. The seed selects the boot order of a short run,
// and the hosts of a lasting link failure.
func siteFaults(o options) []fault {
	someOrder := bootOrders[o.seed%uint64(len(bootOrders))]
	if o.sites == shortSitesRun {
		return []fault{siteLoss(east, east, someOrder), linkFailure(west), linkFlap(15 * time.Second)}
	}
	flapLength, lasting := 5*time.Minute, []fault(nil)
	if o.lastingPeriod() > 0 { // The lasting faults get most of the time of the flapping link.
		someLink := lastingHostLinks[(o.seed-1)%uint64(len(lastingHostLinks))]
		flapLength, lasting = time.Minute, []fault{lastingSiteLink, someLink, lastingSlowReplica}
	}
	all := []fault{
		siteLoss(west, west, someOrder), siteLoss(east, west, someOrder),
		siteLoss(witness, east, []bootStage{bootNodes}), returnOverFlappingLink,
		linkFailure(east), linkFailure(west), linkFlap(flapLength),
	}
	for _, order := range bootOrders {
		all = append(all, siteLoss(east, east, order))
	}
	return append(all, lasting...)
}

// siteLoss returns the fault in which a site loses power, and later boots in the given order.
func siteLoss(site, leaderSite string, order []bootStage) fault {
	return fault{
		name:   fmt.Sprintf("%s lost, leader in %s, boot %v", site, leaderSite, order),
		inSync: true, losesSite: true, prepare: moveLeaderTo(leaderSite),
		inject: func(ctx context.Context, s *step) error {
			if err := errors.Join(s.loseSite(ctx, site), s.net.Heal()); err != nil {
				return err
			}
			for _, stage := range order {
				if stage != bootNodes && s.lostSite.returnedAt.IsZero() {
					s.lostSite.returnedAt = time.Now()
				}
				if err := s.boot(ctx, s.membersOfStage(site, stage)); err != nil {
					return err
				}
				wait.Sleep(ctx, bootPause)
			}
			return nil
		},
	}
}

// returnOverFlappingLink brings a lost site back while its link is never up for failbackAfter. No
// failback may begin before the link is stable.
var returnOverFlappingLink = fault{
	name: "east lost, returns over a flapping link", inSync: true, losesSite: true, prepare: moveLeaderTo(east),
	inject: func(ctx context.Context, s *step) error {
		if err := s.loseSite(ctx, east); err != nil {
			return err
		}
		if err := errors.Join(s.net.Heal(), s.boot(ctx, s.membersIn(east))); err != nil {
			return err
		}
		for range 4 {
			wait.Sleep(ctx, failbackAfter/2)
			if err := s.cutLink(ctx, 2*downAfter); err != nil {
				return err
			}
			s.lostSite.returnedAt = time.Now()
			if err := s.net.Heal(); err != nil {
				return err
			}
		}
		return nil
	},
}

// linkFailure returns the fault in which east and west reach the witness, but not each other.
func linkFailure(leaderSite string) fault {
	return fault{
		name: "link fails, leader in " + leaderSite, inSync: true, prepare: moveLeaderTo(leaderSite),
		inject: func(ctx context.Context, s *step) error {
			if err := s.cutLink(ctx, 5*downAfter); err != nil {
				return err
			}
			return s.forEachGroup(func(g *group) error {
				s.reportIfError(g, writesUnavailable, awaitServedIn(ctx, g, g.home))
				return context.Cause(ctx)
			})
		},
	}
}

// linkFlap returns the fault in which the link between east and west is down and up for random
// periods, both shorter and longer than down-after.
func linkFlap(length time.Duration) fault {
	return fault{
		name: fmt.Sprint("link flaps for ", length), inSync: true,
		inject: func(ctx context.Context, s *step) error {
			period := func() time.Duration { return time.Duration(s.rand.Int64N(int64(3 * downAfter))) }
			for time.Since(s.injectedAt) < length && ctx.Err() == nil {
				if err := errors.Join(s.cutLink(ctx, period()), s.net.Heal()); err != nil {
					return err
				}
				wait.Sleep(ctx, period())
			}
			return context.Cause(ctx)
		},
	}
}

func moveLeaderTo(site string) func(context.Context, *step) error {
	return func(ctx context.Context, s *step) error {
		s.leader = s.nodeIn(site)
		return until(ctx, "the leader is in "+site, func() error {
			_, err := s.cluster().sentinelctl(ctx, "node", "transfer-leadership", s.leader.Name())
			return err
		})
	}
}

// cutLink partitions east from west, and then waits for the given time.
func (s *step) cutLink(ctx context.Context, length time.Duration) error {
	if err := s.net.CutOff(east, west); err != nil {
		return err
	}
	err := checkUnreachable(ctx, s.nodeIn(east).app, []*member{&s.nodeIn(west).member})
	wait.Sleep(ctx, length)
	return err
}

// loseSite records the prediction for the loss of a site, and then powers the site off. It returns
// once minSiteDowntime has passed and the groups that should survive accept writes.
func (s *step) loseSite(ctx context.Context, site string) error {
	predicted, err := s.cluster().predictZoneLoss(ctx, site)
	if err != nil {
		return err
	}
	victims, survivor := s.membersIn(site), oppositeSite(site)
	others := slices.DeleteFunc(slices.Clone(allSites), func(other string) bool { return other == site })
	s.lostSite = &lostSite{name: site, predicted: predicted, cutAt: time.Now()}
	// The partition comes first, because a host without power does not reset its connections.
	if err := errors.Join(s.net.CutOff(site, others...), kill(victims...)); err != nil {
		return err
	}
	s.lostSite.deadAt = time.Now()
	if err := checkUnreachable(ctx, s.nodeIn(survivor).app, victims); err != nil {
		return err
	}
	wait.Sleep(ctx, minSiteDowntime)
	err = s.forEachGroup(func(g *group) error {
		if g.survivesLossOf(site) {
			s.reportIfError(g, writesUnavailable, awaitServedIn(ctx, g, survivor))
		}
		return context.Cause(ctx)
	})
	s.lostSite.bootAt = time.Now()
	// Each host must stay unreachable until it boots, even after the partition has healed.
	return errors.Join(err, lab.Each(victims, func(m *member) error { return s.net.Plug(m.host, false) }))
}

// membersOfStage returns the nodes or servers of a site that boot in one stage.
func (s *step) membersOfStage(site string, stage bootStage) []*member {
	stageOf := func(m *member) bootStage {
		switch {
		case slices.ContainsFunc(s.nodes, func(n *node) bool { return &n.member == m }):
			return bootNodes
		case slices.Contains(s.masters(), m):
			return bootMasters
		}
		return bootReplicas
	}
	return slices.DeleteFunc(s.membersIn(site), func(m *member) bool { return stageOf(m) != stage })
}

func (s *step) boot(ctx context.Context, members []*member) error {
	return lab.Each(members, func(m *member) error { return errors.Join(s.net.Plug(m.host, true), m.Start(ctx)) })
}

// awaitServedIn waits until every writer of g in a site has a new write acknowledged.
func awaitServedIn(ctx context.Context, g *group, site string) error {
	since := time.Now()
	return until(ctx, "writes continue in "+site, func() error {
		return lab.Each(g.writers, func(w *application) error {
			if w.node.site != site {
				return nil
			}
			return w.checkServed(since, func(string) bool { return true })
		})
	})
}
