package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestSyncRejectedCommands makes both members reject a write, one after the other. The first is repaired with
// the command that status prints, and the second by a restart from its RDB file.
func TestSyncRejectedCommands(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{config: []string{"replica-read-only no"}})
	master, first, second := s.Servers[0], s.Servers[1], s.Servers[2]
	s.skipWrite(first, "first")
	s.waitMembers(second)
	s.checkNotFound("sync_no_suitable_member")

	s.skipWrite(second, "second")
	s.waitFinding("sync_no_suitable_member", "rejected replicated commands", "sentinelctl failover m --force --to")
	s.finish(s.writeThrough(s.proxies[0]), master)
	s.start("switchover", s.Name).expectExit(4, "may be missing acknowledged writes")

	s.must(second.Client.Save(t.Context()).Err())
	s.must(second.Restart(t.Context()))
	s.waitSuitableMembers(second)
	s.checkHasKey(second, "second")

	s.waitFinding("sync_resync_needed", first.Addr(), "force a full resync")
	s.paste(s.printedCommand("printf"))
	s.waitSuitableMembers(first, second)
	s.checkHasKey(first, "first")

	s.must(master.Kill())
	s.waitNewMaster(master)
	s.checkGuaranteed()
}

// skipWrite sends a write through a proxy that a writable replica rejects, because it has another value for
// the key. It waits until the leader has noticed.
func (s *syncGroup) skipWrite(replica *server, key string) {
	s.t.Helper()
	s.must(replica.Client.Set(s.t.Context(), key, "not a number", 0).Err())
	s.must(s.proxies[0].Incr(s.t.Context(), key).Err())
	s.eventually("the replica is unsuitable", 2*waitLimit, func(ctx context.Context) error {
		m, err := s.leader().Master(ctx, s.Name)
		if got := replica.In(m).GetUnsuitability().GetCode(); got != "rejected" {
			return errors.Join(err, fmt.Errorf("got the reason %q", got))
		}
		return nil
	})
}

// waitSuitableMembers waits until the in-sync set consists of the current processes of the given replicas, and
// all of them are suitable.
func (s *syncGroup) waitSuitableMembers(want ...*server) {
	s.t.Helper()
	s.eventually("the members are suitable", 2*waitLimit, func(ctx context.Context) error {
		m, err := s.leader().Master(ctx, s.Name)
		for _, v := range want {
			runID, infoErr := v.Info(ctx, "server", "run_id")
			if in := v.In(m); in.GetRunId() != runID || in.GetUnsuitability() != nil {
				return errors.Join(err, infoErr, fmt.Errorf("got %v", in))
			}
		}
		return err
	})
	s.waitMembers(want...)
}

func (s *syncGroup) checkHasKey(v *server, key string) {
	s.t.Helper()
	if got, err := v.Client.Get(s.t.Context(), key).Result(); got != "1" {
		s.t.Errorf("%s has %q for the key %s, want 1: %v", v.Name(), got, key, err)
	}
}

// newerServer returns the path of a server with a newer release than that of the other servers.
func newerServer(t *testing.T) string {
	path := os.Getenv("E2E_NEWER")
	if path == "" {
		tier.Elsewhere(t, "needs two releases of Redis; run make test-servers")
	}
	return path
}

// TestSyncOlderMembers crashes the only upgraded instance after a switchover to it. Redis 6.0 rejects the form
// in which newer servers replicate SET with EX, and acknowledges it all the same.
func TestSyncOlderMembers(t *testing.T) {
	newer := newerServer(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{})
	older, upgraded := s.Servers[:2], s.Servers[2]
	upgraded.SetProgram(newer)
	s.must(upgraded.Restart(t.Context()))
	s.waitSuitableMembers(s.Servers[1:]...)

	s.start("switchover", s.Name, "--to", upgraded.Addr()).expectExit(0, "is not failed over automatically")
	s.waitMembers(older...)
	s.finish(s.writeThrough(s.proxies[0]), upgraded)
	s.must(s.proxies[0].Set(t.Context(), "session", "1", time.Hour).Err())
	s.waitFinding("sync_no_suitable_member", "may reject commands of", "--force --to")
	s.start("explain", s.Name).expectExit(5, "may be missing acknowledged writes")

	s.must(upgraded.Kill())
	s.waitFinding("master_down", "--force --to")
	if got := len(s.failovers()); got != 1 {
		t.Fatalf("got %d failovers, want only the switchover", got)
	}
	s.paste(s.printedCommand("sentinelctl failover") + " --yes")
	s.start("history", s.Name).expectExit(0, "outside the promise")
}

// TestSyncUpgrade upgrades a group with roll. The old master replicates from a newer release for a moment, and
// restarts from its RDB file. Both replicas must be suitable members when roll exits.
func TestSyncUpgrade(t *testing.T) {
	newer := newerServer(t)
	l := newLab(t)
	s := l.newSyncGroup("strict", groupOptions{downAfter: 5 * time.Second, config: []string{"save 3600 1"}})
	first := s.Servers[0]
	command := l.serviceManager("$PORT", func(port string) error {
		for _, v := range s.Servers {
			if strconv.Itoa(v.Port()) != port {
				continue
			}
			if v == first {
				if err := s.proxies[0].Set(t.Context(), "session", "1", time.Hour).Err(); err != nil {
					return err
				}
			}
			v.SetProgram(newer)
			return errors.Join(v.Stop(), v.Start(t.Context()))
		}
		return fmt.Errorf("no server has the port %s", port)
	})
	w := s.writeThrough(s.proxies[0])
	l.start("roll", s.Name, "--exec", command).expectExit(0)

	m, err := s.leader().Master(t.Context(), s.Name)
	s.must(err)
	for _, r := range m.GetSyncSet().GetReplicas() {
		if r.GetJoining() || r.GetUnsuitable() || len(m.GetSyncSet().GetReplicas()) != 2 {
			t.Errorf("after the roll, the in-sync set is %v", m.GetSyncSet())
		}
	}
	s.finish(w, s.waitNewMaster(first))
	s.checkHasKey(first, "session")
	s.checkGuaranteed()
}
