package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// syncGroup is a group in synchronous mode, with a proxy on every node.
type syncGroup struct {
	*group
	proxies []*proxyClient
	writers int
}

// newSyncGroup starts a group with two replicas, and waits until both are members.
func (l *testLab) newSyncGroup(mode string, o groupOptions) *syncGroup {
	l.t.Helper()
	s := &syncGroup{group: l.newGroup("m", o)}
	for _, n := range l.Nodes {
		p := l.newProxyClient()
		l.reloadWith(n, "proxy m "+p.port())
		p.waitRoutesTo(s.Servers[0])
		s.proxies = append(s.proxies, p)
	}
	l.ctl(l.Nodes[0], 0, "set", "m", "sync-replication", mode)
	s.waitMembers(s.Servers[1:]...)
	return s
}

// waitMembers waits until the leader's in-sync set consists of the given members.
func (s *group) waitMembers(want ...*server) {
	s.t.Helper()
	s.eventually("the in-sync set has the expected members", waitLimit, func(ctx context.Context) error {
		m, err := s.leader().Master(ctx, s.Name)
		if err != nil {
			return err
		}
		got := m.GetSyncSet().GetReplicas()
		unexpected := func(r *sentinelv1.SyncReplica) bool {
			return r.GetJoining() || !slices.ContainsFunc(want, func(v *server) bool {
				return v.Port() == int(r.GetAddress().GetPort())
			})
		}
		if len(got) != len(want) || slices.ContainsFunc(got, unexpected) {
			return fmt.Errorf("it has %v", got)
		}
		return nil
	})
}

// others returns the servers of the group except one.
func (s *group) others(but *server) []*server {
	return slices.DeleteFunc(slices.Clone(s.Servers), func(v *server) bool { return v == but })
}

// startWriter starts a writer on a proxy.
func (s *syncGroup) startWriter(p *proxyClient) *writer.Writer {
	s.writers++
	prefix := fmt.Sprint("w", s.writers)
	w := writer.Start(s.t.Context(), writer.Options{Prefix: prefix, Workers: 4, Interval: time.Millisecond},
		writer.To(p.Client))
	s.t.Cleanup(w.Stop)
	return w
}

// writeThrough starts a writer on a proxy, and waits for its first replies.
func (s *syncGroup) writeThrough(p *proxyClient) *writer.Writer {
	s.t.Helper()
	w := s.startWriter(p)
	s.eventually("writes are acknowledged", waitLimit, w.Progress(20))
	return w
}

// finish waits until a writer gets replies again, and stops it. It checks that the master has every
// acknowledged write, and returns the longest pause.
func (s *syncGroup) finish(w *writer.Writer, master *server) time.Duration {
	s.t.Helper()
	s.eventually("writes continue", waitLimit, w.Progress(20))
	w.Stop()
	missing, err := writer.Missing(s.t.Context(), master.Client, w.Acknowledged())
	if err != nil || len(missing) > 0 {
		s.t.Fatalf("%s is missing %d of %d acknowledged writes: %v", master.Name(), len(missing), w.Count(), err)
	}
	return writer.LongestGap(w.Acknowledged(), time.Time{})
}

// checkGuaranteed checks that the history reports the promise as kept in every failover.
func (s *syncGroup) checkGuaranteed() {
	s.t.Helper()
	for _, f := range s.failovers() {
		if f.GetSwitched() && f.GetDurability() != sentinelv1.Durability_DURABILITY_GUARANTEED {
			s.t.Errorf("epoch %d has %v, want a guarantee", f.GetEpoch(), f.GetDurability())
		}
	}
}

// TestSyncFailoverLosesNoAcknowledgedWrite kills a master in synchronous mode under writes.
func TestSyncFailoverLosesNoAcknowledgedWrite(t *testing.T) {
	l := newLab(t)
	s := l.newSyncGroup("strict", groupOptions{})
	master, w := s.Servers[0], s.writeThrough(s.proxies[0])
	s.must(master.Kill())
	s.finish(w, s.waitNewMaster(master))
	s.checkGuaranteed()
}

// TestSyncLosesNoWriteWithDisconnectedReplicas makes the master fail just after its replicas were
// disconnected. An asynchronous master would have acknowledged writes that they never get. The fault
// must come before the replicas are removed from the in-sync set.
func TestSyncLosesNoWriteWithDisconnectedReplicas(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newSyncGroup("on", groupOptions{config: []string{"repl-diskless-sync-delay 1"}})
	master := s.Servers[0]
	restart := func(v *server) error { return v.Restart(t.Context()) }
	for _, fail := range []func(*server) error{(*server).Kill, (*server).Freeze, restart} {
		w := s.writeThrough(s.proxies[0])
		s.must(master.Client.Do(t.Context(), "ACL", "SETUSER", "default", "-psync", "-sync").Err())
		s.must(master.Client.ClientKillByFilter(t.Context(), "TYPE", "replica").Err())
		late := s.startWriter(s.proxies[1])
		s.eventually("the master has writes that no replica has", waitLimit, func(ctx context.Context) error {
			return hasMoreKeys(ctx, master, s.others(master))
		})
		s.must(fail(master))
		promoted := s.waitNewMaster(master)
		s.finish(w, promoted)
		s.finish(late, promoted)
		s.must(restart(master))
		master = promoted
		s.waitSettled(master)
		s.waitMembers(s.others(master)...)
	}
	s.checkGuaranteed()
}

