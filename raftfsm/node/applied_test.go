package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func openApplied(t *testing.T, path string) *appliedFile {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	a, err := newAppliedFile(f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
	return a
}

func TestProgressSurvivesACrashButNotDamage(t *testing.T) {
	path, lost := filepath.Join(t.TempDir(), appliedName), progress{published: indexUnknown}
	a := openApplied(t, path)
	if got := a.load(); got != lost {
		t.Errorf("a new file has %+v; want %+v", got, lost)
	}
	want := progress{committed: 42, published: 50}
	a.store(progress{committed: 41, published: 41})
	a.store(want)
	// Another process reads the file without a sync or close, as after a kill.
	if got := openApplied(t, path).load(); got != want {
		t.Errorf("loaded %+v; want %+v", got, want)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(content) {
		damaged := slices.Clone(content)
		damaged[bit/8] ^= 1 << (bit % 8)
		if got := decodeProgress(damaged); got != lost {
			t.Errorf("with bit %d flipped: got %+v; want %+v", bit, got, lost)
		}
	}
}

// An older release writes only the first record, also after a rollback.
func TestProgressOfAnOlderReleaseIsRead(t *testing.T) {
	want := progress{committed: 60, published: 60, merged: true}
	upgraded := appendRecord(nil, 60)
	for _, content := range [][]byte{upgraded, appendRecord(slices.Clone(upgraded), 42, 50)} {
		if got := decodeProgress(content); got != want {
			t.Errorf("from %d bytes: got %+v; want %+v", len(content), got, want)
		}
	}
}

// A node that has adopted the leader's state may have entries in its own log that were never committed.
func TestRestartReplaysOnlyCommittedEntries(t *testing.T) {
	logs := commands(history(t))
	last, committed := logs[len(logs)-1].Index, logs[len(logs)-2].Index
	store := raft.NewInmemStore()
	if err := store.StoreLogs(history(t)); err != nil {
		t.Fatal(err)
	}
	leader := newFSM(&appliedMemory{}, func(stateChange) {})
	leader.ApplyBatch(logs[:len(logs)-1])
	leader.Apply(entry(t, last+5, monitor("later", 9)))

	adopter := &appliedMemory{}
	f := newFSM(adopter, func(stateChange) {})
	f.ApplyBatch(logs[:len(logs)-1])
	f.adopt(leader.State())
	older := &appliedMemory{}
	older.store(progress{committed: last + 5, published: last + 5, merged: true})

	for applied, want := range map[*appliedMemory]uint64{adopter: committed, older: 0} {
		state, minIndex, err := newFSM(applied, nil).load(&stores{snaps: raft.NewInmemSnapshotStore(), logs: store})
		if err != nil {
			t.Fatal(err)
		}
		if state.Index() != want || minIndex != last+5 {
			t.Errorf("%+v: replayed up to %d, and serves from %d; want %d and %d", applied.load(), state.Index(),
				minIndex, want, last+5)
		}
	}
}
