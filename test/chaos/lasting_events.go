package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// progressLimit is the time within which a group must work again after an event that needs no
	// change of roles.
	progressLimit = 15 * time.Second
	// roleChangeLimit applies after a master's crash and a server's restart. It allows for a resync, and
	// for the waits that failover-timeout limits.
	roleChangeLimit = 30 * time.Second
	// handoverInterval is the shortest time between two handovers of the leadership by one node.
	handoverInterval = 30 * time.Second
	// eventPause separates two events. The nodes need it to record that a replica is in sync again.
	eventPause = 4 * time.Second
)

// event is a short fault that occurs while a lasting fault is in place. It checks the progress of
// all groups after each change that it makes.
type event func(l *lastingStep, ctx context.Context) error

var events = []event{
	(*lastingStep).transferLeadership, (*lastingStep).crashReplicas, (*lastingStep).crashMasters,
	(*lastingStep).crashLeader,
}

// playEvents plays all events in order, and then in random order until the lasting period has passed.
func (l *lastingStep) playEvents(ctx context.Context) error {
	if err := l.awaitProgress(ctx, progressLimit, "the fault begins"); err != nil {
		return err
	}
	round := slices.Clone(events)
	for first := true; ; first = false {
		for _, play := range round {
			if !first && time.Since(l.injectedAt) >= l.lastingPeriod {
				return nil
			}
			wait.Sleep(ctx, eventPause)
			if err := l.awaitProgress(ctx, progressLimit, ""); err != nil {
				return err
			}
			if err := play(l, ctx); err != nil {
				return err
			}
		}
		l.rand.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
	}
}

// transferLeadership moves the leadership to the affected node, or away from it.
func (l *lastingStep) transferLeadership(ctx context.Context) error {
	from := l.leader
	candidates := slices.DeleteFunc(append([]*node{l.affectedNode}, l.nodes...), func(n *node) bool {
		return n == from || n.site == witness || !l.brokenLinks.connected(&from.member, &n.member)
	})
	if err := until(ctx, "the leadership moves", func() error {
		// The cluster may move the leadership too, even right after the transfer.
		if leader, err := l.system.leader(ctx, nil); err != nil || leader != from {
			return err
		}
		return l.cluster().transferLeadership(ctx, from, candidates[0])
	}); err != nil {
		return err
	}
	return l.awaitProgress(ctx, progressLimit, fmt.Sprintf("%s hands over to %s", from.Name(), candidates[0].Name()))
}

// crashLeader kills the leader and restarts it immediately, because the other nodes may not be a
// connected majority.
func (l *lastingStep) crashLeader(ctx context.Context) error {
	if err := errors.Join(kill(&l.leader.member), l.leader.Start(ctx)); err != nil {
		return err
	}
	return l.awaitProgress(ctx, progressLimit, l.leader.Name()+" crashes and restarts")
}

// crashReplicas crashes one connected replica of each group. In synchronous mode, that is a member
// of the in-sync set unless the lasting fault keeps it out.
func (l *lastingStep) crashReplicas(ctx context.Context) error {
	choice := l.rand.Int()
	return l.crashServers(ctx, "replicas", progressLimit, func(s groupState) (*server, error) {
		replicas := s.connectedReplicas()
		if len(replicas) == 0 {
			return nil, nil
		}
		return replicas[choice%len(replicas)], nil
	})
}

// crashMasters crashes the master of each group that must be able to fail over.
func (l *lastingStep) crashMasters(ctx context.Context) error {
	return l.crashServers(ctx, "masters", roleChangeLimit, func(s groupState) (*server, error) {
		if ok, err := l.awaitSuccessor(ctx, s); !ok {
			return nil, err
		}
		return s.master(), nil
	})
}

// crashServers kills the server that choose returns for each group, and restarts the servers once
// all groups work without them, which they must within limit. choose returns nil to skip a group.
func (l *lastingStep) crashServers(
	ctx context.Context, role string, limit time.Duration, choose func(groupState) (*server, error),
) error {
	var (
		mu      sync.Mutex
		victims []*member
	)
	if err := l.forEachGroup(func(g *group) error {
		victim, err := choose(*l.states[g])
		if victim != nil {
			mu.Lock()
			defer mu.Unlock()
			victims = append(victims, &victim.member)
		}
		return err
	}); err != nil {
		return err
	}
	if len(victims) == 0 {
		return fmt.Errorf("%w: none of the %s could be crashed", errNoEffect, role)
	}
	if err := kill(victims...); err != nil {
		return err
	}
	if err := l.awaitProgress(ctx, limit, fmt.Sprintf("%d %s crash", len(victims), role)); err != nil {
		return err
	}
	if err := lab.Each(victims, func(m *member) error { return m.Start(ctx) }); err != nil {
		return err
	}
	return l.awaitProgress(ctx, roleChangeLimit, fmt.Sprintf("%d %s restart", len(victims), role))
}

