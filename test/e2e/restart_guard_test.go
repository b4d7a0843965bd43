package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// defaultResyncConfig has the default full resync settings of Redis 7.0.
var defaultResyncConfig = []string{"repl-diskless-sync yes", "repl-diskless-sync-delay 5"}

// TestReplicaTakesOverIfMasterRestartsEmpty immediately restarts a master without persistence, as a service manager would,
// so that it comes back empty. A replica must take over before it resyncs from the empty master.
//
// The cluster races with the replicas' full resync, so this test is not parallel: only its two
// subtests run together.
func TestReplicaTakesOverIfMasterRestartsEmpty(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name   string
		config []string
	}{
		{"diskless resync with the default delay", defaultResyncConfig},
		{"disk-based resync", []string{"repl-diskless-sync no"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("guard", groupOptions{config: c.config, downAfter: 30 * time.Second})
			master := s.Servers[0]
			s.fill(master)
			for round := range rounds(t, 2) {
				dir, err := master.Client.ConfigGet(t.Context(), "dir").Result()
				l.must(err)
				l.must(master.Kill())
				// A full resync leaves an RDB file even without persistence.
				if err := os.Remove(filepath.Join(dir["dir"], "dump.rdb")); err != nil &&
					!errors.Is(err, fs.ErrNotExist) {
					t.Fatal(err)
				}
				began := time.Now()
				l.must(master.Restart(t.Context()))
				to := s.waitNewMaster(master)
				t.Logf("round %d: %s took over %v after the restart began", round, to.Name(), time.Since(began))
				l.must(checkFilled(t.Context(), to))
				s.waitSettled(to)
				l.eventually("all have the keys again", waitLimit, func(ctx context.Context) error {
					for _, v := range s.Servers {
						if err := checkFilled(ctx, v); err != nil {
							return fmt.Errorf("round %d: %w", round, err)
						}
					}
					return nil
				})
				master = to
			}
		})
	}
}

// TestEmptyRestartDoesNotWaitForUnresponsiveReplica kills or freezes one replica when the master
// restarts empty. That replica counts as down only long after the other one would have resynced, so the
// failover must not wait for it.
func TestEmptyRestartDoesNotWaitForUnresponsiveReplica(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	for name, silence := range map[string]func(*server) error{"dies": (*server).Kill, "hangs": (*server).Freeze} {
		s := l.newGroup(name, groupOptions{config: defaultResyncConfig, downAfter: 30 * time.Second})
		master := s.Servers[0]
		s.fill(master)
		s.waitDataKnown(master)
		l.must(silence(s.Servers[1]))
		l.must(master.Kill())
		s.restartEmpty(master)
		l.must(checkFilled(t.Context(), s.waitNewMaster(master)))
	}
}

// TestEmptyRestartIsDetectedDespiteEqualKeyCounts rewrites the only key of a restarted master before any node reads
// the master. The loss must be detected although master and replica have the same key count.
func TestEmptyRestartIsDetectedDespiteEqualKeyCounts(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	const large = 4 << 20
	var groups []*group
	for _, aof := range []string{"no", "yes"} {
		s := l.newGroup("aof-"+aof,
			groupOptions{
				replicas: 1, config: append([]string{"appendonly " + aof}, defaultResyncConfig...),
				downAfter: 30 * time.Second,
			})
		l.must(s.Servers[0].Client.SetRange(t.Context(), "key", large-1, "x").Err())
		l.eventually("the replica has the value", waitLimit, func(ctx context.Context) error {
			if n, err := s.Servers[1].Client.StrLen(ctx, "key").Result(); err != nil || n != large {
				return fmt.Errorf("%d bytes, %w", n, err)
			}
			return nil
		})
		s.waitDataKnown(s.Servers[0])
		// The nodes are frozen for part of this delay.
		l.must(s.Servers[0].Client.ConfigSet(t.Context(), "repl-diskless-sync-delay", "60").Err())
		l.must(s.Servers[0].Client.ConfigRewrite(t.Context()).Err())
		groups = append(groups, s)
	}
	for _, n := range l.Nodes {
		l.must(n.Freeze())
	}
	for _, s := range groups {
		master := s.Servers[0]
		l.must(master.Kill())
		for _, name := range []string{"appendonly.aof", "appendonlydir"} {
			l.must(os.RemoveAll(filepath.Join(master.Dir(), name)))
		}
		s.restartEmpty(master)
		l.must(l.client(master.At, "").Set(t.Context(), "key", "anew", 0).Err())
	}
	for _, n := range l.Nodes {
		l.must(n.Thaw())
	}
	for _, s := range groups {
		s.waitSettled(s.Servers[1])
		if got := s.Servers[1].Client.StrLen(t.Context(), "key").Val(); got != large {
			t.Errorf("%s: got %d bytes, want the value from before the restart", s.Name, got)
		}
	}
}

// TestRestartFromRecentRDBFileLosesNoWrite restarts the master from an RDB file that has every key but
// is missing the last change to one of them.
func TestRestartFromRecentRDBFileLosesNoWrite(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("dump", groupOptions{config: defaultResyncConfig, downAfter: 30 * time.Second})
	master := s.Servers[0]
	s.fill(master)
	for round := range rounds(t, 2) {
		s.save(master)
		pipe := master.Client.Pipeline()
		pipe.Set(t.Context(), "kept-0", round+1, 0)
		pipe.Do(t.Context(), "WAIT", 2, 0)
		_, err := pipe.Exec(t.Context())
		l.must(err)
		l.must(master.Kill())
		l.must(master.Restart(t.Context()))
		master = s.waitNewMaster(master)
		s.waitSettled(master)
		if got, err := master.Client.Get(t.Context(), "kept-0").Int(); err != nil || got != round+1 {
			t.Fatalf("round %d: got %d, %v; want the value that was written after the RDB file", round, got, err)
		}
	}
}

