package detector

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A node may be partitioned from an instance while that instance restarts and resyncs. If the instance
// is promoted later, its parent is the position that Redis reports. An estimate from before the
// restart would leave the history that it resynced from out of the lineage.
func TestParentOfReplicaPromotedAfterRestart(t *testing.T) {
	before, current, promoted := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	tests := []struct {
		name      string
		linkUp    bool
		aof       bool
		parent    raftfsm.Position
		estimated bool
	}{
		{name: "already resynced", linkUp: true, aof: true, parent: raftfsm.Position{ReplID: current, Offset: 900}},
		{name: "loaded an RDB file", parent: raftfsm.Position{ReplID: current, Offset: 900}},
		{name: "never connected", aof: true, parent: raftfsm.Position{ReplID: before, Offset: 500}, estimated: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			at := time.Unix(1000, 0)
			var o Observation
			offset := int64(800)
			if tt.aof && !tt.linkUp {
				offset = 1 // An AOF has no position.
			}
			for _, i := range []*Info{
				{RunID: "old", Role: raftfsm.RoleMaster, ReplID: before, Offset: 500, Keys: 100, AOF: tt.aof},
				{
					RunID: "new", Role: raftfsm.RoleReplica, ReplID: current, Offset: offset, Keys: 100,
					MasterLinkUp: tt.linkUp, AOF: tt.aof,
				},
				{
					RunID: "new", Role: raftfsm.RoleMaster, ReplID: promoted, Offset: 900, Keys: 100,
					ReplID2: current, SecondOffset: 901, AOF: tt.aof,
				},
			} {
				at = at.Add(10 * time.Second)
				o = o.WithInfo(i, at)
			}
			b, ok := o.Branch(nil)
			if !ok || b.Parent != tt.parent || b.Estimated != tt.estimated {
				t.Errorf("branch is %+v, want parent %+v and estimated %t", b, tt.parent, tt.estimated)
			}
		})
	}
}

// The previous process had 500 keys, and the new one has 7000 at its first reading.
func TestKeysWrittenBeforeASaveDoNotCountAsLoaded(t *testing.T) {
	const (
		redis7 = "redis_version:7.0.15 rdb_last_load_keys_expired:4000 rdb_last_load_keys_loaded:5000 "
		redis6 = "redis_version:6.0.16 "
		saved  = "uptime_in_seconds:10 lru_clock:110 rdb_last_save_time:105 "
	)
	before := Observation{Info: &Info{RunID: "before", Keys: 500}, InfoAt: time.Now()}
	for text, want := range map[string]int64{
		redis7 + "rdb_saves:0 rdb_changes_since_last_save:2000":                 5000,
		redis7 + "rdb_saves:1 rdb_changes_since_last_save:0":                    5000,
		redis6 + "rdb_last_bgsave_time_sec:-1 rdb_changes_since_last_save:0":    7000,
		redis6 + "rdb_last_bgsave_time_sec:-1 rdb_changes_since_last_save:2000": 5000,
		redis6 + "rdb_last_bgsave_time_sec:0 rdb_changes_since_last_save:0":     500,
		redis6 + saved + "rdb_changes_since_last_save:2000":                     500,
	} {
		i, err := ParseInfo([]byte(strings.ReplaceAll("role:master db0:keys=7000,expires=0 "+text, " ", "\r\n")))
		if err != nil {
			t.Fatal(err)
		}
		if got := before.WithInfo(i, time.Now()).Start.LeastKeys; got != want {
			t.Errorf("%s: got at least %d loaded keys, want %d", text, got, want)
		}
	}
}

// A script can turn the AOF on before any node has read the restarted master.
func TestStartOfMasterWhoseAOFIsNewSinceTheLastReading(t *testing.T) {
	before, madeUp := strings.Repeat("a", 40), strings.Repeat("b", 40)
	tests := []struct {
		name        string
		replID2     string
		backlogFrom int64
		source      Source
		parent      raftfsm.Position
	}{
		{"loaded an RDB file", before, 501, SourceOffsets, raftfsm.Position{ReplID: before, Offset: 500}},
		{"loaded an old AOF", "", 0, SourceFile, raftfsm.Position{ReplID: before, Offset: -1}},
		{"promoted from an old AOF", madeUp, 0, SourceFile, raftfsm.Position{ReplID: before, Offset: -1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			at := time.Unix(1000, 0)
			var o Observation
			o = o.WithInfo(&Info{RunID: "old", Role: raftfsm.RoleMaster, ReplID: before, Offset: 500, Keys: 100}, at)
			o = o.WithInfo(&Info{
				RunID: "new", Role: raftfsm.RoleMaster, ReplID: strings.Repeat("c", 40), Offset: 500, Keys: 100,
				ReplID2: tt.replID2, SecondOffset: 501, BacklogFrom: tt.backlogFrom, AOF: true,
			}, at.Add(time.Second))
			if s := o.Start; s.Source != tt.source || s.Parent != tt.parent {
				t.Errorf("got source %v and parent %+v, want %v and %+v", s.Source, s.Parent, tt.source, tt.parent)
			}
		})
	}
}

func TestResetConnectionSuggestsAHostResetOnlyIfTheRestartTookTime(t *testing.T) {
	read := time.Unix(1000, 0)
	reset := read.Add(time.Second)
	o := Observation{
		Info: &Info{RunID: "old", Role: raftfsm.RoleMaster, AOF: true}, InfoAt: read,
		Outage: Outage{Since: reset, Last: reset, Ongoing: true},
	}
	restarted := &Info{RunID: "new", Role: raftfsm.RoleMaster, AOF: true}
	for took, want := range map[time.Duration]bool{20 * time.Millisecond: false, time.Second: true} {
		if got := o.NextStart(restarted, reset.Add(took)).TimedOut; got != want {
			t.Errorf("back after %v: got TimedOut %v; want %v", took, got, want)
		}
	}
}
