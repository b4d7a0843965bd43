package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRecoverUsesTheIntactPagesOfTheLog damages one page of the only voter's log, which has no snapshot.
func TestRecoverUsesTheIntactPagesOfTheLog(t *testing.T) {
	tier.Extended(t)
	l := newEmptyLab(t)
	n, err := l.stage.NewNode(launcher.NodeOptions{Binary: paths.node})
	l.must(err)
	l.Nodes = append(l.Nodes, n)
	l.must(n.Start(t.Context()))
	l.waitFormed()
	c := l.client(n.Addr(), "")
	monitor := func(name string) {
		port, err := l.stage.Port()
		l.must(err)
		l.must(c.Do(t.Context(), "SENTINEL", "MONITOR", name, "127.0.0.1", port, 1).Err())
	}
	monitor("kept")
	for i := range 60 { // These entries fill more than a page.
		l.must(c.Do(t.Context(), "SENTINEL", "SET", "kept", "failover-timeout", 20_000+i).Err())
	}
	monitor("in-the-last-page")
	l.must(n.Stop())
	intactDir := filepath.Join(t.TempDir(), "intact")
	l.must(os.Rename(dataDir(n), intactDir))
	intact, err := os.ReadFile(filepath.Join(intactDir, "raft.db"))
	l.must(err)

	for name, isDamaged := range map[string]func(id int, page []byte) bool{
		"first meta page":  func(id int, _ []byte) bool { return id == 0 },
		"second meta page": func(id int, _ []byte) bool { return id == 1 },
		"newest entries":   func(_ int, page []byte) bool { return bytes.Contains(page, []byte("in-the-last-page")) },
	} {
		damaged := slices.Clone(intact)
		for id, page := range slices.Collect(slices.Chunk(damaged, os.Getpagesize())) {
			if isDamaged(id, page) {
				clear(page)
			}
		}
		l.must(os.RemoveAll(dataDir(n)))
		l.must(os.CopyFS(dataDir(n), os.DirFS(intactDir)))
		l.must(os.WriteFile(filepath.Join(dataDir(n), "raft.db"), damaged, 0o600))
		l.recover(n, 0, "was recovered as cluster", "--force-new-cluster", "--yes")
		copies, _ := filepath.Glob(filepath.Join(dataDir(n), "set-aside-*", "raft.db"))
		if len(copies) != 1 {
			t.Fatalf("%s: got the copies %v; want one", name, copies)
		}
		if kept, err := os.ReadFile(copies[0]); !bytes.Equal(kept, damaged) {
			t.Errorf("%s: the copy differs from the damaged log (%v)", name, err)
		}
		l.must(n.Start(t.Context()))
		l.eventually(fmt.Sprintf("%s: the node has the master", name), waitLimit, func(ctx context.Context) error {
			_, err := n.Master(ctx, "kept")
			return err
		})
		l.must(n.Stop())
	}
}
