package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file simulates replicas that acknowledge a write but reject it. Only writes through a proxy are rejected,
// because the promise of synchronous mode covers no others.

// newRelease is newer than the release with which any simulated server begins.
const newRelease = "8.2.1"

// backlogLimit is the repl-backlog-size of every server. No scenario fills the backlog.
const backlogLimit = 1 << 30

// requirements is what a replica needs to execute a write.
type requirements struct {
	version string
	modules []string
}

// meets reports whether the server can execute a write. All simulated versions have single-digit major and
// minor numbers.
func (r *redis) meets(needs requirements) bool {
	const majorMinor = len("7.2")
	if r.absent || needs.version == "" {
		return true
	}
	return strings.Compare(r.version[:majorMinor], needs.version[:majorMinor]) >= 0 &&
		!slices.ContainsFunc(needs.modules, func(name string) bool { return !slices.Contains(r.modules, name) })
}

// useAllFeatures makes the master's last write depend on its release and its modules.
func (r *redis) useAllFeatures() {
	r.needs = with(r.needs, r.writes[len(r.writes)-1], requirements{r.version, r.modules})
}

// execute applies the writes that the replica receives from m in the replication stream, and skips those that
// it rejects.
func (r *redis) execute(m *redis) {
	for _, write := range m.writesUnknownTo(&r.data) {
		needs, throughProxy := m.needs[write]
		if throughProxy && (r.rejectsNext || !r.meets(needs)) {
			// Redis 6.0 does not count the syntax errors that the commands of a newer release cause.
			if detector.IsRedis7OrLater(r.version) || r.meets(requirements{version: needs.version}) {
				r.errorReplies++
			}
			r.skipped, r.rejectsNext = append(slices.Clip(r.skipped), write), false
		}
	}
}

// forceFullResync is REPLICAOF NO ONE and REPLICAOF in one transaction.
func (r *redis) forceFullResync() {
	master := r.of
	r.promote()
	r.follow(master)
}

// restartWith restarts a server after a clean shutdown, with the change applied.
func (c *cluster) restartWith(r *redis, change func()) {
	if r.up {
		r.stop()
	}
	change()
	r.start(c.now)
}

// excuseUnseenErrors is called before a restart erases a server's count of rejected commands.
// If the cluster has not recorded them yet, the promise does not cover the skipped writes.
func (c *cluster) excuseUnseenErrors(r *redis) {
	if len(r.skipped) == 0 {
		return
	}
	in, _ := c.master().Instance(r.addr)
	if in.Compatibility.Skipped == raftfsm.SkippedNone && !in.Compatibility.Exposed {
		c.excuse(r)
	}
}

// excuse exempts the writes that a server has skipped from the promise.
func (c *cluster) excuse(r *redis) {
	c.acknowledged = slices.DeleteFunc(c.acknowledged, func(write string) bool {
		return slices.Contains(r.skipped, write)
	})
}

// resetStatistics is CONFIG RESETSTAT.
func (c *cluster) resetStatistics(r *redis) {
	if in, _ := c.master().Instance(r.addr); in.Compatibility.Skipped == raftfsm.SkippedNone {
		c.excuse(r)
	}
	r.errorReplies = 0
}

// maySkipWrites reports whether a replica has skipped writes, or could not execute those of the master. It is
// also true if the cluster cannot rule out the first.
func (c *cluster) maySkipWrites(r *redis) bool {
	m := c.master()
	head := c.server(m.Address)
	in, _ := m.Instance(r.addr)
	skipped := slices.ContainsFunc(r.skipped, func(write string) bool { return slices.Contains(c.acknowledged, write) })
	return m.Sync != nil && r != head && (skipped || r.errorReplies > in.Compatibility.ErrorReplies ||
		!r.meets(requirements{head.version, head.modules}) || !m.RecordedUnsuitability(r.addr).IsZero())
}

