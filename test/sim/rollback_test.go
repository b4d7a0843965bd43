package sim

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/private"
)

// image is a copy of a node's data directory at one moment, as in a snapshot of a virtual machine.
type image struct {
	dir    string
	raftID string
	// entries is the node's [storedLog] at that moment.
	entries []*raft.Log
	// repaired is set if the files record a repair, so that the node would refuse another.
	repaired bool
}

// copyFiles copies the content of a data directory into an empty one.
func (w *harness) copyFiles(from, to string) {
	w.t.Helper()
	synctest.Wait() // No node is in the middle of a write.
	if err := errors.Join(os.CopyFS(to, os.DirFS(from)), private.Tree(to)); err != nil {
		w.t.Fatal(err)
	}
}

// takeImage copies the data directory of a node, and keeps the copy for later rollbacks.
func (w *harness) takeImage(n *simNode) *image {
	w.t.Helper()
	dir, err := os.MkdirTemp(w.dir, "image-")
	if err != nil {
		w.t.Fatal(err)
	}
	w.copyFiles(n.dir, dir)
	im := &image{dir: dir, raftID: n.Status().RaftID, entries: n.disk.log.all(), repaired: n.repaired}
	w.images[n.number] = append(w.images[n.number], im)
	return im
}

// takeImages copies the data directories of all nodes, unless one of them is not an intact voter.
func (w *harness) takeImages() {
	w.t.Helper()
	if w.membershipProblem() == "" {
		for _, n := range w.nodes {
			w.takeImage(n)
		}
	}
}

// imagesOf returns a node's images that have its current Raft ID, and those that have a former one.
func (w *harness) imagesOf(n *simNode) (current, outdated []*image) {
	for _, im := range w.images[n.number] {
		if im.raftID == n.Status().RaftID {
			current = append(current, im)
		} else {
			outdated = append(outdated, im)
		}
	}
	return current, outdated
}

// restore crashes a node, and returns a node on the same host that has the files of an image. It does
// not start that node.
func (w *harness) restore(old *simNode, im *image) *simNode {
	w.t.Helper()
	n := w.replace(old, old.host)
	w.copyFiles(im.dir, n.dir)
	n.disk.log.entries = slices.Clone(im.entries)
	n.expect, n.image, n.repaired = old.expect, im, im.repaired
	n.outdated = im.raftID != old.Status().RaftID
	w.expose(w.entriesAtRisk(old, im))
	return n
}

// tryRestore restores a node from one of the images. It returns nil if that is not possible now.
func (w *harness) tryRestore(n *simNode, images []*image, r rng) *simNode {
	w.t.Helper()
	if len(images) == 0 || w.membershipProblem() != "" {
		return nil
	}
	im := pick(r, images...)
	if w.keepsCommits && len(w.entriesAtRisk(n, im)) > 0 {
		return nil
	}
	w.logf("%v is rolled back from entry %d to entry %d of %s", n, len(n.disk.log.all())-1, len(im.entries)-1,
		im.raftID)
	return w.restore(n, im)
}

// rollBack crashes a node. When the fault ends, the node starts with an earlier copy of its files.
func rollBack(w *harness, at target) func() bool {
	current, _ := w.imagesOf(at.node)
	if n := w.tryRestore(at.node, current, at.rng); n != nil {
		return alwaysEffective(n.start)
	}
	return nil
}

// rollBackPastRepair is like rollBack, for any node that has repaired itself or was replaced since
// the copy was made. The copy thus has the Raft ID of a former member.
func rollBackPastRepair(w *harness, at target) func() bool {
	for _, old := range w.nodesLeaderFirst() {
		_, outdated := w.imagesOf(old)
		if n := w.tryRestore(old, outdated, at.rng); n != nil {
			return alwaysEffective(n.start)
		}
	}
	return nil
}

// rollBackMajority rolls a node back so that it forms a majority with the nodes that have the
// shortest logs. The other nodes crash or are partitioned until the fault ends. The fault takes effect
// if that majority elects a leader that is missing a committed entry.
func rollBackMajority(w *harness, at target) func() bool {
	if w.membershipProblem() != "" {
		return nil
	}
	nodes := w.nodesLeaderFirst()
	slices.SortStableFunc(nodes, func(a, b *simNode) int {
		return cmp.Compare(len(b.disk.log.all()), len(a.disk.log.all()))
	})
	ahead, old := nodes[:len(nodes)/2], nodes[len(nodes)/2]
	current, _ := w.imagesOf(old)
	n := w.tryRestore(old, current, at.rng)
	if n == nil {
		return nil
	}
	losses, remove := w.losses.count, pick(at.rng, crashNode, isolateNode)
	var stops []func() bool
	for _, o := range ahead {
		if stop := remove(w, target{node: o, rng: at.rng}); stop != nil {
			stops = append(stops, stop)
		}
	}
	n.start()
	return func() bool {
		for _, stop := range stops {
			stop()
		}
		return w.losses.count > losses
	}
}

// replaceNodesThatWaitForAnOperator empties the directory of each node that needs a repair because of a
// rollback, but has already repaired itself within the hour.
func (w *harness) replaceNodesThatWaitForAnOperator() {
	for _, n := range w.alive() {
		if (n.ahead || n.outdated) && n.repaired && n.Status().Integrity.RepairNeedsOperator {
			w.logf("an operator empties the directory of %v", n)
			w.replace(n, n.host).start()
		}
	}
}
