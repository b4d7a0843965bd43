package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// step is one fault or one set of switchovers. It starts with stable groups, injects the fault
// under fast writes, waits until the groups are stable again, and runs all checks.
type step struct {
	*world
	fault fault
	rand  *rand.Rand
	// node is a node chosen by the seed, and leader is the leader at the start of the step.
	node, leader *node
	// since is when the previous step began its checks. injectedAt is when this step's fault began.
	since, injectedAt time.Time

	// downNode is a node that the fault has killed or stopped, and isolatedHost is a writer host
	// that it has partitioned. Writers that depend on either need not be served until the fault
	// ends.
	downNode     *node
	isolatedHost string
	// openAt, if not zero, is a time at which a switchover must have been in progress for the fault
	// to count.
	openAt        time.Time
	hitSwitchover atomic.Bool
	// cleanup, if not nil, undoes the fault's setup once the groups are stable.
	cleanup func() error
	lost    atomic.Int64
	// lostSite is nil unless the fault has powered off a site.
	lostSite *lostSite
}

// leadIn is the number of acknowledged writes that each writer must make right before a fault.
const leadIn = 5

// execute runs the step and returns the time at which its checks began.
func (s *step) execute(ctx context.Context) (checked time.Time, err error) {
	s.node = s.nodes[s.rand.IntN(len(s.nodes))]
	if err := until(ctx, "a leader is elected", func() (err error) {
		s.leader, err = s.system.leader(ctx, s.node)
		return err
	}); err != nil {
		return checked, err
	}
	if s.fault.prepare != nil {
		if err := s.fault.prepare(ctx, s); err != nil {
			return checked, err
		}
	}
	s.busy.Store(true)
	if err := s.forEachGroup(func(g *group) error { return awaitWrites(ctx, g) }); err != nil {
		return checked, err
	}
	s.injectedAt = time.Now()
	calm := time.AfterFunc(500*time.Millisecond, func() { s.busy.Store(false) })
	defer func() { calm.Stop(); s.busy.Store(false) }()
	struck := s.fault.inject(ctx, s)
	if struck != nil && !errors.Is(struck, errMissed) {
		return checked, struck
	}
	if err := errors.Join(s.heal(ctx), s.awaitStable(ctx)); err != nil {
		return checked, err
	}
	if d, hasVerdict := s.system.(*sentineld); hasVerdict {
		if err := s.awaitServedVerdict(ctx, d); err != nil {
			return checked, err
		}
	}
	if s.cleanup != nil {
		if err := s.cleanup(); err != nil {
			return checked, err
		}
	}
	checked = time.Now()
	if err := s.forEachGroup(func(g *group) error { return s.check(ctx, g) }); err != nil {
		return checked, err
	}
	if _, hasHistory := s.system.(*sentineld); hasHistory && !s.openAt.IsZero() && !s.hitSwitchover.Load() {
		return checked, errMissed
	}
	return checked, struck
}

// awaitWrites waits until every writer of a group has made leadIn more acknowledged writes.
func awaitWrites(ctx context.Context, g *group) error {
	return lab.Each(g.writers, func(w *application) error {
		progress := w.Progress(leadIn)
		return until(ctx, w.String()+" writes", func() error { return progress(ctx) })
	})
}

func (s *step) masters() []*member {
	var out []*member
	for _, g := range s.groups {
		out = append(out, &g.master.member)
	}
	return out
}

// awaitNewMasters waits until the writers' writes are acknowledged by a server other than the
// former master.
func (s *step) awaitNewMasters(ctx context.Context) error { return s.awaitServed(ctx, isNewMaster) }

func isNewMaster(g *group, server string) bool { return server != g.master.addr }

// awaitServed calls awaitGroupServed for all groups, and reports each timeout as a violation.
func (s *step) awaitServed(ctx context.Context, wanted func(g *group, server string) bool) error {
	return s.forEachGroup(func(g *group) error {
		s.reportIfError(g, writesUnavailable, s.awaitGroupServed(ctx, g, wanted))
		return context.Cause(ctx)
	})
}

