package redisconn

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func mustDialBarrier(t *testing.T, tg Target) *Barrier {
	t.Helper()
	b, err := new(Dialer).DialBarrier(bounded(t), tg, 1, "test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// A barrier works with the documented ACL permissions and with renamed commands, and reports a
// rejected command by name.
func TestBarrierWorksWithTheDocumentedPermissions(t *testing.T) {
	master := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{"rename-command WAIT HOLD"}})
	tg := target(t, master.Addr())
	admin := mustDial(t, new(Dialer), tg, "")
	setUser := func(rules ...string) {
		t.Helper()
		if _, err := admin.Do(bounded(t), append([]string{"ACL", "SETUSER", "barrier"}, rules...)...); err != nil {
			t.Fatal(err)
		}
	}
	setUser("on", ">secret", "+info", "+role", "+wait", "+client|setname")
	if info := infoOf(t, admin); info.Release().WaitNeedsOwnWrite() {
		setUser("+spublish", "&__sentineld__:barrier")
	}
	tg.User, tg.Pass, tg.Rename = "barrier", raftfsm.NewSecret("secret"), map[string]string{"wait": "HOLD"}
	b := mustDialBarrier(t, tg)
	if _, _, err := b.Begin(0, time.Millisecond); err != nil {
		t.Fatal(err)
	}
	setUser("-role")
	tried := b
	b = mustDialBarrier(t, tg)
	if _, _, ok := tried.TryBegin(0, time.Millisecond); ok {
		t.Error("TryBegin succeeded although ROLE is rejected")
	}
	if err := tried.SetVersion(2); err == nil || !strings.Contains(err.Error(), "rejected ROLE") {
		t.Errorf("got %v after TryBegin; want ROLE to be rejected", err)
	}
	if _, _, err := b.Begin(0, time.Millisecond); err == nil || !strings.Contains(err.Error(), "rejected ROLE") {
		t.Errorf("got %v; want ROLE to be rejected", err)
	}
	setUser("-client")
	_, err := new(Dialer).DialBarrier(bounded(t), tg, 1, "test")
	if err == nil || !strings.Contains(err.Error(), "rejected CLIENT SETNAME") {
		t.Errorf("got %v; want a connection without a name to fail", err)
	}
}

// With hz 1, an idle master would notice each timeout only after a second.
func TestBarrierWakesIdleMaster(t *testing.T) {
	master := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{"hz 1"}})
	b := mustDialBarrier(t, target(t, master.Addr()))
	const waits = 10
	began := time.Now()
	for range waits {
		if _, _, err := b.Begin(1, 10*time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(began); took > waits*time.Second/2 {
		t.Errorf("%d waits of 10 ms took %v", waits, took)
	}
}

// TryBegin does not wait for a frozen master, and its late replies are not taken for those of the
// next exchange.
func TestBarrierAbandonsOverdueExchange(t *testing.T) {
	stage := newStage(t)
	master := realRedis(t, stage, launcher.RedisOptions{Config: []string{"repl-diskless-sync-delay 0"}})
	realRedis(t, stage, launcher.RedisOptions{ReplicaOf: master.Addr()})
	tg := target(t, master.Addr())
	admin, b := mustDial(t, new(Dialer), tg, ""), mustDialBarrier(t, tg)
	poll.True(t, "TryBegin to list the replica", func() bool {
		if _, _, err := b.Offsets(); err != nil {
			t.Fatal(err)
		}
		_, acks, ok := b.TryBegin(0, time.Second)
		return ok && len(acks) == 1
	})

	if err := master.Freeze(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, _, ok := b.TryBegin(0, time.Millisecond); ok {
			t.Fatal("TryBegin succeeded although the master is frozen")
		}
	}
	if err := master.Thaw(); err != nil {
		t.Fatal(err)
	}
	before := infoOf(t, admin).Offset
	if _, err := admin.Do(bounded(t), "SET", "k", "v"); err != nil {
		t.Fatal(err)
	}
	if offset, _, err := b.Begin(0, time.Millisecond); err != nil || offset <= before {
		t.Errorf("got offset %d, %v; want an offset above %d, which covers the write", offset, err, before)
	}
}

func TestBarrierListsReplicasWithoutAllocating(t *testing.T) {
	stage := newStage(t)
	master := realRedis(t, stage, launcher.RedisOptions{Config: []string{"repl-diskless-sync-delay 0"}})
	realRedis(t, stage, launcher.RedisOptions{
		ReplicaOf: master.Addr(), Config: []string{"replica-announce-ip fd00::1", "replica-announce-port 7"},
	})
	b := mustDialBarrier(t, target(t, master.Addr()))
	listed := func() bool {
		offset, acks, err := b.Begin(1, 10*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(acks, func(a Ack) bool { return a.Addr == "[fd00::1]:7" && a.Offset > offset })
	}
	// After a diskless sync, the master may not stream to an online replica for a second. Every WAIT then
	// times out, and the timeout errors allocate.
	poll.True(t, "the replica to acknowledge a new offset", listed)
	if n := testing.AllocsPerRun(200, func() { listed() }); n > 0 {
		t.Errorf("got %v allocations per barrier; want none", n)
	}
}
