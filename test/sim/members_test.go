package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// spareHosts is the number of hosts available for nodes beyond the initial ones.
const spareHosts = 2

// restartNodeEmpty crashes a node. When the fault ends, the node starts at the same address with an
// empty directory.
func restartNodeEmpty(w *harness, at target) func() bool {
	if w.membershipProblem() != "" {
		return nil
	}
	return w.replaceWithEmpty(at.node, at.node.host)
}

// replaceNode crashes a node permanently. When the fault ends, a node with the same name starts on
// a new host.
func replaceNode(w *harness, at target) func() bool {
	if w.membershipProblem() != "" || w.hosts == w.size+spareHosts {
		return nil
	}
	return w.replaceWithEmpty(at.node, w.newHost())
}

// replaceWithEmpty crashes a node. The returned function starts a replacement without data on host.
func (w *harness) replaceWithEmpty(old *simNode, host string) (stop func() bool) {
	return alwaysEffective(w.replace(old, host).start)
}

// replace crashes a node, and returns its replacement without data on host. It does not start the
// replacement.
func (w *harness) replace(old *simNode, host string) *simNode {
	old.kill()
	if old.up {
		old.halt()
	}
	n := w.newNode(old.number, host)
	// These are placeholders until the node starts.
	n.daemon.Store(old.daemon.Load())
	n.process = old.process
	w.nodes[slices.Index(w.nodes, old)] = n
	return n
}

// addNode starts a node with a new name. Operators remove the target once the new node is a voter.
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

// isVoter reports whether a node has been started with its current directory and is a voter.
func (w *harness) isVoter(n *simNode) bool {
	return n.done != nil && w.state().IsVoter(n.Status().RaftID)
}

// membershipProblem returns "" if all nodes are intact voters and there are no other members, and
// otherwise describes what is pending. It also moves the leaving node to removed once that node is
// no longer a voter.
//
// Each membership fault, damage, rollback or clone waits for the previous one, because a majority that
// has lost its data needs `sentineld recover`.
func (w *harness) membershipProblem() string {
	if n := w.leaving; n != nil {
		if w.isVoter(n) {
			return fmt.Sprint(n, " is not removed")
		}
		w.nodes, w.removed, w.leaving = w.others(n), append(w.removed, n), nil
	}
	for _, n := range w.nodes {
		if !w.isVoter(n) {
			return fmt.Sprint(n, " is not a voter")
		}
		if n.mayNeedRepair() {
			return fmt.Sprint(n, " is damaged")
		}
		if n.ahead {
			return fmt.Sprint(n, " is ahead of the log")
		}
	}
	if w.clone != nil {
		return fmt.Sprint(w.clone, " has a clone")
	}
	if len(w.losses.atRisk) > 0 {
		return fmt.Sprint("only a minority has entry ", w.losses.atRisk[0].Index)
	}
	if members := w.state().Servers(); len(members) != len(w.nodes) {
		return fmt.Sprint("the members are ", members)
	}
	return ""
}

// checkRemovals checks the committed changes of the voters. Unless an operator has removed a node, a
// healthy node must stay a voter, and at most one voter may be missing.
func (w *harness) checkRemovals() string {
	o := &w.checker.oracle
	for ; o.checkedMembers+1 < o.nextIndex(); o.checkedMembers++ {
		before, after := o.states[o.checkedMembers], o.states[o.checkedMembers+1]
		if after.Voters() >= before.Voters() {
			continue
		}
		for _, v := range before.Servers() {
			if !v.Voter || after.IsVoter(v.ID) || w.commands.has(removeMember(v.ID).subject) {
				continue
			}
			if after.Voters() < w.size-1 {
				return fmt.Sprintf("entry %d removes %s, and leaves %d voters", after.Index(), v.ID, after.Voters())
			}
			for n, st := range w.checker.statuses {
				if st.RaftID == v.ID && !n.hasCauseForRepair() && !w.expectsDivergence {
					return fmt.Sprintf("entry %d removes %v, which is healthy", after.Index(), n)
				}
			}
		}
	}
	return ""
}

// A voter that was down during a change of members must vote for the new member. Its own log is too old
// to win, so the two could otherwise never elect a leader.
func TestVoterElectsAMemberThatItDoesNotKnow(t *testing.T) {
	threeNodes(t, func(_ *testing.T, w *harness) {
		leader := w.leader()
		behind, leaving := w.others(leader)[0], w.others(leader)[1]
		behind.halt()
		addNode(w, target{node: leaving})
		added := w.nodes[len(w.nodes)-1]
		w.until("the new node votes", 10*time.Second, func() bool { return w.isVoter(added) })
		w.submit(removeMember(leaving.Status().RaftID), leader)
		w.until("the old node is removed", 10*time.Second, func() bool { return w.membershipProblem() == "" })
		w.advance(time.Second)
		leader.crash()
		behind.start()
		w.until("the new node leads", 10*time.Second, func() bool { return added.Status().Role == "leader" })
	})
}

// A node without its applied index starts with an empty state, but must not ask to join as a new node.
func TestRemovedNodeStaysOutIfItsAppliedIndexIsLost(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		leader := w.leader()
		n := w.others(leader)[0]
		id := n.Status().RaftID
		n.halt()
		if _, err := flipApplied(n, newRNG(1)); err != nil {
			t.Fatal(err)
		}
		w.submit(removeMember(id), leader)
		w.until("the node is removed", 5*time.Second, func() bool { return !leader.State().IsVoter(id) })
		leader.restart() // It would otherwise keep sending the node its removal.
		w.leader()
		n.start()
		w.until("the node learns of its removal", 10*time.Second, func() bool { return n.Status().Role == "removed" })
		if members := leader.State().Servers(); len(members) != 2 {
			t.Errorf("got the members %v; want two", members)
		}
	})
}
