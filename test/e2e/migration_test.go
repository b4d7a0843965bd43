package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// migration is a live system that moves from Redis Sentinel to sentineld. It has groups that
// receive writes continuously, and the Sentinels that monitor them.
type migration struct {
	*testLab
	groups    []*group
	sentinels []*launcher.Sentinel
	writers   []*migratingApp
}

// newMigration starts three groups, three Sentinels that monitor them, and three nodes that do not.
func newMigration(t *testing.T) *migration {
	t.Helper()
	m := &migration{testLab: newLab(t)}
	var lines []string
	for _, o := range []struct{ name, password string }{{"guarded", "opensesame"}, {"gap", ""}, {"after", ""}} {
		s := m.newServers(o.name, groupOptions{password: o.password})
		m.groups = append(m.groups, s)
		lines = append(lines,
			fmt.Sprintf("sentinel monitor %s %s 2", s.Name, strings.Replace(s.Servers[0].At, ":", " ", 1)),
			fmt.Sprintf("sentinel down-after-milliseconds %s %d", s.Name, downAfter.Milliseconds()),
			fmt.Sprintf("sentinel failover-timeout %s 20000", s.Name))
		if o.password != "" {
			lines = append(lines, fmt.Sprintf("sentinel auth-pass %s %s", s.Name, o.password))
		}
	}
	var at []string
	for i := range 3 {
		v, err := m.stage.Sentinel(launcher.SentinelOptions{Name: fmt.Sprintf("sentinel-%d", i+1), Config: lines})
		m.must(err)
		m.must(v.Start(t.Context()))
		m.sentinels, at = append(m.sentinels, v), append(at, v.Addr())
	}
	for _, s := range m.groups {
		m.waitSentinelsKnow(s)
		m.writers = append(m.writers, s.newMigratingApp(at))
	}
	return m
}

// waitSentinelsKnow waits until every Sentinel knows the others and the replicas of a group.
func (m *migration) waitSentinelsKnow(s *group) {
	m.t.Helper()
	m.eventually("the Sentinels know "+s.Name, waitLimit, func(ctx context.Context) error {
		for _, v := range m.sentinels {
			info, err := m.client(v.Addr(), "").Info(ctx, "sentinel").Result()
			if err != nil {
				return err
			}
			if want := "name=" + s.Name + ",status=ok,address=" + s.Servers[0].At +
				",slaves=2,sentinels=3"; !strings.Contains(info, want) {
				return fmt.Errorf("%s: %s", v.Name(), info)
			}
		}
		return nil
	})
}

// ctl runs sentinelctl, and checks its exit code, that its output contains the given phrases, and
// that it prints no password.
func (m *migration) ctl(code int, says []string, args ...string) {
	m.t.Helper()
	got, stdout, stderr := execute(m.t, paths.ctl, append(args, "--endpoints="+m.Nodes[0].GRPCAddr())...)
	if got != code {
		m.t.Fatalf("sentinelctl %v: status %d, want %d\n%s%s", args, got, code, stdout, stderr)
	}
	for _, w := range says {
		if !strings.Contains(stdout+stderr, w) {
			m.t.Errorf("sentinelctl %v does not print %q:\n%s%s", args, w, stdout, stderr)
		}
	}
	if containsAny(stdout+stderr, "opensesame") {
		m.t.Errorf("sentinelctl %v shows a password", args)
	}
}

// takeOverPorts configures every node with the port of a Sentinel and reloads it. The port may
// still be in use.
func (m *migration) takeOverPorts() {
	m.t.Helper()
	for i, n := range m.Nodes {
		_, port, _ := strings.Cut(m.sentinels[i].Addr(), ":")
		text, err := os.ReadFile(n.ConfigPath())
		m.must(err)
		if !strings.HasSuffix(string(text), "\nport "+port+"\n") {
			text = fmt.Appendf(text, "\nport %s\n", port)
		}
		m.must(os.WriteFile(n.ConfigPath(), text, 0o600))
		m.must(n.Signal(syscall.SIGHUP))
	}
}

