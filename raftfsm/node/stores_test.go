package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// fullSink is a snapshot that cannot be finished. hashicorp/raft leaves such a snapshot on disk.
type fullSink struct{ raft.SnapshotSink }

func (fullSink) Cancel() error { return syscall.ENOSPC }

// Unfinished snapshots are removed from disk, whether a crash interrupted them or their last step
// failed.
func TestUnfinishedSnapshotsAreRemoved(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	_, trans := raft.NewInmemTransport("n1")
	open := func() *stores {
		t.Helper()
		st, err := openStoresIn(dir, log, nil)
		if err != nil {
			t.Fatal(err)
		}
		return st
	}
	create := func(st *stores, index uint64) raft.SnapshotSink {
		t.Helper()
		sink, err := st.snaps.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, trans)
		if err == nil {
			_, err = sink.Write(make([]byte, 1<<20))
		}
		if err != nil {
			t.Fatal(err)
		}
		return sink
	}
	left := func() (names []string) {
		t.Helper()
		all, err := os.ReadDir(filepath.Join(dir, "snapshots"))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range all {
			names = append(names, e.Name())
		}
		return names
	}
	st := open()
	whole := create(st, 1)
	if err := whole.Close(); err != nil {
		t.Fatal(err)
	}
	failing := create(st, 2)
	inTheWay := filepath.Join(dir, "snapshots", failing.ID())
	if err := os.MkdirAll(filepath.Join(inTheWay, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := failing.Close(); err == nil {
		t.Error("a snapshot that cannot be renamed: got no error, want one")
	}
	if err := os.RemoveAll(inTheWay); err != nil {
		t.Fatal(err)
	}
	if got := left(); len(got) != 1 || got[0] != whole.ID() {
		t.Errorf("after a failure: got %q; want %s alone", got, whole.ID())
	}
	full := create(st, 3).(fileSink)
	full.SnapshotSink = fullSink{full.SnapshotSink}
	if err := full.Cancel(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v; want %v", err, syscall.ENOSPC)
	}
	if got := left(); len(got) != 1 || got[0] != whole.ID() {
		t.Errorf("on a full disk: got %q; want %s alone", got, whole.ID())
	}
	create(st, 4) // the process exits here
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	st = open()
	defer func() { _ = st.Close() }()
	if got := left(); len(got) != 1 || got[0] != whole.ID() {
		t.Errorf("after a crash: got %q; want %s alone", got, whole.ID())
	}
	if metas, err := st.snaps.List(); err != nil || len(metas) != 1 || metas[0].Index != 1 {
		t.Errorf("got %v, %v; want the snapshot at index 1", metas, err)
	}
}
