package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// turnRewriteOff sets config-rewrite no, and returns a function that fails if a redis.conf has been replaced or
// written since.
func (s *group) turnRewriteOff() (checkFiles func()) {
	s.t.Helper()
	s.start("set", s.Name, "config-rewrite=no").expectExit(exit.OK, "safe restarts", "every other replicaof line")
	stat := func(v *server) os.FileInfo {
		info, err := os.Stat(filepath.Join(v.Dir(), "redis.conf"))
		s.must(err)
		return info
	}
	before := map[*server]os.FileInfo{}
	for _, v := range s.Servers {
		before[v] = stat(v)
	}
	return func() {
		s.t.Helper()
		for v, was := range before {
			if !stat(v).ModTime().Equal(was.ModTime()) {
				s.t.Errorf("the redis.conf of %s was rewritten", v.Name())
			}
		}
	}
}

// waitSeenLinked waits until every node is connected to a replica, and has read that its link is up.
func (s *group) waitSeenLinked(v *server) {
	s.t.Helper()
	s.eventually("every node sees the link of "+v.Name(), waitLimit, func(ctx context.Context) error {
		for _, n := range s.Nodes {
			m, err := n.Master(ctx, s.Name)
			if o := v.In(m).GetObservation(); !o.GetConnected() || !o.GetLinkUp() {
				return errors.Join(err, fmt.Errorf("%s has %v", n.Name(), o))
			}
		}
		return nil
	})
}

// TestInstancesRestartWithoutConfigRewrite defines a user in an included file. As with a module, a rewrite would
// repeat the definition in redis.conf, and Redis 7.0 and later could not start.
func TestInstancesRestartWithoutConfigRewrite(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	users := filepath.Join(t.TempDir(), "users.conf")
	l.must(os.WriteFile(users, []byte("user app on\n"), 0o600))
	s := l.newGroup("m", groupOptions{config: []string{"include " + users}})
	checkFiles := s.turnRewriteOff()
	s.start("switchover", s.Name).expectExit(exit.OK)
	s.waitSettled(s.waitNewMaster(s.Servers[0]))
	checkFiles()
	for _, v := range s.Servers {
		s.must(v.Restart(t.Context()))
	}
}

// TestSynchronousGroupWithoutConfigRewrite follows docs/guides/config-rewrite.md for a group whose files have
// already been rewritten, and then crashes a promoted master.
func TestSynchronousGroupWithoutConfigRewrite(t *testing.T) {
	tier.LongOnly(t)
	const code = "start_role_unsafe"
	s := newLab(t).newSafeGroup()
	first, stale := s.Servers[0], s.Servers[2]
	deleteRole := func(text string) string { return regexp.MustCompile(`(?m)^replicaof.*`).ReplaceAllString(text, "") }
	s.turnRewriteOff()
	s.waitDoctorFinding(code, stale.Addr())
	s.must(stale.Restart(t.Context()))
	s.waitSettled(first)
	s.waitSeenLinked(stale)
	s.waitDoctorFinding(code, stale.Addr())
	s.start("set", s.Name, "sync-replication=on").expectExit(exit.OK, "("+code+")")

	for _, v := range s.Servers {
		s.editRedisConf(v, deleteRole)
	}
	command, _ := s.restartCommand(func(*server) error { return nil })
	s.start("roll", s.Name, "--exec", command).expectExit(exit.OK)
	promoted := s.waitNewMaster(first)
	s.waitSettled(promoted)
	s.waitMembers(slices.DeleteFunc(slices.Clone(s.Servers), func(v *server) bool { return v == promoted })...)
	s.checkNotFound(code, "sync_restart_unsafe", "restart_unsafe")

	w := s.writeThrough(s.proxies[0])
	s.must(promoted.Kill())
	s.restartEmpty(promoted)
	next := s.waitNewMaster(promoted)
	s.waitSettled(next)
	s.finish(w, next)
	s.checkGuaranteed()
	s.checkNotFound(code)
}

// TestConfigRewriteAppliesToOpenConnections changes the option while the leader has idle control connections.
func TestConfigRewriteAppliesToOpenConnections(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{})
	switchTo := func(v *server) {
		s.start("switchover", s.Name, "--to", v.Addr()).expectExit(exit.OK)
		s.waitSettled(v)
	}
	switchTo(s.Servers[1])
	checkFiles := s.turnRewriteOff()
	switchTo(s.Servers[0])
	checkFiles()

	s.start("set", s.Name, "config-rewrite=yes").expectExit(exit.OK)
	switchTo(s.Servers[2])
	conf, err := os.ReadFile(filepath.Join(s.Servers[2].Dir(), "redis.conf"))
	if err != nil || strings.Contains(string(conf), "replicaof") {
		t.Errorf("the new master's role was not saved: %v\n%s", err, conf)
	}
}

func TestConfigRewriteOffNeedsNoPermission(t *testing.T) {
	tier.Extended(t)
	s := &syncGroup{group: newLab(t).newGroup("m", groupOptions{
		config: []string{"user default on nopass ~* +@all -config +config|get"},
	})}
	s.waitDoctorFinding("command_denied", "CONFIG REWRITE")
	s.turnRewriteOff()
	s.checkNotFound("command_denied")
}

func TestRotationReportsUnsavedSettings(t *testing.T) {
	tier.Extended(t)
	r := rotation{newLab(t).newGroup("m", rotationGroup), "default"}
	checkFiles := r.turnRewriteOff()
	unsaved := []string{"cannot save Redis user default on ", "; masterauth on ", "; requirepass on "}
	r.begin(exit.OK, unsaved...)
	r.useNewPassword()
	r.finish(exit.OK, unsaved...)
	r.checkAccepted(oldSecret, false)
	checkFiles()
}

func TestDataRestoreReportsUnsavedRole(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{})
	checkFiles := s.turnRewriteOff()
	s.must(s.Servers[0].Client.Set(t.Context(), "k", "v", 0).Err())
	s.must(s.Servers[0].Client.Wait(t.Context(), 2, waitLimit).Err())
	s.startRestore(s.backUpData().Path).expectExit(exit.OK, "config-rewrite is no, so the new role of")
	s.waitSettled(s.waitNewMaster(s.Servers[0]))
	checkFiles()
}
