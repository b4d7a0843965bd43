package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestLogFollowsItsPathWithoutASignal rotates a node's log as a logrotate rule for Redis Sentinel does.
func TestLogFollowsItsPathWithoutASignal(t *testing.T) {
	tier.Extended(t)
	l := newEmptyLab(t)
	log := filepath.Join(t.TempDir(), "log")
	n, err := l.stage.NewNode(launcher.NodeOptions{Binary: paths.node, Config: []string{"logfile " + log}})
	l.must(err)
	l.Nodes = append(l.Nodes, n)
	l.must(n.Start(t.Context()))
	l.waitFormed()
	l.must(os.Rename(log, log+".1"))
	l.must(os.WriteFile(log, nil, 0o600))
	port, err := l.stage.Port()
	l.must(err)
	l.must(l.client(n.Addr(), "").Do(t.Context(), "SENTINEL", "MONITOR", "after-rotation", "127.0.0.1", port, 1).Err())
	l.eventually("the new file has the event", waitLimit, func(context.Context) error {
		text, err := os.ReadFile(log)
		if err == nil && !strings.Contains(string(text), "after-rotation") {
			err = fmt.Errorf("it contains %q", text)
		}
		return err
	})
}
