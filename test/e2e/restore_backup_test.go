package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestStatusExplainsAnUndoneRestore restarts the master with a backup and without a pause, so the
// master is replaced. It then repeats the restart during a pause, which must restore the backup.
func TestStatusExplainsAnUndoneRestore(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	o := groupOptions{config: defaultResyncConfig, downAfter: 30 * time.Second}
	t.Run("restart guard", func(t *testing.T) {
		restoreTwice(newLab(t).newGroup("restore", o), "with no data or possibly older data")
	})
	t.Run("synchronous mode", func(t *testing.T) {
		restoreTwice(newLab(t).newSyncGroup("on", o).group, "synchronous mode replaces a restarted master")
	})
}

// restoreTwice restores a backup first without a pause, and then with one. cause is the explanation
// that status must give for the failover in between.
func restoreTwice(s *group, cause string) {
	ctx, first := s.t.Context(), s.Servers[0]
	s.must(first.Client.Set(ctx, "version", "backup", 0).Err())
	s.save(first)
	backup, err := os.ReadFile(filepath.Join(first.Dir(), "dump.rdb"))
	s.must(err)
	restore := func(v *server) {
		s.must(v.Kill())
		s.must(os.WriteFile(filepath.Join(v.Dir(), "dump.rdb"), backup, 0o600))
		s.must(v.Restart(ctx))
	}
	waitVersion := func(want string) {
		s.eventually("all instances have the version "+want, waitLimit, func(ctx context.Context) error {
			for _, v := range s.Servers {
				if got, err := v.Client.Get(ctx, "version").Result(); got != want {
					return fmt.Errorf("%s has %q, %w", v.Name(), got, err)
				}
			}
			return nil
		})
	}
	s.must(first.Client.Set(ctx, "version", "latest", 0).Err())
	waitVersion("latest")

	restore(first)
	second := s.waitNewMaster(first)
	s.waitSettled(second)
	waitVersion("latest")
	out := strings.Join(strings.Fields(s.ctl(s.leader(), 0, "status", "--wait", "healthy")), " ")
	s.t.Log(out)
	for _, want := range []string{cause, "sentinelctl data restore " + s.Name} {
		if !strings.Contains(out, want) {
			s.t.Fatalf("want %q in the status: %s", want, out)
		}
	}

	s.sentinelctl("pause", s.Name)
	restore(second)
	waitVersion("backup")
	s.sentinelctl("resume", s.Name)
	s.waitSettled(second)
	waitVersion("backup")
}
