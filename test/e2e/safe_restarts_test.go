package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// startSafeGroup starts a new group without persistence as docs/guides/safe-restarts.md describes.
func (l *testLab) startSafeGroup(name string) *group {
	l.t.Helper()
	s := l.emptyGroup(name)
	for n := range 3 {
		v, err := s.Add(launcher.RedisOptions{Name: fmt.Sprint(name, "-", n)})
		l.must(err)
		l.must(os.WriteFile(includedFile(v), []byte("replicaof 127.0.0.1 1\n"), 0o600))
		s.editRedisConf(v, func(text string) string { return includeLine(v) + text })
		l.must(v.Start(l.t.Context()))
	}
	master := s.Servers[0]
	l.start("monitor", s.Name, "127.0.0.1", fmt.Sprint(master.Port()), "2",
		"--replica", s.Servers[1].Addr(), "--replica", s.Servers[2].Addr(),
		"--set", fmt.Sprint("down-after-milliseconds=", time.Minute.Milliseconds()),
		"--set", "crash-after-milliseconds=0",
	).expectExit(0, "read-only until the cluster has promoted it")
	s.waitSettled(master)
	return s
}

// newSafeGroup is [testLab.startSafeGroup] with a proxy on every node.
func (l *testLab) newSafeGroup() *syncGroup {
	l.t.Helper()
	s := &syncGroup{group: l.startSafeGroup("m")}
	for _, n := range l.Nodes {
		p := l.newProxyClient()
		l.reloadWith(n, "proxy m "+p.port())
		p.waitRoutesTo(s.Servers[0])
		s.proxies = append(s.proxies, p)
	}
	return s
}

func includedFile(v *server) string { return filepath.Join(v.Dir(), "safe-restart.conf") }

func includeLine(v *server) string { return "include " + includedFile(v) + "\n" }

func (s *group) editRedisConf(v *server, edit func(text string) string) {
	s.t.Helper()
	path := filepath.Join(v.Dir(), "redis.conf")
	text, err := os.ReadFile(path)
	s.must(err)
	s.must(os.WriteFile(path, []byte(edit(string(text))), 0o600))
}

// TestSafeRestartPreservesDataWithoutMajority restarts a master without its data while no node can
// promote a replica. Its replicas request a resync immediately, which would erase all data.
func TestSafeRestartPreservesDataWithoutMajority(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"off", "on"} {
		t.Run("sync-replication "+mode, func(t *testing.T) {
			if mode == "off" {
				tier.Extended(t)
			}
			s := newLab(t).newSafeGroup()
			master, replicas := s.Servers[0], s.Servers[1:]
			s.ctl(s.Nodes[0], 0, "set", s.Name, "sync-replication", mode)
			w := s.writeThrough(s.proxies[0])
			if mode == "on" {
				s.waitMembers(replicas...)
			} else {
				w.Stop() // An asynchronous group may lose its last writes.
				s.eventually("the replicas have every write", waitLimit, func(ctx context.Context) error {
					return replicas[0].CaughtUp(ctx, master)
				})
			}

			for _, n := range s.Nodes[1:] {
				s.must(n.Kill())
			}
			s.must(master.Kill())
			refusals := s.countRefusedResyncs(replicas)
			s.restartEmpty(master)
			s.eventually("the master has refused both replicas", waitLimit, func(context.Context) error {
				for v, n := range s.countRefusedResyncs(replicas) {
					if n == refusals[v] {
						return fmt.Errorf("%s has not been refused", v.Name())
					}
				}
				return nil
			})
			if err := master.Client.Set(t.Context(), "k", "v", 0).
				Err(); !strings.HasPrefix(
				fmt.Sprint(err),
				"READONLY",
			) {
				t.Errorf("a write to the restarted master returned %v, want READONLY", err)
			}
			s.waitFirstScreen("status", "Clients of m are failing", "waits for a leader")

			for _, n := range s.Nodes[1:] {
				s.must(n.Restart(t.Context()))
			}
			next := s.waitNewMaster(master)
			s.waitSettled(next)
			s.finish(s.writeThrough(s.proxies[0]), next)
			w.Stop()
			missing, err := writer.Missing(t.Context(), next.Client, w.Acknowledged())
			if err != nil || len(missing) > 0 {
				t.Errorf("%s is missing %d of %d acknowledged writes: %v", next.Name(), len(missing), w.Count(), err)
			}
			if mode == "on" {
				s.checkGuaranteed()
			}
		})
	}
}

