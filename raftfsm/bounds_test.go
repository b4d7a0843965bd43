package raftfsm_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// fullGroup returns a log with the master m at port 1, and the maximum number of replicas from port
// 2 on.
func fullGroup(t *testing.T) *log {
	t.Helper()
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1))
	var ports []int
	for p := 2; p <= 256; p++ {
		ports = append(ports, p)
	}
	l.ok(l.facts("m", ports...))
	return l
}

// voteDownSince makes two nodes vote that a replica has been down since the given time.
func (l *log) voteDownSince(port int, ms int64) {
	l.t.Helper()
	for _, node := range []string{"a", "b"} {
		c := l.down(node, "m", port, raftfsm.CauseTimeout)
		c.GetReport().GetDown()[0].SinceMs = ms
		l.ok(c)
	}
}

// listNewReplica returns a reading in which the master lists an unknown replica.
func (l *log) listNewReplica(name string, port int) *raftlogv1.Command {
	c := l.facts(name, port)
	c.GetStateFacts().Instances = []*raftlogv1.InstanceFacts{{Address: addr(port), SecondOffset: -1}}
	return c
}

// eventDetails returns the address and the detail of each event of a kind since the given entry.
func (l *log) eventDetails(since uint64, kind string) []string {
	var out []string
	events, _ := l.state.EventsSince(raftfsm.Cursor{Index: since, Ordinal: math.MaxUint32})
	for e := range events {
		if e.Kind == kind {
			out = append(out, strings.TrimSpace(e.Instance.String()+" "+e.Detail))
		}
	}
	return out
}

// The replica that has been down the longest makes room for a new one, and the event says so.
func TestFullGroupEvictsTheReplicaDownLongest(t *testing.T) {
	l := fullGroup(t)
	l.voteDownSince(7, 3000)
	l.voteDownSince(9, 1000)
	l.voteDownSince(8, 2000)
	l.ok(l.down("c", "m", 5, raftfsm.CauseTimeout)) // fewer than the quorum
	for _, gone := range []int{9, 8, 7} {
		since := l.index
		l.ok(l.listNewReplica("m", 300+gone))
		m := l.master("m")
		if m.InstanceRef(at(gone)) != nil || m.InstanceRef(at(300+gone)) == nil || len(m.Instances) != 256 {
			t.Fatalf("%s is listed: got %d instances, %s among them: %t; want it evicted", at(300+gone),
				len(m.Instances), at(gone), m.InstanceRef(at(gone)) != nil)
		}
		want := fmt.Sprintf("%s was removed to make room for %s, because it has been down the longest",
			at(gone), at(300+gone))
		if got := l.eventDetails(since, raftfsm.EventForget); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q; want %q", got, want)
		}
	}
}

// If no replica is down, a new replica gets one conflict event, and joins once a replica is down.
func TestFullGroupAdmitsNoReplicaUntilOneIsDown(t *testing.T) {
	l := fullGroup(t)
	since := l.index
	l.ok(l.listNewReplica("m", 400))
	if res := l.ok(l.listNewReplica("m", 400)); res.Changed {
		t.Error("the same reading again changed the state")
	}
	if got := l.eventDetails(since, raftfsm.EventConflict); len(got) != 1 ||
		!strings.Contains(got[0], "has reached its limit of 256 instances, and no replica is down") {
		t.Errorf("got %q; want one event that explains why the replica was not added", got)
	}
	l.voteDownSince(5, 1000)
	if c := l.master("m").Conflicts; len(c) != 0 {
		t.Fatalf("a replica is down, but the conflicts remain: %v", c)
	}
	l.ok(l.listNewReplica("m", 400))
	if m := l.master("m"); m.InstanceRef(at(400)) == nil || m.InstanceRef(at(5)) != nil {
		t.Errorf("got %d instances without the new one; want it in the place of %s", len(m.Instances), at(5))
	}
}

