package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/test/served"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// outageFault makes every master fail its clients while the cluster has no majority, and so cannot replace it.
var outageFault = fault{name: "outage: no majority, then master fails", inject: causeOutages}

// outage makes a master fail its clients, and returns the function that ends the failure.
type outage func(ctx context.Context, master *server) (end func() error, err error)

// outages are the ways in which the masters fail. All but the first keep responding to PING.
var outages = []outage{hang, changeSetting("maxmemory", "1"), changeSetting("min-replicas-to-write", "9"), pauseWrites}

func hang(ctx context.Context, master *server) (func() error, error) {
	return master.Thaw, stop(ctx, &master.member)
}

func changeSetting(name, value string) outage {
	return func(ctx context.Context, master *server) (func() error, error) {
		old, err := master.client.ConfigGet(ctx, name).Result()
		end := func() error { return master.client.ConfigSet(ctx, name, old[name]).Err() }
		return end, errors.Join(err, master.client.ConfigSet(ctx, name, value).Err())
	}
}

func pauseWrites(ctx context.Context, master *server) (func() error, error) {
	end := func() error { return master.client.ClientUnpause(ctx).Err() }
	return end, master.client.Do(ctx, "CLIENT", "PAUSE", waitLimit.Milliseconds(), "WRITE").Err()
}

// causeOutages keeps each group failing until [world.watchOutages] has judged the remaining node's verdict.
func causeOutages(ctx context.Context, s *step) error {
	for _, n := range s.nodes {
		if n != s.node {
			if err := kill(&n.member); err != nil {
				return err
			}
		}
	}
	first := s.rand.IntN(len(outages))
	return s.forEachGroup(func(g *group) error {
		begin := outages[(first+slices.Index(s.groups, g))%len(outages)]
		if strings.HasPrefix(
			g.program.version,
			"Redis 6",
		) { // Redis 6.0 counts no errors, and cannot pause only writes.
			begin = hang
		}
		before := g.outagesJudged.Load()
		end, err := begin(ctx, g.master)
		if err != nil {
			return err
		}
		return errors.Join(until(ctx, "the outage is judged", func() error {
			if g.outagesJudged.Load() == before {
				return errNoEffect
			}
			return nil
		}), end())
	})
}

// watchOutages checks, until ctx is done, that no node calls the clients of a group served after all of its writers
// have failed for too long.
func (w *world) watchOutages(ctx context.Context, d *sentineld, g *group) {
	for activeSince := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, time.Second) {
		if w.idle.Load() {
			activeSince = time.Now()
		}
		last := g.lastAcknowledgement()
		if min(time.Since(last), time.Since(activeSince)) < served.FailingLimit {
			continue
		}
		err := served.ByNone(ctx, d.cluster.Running(), g.Name)
		if err != nil {
			// The group may have recovered just before the request. Its writers then succeed within their timeouts.
			wait.Sleep(ctx, 2*downAfter)
		}
		if err != nil && ctx.Err() == nil && g.lastAcknowledgement().Equal(last) {
			detail := fmt.Sprintf("no write has succeeded since %s, but %v", formatTime(last), err)
			w.tally.addViolation(&violationError{violation{wrongVerdict, detail}, g, "an outage"})
		}
		g.outagesJudged.Add(1)
	}
}

// lastAcknowledgement returns when any writer of the group last succeeded.
func (g *group) lastAcknowledgement() (at time.Time) {
	for _, w := range g.writers {
		if last, _ := w.Latest(); last.Acked.After(at) {
			at = last.Acked
		}
	}
	return at
}

// awaitServedVerdict waits until every node calls the clients of every group served. The groups must be stable.
func (s *step) awaitServedVerdict(ctx context.Context, d *sentineld) error {
	return s.forEachGroup(func(g *group) error {
		err := wait.Poller{Limit: served.RecoveryLimit, Interval: 200 * time.Millisecond}.Until(ctx,
			func(ctx context.Context) error { return served.ByAll(ctx, d.cluster.Nodes, g.Name) })
		if ctx.Err() == nil {
			s.reportIfError(g, wrongVerdict, err)
		}
		return context.Cause(ctx)
	})
}
