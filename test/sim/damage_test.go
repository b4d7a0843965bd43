package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
)

// These are the names in a data directory, and the buckets and keys in its log file.
const (
	logFile      = "raft.db"
	appliedFile  = "applied"
	snapshotsDir = "snapshots"

	logBucket    = "logs"
	stableBucket = "conf"
	termKey      = "CurrentTerm"
	voteKeys     = "LastVote" // the prefix of the keys of the vote's term and candidate
)

// bitFlip damages the files of a node, usually in one bit, and describes the damage. It returns "" if
// the node has no such data.
type bitFlip func(n *simNode, r rng) (string, error)

// damage returns a fault that flips a bit that a node can only fix by joining again. Like a
// membership fault, it waits for the previous one. A node repairs itself only once an hour.
func damage(flip bitFlip) func(*harness, target) func() bool {
	return func(w *harness, at target) func() bool {
		n := at.node
		if w.membershipProblem() != "" || !n.running() || n.repaired {
			return nil
		}
		flipped := w.stopAndFlip(at, flip)
		n.damaged = n.damaged || flipped
		return func() bool {
			w.revive(n)
			return flipped
		}
	}
}

func damageSnapshot(w *harness, at target) func() bool {
	if len(at.node.snapshotFiles()) == 0 {
		return nil
	}
	return damage(flipSnapshot)(w, at)
}

// damageApplied does not count as damage to the node, because losing the applied index needs no
// repair.
func damageApplied(w *harness, at target) func() bool {
	if !at.node.running() {
		return nil
	}
	flipped := w.stopAndFlip(at, flipApplied)
	return func() bool {
		w.revive(at.node)
		return flipped
	}
}

// stopAndFlip stops or crashes a node, and reports whether a bit was then flipped.
func (w *harness) stopAndFlip(at target, flip bitFlip) bool {
	w.t.Helper()
	if at.rng.IntN(2) == 0 || at.node.impaired() {
		at.node.kill()
	}
	at.node.halt()
	bit, err := flip(at.node, at.rng)
	if err != nil {
		w.t.Fatalf("flip a bit of %v: %v", at.node, err)
	}
	if bit != "" {
		w.logf("flipped on %v: %s", at.node, bit)
	}
	return bit != ""
}

// mayNeedRepair reports whether a damaged node has yet to show that it is intact. Some flipped bits
// are harmless, and the node then serves requests as usual.
func (n *simNode) mayNeedRepair() bool {
	if !n.damaged {
		return false
	}
	st := n.Status()
	return n.mayHideDamage || !n.running() || st.Loading || st.Integrity.DamagedFile != ""
}

// flipLogEntry prefers the last entries, because the others may be covered by a snapshot.
func flipLogEntry(n *simNode, r rng) (string, error) {
	return flipInBucket(n, r, logBucket, func(keys []string) []string {
		return pick(r, keys, keys[max(0, len(keys)-10):])
	})
}

// flipStable returns a bitFlip for the keys of the stable store that start with prefix.
func flipStable(prefix string) bitFlip {
	return func(n *simNode, r rng) (string, error) {
		return flipInBucket(n, r, stableBucket, func(keys []string) []string {
			return slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, prefix) })
		})
	}
}

func flipSnapshot(n *simNode, r rng) (string, error) {
	return flipInFile(r, pick(r, n.snapshotFiles()...))
}

func flipApplied(n *simNode, r rng) (string, error) {
	n.disk.applied.markSynced() // A power failure must not undo the damage.
	return flipInFile(r, filepath.Join(n.dir, appliedFile))
}

// snapshotFiles returns the paths of the state and metadata of the node's finished snapshots.
func (n *simNode) snapshotFiles() []string {
	return slices.DeleteFunc(n.glob(snapshotsDir, "*", "*"), func(path string) bool {
		return strings.HasSuffix(filepath.Dir(path), ".tmp")
	})
}

func flipInFile(r rng, path string) (string, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) { // The node was stopped during its repair.
		return "", nil
	}
	if err != nil || len(content) == 0 {
		return "", err
	}
	bit := flipBit(r, content)
	return bit + " of " + path, os.WriteFile(path, content, 0o600)
}

// flipInBucket flips a bit in the raw value of one of the keys that eligible returns.
func flipInBucket(n *simNode, r rng, bucket string, eligible func(keys []string) []string) (bit string, err error) {
	db, err := bbolt.Open(filepath.Join(n.dir, logFile), 0o600,
		&bbolt.Options{Timeout: time.Second, NoFreelistSync: true})
	if err != nil {
		return "", err
	}
	defer func() { _ = db.Close() }()
	err = db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte(bucket))
		var keys []string
		c := b.Cursor()
		for key, value := c.First(); key != nil; key, value = c.Next() {
			if len(value) > 0 {
				keys = append(keys, string(key))
			}
		}
		if keys = eligible(keys); len(keys) == 0 {
			return nil
		}
		key := []byte(pick(r, keys...))
		value := slices.Clone(b.Get(key))
		bit = fmt.Sprintf("%s of key %q in bucket %s", flipBit(r, value), key, bucket)
		return b.Put(key, value)
	})
	return bit, err
}

// flipBit flips a random bit of b, and describes its position.
func flipBit(r rng, b []byte) string {
	at, bit := r.IntN(len(b)), r.IntN(8)
	b[at] ^= 1 << bit
	return fmt.Sprintf("bit %d of byte %d", bit, at)
}
