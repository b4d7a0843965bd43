package checksum

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func newSnapshotStore(t *testing.T) SnapshotStore {
	t.Helper()
	dir := t.TempDir()
	files, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	check(t, err)
	return SnapshotStore{FileSnapshotStore: files, Dir: filepath.Join(dir, "snapshots")}
}

// writeSnapshot returns the ID of a new snapshot.
func writeSnapshot(t *testing.T, s raft.SnapshotStore, index uint64) string {
	t.Helper()
	_, trans := raft.NewInmemTransport("a")
	members := raft.Configuration{
		Servers: []raft.Server{{ID: "n1", Address: "10.0.0.1:26579", Suffrage: raft.Nonvoter}},
	}
	sink, err := s.Create(raft.SnapshotVersionMax, index, 2, members, 5, trans)
	check(t, err)
	_, err = io.WriteString(sink, "state")
	check(t, errors.Join(err, sink.Close()))
	return sink.ID()
}

// load reads the metadata of the newest snapshot, as a node does when it starts.
func load(s SnapshotStore) (*raft.SnapshotMeta, error) {
	if err := s.CheckListing(); err != nil {
		return nil, err
	}
	listed, err := s.List()
	if err != nil {
		return nil, err
	}
	meta, content, err := s.Open(listed[0].ID)
	if err != nil {
		return nil, err
	}
	meta.Peers = nil // Raft no longer uses this field.
	return meta, content.Close()
}

func TestNoFlippedBitChangesASnapshot(t *testing.T) {
	s := newSnapshotStore(t)
	id := writeSnapshot(t, s, 10)
	want, err := load(s)
	check(t, err)
	for _, name := range []string{contentName, metaName, metaSumName} {
		path := filepath.Join(s.Dir, id, name)
		intact, err := os.ReadFile(path)
		check(t, err)
		for bit := range 8 * len(intact) {
			damaged := slices.Clone(intact)
			damaged[bit/8] ^= 1 << (bit % 8)
			check(t, os.WriteFile(path, damaged, 0o600))
			if got, err := load(s); !IsDamage(err) && (name != metaName || !reflect.DeepEqual(got, want)) {
				t.Errorf("%s with bit %d flipped: got %+v, %v; want damage or the original", name, bit, got, err)
			}
		}
		check(t, os.WriteFile(path, intact, 0o600))
	}
}

func TestSnapshotOfAnOlderReleaseIsIntact(t *testing.T) {
	s := newSnapshotStore(t)
	writeSnapshot(t, s.FileSnapshotStore, 10)
	_, err := load(s)
	check(t, err)
}

// Raft lists a snapshot before it opens it, and may write the next one in between.
func TestReplacedSnapshotIsNotDamaged(t *testing.T) {
	s := newSnapshotStore(t)
	replaced := writeSnapshot(t, s, 9)
	writeSnapshot(t, s, 10)
	if _, _, err := s.Open(replaced); err == nil || IsDamage(err) {
		t.Errorf("got %v; want an error, but no damage", err)
	}
}
