package detector

import (
	"cmp"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var shortTimeout = raftfsm.Options{FailoverTimeout: time.Second}

func TestOldestMissingWriteIsDatedFromOffsetReadings(t *testing.T) {
	online := []ReplicaLine{{State: "online"}}
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(s int) time.Time { return begin.Add(time.Duration(s) * time.Second) }
	type reading struct {
		at     int
		id     string
		offset int64
		change func(*Info)
	}
	for _, tc := range []struct {
		name     string
		readings []reading
		id       string
		offset   int64
		first    int // second of the first write that is missing; 0 for none, -1 if unknown
		inRDB    bool
		read     int // when the offset was read; 0: last
	}{
		{name: "nothing was read", id: "a", offset: 5, first: -1},
		{name: "another history", readings: []reading{{1, "b", 100, nil}}, id: "a", offset: 5, first: -1},
		{
			name: "no write is missing", readings: []reading{{1, "a", 100, nil}, {11, "a", 200, nil}}, id: "a",
			offset: 200,
		},
		{
			name:     "the first write that is missing counts",
			readings: []reading{{1, "a", 100, nil}, {11, "a", 200, nil}, {21, "a", 300, nil}}, id: "a",
			offset: 150, first: 6,
		},
		{
			name: "from before the master was promoted",
			readings: []reading{{1, "b", 200, func(i *Info) {
				i.ReplID2, i.SecondOffset = "a", 201
			}}, {11, "b", 300, func(i *Info) { i.ReplID2, i.SecondOffset = "a", 201 }}},
			id: "a", offset: 200, first: 6,
		},
		{
			name:     "the histories diverged after the promotion",
			readings: []reading{{1, "b", 200, func(i *Info) { i.ReplID2, i.SecondOffset = "a", 201 }}},
			id:       "a", offset: 250, first: -1,
		},
		{
			name: "it was read before the master was", readings: []reading{{1, "a", 100, nil}, {11, "a", 200, nil}},
			id: "a", offset: 100, read: 8,
		},
		{
			name:     "PINGs are not writes",
			readings: []reading{{1, "a", 100, nil}, {11, "a", 114, nil}, {21, "a", 142, nil}, {3601, "a", 156, nil}},
			id:       "a", offset: 100,
		},
		{
			name: "PINGs after the last write", readings: []reading{{1, "a", 100, nil}, {11, "a", 150 + 14, nil}},
			id: "a", offset: 150,
		},
		{
			name: "a write as long as a PING",
			readings: []reading{
				{1, "a", 100, nil}, {11, "a", 128, func(i *Info) { i.Written = 1 }}, {12, "a", 500, nil},
			}, id: "a", offset: 90, first: 1,
		},
		{
			name:     "a single write as long as two PINGs",
			readings: []reading{{1, "a", 100, nil}, {11, "a", 128, func(i *Info) { i.Written = 1 }}}, id: "a",
			offset: 100, first: 6,
		},
		{
			name: "PINGs and an RDB save",
			readings: []reading{
				{1, "a", 100, func(i *Info) { i.Written = 5 }}, {11, "a", 114, func(i *Info) { i.LastSave = 9 }},
			},
			id: "a", offset: 100,
		},
		{
			name:     "a reading during loading is ignored",
			readings: []reading{{1, "a", 100, nil}, {11, "b", 0, func(i *Info) { i.Loading = true }}},
			id:       "a", offset: 100,
		},
		{
			name: "restarted with its data, without replicas",
			readings: []reading{{1, "a", 100, nil}, {11, "b", 0, func(i *Info) {
				i.Replicas, i.RunID = nil, "2"
			}}, {21, "b", 90, func(i *Info) { i.Replicas, i.RunID = nil, "2" }}},
			id: "a", offset: 100, first: 11,
		},
		{
			name: "restarted, with replicas", readings: []reading{{1, "a", 100, nil}, {11, "b", 0, nil}}, id: "a",
			offset: 100, first: -1,
		},
		{
			name:     "a replica is promoted",
			readings: []reading{{1, "a", 100, func(i *Info) { i.Role = raftfsm.RoleReplica }}}, id: "a",
			offset: 50, first: -1,
		},
		{
			name: "the RDB file has the missing writes",
			readings: []reading{
				{1, "a", 100, nil}, {11, "a", 200, nil}, {21, "a", 300, func(i *Info) { i.LastSave = 15 }},
			}, id: "a", offset: 150, first: 6, inRDB: true,
		},
		{
			name: "the RDB file is older",
			readings: []reading{
				{1, "a", 100, nil},
				{2, "a", 101, func(i *Info) { i.LastSave = 2 }},
				{12, "a", 200, func(i *Info) { i.LastSave = 2 }},
			}, id: "a", offset: 150, first: 7,
		},
	} {
		var w Writes
		for _, r := range tc.readings {
			i := &Info{RunID: "1", Role: raftfsm.RoleMaster, ReplID: r.id, Offset: r.offset, Replicas: online}
			if r.change != nil {
				r.change(i)
			}
			w = w.Add(at(r.at), i, &shortTimeout)
		}
		h := History{ReplID: tc.id, Offset: tc.offset}
		first, ok := w.OldestMissingWrite(h, at(cmp.Or(tc.read, 4000)))
		want := time.Time{}
		if tc.first > 0 {
			want = at(tc.first)
		}
		if ok != (tc.first >= 0) || !first.Equal(want) || w.RDBIsAheadOf(h) != tc.inRDB {
			t.Errorf("%s: oldest missing write at %v, known %t, in the RDB file %t; want second %d, in the RDB file %t",
				tc.name, first, ok,
				w.RDBIsAheadOf(h), tc.first, tc.inRDB)
		}
	}
}

// The record has a size limit, however long the master is written to, and still covers every lag.
func TestLongLagIsNeverUnderstated(t *testing.T) {
	const seconds = 24 * 3600
	var w Writes
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for n := range int64(seconds) {
		now = now.Add(time.Second)
		w = w.Add(now, &Info{Role: raftfsm.RoleMaster, ReplID: "a", Offset: 1000 * (n + 1)}, &shortTimeout)
	}
	if len(w.marks) != maxMarks {
		t.Errorf("%d marks are kept; want %d", len(w.marks), maxMarks)
	}
	for lag := int64(1); lag <= seconds; lag++ {
		first, _ := w.OldestMissingWrite(History{ReplID: "a", Offset: 1000 * (seconds - lag)}, now)
		most := float64(lag)
		if lag > 10 {
			most *= 1.15
		}
		if got := now.Sub(first).Seconds(); got < float64(lag-1) || got > most {
			t.Fatalf("a lag of %d s is measured as %.1f s", lag, got)
		}
		if got := w.MayBeOlder(first); got != (lag == seconds) {
			t.Fatalf("MayBeOlder is %t for a lag of %d s", got, lag)
		}
	}
}

func TestBarriersAreNotWrites(t *testing.T) {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	options := raftfsm.Options{FailoverTimeout: time.Hour, SyncReplication: raftfsm.SyncOn}
	for name, tc := range map[string]struct {
		written, lastSave int64
		missing           bool
	}{
		"clients only read":           {},
		"a client writes":             {written: 1, missing: true},
		"a save may hide some writes": {lastSave: 1, missing: true},
	} {
		before := Info{Role: raftfsm.RoleMaster, ReplID: "a", Offset: 100}
		after := before
		after.Offset, after.Written, after.LastSave = 8100, tc.written, tc.lastSave
		w := Writes{}.Add(begin, &before, &options).Add(begin.Add(time.Second), &after, &options)
		first, ok := w.OldestMissingWrite(before.History(), begin.Add(time.Minute))
		if !ok || first.IsZero() == tc.missing {
			t.Errorf("%s: got %v, %t; want a missing write: %t", name, first, ok, tc.missing)
		}
	}
}

func TestRateBefore(t *testing.T) {
	began := time.Now()
	record := func(offsets ...int64) (w Writes) {
		for n, offset := range offsets {
			i := &Info{Role: raftfsm.RoleMaster, ReplID: "a", Offset: offset}
			w = w.Add(began.Add(time.Duration(n)*10*time.Second), i, &raftfsm.Options{})
		}
		return w
	}
	for name, c := range map[string]struct {
		w       Writes
		reached raftfsm.Position
		want    int64
	}{
		"steady":                  {record(0, 1000, 2000, 3000), raftfsm.Position{ReplID: "a", Offset: 3500}, 100},
		"only PINGs":              {record(0, 14, 28, 42), raftfsm.Position{ReplID: "a", Offset: 42}, 0},
		"an earlier burst":        {record(0, 90000, 90014, 90028), raftfsm.Position{ReplID: "a", Offset: 90028}, 0},
		"since the last reading":  {record(0, 14, 28, 42), raftfsm.Position{ReplID: "a", Offset: 1000}, 100},
		"another history":         {record(0, 1000, 2000, 3000), raftfsm.Position{ReplID: "b", Offset: 3500}, 0},
		"the master was not read": {Writes{}, raftfsm.Position{ReplID: "a", Offset: 3500}, 0},
	} {
		if got := c.w.RateBefore(c.reached, began.Add(35*time.Second), 10*time.Second); got != c.want {
			t.Errorf("%s: got %d bytes per second, want %d", name, got, c.want)
		}
	}
}

func TestRecentRatesSeparateChangesFromExpiries(t *testing.T) {
	var w Writes
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, i := range []Info{
		{Offset: 1000, Written: 100, LastSave: 1},
		{Offset: 2000, Written: 10, LastSave: 2, Removed: 20}, // A save has reset the count.
		{Offset: 3000, Written: 30, LastSave: 2, Removed: 40},
	} {
		i.Role, i.ReplID = raftfsm.RoleMaster, "a"
		w, now = w.Add(now, &i, &shortTimeout), now.Add(5*time.Second)
	}
	if got, _ := w.ChangesPerSecond(10 * time.Second); got != 4 {
		t.Errorf("got %v changes per second, want 4", got)
	}
	if got := w.ExpiriesPerByte(10 * time.Second); got != 0.02 {
		t.Errorf("got %v expiries per byte, want 0.02", got)
	}
}

func TestRateOfChangesOutlastsSaves(t *testing.T) {
	var w Writes
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, i := range []Info{
		{Offset: 1000, Written: 100, LastSave: 1},
		{Offset: 2000, Written: 140, LastSave: 1},
		{Offset: 3000, Written: 10, LastSave: 2},
		{Offset: 4000, Written: 20, LastSave: 3},
	} {
		i.Role, i.ReplID = raftfsm.RoleMaster, "a"
		w, now = w.Add(now, &i, &shortTimeout), now.Add(10*time.Second)
	}
	if got, known := w.ChangesPerSecond(10 * time.Second); got != 4 || !known {
		t.Errorf("got %v changes per second, known %v; want 4", got, known)
	}
}

func TestLastInSyncNeedsAReadingWithoutMissingWrites(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	master := func(offset, written int64) *Info {
		return &Info{
			Role:        raftfsm.RoleMaster,
			RunID:       "1",
			ReplID:      "a",
			Offset:      offset,
			Written:     written,
			BacklogFrom: 1,
		}
	}
	w := Writes{}.Add(at(10), master(100, 1), &shortTimeout).Add(at(20), master(200, 2), &shortTimeout).
		Add(at(30), master(200, 2), &shortTimeout)
	restarted, withoutBacklog := master(0, 0), master(200, 3)
	restarted.RunID, restarted.ReplID, withoutBacklog.BacklogFrom = "2", "b", 0
	for name, tt := range map[string]struct {
		w    Writes
		h    History
		want time.Time
	}{
		"ahead":                {w, History{ReplID: "a", Offset: 250}, at(30)},
		"idle master":          {w, History{ReplID: "a", Offset: 200}, at(30)},
		"lagging":              {w, History{ReplID: "a", Offset: 199}, at(10)},
		"behind every reading": {w, History{ReplID: "a", Offset: 99}, time.Time{}},
		"another history":      {w, History{ReplID: "b", Offset: 250}, time.Time{}},
		"after a restart":      {w.Add(at(40), restarted, &shortTimeout), History{ReplID: "a", Offset: 250}, at(30)},
		"the offset hides writes": {
			w.Add(at(40), withoutBacklog, &shortTimeout), History{ReplID: "a", Offset: 200}, time.Time{},
		},
	} {
		if got := tt.w.LastInSync(tt.h); !got.Equal(tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
