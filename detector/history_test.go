package detector

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestReplicationHistoryComparisons(t *testing.T) {
	plain := History{ReplID: "a", ReplID2: zeroReplID, SecondOffset: -1, Offset: 100}
	promoted := History{ReplID: "b", ReplID2: "a", SecondOffset: 91, Offset: 150}
	twice := History{ReplID: "c", ReplID2: "b", SecondOffset: 151, Offset: 150}
	foreign := History{ReplID: "x", ReplID2: zeroReplID, SecondOffset: -1, Offset: 1000}
	fresh := History{ReplID: "y", ReplID2: zeroReplID, SecondOffset: -1}
	unknown := History{SecondOffset: -1, Offset: -1}
	at := func(l History, offset int64) History { l.Offset = offset; return l }
	for _, c := range []struct {
		name      string
		got, want bool
	}{
		{"same id", plain.SameHistory(at(plain, 5)), true},
		{"promoted is another history", plain.SameHistory(promoted), false},
		{"unknown is no history", unknown.SameHistory(unknown), false},
		{"no second id is none in common", plain.Related(foreign), false},
		{"promoted from", promoted.PromotedFrom("a"), true},
		{"promoted from itself", plain.PromotedFrom("a"), false},
		{"promoted twice", twice.PromotedFrom("a"), false},
		{"promoted from nothing", foreign.PromotedFrom(zeroReplID), false},
		{"promoted from unknown", promoted.PromotedFrom(""), false},
		{"continues its own", plain.Continues("a"), true},
		{"continues the former", promoted.Continues("a"), true},
		{"continues a later one", plain.Continues("b"), false},
		{"continues none", plain.Continues(zeroReplID), false},
		{"related forwards", plain.Related(promoted), true},
		{"related backwards", promoted.Related(plain), true},
		{"siblings", promoted.Related(History{ReplID: "d", ReplID2: "a", SecondOffset: 80}), true},
		{"unrelated", promoted.Related(foreign), false},
		{"behind is a prefix", at(plain, 50).IsPrefixOf(plain), true},
		{"equal is a prefix", plain.IsPrefixOf(plain), true},
		{"ahead is not a prefix", at(plain, 101).IsPrefixOf(plain), false},
		{"last shared byte", at(plain, 90).IsPrefixOf(promoted), true},
		{"one byte more", at(plain, 91).IsPrefixOf(promoted), false},
		{"two histories back", at(plain, 10).IsPrefixOf(twice), false},
		{"foreign", fresh.IsPrefixOf(foreign), false},
		{"unknown offset", at(plain, -1).IsPrefixOf(plain), false},
		{"has all", promoted.HasAllOf(at(plain, 90)), true},
		{"misses a byte", promoted.HasAllOf(plain), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v; want %v", c.name, c.got, c.want)
		}
	}
}

func TestLostBytesAreCountedFromPromotionOffset(t *testing.T) {
	promoted := History{ReplID: "b", ReplID2: "a", SecondOffset: 91, Offset: 150}
	for _, c := range []struct {
		name string
		old  History
		want int64
		ok   bool
	}{
		{"some", History{ReplID: "a", Offset: 16590}, 16500, true},
		{"none", History{ReplID: "a", Offset: 90}, 0, true},
		{"restarted from an older RDB file", History{ReplID: "a", Offset: 89}, 0, false},
		{"another history", History{ReplID: "z", Offset: 20}, 0, false},
		{"unknown offset", History{ReplID: "a", Offset: -1}, 0, false},
		{"the new master itself", promoted, 0, false},
	} {
		if got, ok := LostBytes(c.old, promoted); got != c.want || ok != c.ok {
			t.Errorf("%s: got %d, %v; want %d, %v", c.name, got, ok, c.want, c.ok)
		}
	}
}

