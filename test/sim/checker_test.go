package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// invariants must be true at every moment of every run. A check returns a description of the
// violation, or "".
var invariants = []struct {
	breach string
	check  func(*harness) string
}{
	{"acknowledged changes lost", (*harness).checkAcknowledgedChanges},
	{"two masters for one epoch", (*harness).checkOneMasterPerEpoch},
	{"served states that differ from the committed log", (*harness).checkServedStates},
	{"false integrity alarms", (*harness).checkNoFalseAlarm},
	{"commands of a former leader accepted", (*harness).checkTermOrder},
	{"switchovers that lost writes", (*harness).checkSwitchoversLossless},
	{"responsive masters replaced despite having more data", (*harness).checkHealthyMasterKept},
	{"repairs that removed a healthy node or a second voter", (*harness).checkRemovals},
	{"masters overwritten after their promotion was lost", (*harness).checkForgottenMastersKept},
}

// checker holds the data that the invariants keep between checks.
type checker struct {
	// masters is the recorded master of each epoch of each group.
	masters map[groupEpoch]raftfsm.Addr
	// epochs holds the epochs that each node has had for each group, in increasing order.
	epochs map[nodeGroup][]seenEpoch
	oracle oracle
	// statuses holds the status of each running node during a check.
	statuses map[*simNode]api.NodeStatus
	// commands holds the successful REPLICAOF commands since the previous check. logged is the
	// number of entries of the Redis command log that have been read.
	commands []fakeredis.Command
	logged   int
	terms    map[raftfsm.Addr]uint64
	// steppedDown is the last REPLICAOF that pointed each instance at a master.
	steppedDown map[raftfsm.Addr]fakeredis.Command
	// reachableSince maps a master's host and a node's host to the time since which the instance
	// has continuously been the master and reachable from that node.
	reachableSince map[direction]time.Time
	// broken is the name of the first invariant that was violated.
	broken string
}

type groupEpoch struct {
	group string
	epoch uint64
}

type nodeGroup struct {
	node  *simNode
	group string
}

// seenEpoch is an epoch and the time of the first check at which a node had it.
type seenEpoch struct {
	epoch uint64
	at    time.Time
}

func newChecker() checker {
	return checker{
		masters: map[groupEpoch]raftfsm.Addr{}, epochs: map[nodeGroup][]seenEpoch{}, oracle: newOracle(),
		statuses: map[*simNode]api.NodeStatus{},
		terms:    map[raftfsm.Addr]uint64{}, steppedDown: map[raftfsm.Addr]fakeredis.Command{},
		reachableSince: map[direction]time.Time{},
	}
}

// checkInvariants checks all invariants. Only the first violation of a run is reported.
func (w *harness) checkInvariants() {
	w.t.Helper()
	c := &w.checker
	if c.broken != "" {
		return
	}
	c.commands = w.redis.LogFrom(c.logged)
	c.logged += len(c.commands)
	c.commands = slices.DeleteFunc(c.commands, func(cmd fakeredis.Command) bool { return !changesRole(cmd) })
	clear(c.statuses)
	for _, n := range w.alive() {
		c.statuses[n] = n.Status()
	}
	w.trackLosses()
	w.trackNodesAhead()
	for _, i := range invariants {
		if wrong := i.check(w); wrong != "" {
			c.broken = i.breach
			w.t.Errorf("%s: %s\n%s", i.breach, wrong, w.describe())
			return
		}
	}
}

// changesRole reports whether cmd is a successful REPLICAOF.
func changesRole(cmd fakeredis.Command) bool {
	return cmd.Err == "" && (strings.EqualFold(cmd.Args[0], "replicaof") || strings.EqualFold(cmd.Args[0], "slaveof"))
}

// isPromotion reports whether a REPLICAOF is REPLICAOF NO ONE.
func isPromotion(cmd fakeredis.Command) bool { return strings.EqualFold(cmd.Args[1], "no") }

// checkAcknowledgedChanges checks that a node has every acknowledged change once it has applied the
// revision in the response.
func (w *harness) checkAcknowledgedChanges() string {
	for _, n := range w.inHistory() {
		s := n.State()
		if o := w.commands.findLost(s); o != nil {
			return fmt.Sprintf("%v at index %d is missing a change that was acknowledged at %d: %s, %s",
				n, s.Index(), o.revision, o.kind, o.subject)
		}
	}
	return ""
}

// checkOneMasterPerEpoch checks that all nodes and their histories agree on the master of each
// epoch, and that no node's epoch decreases.
func (w *harness) checkOneMasterPerEpoch() string {
	for _, n := range w.inHistory() {
		for _, g := range w.groups {
			if m, ok := n.State().Master(g.name); ok {
				if wrong := w.checker.checkEpochs(n, m); wrong != "" {
					return fmt.Sprintf("%v, %s: %s", n, g.name, wrong)
				}
			}
		}
	}
	return ""
}

