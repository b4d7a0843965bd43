package sim

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// metaPages is the number of pages at the start of a log file that lead to all others.
const metaPages = 2

// damageLive returns a fault that damages the files of a node while it runs. If the node has not
// read the damaged part when the fault ends, it is restarted, which makes it check all files. Later
// storage faults could otherwise leave a majority without intact data.
func damageLive(change bitFlip) func(*harness, target) func() bool {
	return func(w *harness, at target) func() bool {
		n := at.node
		if w.membershipProblem() != "" || !n.running() || n.repaired {
			return nil
		}
		id, process := n.Status().RaftID, n.process
		if !w.damageRunning(n, change, at.rng) {
			return nil
		}
		n.mayHideDamage = true
		return func() bool {
			n.mayHideDamage = false
			switch st := n.Status(); {
			case !n.running() || n.process != process:
			case st.RaftID != id || st.Integrity.IsDamaged():
				w.stats.foundLive++
			default:
				n.restart()
			}
			return true
		}
	}
}

// damageRunning changes the files of a running node, and reports whether it had such files.
func (w *harness) damageRunning(n *simNode, change bitFlip, r rng) bool {
	w.t.Helper()
	synctest.Wait() // The node is not in the middle of a write.
	what, err := change(n, r)
	if err != nil {
		w.t.Fatalf("damage %v: %v", n, err)
	}
	if what != "" {
		n.damaged = true
		w.logf("damaged on %v: %s", n, what)
	}
	return what != ""
}

// damageLiveSnapshot damages the snapshot of a running node. If the cluster can tolerate two nodes
// without data, another node loses its data too, so that the leader has to send its snapshot.
func damageLiveSnapshot(w *harness, at target) func() bool {
	if len(at.node.snapshotFiles()) == 0 {
		return nil
	}
	stop := damageLive(flipSnapshot)(w, at)
	if stop != nil && w.size >= 5 {
		other := pick(at.rng, w.others(at.node)...)
		w.replace(other, other.host).start()
	}
	return stop
}

// overwriteLogPages fills all data pages of the log file, or a few random pages, with zeros or with
// random bytes.
func overwriteLogPages(n *simNode, r rng) (string, error) {
	info, err := os.Stat(filepath.Join(n.dir, logFile))
	if err != nil {
		return "", err
	}
	pages := int(info.Size()) / os.Getpagesize()
	first, count := metaPages, pages-metaPages
	if r.IntN(3) > 0 {
		first = r.IntN(pages)
		count = min(1+r.IntN(8), pages-first)
	}
	return n.overwritePages(first, count, pick(r, zeros, func() byte { return byte(r.Uint32()) }))
}

func zeros() byte { return 0 }

// overwritePages changes the log file in place, so that the node's memory map shows the change.
func (n *simNode) overwritePages(first, count int, next func() byte) (string, error) {
	f, err := os.OpenFile(filepath.Join(n.dir, logFile), os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	content := make([]byte, count*os.Getpagesize())
	for i := range content {
		content[i] = next()
	}
	_, err = f.WriteAt(content, int64(first*os.Getpagesize()))
	return fmt.Sprintf("%d pages of the log from page %d, with %.4x...", count, first, content),
		errors.Join(err, f.Close())
}

func TestNodeRepairsALogThatIsDamagedWhileItRuns(t *testing.T) {
	tier.Extended(t)
	for name, first := range map[string]int{"data pages": metaPages, "all pages": 0} {
		for i, role := range []string{"leader", "follower"} {
			t.Run(name+" of the "+role, func(t *testing.T) {
				threeNodes(t, func(_ *testing.T, w *harness) {
					n := w.nodesLeaderFirst()[i]
					id := n.Status().RaftID
					w.damageRunning(n, func(n *simNode, _ rng) (string, error) {
						info, err := os.Stat(filepath.Join(n.dir, logFile))
						if err != nil {
							return "", err
						}
						return n.overwritePages(first, int(info.Size())/os.Getpagesize()-first, zeros)
					}, newRNG(1))
					w.instances[0].Crash()
					w.awaitNewMaster(w.groups[0], w.instances[0], 0, 10*time.Second)
					w.awaitRepair(n, id, 20*time.Second)
					w.converge(10 * time.Second)
				})
			})
		}
	}
}

// The leader finds the damage when it sends its snapshot to a node that has lost its data. If it
// stopped, only one of three nodes would be left.
func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	tier.LongOnly(t)
	flip := func(file string) func(*simNode) error {
		return func(n *simNode) error {
			_, err := flipInFile(newRNG(1), n.glob(snapshotsDir, "*", file)[0])
			return err
		}
	}
	for name, damage := range map[string]func(*simNode) error{
		"state":             flip("state.bin"),
		"metadata":          flip("meta.json"),
		"deleted directory": func(n *simNode) error { return os.RemoveAll(filepath.Join(n.dir, snapshotsDir)) },
	} {
		t.Run(name, func(t *testing.T) {
			threeNodes(t, func(t *testing.T, w *harness) {
				w.fillLog(entriesForCompaction)
				w.advanceCoarsely(snapshotDelay)
				leader := w.leader()
				id, follower := leader.Status().RaftID, w.others(leader)[0]
				// The leader is not marked as damaged, so the invariants forbid its repair.
				if err := damage(leader); err != nil {
					t.Fatal(err)
				}
				formerID := follower.Status().RaftID
				follower = w.replace(follower, follower.host)
				follower.start()
				w.awaitRepair(follower, formerID, time.Minute)

				leader.restart()
				w.awaitRepair(leader, "", 20*time.Second)
				if got := leader.Status().RaftID; got != id {
					t.Errorf("the former leader has the Raft ID %s after a restart; want %s", got, id)
				}
				w.converge(10 * time.Second)
			})
		})
	}
}

// The leader finds the damage when it sends its log to a node that has lost its data. It may stop only after that
// node is a voter again.
func TestLeaderWithDamagedOldEntriesKeepsTheMajority(t *testing.T) {
	tier.Extended(t)
	// Raft neither caches the first of so many entries, nor takes a snapshot yet.
	const entries = 700
	threeNodes(t, func(t *testing.T, w *harness) {
		w.fillLog(entries)
		leader := w.leader()
		id, follower := leader.Status().RaftID, w.others(leader)[0]
		w.damageRunning(leader, func(n *simNode, _ rng) (string, error) {
			content, err := os.ReadFile(filepath.Join(n.dir, logFile))
			if err != nil {
				return "", err
			}
			// Only the founding entry has the cluster ID. The file may have stale copies of its page.
			var what string
			for page, data := range slices.Collect(slices.Chunk(content, os.Getpagesize())) {
				if err == nil && bytes.Contains(data, []byte(n.State().Cluster().ID)) {
					what, err = n.overwritePages(page, 1, zeros)
				}
			}
			return what, err
		}, newRNG(1))
		formerID := follower.Status().RaftID
		follower = w.replace(follower, follower.host)
		follower.start()
		w.awaitRepair(follower, formerID, time.Minute)
		w.awaitRepair(leader, id, time.Minute)
		if set := leader.Status().Integrity.SetAside; set == "" {
			t.Error("the former leader has not set its damaged log aside")
		}
		w.converge(10 * time.Second)
	})
}