// awaitGroupServed waits until every writer of g has a new write acknowledged by a server that
// wanted accepts. It skips the writers that the fault has cut off or whose proxy is down.
func (s *step) awaitGroupServed(ctx context.Context, g *group, wanted func(g *group, server string) bool) error {
	since := time.Now()
	return until(ctx, "writes continue during the fault", func() error {
		for _, w := range g.writers {
			if w.node.app == s.isolatedHost || w.route == byProxy && w.node == s.downNode {
				continue
			}
			if err := w.checkServed(since, func(server string) bool { return wanted(g, server) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// reportIfError records err, if it is not nil, as a violation of p.
func (s *step) reportIfError(g *group, p promise, err error) {
	if err != nil {
		s.reportViolations(g, violation{p, err.Error()})
	}
}

// reportViolations counts and prints violations. It does not print the losses that are expected of
// redis-sentinel.
func (s *step) reportViolations(g *group, all ...violation) {
	for _, v := range all {
		b := &violationError{v, g, s.fault.name}
		s.tally.addViolation(b)
		if _, expected := s.system.(*redisSentinel); expected &&
			(v.promise == switchoverLost || v.promise == lossUnreported) {
			continue // The tables show these losses.
		}
		fmt.Fprintln(s.out, formatTime(time.Now()), b)
	}
}

// heal ends all faults and restarts the processes that are not running.
func (s *step) heal(ctx context.Context) error {
	err := lab.Each(s.members(), func(m *member) error {
		if m.Running() {
			_ = m.Thaw() // The process may just have exited.
		}
		return m.disk.free(ctx)
	})
	for _, n := range s.nodes {
		if code := n.ExitCode(); code >= 0 {
			err = errors.Join(err,
				fmt.Errorf("%s exited unexpectedly with status %d:\n%s", n.Name(), code, n.Log(4000)))
		}
	}
	err = errors.Join(err, s.net.Heal())
	_ = s.start(ctx) // awaitStable reports which process is not running, and why.
	return err
}

// awaitStable waits until every group is intact, all nodes report its master, and that master
// accepts the writes of all writers.
func (s *step) awaitStable(ctx context.Context) error {
	since := time.Now()
	return s.forEachGroup(func(g *group) error {
		err := until(ctx, "the group is stable", func() error {
			// If a master restarts with less data while its replica is being promoted, the group is
			// held until an operator decides. No other hold is expected.
			if d, ok := s.system.(*sentineld); ok && g.restart != nil && d.endHold(ctx, g) {
				s.tally.holds.Add(1)
			}
			s.discardQuarantined(ctx, s.nodes[0], g)
			for _, n := range s.nodes {
				if !n.Running() {
					return fmt.Errorf("%s is not running:\n%s", n.Name(), n.Log(2000))
				}
			}
			master, err := g.intactMaster(ctx)
			if err != nil {
				return errors.Join(err, lab.Each(g.servers, func(v *server) error {
					return v.recoverFromFullDisk(ctx)
				}))
			}
			if master.site != g.home {
				return fmt.Errorf("the master %s has not failed back to %s", master.addr, g.home)
			}
			for _, w := range g.writers {
				if err := w.checkServed(since, func(server string) bool { return server == master.addr }); err != nil {
					return err
				}
			}
			if err := errors.Join(g.tracker.checkAgreement(s.nodes, master.addr),
				g.checkFence(ctx, master)); err != nil {
				return err
			}
			if err := s.system.checkStable(ctx, g, master); err != nil {
				return err
			}
			g.master = master
			return nil
		})
		if ctx.Err() == nil {
			s.reportIfError(g, notStabilized, err)
		}
		return err
	})
}

// discardQuarantined counts the quarantined instances of a group and discards their data, so that
// the group can become stable.
func (s *step) discardQuarantined(ctx context.Context, at *node, g *group) {
	d, ok := s.system.(*sentineld)
	if !ok {
		return
	}
	for _, in := range d.discardQuarantined(ctx, at, g) {
		s.tally.quarantined(s.fault.name, g.guards)
		if s.fault.inSync || s.fault.planned {
			s.reportIfError(g, needlessQuarantine,
				fmt.Errorf("%s: %v", client.HostPort(in.GetAddress()), in.GetQuarantine()))
		}
	}
}

// check verifies the group's writes, attributes the losses, and checks that the writers reached the
// right servers.
func (s *step) check(ctx context.Context, g *group) error {
	writes, reads, arrivals := g.takeWrites(), g.reads.take(), g.tracker.takeArrivals()
	var found, lost, foundReads, lostReads []write
	if err := until(ctx, "all servers have the same writes", func() (err error) {
		if found, lost, err = g.verifyWrites(ctx, writes); err != nil {
			return err
		}
		foundReads, lostReads, err = g.verifyWrites(ctx, reads)
		return err
	}); err != nil {
		return err
	}
	var h history
	if err := until(ctx, "history is read", func() (err error) {
		h, err = s.system.history(ctx, g, s.since)
		return err
	}); err != nil {
		return err
	}
	for _, f := range h.failovers {
		if f.GetSwitched() {
			g.tracker.recordMaster("history", f.GetEpoch(), client.HostPort(f.GetTo()))
		}
	}
	if slices.ContainsFunc(h.failovers, func(f *sentinelv1.Failover) bool {
		return f.GetKind() == sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED && f.GetEndedAt().AsTime().After(s.openAt)
	}) {
		s.hitSwitchover.Store(true)
	}
	c := stepFacts{
		planned: s.fault.planned, keepsLostWrites: g.guards.has(keepLost),
		synchronous: g.guards.synchronous(), outsidePromise: s.fault.outsidePromise,
	}
	if g.restart != nil {
		c.restarted, c.wiped, g.restart, g.wiped = g.restart.addr, g.wiped, nil, false
	}
	var l losses
	if !c.synchronous {
		l = attributeLosses(lost, h, c)
	}
	excused, violations := judgeDurability(lost, lostReads, h, c)
	g.durability.writes.add(writes, lost, excused)
	g.durability.reads.add(reads, lostReads, excused)
	s.reportViolations(g, slices.Concat(l.violations, violations)...)
	s.reportViolations(g, g.tracker.takeViolations(arrivals, g.tracker.epochAt(s.nodes[0]))...)
	if g.home != noSite {
		o := siteOutcome{
			groupConfig: g.groupConfig, name: g.Name, found: found, lost: lost, history: h, site: s.lostSite,
			planned: s.fault.planned,
		}
		if !s.fault.lasting { // A lasting fault crashes masters whose site is up.
			s.reportViolations(g, o.violations()...)
		}
		if !o.planned {
			g.siteResults = append(g.siteResults,
				siteResult{s.fault.name, o.summary(s.injectedAt), o.predictionResult()})
		}
	}
	s.lost.Add(int64(len(lost)))
	s.tally.add(s.fault.name, g.guards, writes, l,
		[numRoutes]time.Duration{longestGap(found, bySentinel, s.injectedAt), longestGap(found, byProxy, s.injectedAt)})
	g.carryOver(ctx, found)
	g.reads.carryOver(foundReads)
	if s.checksLinearizability {
		return s.checkLinearizability(ctx, g, excused)
	}
	return nil
}
