package e2e

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestPodStopAndReadyHooks runs the hooks of the chart's Redis pods without Kubernetes. The stop hook of
// a master without a replica gives up. A new pod finds the master and then takes over from it.
func TestPodStopAndReadyHooks(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.emptyGroup("pods")
	first := s.add(launcher.RedisOptions{Name: "pod-0", Host: "127.0.0.2"})
	s.monitor(l.Nodes[0], groupOptions{})
	tools := t.TempDir()
	l.ctl(l.Nodes[0], 0, "pod", "init", tools)
	step := func(name string, v *server, want int) func(context.Context) error {
		return func(context.Context) error {
			host, port, _ := net.SplitHostPort(v.At)
			code, stdout, stderr := execute(t, "env", "POD_HOST="+host, filepath.Join(tools, "sentinelctl"),
				"--endpoints", l.Nodes[0].GRPCAddr(), "pod", name, s.Name, port)
			if code != want {
				return fmt.Errorf("pod %s: exit %d, want %d: %s%s", name, code, want, stdout, stderr)
			}
			return nil
		}
	}
	l.eventually("a master without a replica gives up", waitLimit, step("stop", first, 4))

	second := s.add(launcher.RedisOptions{Name: "pod-1", ReplicaOf: "127.0.0.1:1"})
	l.eventually("a new pod is not ready", waitLimit, step("ready", second, 5))
	l.eventually("the new pod gets in sync", waitLimit, step("ready", second, 0))
	s.waitSettled(first)
	l.eventually("the master switches over", waitLimit, step("stop", first, 0))
	s.waitSettled(second)
	l.must(step("ready", second, 0)(t.Context()))
}
