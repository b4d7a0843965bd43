package sim

import (
	"fmt"
	"slices"
)

// spareHosts is how many hosts there are for nodes beside those of the founders.
const spareHosts = 2

// restartNodeEmpty crashes a node, and starts it at the same address with an empty directory.
func restartNodeEmpty(w *harness, at target) func() bool {
	if w.membershipProblem() != "" {
		return nil
	}
	return w.replaceWithEmpty(at.node, at.node.host)
}

// replaceNode crashes a node for good, and starts one of the same name on a new host.
func replaceNode(w *harness, at target) func() bool {
	if w.membershipProblem() != "" || w.hosts == w.size+spareHosts {
		return nil
	}
	return w.replaceWithEmpty(at.node, w.newHost())
}

// replaceWithEmpty crashes a node; mend starts one without data in its place.
func (w *harness) replaceWithEmpty(old *simNode, host string) (stop func() bool) {
	if old.up {
		old.crash()
	}
	n := w.newNode(old.number, host)
	n.Daemon, n.process = old.Daemon, old.process // until it is started
	w.nodes[slices.Index(w.nodes, old)] = n
	return alwaysEffective(n.start)
}

// addNode starts a node with a new name, and has operators remove the target once the new one votes.
func addNode(w *harness, at target) func() bool {
	if w.membershipProblem() != "" || w.hosts == w.size+spareHosts {
		return nil
	}
	host := w.newHost()
	n := w.newNode(w.hosts, host)
	n.expect = 0
	w.nodes, w.leaving = append(w.nodes, n), at.node
	n.start()
	return alwaysEffective(func() {})
}

// isVoter reports whether a node has been started with its present directory, and is a voter.
func (w *harness) isVoter(n *simNode) bool {
	return n.done != nil && w.state().IsVoter(n.Status().RaftID)
}

// membershipProblem says what is missing until the nodes are the voters, and nobody else is a member; "" for nothing. One change waits for the last, because
// a majority that has lost its data is a case for `sentineld recover`.
func (w *harness) membershipProblem() string {
	if n := w.leaving; n != nil {
		if w.isVoter(n) {
			return fmt.Sprint(n, " is not removed")
		}
		w.nodes, w.removed, w.leaving = w.others(n), append(w.removed, n), nil
	}
	for _, n := range w.nodes {
		if !w.isVoter(n) {
			return fmt.Sprint(n, " does not vote")
		}
	}
	if members := w.state().Servers(); len(members) != len(w.nodes) {
		return fmt.Sprint("the members are ", members)
	}
	return ""
}