// TestRestartFromOldRDBFileLosesNoKeys restarts the master from an RDB file that is two switchovers old,
// and so predates the replication histories that its replicas know.
func TestRestartFromOldRDBFileLosesNoKeys(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("old", groupOptions{config: defaultResyncConfig, downAfter: 30 * time.Second})
	master, other := s.Servers[0], s.Servers[1]
	l.must(master.Client.Set(t.Context(), "early", 1, 0).Err())
	s.save(master)
	for _, to := range []*server{other, master} {
		l.ctl(l.Nodes[0], 0, "switchover", s.Name, "--to", to.At)
		s.waitSettled(to)
	}
	s.fill(master)
	l.must(master.Kill())
	l.must(master.Restart(t.Context()))
	to := s.waitNewMaster(master)
	l.must(checkFilled(t.Context(), to))
	s.waitSettled(to)
	l.eventually("the former master has the keys again", waitLimit, func(ctx context.Context) error {
		return checkFilled(ctx, master)
	})
}

// TestCrashAfterFailsOverBeforeDownAfter checks that crash-after-milliseconds replaces a master whose
// process has exited long before down-after. A master that only hangs stays the master.
func TestCrashAfterFailsOverBeforeDownAfter(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("crash", groupOptions{downAfter: 30 * time.Second})
	s.setCrashAfter(200)
	master := s.Servers[0]
	for round := range rounds(t, 1) {
		l.must(master.Freeze())
		l.sleep(3 * time.Second) // The hang is shorter than down-after.
		l.must(master.Thaw())
		s.waitSettled(master)
		began := time.Now()
		l.must(master.Kill())
		to := s.waitNewMaster(master)
		took := time.Since(began)
		t.Logf("round %d: %s took over %v after the kill", round, to.Name(), took)
		if took > 5*time.Second {
			t.Errorf("round %d: replaced %v after the kill, want far less than down-after", round, took)
		}
		l.must(master.Restart(t.Context()))
		s.waitSettled(to)
		master = to
	}
}

// TestCrashDetectionIsEnabledByDefault checks that, in a new cluster with default options, a master is
// replaced 2 s after it crashes.
func TestCrashDetectionIsEnabledByDefault(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("usual", groupOptions{replicas: 1, downAfter: 30 * time.Second, defaultCrashAfter: true})
	began := time.Now()
	l.must(s.Servers[0].Kill())
	s.waitNewMaster(s.Servers[0])
	took := time.Since(began)
	t.Logf("replaced %v after the kill", took)
	if took < 2*time.Second || took > 10*time.Second {
		t.Errorf("replaced %v after the kill, want 2 s, and far less than down-after", took)
	}
}

// TestCrashAfterFailoverSurvivesLeaderCrash kills the leader after the promotion in a failover that
// crash-after-milliseconds triggered. The master must still count as down, so that the next leader
// finishes the failover.
func TestCrashAfterFailoverSurvivesLeaderCrash(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("quick", groupOptions{downAfter: 20 * time.Second})
	s.setCrashAfter(200)
	master := s.Servers[0]
	s.arm(l.Nodes[0], string(procedure.AfterPromote))
	began := time.Now()
	l.must(master.Kill())
	l.waitExit(l.Nodes[0])
	to := s.waitNewMaster(master)
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("switched after %v, want far less than down-after", took)
	}
	s.disarm(l.Nodes[0])
	l.must(master.Restart(t.Context()))
	s.waitSettled(to)
}

// setCrashAfter sets crash-after-milliseconds.
func (s *group) setCrashAfter(ms int64) {
	s.t.Helper()
	s.setOption("crash_after_ms", &sentinelv1.MasterOptions{CrashAfterMs: &ms})
}

// setOption changes the option with the given field mask path. It retries until the feature level
// allows the option.
func (s *group) setOption(path string, o *sentinelv1.MasterOptions) {
	s.t.Helper()
	s.eventually("the option is set", waitLimit, func(ctx context.Context) error {
		_, err := s.Nodes[0].Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
			Name: s.Name, Options: o, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}},
		})
		return err
	})
}

// TestHistoryReportsUnguardedMasterRestart turns restart-guard off, so that the replicas resync from a master
// that restarts empty. No failover records that loss, but history must still report the restart.
func TestHistoryReportsUnguardedMasterRestart(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("unguarded", groupOptions{replicas: 1, downAfter: 30 * time.Second})
	l.ctl(l.Nodes[0], 0, "set", s.Name, "restart-guard=no")
	master := s.Servers[0]
	s.fill(master)
	l.must(master.Kill())
	s.restartEmpty(master)
	l.eventually("history reports the restart", waitLimit, func(context.Context) error {
		if got := l.ctl(l.Nodes[1], 0, "history", s.Name); !strings.Contains(got,
			"master unguarded at "+master.At+" restarted and remained the master") {
			return fmt.Errorf("history prints %q", got)
		}
		return nil
	})
}