// hasMoreKeys returns an error unless the master has more keys than each of the replicas.
func hasMoreKeys(ctx context.Context, master *server, replicas []*server) error {
	keys, err := master.Client.DBSize(ctx).Result()
	if err != nil {
		return err
	}
	for _, v := range replicas {
		if n, err := v.Client.DBSize(ctx).Result(); err != nil || n >= keys {
			return fmt.Errorf("%s has %d of %d keys, %w", v.Name(), n, keys, err)
		}
	}
	return nil
}

// TestSyncPausesOfRepliesAreShort checks how long replies pause when a member fails, and in planned work.
func TestSyncPausesOfRepliesAreShort(t *testing.T) {
	tier.LongOnly(t)
	runAlone(t)
	l := newLab(t)
	s := l.newSyncGroup("strict", groupOptions{downAfter: 30 * time.Second})
	master, member := s.Servers[0], s.Servers[1]
	check := func(what string, limit time.Duration, do func()) {
		t.Helper()
		s.waitMembers(s.others(master)...)
		w := s.writeThrough(s.proxies[slices.Index(l.Nodes, l.follower())])
		do()
		pause := s.finish(w, master)
		t.Logf("%s: replies paused for %v", what, pause)
		if pause >= limit {
			t.Errorf("%s: replies paused for %v, want less than %v", what, pause, limit)
		}
	}

	check("a member crashes", 500*time.Millisecond, func() {
		s.must(member.Kill())
		s.waitMembers(s.Servers[2])
	})
	s.must(member.Restart(t.Context()))
	check("a member hangs", 2500*time.Millisecond, func() {
		s.must(member.Freeze())
		s.waitMembers(s.Servers[2])
	})
	s.must(member.Thaw())
	// A member that had to time out would take longer. The benchmarks have the real figures.
	check("maintenance of a member", time.Second, func() {
		l.ctl(l.Nodes[0], 0, "maintenance", "start", member.Addr())
		s.must(member.Freeze())
	})
	s.must(member.Thaw())
	l.ctl(l.Nodes[0], 0, "maintenance", "end", member.Addr())
	for round := range rounds(t, 2) {
		check("switchover", time.Second, func() {
			id := fmt.Sprint("round", round)
			s.switchover(id, nil)
			s.waitSwitchoverEnd(id)
			master = s.waitAgreedMaster(master)
		})
	}
	s.checkGuaranteed()
}

// TestSyncKeepsTheLastMembers freezes both members of a strict group for longer than their removal
// would take, and then kills the master.
func TestSyncKeepsTheLastMembers(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{downAfter: 3 * time.Second})
	master, w := s.Servers[0], s.writeThrough(s.proxies[0])
	s.must(errors.Join(s.Servers[1].Freeze(), s.Servers[2].Freeze()))
	s.waitFinding("sync_strict_no_member", "has stopped acknowledging")
	s.must(errors.Join(master.Kill(), s.Servers[1].Thaw(), s.Servers[2].Thaw()))
	s.finish(w, s.waitNewMaster(master))
	s.checkGuaranteed()
}

// TestSyncCrashDrillFailsOverDespiteLongPause keeps the master paused for longer than the removal of a
// member takes. If the pause removed the members, no failover would follow the crash.
func TestSyncCrashDrillFailsOverDespiteLongPause(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	s := newLab(t).newSyncGroup("on", groupOptions{})
	master, w := s.Servers[0], s.writeThrough(s.proxies[0])
	s.waitHealthy(master)
	// The command must mention $PORT, because the replicas are on the same host.
	kill := fmt.Sprint("true $PORT; sleep 2.5; kill -KILL ", master.PID())
	s.start("drill", s.Name, "--crash", kill, "--proxy", s.proxies[1].at, "--yes").expectExit(0)
	s.finish(w, s.waitNewMaster(master))
	s.checkGuaranteed()
}

