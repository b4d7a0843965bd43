package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestNoAdviceServesStaleMaster brings back a state that names a replaced master in strict mode, which is running
// again. No screen may advise a change that makes the proxies serve it, and the adoption of the real master keeps the
// acknowledged write.
func TestNoAdviceServesStaleMaster(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	t.Run("recover", func(t *testing.T) {
		s := newLab(t).newSyncGroup("strict", groupOptions{})
		n := s.Nodes[0]
		s.must(n.Stop())
		to := s.replaceFrozenMaster()
		s.must(launcher.KillAll(s.Nodes[1].Process, s.Nodes[2].Process))
		s.must(s.Servers[0].Thaw())
		s.recover(n, 0, "was recovered", "--force-new-cluster", "--yes")
		for _, lost := range s.Nodes[1:] {
			s.must(os.RemoveAll(dataDir(lost)))
			s.must(os.Mkdir(dataDir(lost), 0o700))
		}
		s.must(s.Cluster.Start(t.Context()))
		s.waitFormed()
		s.checkHoldProtects(to)
	})
	t.Run("restore", func(t *testing.T) {
		s := newLab(t).newSyncGroup("strict", groupOptions{})
		file := filepath.Join(t.TempDir(), "a.backup")
		s.sentinelctl("backup", file, "--force")
		to := s.replaceFrozenMaster()
		s.sentinelctl("remove", s.Name, "--yes")
		s.must(s.Servers[0].Thaw())
		s.sentinelctl("restore", file, "--yes")
		s.checkSyncAdvice("resume the master first")
		s.sentinelctl("resume", s.Name)
		s.checkHoldProtects(to)
	})
}

// replaceFrozenMaster freezes the initial master, and returns its successor once that has acknowledged a write.
func (s *syncGroup) replaceFrozenMaster() *server {
	s.t.Helper()
	s.must(s.Servers[0].Freeze())
	to := s.waitNewMaster(s.Servers[0])
	s.eventually("a write is acknowledged", waitLimit, func(ctx context.Context) error {
		return s.proxies[1].Set(ctx, "key", "new", 0).Err()
	})
	return to
}

// checkSyncAdvice waits for the given advice about the empty in-sync set, and checks that no screen advises otherwise.
func (s *syncGroup) checkSyncAdvice(want string) {
	s.t.Helper()
	s.waitDoctorFinding("sync_strict_no_member", want)
	for _, args := range [][]string{{"status"}, {"doctor"}, {"masters"}, {"explain", s.Name}} {
		_, out, errs := execute(s.t, paths.ctl, append(args, "--endpoints", s.Nodes[0].GRPCAddr())...)
		if out == "" ||
			containsAny(strings.Join(strings.Fields(out), " "), "sync-replication=", "sync-replication to") {
			s.t.Errorf("%s prints:\n%s%s\nwant no change of sync-replication", args[0], out, errs)
		}
	}
}

// checkHoldProtects checks that the held group serves nothing until the real master is adopted.
func (s *syncGroup) checkHoldProtects(actual *server) {
	s.t.Helper()
	s.checkSyncAdvice("choose the master first")
	briefly, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	if got, err := s.proxies[0].Get(briefly, "key").Result(); err == nil {
		s.t.Errorf("the proxy returns %q during the hold; want no reply", got)
	}
	s.sentinelctl("resume", s.Name, "--adopt", actual.At)
	var got string
	s.eventually("the proxy replies", waitLimit, func(ctx context.Context) (err error) {
		got, err = s.proxies[0].Get(ctx, "key").Result()
		return err
	})
	if got != "new" {
		s.t.Errorf("the proxy returns %q; want the acknowledged value", got)
	}
}