func TestDivergenceOffsetIsEndOfSharedHistory(t *testing.T) {
	old := History{ReplID: "a", ReplID2: zeroReplID, SecondOffset: -1, Offset: 100}
	promoted := History{ReplID: "b", ReplID2: "a", SecondOffset: 91, Offset: 150}
	sibling := History{ReplID: "d", ReplID2: "a", SecondOffset: 80, Offset: 95}
	for _, c := range []struct {
		name string
		l, o History
		want int64
	}{
		{"an old master", old, promoted, 91},
		{"the arguments swapped", promoted, old, 91},
		{"two promoted from one history", promoted, sibling, 80},
		{"the other way round", sibling, promoted, 80},
		{"one history", old, old, 0},
		{"one history since a promotion", promoted, promoted, 0},
		{"none in common", old, History{ReplID: "x", ReplID2: zeroReplID, SecondOffset: -1}, 0},
		{"unknown", History{SecondOffset: -1}, History{SecondOffset: -1}, 0},
	} {
		if got, ok := c.l.DivergenceOffset(c.o); got != c.want || ok != (c.want > 0) {
			t.Errorf("%s: got %d, %v; want %d", c.name, got, ok, c.want)
		}
	}
}

func TestPromotable(t *testing.T) {
	synced := Info{Role: raftfsm.RoleReplica, ReplID: "a", ReplID2: zeroReplID, Offset: 500, MasterLinkUp: true}
	with := func(f func(*Info)) Info { i := synced; f(&i); return i }
	down := with(func(i *Info) { i.MasterLinkUp, i.MasterLinkDown = false, 1 })
	for _, c := range []struct {
		name     string
		info     Info
		syncedID string
		want     bool
		inSync   bool
	}{
		{"in sync", synced, "", true, true},
		{"in sync, nothing written yet", with(func(i *Info) { i.Offset = 0 }), "", true, true},
		{"a master", with(func(i *Info) { i.Role = raftfsm.RoleMaster }), "a", false, false},
		{"loading", with(func(i *Info) { i.Loading = true }), "a", false, false},
		{"async loading", with(func(i *Info) { i.AsyncLoading = true }), "a", false, false},
		{"receiving a full resync", with(func(i *Info) {
			i.MasterLinkUp, i.SyncInProgress = false, true
		}), "a", false, false},
		{"no id", with(func(i *Info) { i.ReplID = "" }), "", false, false},
		{"master died, was in sync", down, "a", true, false},
		{"was in sync before it was promoted once", with(func(i *Info) {
			i.MasterLinkUp, i.ReplID, i.ReplID2 = false, "b", "a"
		}), "a", true, false},
		{"master died, never seen in sync", down, "", false, false},
		{"data of another group", down, "z", false, false},
		{"first full resync never finished", with(func(i *Info) {
			i.ReplID, i.Offset, i.MasterLinkUp, i.MasterLinkDown = "own", 0, false, -1
		}), "", false, false},
		{"an aborted full resync left it empty", with(func(i *Info) {
			i.Offset, i.MasterLinkUp, i.MasterLinkDown = 1, false, 1
		}), "a", false, false},
		{"master died after a first sync at offset 1", with(func(i *Info) {
			i.Offset, i.BacklogFrom, i.MasterLinkUp, i.MasterLinkDown = 1, 2, false, 1
		}), "a", true, false},
		{"restarted from the file of its first sync", with(func(i *Info) {
			i.Offset, i.MasterLinkUp, i.MasterLinkDown = 0, false, -1
		}), "a", false, false},
		{"master died before the first write", with(func(i *Info) {
			i.Offset, i.MasterLinkUp, i.MasterLinkDown = 0, false, 1
		}), "a", true, false},
	} {
		if got := c.info.Promotable(c.syncedID); got != c.want {
			t.Errorf("%s: promotable %v; want %v", c.name, got, c.want)
		}
		if got := c.info.InSync(); got != c.inSync {
			t.Errorf("%s: in sync %v; want %v", c.name, got, c.inSync)
		}
	}
}
