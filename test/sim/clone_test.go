package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

const (
	// cloneRefusalLimit is how long a clone may serve lookups while all nodes are responsive.
	cloneRefusalLimit = 5 * time.Second
	// retransmitLimit is how long a connection may stay silent after a link fault has ended.
	retransmitLimit = 10 * time.Second
)

// clone is a second process with a copy of a running node's data directory, on another host.
type clone struct {
	*simNode
	original *simNode
	// askableSince is the time since which all nodes could respond to the clone.
	askableSince time.Time
	// served is set once the clone has served a lookup, and refused once it has then stopped.
	served, refused bool
}

// tear makes the copy of a data directory inconsistent.
type tear func(c *clone, r rng) error

func leaveIntact(*clone, rng) error { return nil }

// tearLog truncates the log file, or replaces it with an earlier version. Both happen if files are
// copied while the node writes them.
func tearLog(c *clone, r rng) error {
	path := filepath.Join(c.dir, logFile)
	source, isTruncated := path, true
	if earlier, _ := c.w.imagesOf(c.original); len(earlier) > 0 && r.IntN(2) == 0 {
		source, isTruncated = filepath.Join(pick(r, earlier...).dir, logFile), false
	}
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	if isTruncated {
		content = content[:r.IntN(len(content)/2)]
	}
	return os.WriteFile(path, content, 0o600)
}

// cloneNode returns a fault that runs a clone. The fault takes effect if the clone runs for long
// enough to contact the cluster.
func cloneNode(damage tear) func(*harness, target) func() bool {
	return func(w *harness, at target) func() bool {
		if w.membershipProblem() != "" || !w.isDemonstrablyRunning(at.node) {
			return nil
		}
		c, began := w.startClone(at.node, damage, at.rng), time.Now()
		return func() bool {
			if w.clone == c {
				w.stopClone()
			}
			return c.process.killTime().Sub(began) > 2*time.Second
		}
	}
}

func (w *harness) startClone(original *simNode, damage tear, r rng) *clone {
	w.t.Helper()
	n := w.newNode(original.number, fmt.Sprint("10.1.1.", len(w.created)))
	n.expect, n.logSuffix = original.expect, "-clone"
	w.copyFiles(original.dir, n.dir)
	w.clone = &clone{simNode: n, original: original, askableSince: time.Now()}
	if err := damage(w.clone, r); err != nil {
		w.t.Fatal(err)
	}
	n.start()
	return w.clone
}

func (w *harness) stopClone() {
	w.t.Helper()
	if w.clone != nil {
		w.logf("the clone of %v stops", w.clone)
		w.clone.crash()
		w.clone = nil
	}
}

// isDemonstrablyRunning reports whether every node can find out that n runs. Otherwise a clone of n
// cannot be distinguished from a node that has moved.
func (w *harness) isDemonstrablyRunning(n *simNode) bool {
	return n.running() && !n.process.isPaused() && n.disk.killPoint.Load() == nil &&
		!w.links.hadFaultWithin(n.host, retransmitLimit)
}

// superviseClone checks that the clone stops serving lookups in time, and never serves them again. It
// stops the clone if another fault has hit the original before the refusal.
func (w *harness) superviseClone() {
	w.t.Helper()
	c := w.clone
	if c == nil {
		return
	}
	if !c.refused && !w.isDemonstrablyRunning(c.original) {
		w.stopClone()
		return
	}
	if slices.ContainsFunc(w.nodes, func(n *simNode) bool { return n.impaired() || !w.isDemonstrablyRunning(n) }) {
		c.askableSince = time.Now()
	}
	master, err := w.lookup(c.simNode)
	isDue := time.Since(c.askableSince) > cloneRefusalLimit
	switch {
	case err != nil && !c.refused && (c.served || isDue):
		c.refused = true
		w.stats.refusedClones++
	case err == nil && (c.refused || isDue):
		w.t.Fatalf("the clone of %v returns the master %s; want no lookups after its refusal\n%s", c, master,
			w.describe())
	case err == nil:
		c.served = true
	}
}

// A clone that outlives a failover must not name the former master, and must not displace its original.
func TestCloneIsRefused(t *testing.T) {
	for name, damage := range map[string]tear{"intact": leaveIntact, "torn": tearLog} {
		for i, role := range []string{"leader", "follower"} {
			t.Run(name+" "+role, func(t *testing.T) {
				threeNodes(t, func(t *testing.T, w *harness) {
					original := w.nodesLeaderFirst()[i]
					id := original.Status().RaftID
					c := w.startClone(original, damage, newRNG(1))
					for second := range 20 {
						if second == 10 {
							w.instances[0].Crash()
						}
						w.advance(time.Second)
						w.superviseClone()
					}
					w.converge(time.Second)
					if !c.refused || !w.state().IsVoter(id) || w.masterOf(w.groups[0]) == w.instances[0] {
						t.Errorf("got refused %t; want a refusal, the same members and a failover\n%s", c.refused,
							w.describe())
					}
					w.awaitFinding("node_cloned", c.host)
				})
			})
		}
	}
}