// checkSuitableMembers checks a group without faults: if a replica that executes every write could be a member of
// the in-sync set, then no other replica is one, and no restarted replica still waits for its full resync.
// Every replica that has skipped an acknowledged write is recorded as unsuitable.
func (c *cluster) checkSuitableMembers() {
	if !slices.ContainsFunc(c.servers, func(r *redis) bool { return !r.absent && c.maySkipWrites(r) }) {
		return
	}
	c.pass(30 * time.Second)
	m := c.master()
	head := c.server(m.Address)
	if m.PausedOrHeld() || head.role != raftfsm.RoleMaster || head.runID != m.Sync.MasterRunID {
		return
	}
	hasSuitable, unsuitableMember := false, raftfsm.Addr{}
	for _, in := range m.Replicas() {
		r := c.server(in.Addr)
		switch {
		case !c.replicates(r, head) || !c.isKnownMember(in):
		case m.RecordedUnsuitability(in.Addr).Code == raftfsm.UnsuitableRestarted:
			c.t.Fatalf("%s has restarted, but does not get a full resync", in.Addr)
		case m.RecordedUnsuitability(in.Addr).IsZero() && !c.overruled && !c.hasAcknowledgedWrites(r):
			c.t.Fatalf("%s has skipped acknowledged writes, but counts as suitable", in.Addr)
		case !c.maySkipWrites(r):
			hasSuitable = hasSuitable || r.priority > 0
		case m.Sync.HasMember(in.Addr):
			unsuitableMember = in.Addr
		}
	}
	if hasSuitable && !unsuitableMember.IsZero() {
		c.t.Fatalf("%s may skip writes, but is a member although a suitable replica is available", unsuitableMember)
	}
}

// Each log entry changes the group's revision, which makes concurrent requests start again.
func TestFurtherReplicaErrorsAreNotCommitted(t *testing.T) {
	c := group(t, nil, "A master, 1000 keys\nB replica, Redis 7.0.15")
	c.set("sync-replication", "on")
	c.pass(5 * time.Second)
	skipWrite := func() {
		c.play("a client writes through proxy P")
		c.pass(15 * time.Second)
	}
	skipWrite()
	before := c.master().Revision
	skipWrite()
	if errors, after := c.servers[1].errorReplies, c.master().Revision; errors != 2 || after != before {
		t.Errorf("got %d errors and revision %d, want 2 and %d", errors, after, before)
	}
}

// restartedReplica returns a group whose replica is due for a forced full resync, and the replica's INFO.
func restartedReplica(t *testing.T) (*cluster, *detector.Info) {
	c := group(t, nil, "A master, 1000 keys, module json\nB replica, save points")
	c.set("sync-replication", "on")
	c.set("down-after-milliseconds", "30000")
	c.pass(5 * time.Second)
	c.play("B rejects REPLICAOF NO ONE")
	c.play("B restarts with a module")
	c.pass(15 * time.Second)
	c.play("B accepts REPLICAOF NO ONE again")
	i := c.servers[1].info(c.servers, c.now)
	if !c.mayForceResync(i) {
		t.Fatal("the replica is not due for a full resync")
	}
	return c, i
}

// mayForceResync asks the rule about the replica of [restartedReplica], without the delay after the last attempt.
func (c *cluster) mayForceResync(i *detector.Info) bool {
	v := c.view()
	v.Memory.Sync.ResyncAt = time.Time{}
	return fence.MayForceResync(v, c.servers[1].addr, i)
}

// The offset of a writable replica does not show the writes of its own clients.
func TestForcedResyncKeepsKeysOfWritableReplica(t *testing.T) {
	c, i := restartedReplica(t)
	i.Writable = true
	for keys, want := range map[int64]bool{1000: true, 1010: true, 2000: false} {
		i.Keys = keys
		if got := c.mayForceResync(i); got != want {
			t.Errorf("with %d keys: got %t, want %t", keys, got, want)
		}
	}
}

// A replica reports its link as up for a minute after its master's host has failed. It then has the only copy.
func TestForcedResyncNeedsResponsiveMaster(t *testing.T) {
	c, i := restartedReplica(t)
	c.play("B rejects REPLICAOF NO ONE")
	c.play("A hangs")
	c.pass(5 * time.Second)
	c.play("B accepts REPLICAOF NO ONE again")
	c.pass(10 * time.Second)
	if got := c.servers[1].info(c.servers, c.now); got.ReplID != i.ReplID {
		t.Errorf("the replica has given up the replication ID of its master, and has %s", got.ReplID)
	}
}

// with returns a copy of m in which a maps to v.
func with[K comparable, V any](m map[K]V, a K, v V) map[K]V {
	out := map[K]V{a: v}
	for k, old := range m {
		if k != a {
			out[k] = old
		}
	}
	return out
}