// awaitSuccessor reports whether a replica must take over if the master crashes. In synchronous mode,
// that replica must be a member, and must become one if the leader reaches both servers.
func (l *lastingStep) awaitSuccessor(ctx context.Context, s groupState) (found bool, err error) {
	successors := slices.DeleteFunc(s.successors(), func(r *server) bool { return l.isSlow(s.group, r) })
	if len(successors) == 0 || !s.guards.synchronous() {
		return len(successors) > 0, nil
	}
	err = progressPoller.Until(ctx, func(ctx context.Context) error {
		leader, err := l.system.leader(ctx, nil)
		if err != nil {
			return err
		}
		m, err := l.cluster().master(ctx, leader, s.group)
		if err != nil {
			return err
		}
		s.leader = leader
		found = slices.ContainsFunc(successors, func(r *server) bool { return isMember(m.GetSyncSet(), r) })
		if !found && s.leaderReaches(s.master()) && slices.ContainsFunc(successors, s.leaderReaches) {
			return fmt.Errorf("no healthy replica becomes a member of the in-sync set %v", m.GetSyncSet())
		}
		return nil
	})
	return found, l.reportNoProgress(ctx, s.group, err)
}

func isMember(set *sentinelv1.SyncSet, s *server) bool {
	return slices.ContainsFunc(set.GetReplicas(), func(r *sentinelv1.SyncReplica) bool {
		return !r.GetJoining() && r.GetAddress().GetHost() == s.host
	})
}

var progressPoller = wait.Poller{Limit: progressLimit, Interval: 250 * time.Millisecond}

// awaitProgress waits until every group works, and then records the groups' states and the leader.
// It prints the change that it follows, unless that is empty.
func (l *lastingStep) awaitProgress(ctx context.Context, limit time.Duration, change string) error {
	since := time.Now()
	if l.needsHandovers {
		limit += handoverInterval
	}
	err := l.forEachGroup(func(g *group) error {
		return l.reportNoProgress(ctx, g, progressPoller.Within(limit).Until(ctx, func(ctx context.Context) error {
			return l.checkProgress(ctx, g, since)
		}))
	})
	if err != nil {
		fmt.Fprintf(l.out, "%s   %s: no progress\n", formatTime(since), cmp.Or(change, "nothing changes"))
		return err
	}
	l.leader = l.states[l.groups[0]].leader
	if change != "" {
		var waits []string
		for _, g := range l.groups {
			if l.states[g].waitsForSecondCopy() {
				waits = append(waits, "; "+g.Name+" is strict without a second copy")
			}
		}
		fmt.Fprintf(l.out, "%s   %-40s %5.1f s, %s leads%s\n", formatTime(since), change,
			time.Since(since).Seconds(), l.leader.Name(), strings.Join(waits, ""))
	}
	return nil
}

// checkProgress reads the state of a group, and returns an error unless the group works and has
// acknowledged writes that were sent after since.
func (l *lastingStep) checkProgress(ctx context.Context, g *group, since time.Time) error {
	leader, err := l.system.leader(ctx, nil)
	if err != nil {
		return err
	}
	s, err := readGroupState(ctx, g, leader, l.brokenLinks)
	if err != nil {
		return err
	}
	*l.states[g] = s
	if err := s.checkRoles(); err != nil {
		// A quarantine waits for an operator, who would not discard data while the group has no master.
		if s.master() != nil && time.Since(since) > progressLimit {
			l.discardQuarantined(ctx, leader, g)
		}
		return fmt.Errorf("%w; %s", err, s)
	}
	for _, w := range s.writersToServe() {
		if err := w.checkServed(since, func(server string) bool { return server == s.master().addr }); err != nil {
			return fmt.Errorf("%w; %s", err, s)
		}
	}
	return nil
}

// reportNoProgress records err as a violation, unless it is nil or the run was interrupted. It returns
// an error if the step must stop.
func (l *lastingStep) reportNoProgress(ctx context.Context, g *group, err error) error {
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	l.reportIfError(g, noProgress, err)
	return errors.New(string(noProgress))
}
