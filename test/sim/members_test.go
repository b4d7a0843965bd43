package sim

import (
	"fmt"
	"slices"
)

// spareHosts is how many hosts there are for nodes beside those of the founders.
const spareHosts = 2

// emptyNode crashes a node, and starts it at the same address with an empty directory.
func emptyNode(w *harness, at target) func() bool {
	if w.changingMembers() != "" {
		return nil
	}
	return w.succeed(at.node, at.node.host)
}

// replaceNode crashes a node for good, and starts one of the same name on a new host.
func replaceNode(w *harness, at target) func() bool {
	if w.changingMembers() != "" || w.hosts == w.size+spareHosts {
		return nil
	}
	return w.succeed(at.node, w.newHost())
}

// succeed crashes a node; mend starts one without data in its place.
func (w *harness) succeed(old *simNode, host string) (mend func() bool) {
	if old.up {
		old.crash()
	}
	n := w.newNode(old.number, host)
	n.Daemon, n.process = old.Daemon, old.process // until it is started
	w.nodes[slices.Index(w.nodes, old)] = n
	return tookEffect(n.start)
}

// addNode starts a node with a new name, and has operators remove the target once the new one votes.
func addNode(w *harness, at target) func() bool {
	if w.changingMembers() != "" || w.hosts == w.size+spareHosts {
		return nil
	}
	host := w.newHost()
	n := w.newNode(w.hosts, host)
	n.expect = 0
	w.nodes, w.leaving = append(w.nodes, n), at.node
	n.start()
	return tookEffect(func() {})
}

// votes reports whether a node has been started with its present directory, and is a voter.
func (w *harness) votes(n *simNode) bool {
	return n.done != nil && w.state().IsVoter(n.Status().RaftID)
}

// changingMembers says what is missing until the nodes are the voters, and nobody else is a member; "" for nothing. One change waits for the last, because
// a majority that has lost its data is a case for `sentineld recover`.
func (w *harness) changingMembers() string {
	if n := w.leaving; n != nil {
		if w.votes(n) {
			return fmt.Sprint(n, " is not removed")
		}
		w.nodes, w.removed, w.leaving = w.others(n), append(w.removed, n), nil
	}
	for _, n := range w.nodes {
		if !w.votes(n) {
			return fmt.Sprint(n, " does not vote")
		}
	}
	if members := w.state().Servers(); len(members) != len(w.nodes) {
		return fmt.Sprint("the members are ", members)
	}
	return ""
}