// countRefusedResyncs returns how often each replica has logged that its master is a disconnected replica.
func (s *group) countRefusedResyncs(replicas []*server) map[*server]int {
	s.t.Helper()
	counts := map[*server]int{}
	for _, v := range replicas {
		log, err := os.ReadFile(filepath.Join(v.Dir(), "log"))
		s.must(err)
		counts[v] = strings.Count(string(log), "NOMASTERLINK")
	}
	return counts
}

// TestDoctorRecognizesSafeRestarts follows the evidence of safe restarts through restarts of the nodes
// and of a replica, and through the removal of the setup.
func TestDoctorRecognizesSafeRestarts(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newSafeGroup()
	master, replica := s.Servers[0], s.Servers[1]
	const code, passed = "sync_restart_unsafe", "every instance has started as a replica of the unused address"
	waitPassed := func(detail string) {
		t.Helper()
		s.eventually("doctor recognizes the setup", waitLimit, func(context.Context) error {
			_, out, _ := execute(t, paths.ctl, "doctor", "--all", "--endpoints", s.Nodes[0].GRPCAddr())
			if !strings.Contains(out, passed) || !strings.Contains(out, detail) || strings.Contains(out, code) {
				return fmt.Errorf("it prints:\n%s", out)
			}
			return nil
		})
	}
	waitPassed("")
	s.ctl(s.Nodes[0], 0, "set", s.Name, "sync-replication", "on")
	s.checkNotFound(code, "restart_unsafe")

	for _, n := range s.Nodes {
		s.must(n.Kill())
	}
	for _, n := range s.Nodes {
		s.must(n.Restart(t.Context()))
	}
	s.waitSettled(master)
	waitPassed("")

	s.must(replica.Restart(t.Context()))
	waitPassed(replica.Addr())
	s.waitSettled(master)

	s.editRedisConf(master, func(text string) string { return strings.Replace(text, includeLine(master), "", 1) })
	s.must(master.Restart(t.Context()))
	s.waitDoctorFinding(code, "have not seen "+master.Addr()+" start")
}

// TestDoctorGuidesFromTheIncludeToTheArgument restarts one instance with an include before its save lines, of which
// Redis 7 and later then keep only the last. It then records the setup of "sentinelctl safe-restart enable".
func TestDoctorGuidesFromTheIncludeToTheArgument(t *testing.T) {
	tier.Extended(t)
	const missing = "safe_restarts_missing"
	rules := []string{"save 3600 1", "save 300 100", "save 60 10000"}
	s := &syncGroup{group: newLab(t).newGroup("m", groupOptions{config: rules})}
	master, replica := s.Servers[0], s.Servers[1]
	s.must(master.Client.Set(t.Context(), "k", "v", 0).Err())
	s.waitDoctorFinding(missing, master.Addr())
	s.checkNotFound("save_rules_damaged")

	s.must(os.WriteFile(includedFile(replica), []byte("replicaof 127.0.0.1 1\n"), 0o600))
	s.editRedisConf(replica, func(text string) string { return includeLine(replica) + text })
	s.must(replica.Restart(t.Context()))
	s.waitSettled(master)
	if replica.Client.ConfigGet(t.Context(), "save").Val()["save"] == "60 10000" {
		s.waitDoctorFinding("save_rules_damaged", replica.Addr())
	}

	for _, v := range s.Servers {
		_, err := s.Nodes[0].Admin.RecordSafeRestart(t.Context(),
			&sentinelv1.RecordSafeRestartRequest{Instance: lab.Address(v.At), Enabled: true})
		s.must(err)
	}
	s.checkNotFound(missing)
}