// TestSyncDrainAndRollAlwaysKeepAMember drains both hosts of a strict group and restarts every instance,
// under writes. The in-sync set must have a member all the time.
func TestSyncDrainAndRollAlwaysKeepAMember(t *testing.T) {
	tier.Extended(t)
	const alone, shared = "127.0.0.2", "127.0.0.1"
	l := newLab(t)
	s := l.newSyncGroup("strict", groupOptions{masterHost: alone, replicaHost: shared, downAfter: 30 * time.Second})
	first, w := s.Servers[0], s.writeThrough(s.proxies[0])
	earlier := len(l.events(s.Name))

	l.start("host", "drain", alone).expectExit(0, "master moves to", "in maintenance")
	l.must(first.Restart(t.Context()))
	l.start("host", "undrain", alone).expectExit(0)
	// This drain must wait until the only replica on another host is a member again.
	l.start("host", "drain", shared).expectExit(4, "master moves to "+first.Addr(), "in maintenance",
		"is the last healthy replica", "1 of 2 instances")
	l.start("host", "undrain", shared, "--wait").expectExit(0)
	s.eventually("writes continue after the drains", waitLimit, w.Progress(20))

	s.waitUptime()
	command, restarts := s.restartCommand(func(*server) error { return nil })
	l.start("roll", s.Name, "--exec", command, "--return").expectExit(0)
	if got := restarts(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("got %v restarts; want one of each", got)
	}
	t.Logf("replies paused for at most %v", s.finish(w, first))
	s.checkCleanRoll()
	s.checkGuaranteed()
	for _, e := range l.events(s.Name)[earlier:] {
		replicas, joining := strings.Count(e.GetDetail(), "127.0.0."), strings.Count(e.GetDetail(), "(joining)")
		if e.GetKind() == raftfsm.EventSyncSet && replicas == joining {
			t.Errorf("the in-sync set had no member: %v", e)
		}
	}
}

// TestSyncLocksOutAFrozenProxy adds a member while a node and its proxy are frozen with the old set.
func TestSyncLocksOutAFrozenProxy(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newSyncGroup("on", groupOptions{})
	master, stays, joins := s.Servers[0], s.Servers[1], s.Servers[2]
	s.must(joins.Kill())
	s.waitMembers(stays)
	frozen := l.follower()
	w := s.writeThrough(s.proxies[slices.Index(l.Nodes, frozen)])
	before := countBarriers(t.Context(), s.group, master)

	s.must(frozen.Freeze())
	s.must(joins.Restart(t.Context()))
	s.waitMembers(stays, joins)
	if got := countBarriers(t.Context(), s.group, master); got != before-1 {
		t.Errorf("%d of %d barrier connections are left, want all but that of the frozen proxy", got, before)
	}

	s.must(frozen.Thaw())
	s.finish(w, master)
}

// countBarriers returns the number of barrier connections on a server.
func countBarriers(ctx context.Context, s *group, v *server) int {
	s.t.Helper()
	list, err := v.Client.ClientList(ctx).Result()
	s.must(err)
	return strings.Count(list, "name="+redisconn.BarrierPrefix)
}

// TestEnablingSyncModeChecksPreconditions checks the refusals of set and monitor, and that set returns
// only when the promise applies.
func TestEnablingSyncModeChecksPreconditions(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{replicas: 1})
	master := s.Servers[0]
	refused := func(mode, want string) {
		t.Helper()
		err := l.tryCtl("set", "m", "sync-replication", mode)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("set %s: got %v, want a refusal with %q", mode, err, want)
		}
	}
	refused("strict", "needs two replicas")

	l.must(master.Client.Do(t.Context(), "ACL", "SETUSER", "default", "-role").Err())
	refused("on", "ACL SETUSER default +role")
	l.must(master.Client.Do(t.Context(), "ACL", "SETUSER", "default", "+role").Err())

	p := l.startStandaloneProxy("with-credentials", "", "--redis-no-password")
	p.waitRoutesTo(master)
	l.ctl(l.Nodes[0], 0, "set", "m", "sync-replication", "on")
	if got := countBarriers(t.Context(), s, master); got != 1 {
		t.Errorf("set returned with %d barrier connections, want 1", got)
	}

	l.ctl(l.Nodes[0], 0, "set", "m", "sync-replication", "off")
	l.startStandaloneProxy("without-credentials", "")
	l.eventually("a node knows the second proxy", waitLimit, func(ctx context.Context) error {
		for _, n := range l.Nodes {
			list, _ := n.Admin.ListProxies(ctx, &sentinelv1.ListProxiesRequest{})
			if slices.ContainsFunc(list.GetStandaloneProxies(), func(p *sentinelv1.StandaloneProxy) bool {
				return !p.GetHasCredentials()
			}) {
				return nil
			}
		}
		return errors.New("no node lists it")
	})
	refused("on", "has no Redis credentials")

	l.ctl(l.Nodes[0], 0, "remove", "m", "--yes")
	monitor := func(name, mode string) *runningCommand {
		return l.start("monitor", name, "127.0.0.1", fmt.Sprint(master.Port()), "2", "--set", "sync-replication="+mode)
	}
	monitor("m", "on").expectExit(4, "has no Redis credentials")
	monitor("other", "strict").expectExit(4, "needs two replicas")
	l.must(s.Servers[1].Client.Do(t.Context(), "ACL", "SETUSER", "default", "-wait").Err())
	monitor("other", "on").expectExit(4, s.Servers[1].Addr(), "ACL SETUSER default +wait")
}