// checkEpochs checks one node's view of a master against all earlier observations, and records it.
func (c *checker) checkEpochs(n *simNode, m *raftfsm.Master) string {
	// A loading node serves no requests. After a restart, its log may be behind the leader's state
	// that it served earlier.
	key := nodeGroup{n, m.Name}
	switch had := c.epochs[key]; {
	case len(had) == 0 || m.Epoch > had[len(had)-1].epoch:
		c.epochs[key] = append(had, seenEpoch{m.Epoch, time.Now()})
	case m.Epoch < had[len(had)-1].epoch && !c.statuses[n].Loading:
		return fmt.Sprintf("epoch fell from %d to %d", had[len(had)-1].epoch, m.Epoch)
	}
	seen := func(epoch uint64, at raftfsm.Addr) string {
		if was, ok := c.masters[groupEpoch{m.Name, epoch}]; ok && was != at {
			return fmt.Sprintf("epoch %d has master %s, and had %s", epoch, at, was)
		}
		c.masters[groupEpoch{m.Name, epoch}] = at
		return ""
	}
	if wrong := seen(m.Epoch, m.Address); wrong != "" {
		return wrong
	}
	last := uint64(0)
	for _, f := range m.History {
		if f.Epoch <= last {
			return fmt.Sprintf("the history's epochs do not increase: %d after %d", f.Epoch, last)
		}
		last = f.Epoch
		if f.Switched {
			if wrong := seen(f.Epoch, f.To); wrong != "" {
				return wrong
			}
		}
	}
	return ""
}

// forgetEpochsSince allows a node to return to the epochs that it had just before a time.
func (c *checker) forgetEpochsSince(n *simNode, since time.Time) {
	for key, had := range c.epochs {
		if key.node == n {
			c.epochs[key] = slices.DeleteFunc(had, func(e seenEpoch) bool { return !e.at.Before(since) })
		}
	}
}

// checkTermOrder checks that an instance never accepts a role change from an earlier Raft term
// after one from a later term.
func (w *harness) checkTermOrder() string {
	c := &w.checker
	for _, cmd := range c.commands {
		parts := strings.Split(cmd.Client, ":")
		if len(parts) != 4 || parts[0] != "sentineld-control" {
			return fmt.Sprintf("%s: %v came over a connection named %q", cmd.Instance, cmd.Args, cmd.Client)
		}
		term, err := strconv.ParseUint(parts[2], 10, 64)
		if err != nil {
			return fmt.Sprintf("a control connection is named %q", cmd.Client)
		}
		if term < c.terms[cmd.Instance] {
			return fmt.Sprintf("%s accepted a command of term %d after term %d: %v", cmd.Instance, term,
				c.terms[cmd.Instance], cmd.Args)
		}
		c.terms[cmd.Instance] = term
	}
	return ""
}

// failoverOfPromotion returns the failover for which cmd promoted its instance. It returns nil if
// cmd is not a promotion or belongs to no failover.
func (w *harness) failoverOfPromotion(cmd fakeredis.Command) *raftfsm.Failover {
	m, ok := w.state().Owner(cmd.Instance)
	if !ok || !isPromotion(cmd) {
		return nil
	}
	for _, f := range slices.Backward(failoversOf(m)) {
		if at := cmd.At.UnixMilli(); f.To == cmd.Instance && f.BegunAtMs <= at &&
			(!f.Switched || at <= f.SwitchedAtMs) && (f.EndedAtMs == 0 || at <= f.EndedAtMs) {
			return f
		}
	}
	return nil
}

// checkSwitchoversLossless checks that a switchover promotes its candidate only after the old
// master has been demoted, and only if the candidate has all of the old master's data.
func (w *harness) checkSwitchoversLossless() string {
	c := &w.checker
	for _, cmd := range c.commands {
		if !isPromotion(cmd) {
			c.steppedDown[cmd.Instance] = cmd
		}
		f := w.failoverOfPromotion(cmd)
		if f == nil || f.Kind != raftfsm.KindPlanned {
			continue
		}
		if down := c.steppedDown[f.From]; down.At.UnixMilli() < f.BegunAtMs || down.Offset > cmd.Offset {
			return fmt.Sprintf("%s was promoted at offset %d, and the last demotion of %s is %+v", cmd.Instance,
				cmd.Offset, f.From, down)
		}
	}
	return ""
}

// checkHealthyMasterKept checks that no automatic failover replaces a healthy master with a replica
// that has less data. A master is healthy if, for twice down-after, it has been reachable from the
// promoting node and from so many nodes that the rest are not a quorum.
func (w *harness) checkHealthyMasterKept() string {
	c := &w.checker
	for _, cmd := range c.commands {
		f := w.failoverOfPromotion(cmd)
		if f == nil || f.Kind != raftfsm.KindAutomatic {
			continue
		}
		promoted, held := w.redis.Instance(cmd.Instance).State(), w.redis.Instance(f.From).State()
		answered := func(host string) bool {
			since, ok := c.reachableSince[direction{f.From.Host, host}]
			return ok && cmd.At.Sub(since) > 2*downAfter
		}
		m, _ := w.state().Owner(f.From)
		unanswered := slices.DeleteFunc(w.nodeHosts(), answered)
		if answered(cmd.Host) && len(unanswered) < m.Options.Quorum && held.Master && held.Keys > promoted.Keys+1 {
			return fmt.Sprintf("%s was promoted with %d keys, but %s had %d and responded to all nodes except %v",
				cmd.Instance, promoted.Keys, f.From, held.Keys, unanswered)
		}
	}
	for _, g := range w.groups {
		for _, in := range g.instances {
			a, master := in.Addr(), in.State().Master
			for _, n := range w.nodes {
				m, known := n.State().Master(g.name)
				if !known || m.Address != a || !master || !w.redis.Reaches(n.host, a) ||
					!w.links.isHealthy(n.host, a.Host) || n.process.isPaused() {
					delete(c.reachableSince, direction{a.Host, n.host})
				} else if c.reachableSince[direction{a.Host, n.host}].IsZero() {
					c.reachableSince[direction{a.Host, n.host}] = time.Now()
				}
			}
		}
	}
	return ""
}
