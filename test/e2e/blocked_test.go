package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// demotionLimit is how soon an old master must be demoted once it accepts the command.
const demotionLimit = 5 * time.Second

func TestBlockedOldMasterIsDemoted(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	for name, test := range map[string]func(*testLab){
		"MISCONF":         func(l *testLab) { oldMasterCannotSave(l, "misconf", "0") },
		"MISCONF and OOM": func(l *testLab) { oldMasterCannotSave(l, "oom", "1") },
		"switchover":      switchoverFromMasterThatCannotSave,
		"script":          oldMasterRunsScript,
	} {
		t.Run(name, func(t *testing.T) { test(l.in(t)) })
	}
}

func oldMasterCannotSave(l *testLab, name, maxmemory string) {
	s := l.newGroup(name, groupOptions{replicas: 1})
	old := s.Servers[0]
	conn, err := new(net.Dialer).DialContext(l.t.Context(), "tcp", old.Addr())
	l.must(err)
	defer conn.Close()
	s.configure(old, "maxmemory", maxmemory)
	repair := s.breakSaving(old)
	master := s.waitNewMaster(old)
	l.must(conn.SetReadDeadline(time.Now().Add(demotionLimit)))
	if _, err := io.ReadAll(conn); err != nil {
		l.t.Fatalf("the old master has not disconnected its client: %v", err)
	}
	s.checkParkedUntil(repair, old, master)
}

func switchoverFromMasterThatCannotSave(l *testLab) {
	s := l.newGroup("planned", defaultTiming)
	repair := s.breakSaving(s.Servers[0])
	s.sentinelctl("switchover", s.Name)
	s.checkParkedUntil(repair, s.Servers[0], s.Servers[1])
}

// breakSaving makes every save of a server fail, as a full disk does, until repair is called.
func (s *group) breakSaving(v *server) (repair func()) {
	s.waitInfo(v, waitLimit, "persistence", "rdb_bgsave_in_progress", "0") // The first sync may not be reaped yet.
	s.configure(v, "save", "3600 1")
	file := filepath.Join(v.Dir(), "dump.rdb")
	s.must(os.RemoveAll(file))
	s.must(os.Mkdir(file, 0o700))
	s.must(v.Client.BgSave(s.t.Context()).Err())
	s.waitInfo(v, waitLimit, "persistence", "rdb_last_bgsave_status", "err")
	return func() { s.must(os.Remove(file)) }
}

// checkParkedUntil checks that an old master survives a write to the new one, and that it receives the write
// after the repair and the command that status prints.
func (s *group) checkParkedUntil(repair func(), old, master *server) {
	s.must(master.Client.Set(s.t.Context(), "later", "value", 0).Err())
	f := s.waitReported(reportLimit, problem, "saving_fails", old.At, "unused address")
	s.waitInfo(old, demotionLimit, "replication", "master_port", "1")
	repair()
	s.resolve(f)
	s.waitSettled(master)
	s.waitCaughtUp(master, old)
	s.checkHasKey(old, "later")
}

func (s *group) waitInfo(v *server, limit time.Duration, section, field, want string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%s reports %s:%s", v.Name(), field, want), limit, func(ctx context.Context) error {
		if got, err := v.Info(ctx, section, field); got != want {
			return fmt.Errorf("got %q, %w", got, err)
		}
		return nil
	})
}

func oldMasterRunsScript(l *testLab) {
	s := l.newGroup("script", groupOptions{replicas: 1, config: []string{"lua-time-limit 100"}})
	old := s.Servers[0]
	conn, err := new(net.Dialer).DialContext(l.t.Context(), "tcp", old.Addr())
	l.must(err)
	defer conn.Close()
	_, err = io.WriteString(conn, "EVAL 'while true do end' 0\r\n")
	l.must(err)
	s.waitNewMaster(old)
	l.sleep(time.Second)
	if err := old.Client.Ping(l.t.Context()).Err(); !redis.HasErrorPrefix(err, "BUSY") {
		l.t.Fatalf("got %v, want the script to be still running", err)
	}
	s.waitFirstScreen("doctor script", "Unknown whether clients of script are served", "still connected")
	l.must(old.Client.ScriptKill(l.t.Context()).Err())
	s.waitInfo(old, demotionLimit, "replication", "role", "slave")
}

func TestStuckFailoverCommandIsAborted(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	t.Run("after failover-timeout", func(t *testing.T) {
		s := l.in(t).newGroup("timeout", groupOptions{})
		master, target := s.Servers[0], s.Servers[1]
		s.sentinelctl("set", s.Name, "failover-timeout=2000")
		s.failOverToFrozen(master, target)
		s.waitInfo(master, waitLimit, "replication", "role", "master")
		s.checkWritable(master)
		s.must(target.Thaw())
		s.waitSettled(master)
		s.checkNoFailover()
	})
	t.Run("in a demotion", func(t *testing.T) {
		s := l.in(t).newGroup("forced", groupOptions{})
		old, target, master := s.Servers[0], s.Servers[1], s.Servers[2]
		s.failOverToFrozen(old, target)
		s.sentinelctl("failover", s.Name, "--force", "--yes", "--to", master.At)
		s.waitInfo(old, demotionLimit, "replication", "master_failover_state", "no-failover")
		s.must(target.Thaw())
		s.waitSettled(master)
	})
}

// failOverToFrozen starts a FAILOVER command that blocks the master until the target is thawed.
func (s *group) failOverToFrozen(master, target *server) {
	version, err := master.Info(s.t.Context(), "server", "redis_version")
	s.must(err)
	if strings.HasPrefix(version, "6.0.") {
		s.t.Skip("NOT HERE: Redis 6.0 cannot run the FAILOVER command")
	}
	host, port, err := net.SplitHostPort(target.At)
	s.must(err)
	s.must(target.Freeze())
	s.must(master.Client.Do(s.t.Context(), "FAILOVER", "TO", host, port, "TIMEOUT", 10, "FORCE").Err())
	s.waitInfo(master, waitLimit, "replication", "master_failover_state", "failover-in-progress")
}