// TestLiveMigrationFromSentinelLosesNoWrite follows docs/guides/migrate-from-sentinel.md. Masters die
// while the Sentinels are in charge, during the handover, and afterwards. There must be no split-brain,
// and no write that reached every replica may be lost.
func TestLiveMigrationFromSentinelLosesNoWrite(t *testing.T) {
	m := newMigration(t)
	guarded, gap, after := m.groups[0], m.groups[1], m.groups[2]
	var from []string
	for _, v := range m.sentinels {
		from = append(from, v.Addr())
	}
	importing := []string{"import", "--from-sentinel=" + strings.Join(from, ",")}

	// The import pauses all masters, and asks for the passwords, which Sentinels do not reveal.
	m.ctl(5, []string{"create"}, append(importing, "--dry-run")...)
	m.ctl(0, []string{"created", "sentinelctl set guarded auth-pass=-"}, importing...)
	m.ctl(4, []string{"authentication failed on " + guarded.Servers[0].At, "sentinelctl set guarded auth-pass=-"},
		"resume", "guarded")
	with := filepath.Join(t.TempDir(), "with.conf")
	m.must(os.WriteFile(with, []byte("sentinel auth-pass guarded opensesame\n"), 0o600))
	importing = append(importing, "--with="+with)
	m.ctl(0, []string{"auth-pass"}, importing...)
	m.ctl(0, []string{"same"}, append(importing, "--dry-run")...)
	m.ctl(4, []string{
		"Sentinels are still monitoring guarded: 127.0.0.1:", "Sentinels are still monitoring gap: 127.0.0.1:",
		"no master was resumed",
	}, "resume", "--all")
	m.takeOverPorts()
	m.eventually("the port is in use", waitLimit, func(context.Context) error {
		for _, n := range m.Nodes {
			if !strings.Contains(n.Log(1<<20), "is in use") {
				return fmt.Errorf("%s has not logged that", n.Name())
			}
		}
		return nil
	})
	for _, s := range m.groups {
		s.waitMonitoredPaused()
	}

	// The Sentinels are in charge. They fail over, and the cluster only observes.
	m.preventSplitVote(guarded)
	m.must(guarded.Servers[0].Kill())
	chosen := m.waitSentinelFailover(guarded)
	if n, f := countEvents(guarded.events("guarded"), "+switch-master"), guarded.failovers(); n > 0 || len(f) > 0 {
		t.Errorf("the cluster acted on a paused master: %d switches, %v", n, f)
	}
	m.must(lab.Each(m.sentinels, (*launcher.Sentinel).Stop))

	// During the handover nothing fails over, but the nodes still vote.
	m.must(gap.Servers[0].Kill())
	gap.waitODown()
	m.ctl(0, []string{"guarded was resumed", "gap was resumed", "after was resumed"}, "resume", "--all")
	guarded.waitSettled(chosen)
	next := gap.waitNewMaster(gap.Servers[0])
	gap.waitSettled(next)
	m.takeOverPorts()
	m.eventually("the nodes respond on the Sentinels' ports", waitLimit, func(ctx context.Context) error {
		for _, at := range from {
			if info, err := m.client(at, "").Info(ctx).Result(); err != nil || !strings.Contains(info, "# Raft") {
				return fmt.Errorf("%s: %w", at, err)
			}
		}
		return nil
	})
	for _, w := range m.writers {
		w.waitProgress()
	}

	// Afterwards the cluster alone is in charge.
	m.must(after.Servers[0].Kill())
	last := after.waitNewMaster(after.Servers[0])
	m.writers[2].waitProgress()
	for _, w := range m.writers {
		w.stop()
	}
	for _, s := range m.groups {
		m.must(s.Servers[0].Restart(t.Context()))
	}
	for i, master := range []*server{chosen, next, last} {
		m.groups[i].waitSettled(master)
		m.writers[i].check(master)
	}
	gap.checkSwitchCount(1)
	after.checkSwitchCount(1)
	if n, f := countEvents(guarded.events("guarded"), "+switch-master"), guarded.failovers(); n != 1 || len(f) > 0 {
		t.Errorf("want one adoption of guarded; got %d switches, %v%s", n, f, formatEvents(guarded.events("guarded")))
	}
}

// waitMonitoredPaused waits until every running node has the group as paused, with all replicas
// known and in sync.
func (s *group) waitMonitoredPaused() {
	s.t.Helper()
	s.eventually(s.Name+" is monitored", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			if m.GetPause() == nil || len(m.GetInstances()) != len(s.Servers) {
				return fmt.Errorf("%s: paused %v, %d instances", n.Name(), m.GetPause(), len(m.GetInstances()))
			}
			if err := s.InSync(m, s.Servers[0]); err != nil {
				return fmt.Errorf("%s: %w", n.Name(), err)
			}
		}
		return nil
	})
}

// preventSplitVote gives all Sentinels but the first an unreachable quorum, so that they vote but never start
// a failover. On a busy machine, each could otherwise vote for itself, and wait twice failover-timeout to retry.
func (m *migration) preventSplitVote(s *group) {
	m.t.Helper()
	for _, v := range m.sentinels[1:] {
		m.must(m.client(v.Addr(), "").Do(m.t.Context(), "SENTINEL", "SET", s.Name, "quorum", len(m.sentinels)+1).Err())
	}
}

// waitSentinelFailover waits until the Sentinels report a new master and all running servers
// replicate from it. It returns that master.
func (m *migration) waitSentinelFailover(s *group) *server {
	m.t.Helper()
	var to *server
	m.eventually("the Sentinels fail "+s.Name+" over", waitLimit, func(ctx context.Context) error {
		for _, v := range m.sentinels {
			at, err := lab.LookUp(ctx, m.client(v.Addr(), ""), s.Name)
			if err != nil {
				return err
			}
			for _, x := range s.Servers {
				if x.At == at {
					to = x
				}
			}
			if to == nil || to == s.Servers[0] || to.At != at {
				return fmt.Errorf("%s reports %s", v.Name(), at)
			}
		}
		return s.Replicating(ctx, to)
	})
	return to
}