// If replicas keep coming and going at new addresses, the write limits of each new one are still
// recorded.
func TestForgottenReplicasDoNotAccumulateWriteLimits(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1, "fence", "on"))
	found := func(port int) {
		t.Helper()
		c := l.fence("m")
		c.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(port), ToWrite: 1}}
		if res := l.applyUnchecked(c); !res.Changed {
			t.Fatalf("the settings of %s are not kept", at(port))
		}
	}
	found(1)
	for p := 2; p < 270; p++ {
		l.applyUnchecked(l.facts("m", p))
		found(p)
		l.applyUnchecked(&raftlogv1.Command{
			Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(p)}},
		})
	}
	if own := l.master("m").OwnLimits; len(own) != 1 {
		t.Errorf("the settings of %d instances are kept; want only the master's", len(own))
	}
}

// The original write limits of former masters are kept as long as there is room.
func TestWriteLimitsOfFormerMastersAreCapped(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1, "fence", "on"))
	for p := 2; p < 270; p++ {
		c := l.facts("m", p)
		c.GetStateFacts().Instances[0].Role = raftfsm.RoleMaster
		l.applyUnchecked(c)
		f := l.fence("m")
		f.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(p), ToWrite: 1}}
		l.applyUnchecked(f)
		if _, known := l.master("m").OriginalLimits(at(p)); !known {
			t.Fatalf("the settings of %s are not kept", at(p))
		}
		l.applyUnchecked(&raftlogv1.Command{
			Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(p)}},
		})
	}
	if own := l.master("m").OwnLimits; len(own) != 256 {
		t.Errorf("the settings of %d instances are kept; want 256", len(own))
	}
}

// groupWithAlias returns a log with the master m at port 1, whose replica at port 2 is also listed
// at port 5.
func groupWithAlias(t *testing.T) *log {
	t.Helper()
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1))
	l.ok(l.facts("m", 2, 3))
	l.listAlias(5)
	return l
}

// listAlias makes the master list the replica at port 2 under another address, and a node find the
// same process there. It reports whether either changed the state.
func (l *log) listAlias(port int) bool {
	l.t.Helper()
	changed := l.ok(l.listNewReplica("m", port)).Changed
	if l.master("m").InstanceRef(at(port)) != nil {
		c := l.facts("m", port)
		c.GetStateFacts().Instances[0].RunId = "run2"
		l.ok(c)
	}
	return changed
}

// A second address does not keep joining and leaving the group, even if a replica stays down or has
// had many addresses.
func TestSecondAddressOfAReplicaDoesNotRejoin(t *testing.T) {
	t.Run("another replica is down", func(t *testing.T) {
		l := groupWithAlias(t)
		l.voteDownSince(3, 1000)
		if l.listAlias(5) {
			t.Errorf("%s joined again: %v", at(5), l.kinds(0))
		}
	})
	t.Run("many different addresses", func(t *testing.T) {
		l := groupWithAlias(t)
		for p := 100; p < 200; p++ {
			l.listAlias(p)
			if l.listAlias(p) {
				t.Fatalf("%s (address number %d) joined again", at(p), p-98)
			}
		}
	})
	t.Run("no longer listed", func(t *testing.T) {
		l := groupWithAlias(t)
		c := l.facts("m")
		c.GetStateFacts().Gone = []*raftlogv1.Address{addr(5)}
		l.ok(c)
		if c := l.master("m").Conflicts; len(c) != 0 {
			t.Errorf("got conflicts %v for an address that the master no longer lists; want none", c)
		}
	})
	for name, gone := range map[string]func(l *log){
		"the known address is down": func(l *log) { l.voteDownSince(2, 1000) },
		"the known address is forgotten": func(l *log) {
			l.ok(&raftlogv1.Command{
				Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(2)}},
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := groupWithAlias(t)
			gone(l)
			l.listAlias(5)
			if m := l.master("m"); m.InstanceRef(at(5)) == nil || m.InstanceRef(at(2)) != nil {
				t.Errorf("got %+v; want the replica at %s", m.Instances, at(5))
			}
		})
	}
}

// Names that are used once and then removed do not fill the state.
func TestOldestTombstonesAreDropped(t *testing.T) {
	l := newLog(t)
	name := func(i int) string { return fmt.Sprint("test-", i) }
	for i := range 10_002 {
		l.applyUnchecked(monitor(name(i), 1))
		l.applyUnchecked(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name(i)}}})
	}
	for i, want := range map[int]bool{0: false, 1: false, 2: true, 10_001: true} {
		if _, got := l.state.Tombstone(name(i)); got != want {
			t.Errorf("%s has a tombstone: %t; want %t", name(i), got, want)
		}
	}
}
