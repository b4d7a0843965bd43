package checksum

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

const (
	// These are the files in a snapshot's directory. Raft writes the first two.
	contentName = "state.bin"
	metaName    = "meta.json"
	metaSumName = "meta.crc"
	// UnfinishedSuffix ends the name of a snapshot's directory until the snapshot is complete.
	UnfinishedSuffix = ".tmp"
)

// SnapshotStore adds a checksum of the metadata to Raft's file snapshot store, which verifies only
// the content. The metadata has the members of the cluster and the position in the log.
type SnapshotStore struct {
	*raft.FileSnapshotStore
	// Dir is the directory that contains the directories of the snapshots.
	Dir string
}

// metaSum returns the content of the checksum file for a snapshot's metadata.
func metaSum(m *raft.SnapshotMeta) []byte {
	sum := crc32.New(castagnoli)
	fmt.Fprintln(sum, m.ID, m.Version, m.Index, m.Term, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		fmt.Fprintln(sum, s.ID, s.Address, int(s.Suffrage))
	}
	return fmt.Appendf(nil, "%08x\n", sum.Sum32())
}

// Create implements raft.SnapshotStore.
func (s SnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	sum := metaSum(&raft.SnapshotMeta{
		ID: sink.ID(), Version: version, Index: index, Term: term, Configuration: configuration,
		ConfigurationIndex: configurationIndex,
	})
	path := filepath.Join(s.Dir, sink.ID()+UnfinishedSuffix, metaSumName)
	err = atomicfile.Write(path, path+UnfinishedSuffix, func(w io.Writer) error {
		_, err := w.Write(sum)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// Open implements raft.SnapshotStore. It returns a [DamageError] if the metadata or the content does
// not match its checksum.
func (s SnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		return nil, nil, s.classify(id, err)
	}
	if err := checkMeta(filepath.Join(s.Dir, id), meta); err != nil {
		_ = content.Close()
		return nil, nil, s.classify(id, err)
	}
	return meta, content, nil
}

// checkMeta verifies the metadata of the snapshot in dir. The checksum does not cover the size,
// because the size is not known when the snapshot is created.
func checkMeta(dir string, meta *raft.SnapshotMeta) error {
	switch info, err := os.Stat(filepath.Join(dir, contentName)); {
	case err != nil:
		return err
	case info.Size() != meta.Size:
		return fmt.Errorf("it has %d bytes instead of %d", info.Size(), meta.Size)
	}
	switch sum, err := os.ReadFile(filepath.Join(dir, metaSumName)); {
	case errors.Is(err, fs.ErrNotExist): // An older release wrote the snapshot.
	case err != nil:
		return err
	case !bytes.Equal(sum, metaSum(meta)):
		return errors.New("its metadata does not match its checksum")
	}
	return nil
}

// classify turns the error from reading a snapshot into a [DamageError], unless the error has another
// explanation. The snapshot may have been replaced by a newer one since it was listed.
func (s SnapshotStore) classify(id string, err error) error {
	if newest, listErr := s.newest(); isEnvironmental(err) || listErr != nil || newest != id {
		return err
	}
	return Damaged(filepath.Join(s.Dir, id), "%v", err)
}

// CheckListing returns a [DamageError] if List does not return the newest snapshot. Raft's store
// silently skips a snapshot whose metadata it cannot read. Call it only while no snapshot is written.
func (s SnapshotStore) CheckListing() error {
	id, err := s.newest()
	if err != nil || id == "" {
		return err
	}
	listed, err := s.List()
	if err != nil || len(listed) > 0 && listed[0].ID == id {
		return err
	}
	if _, err = os.ReadFile(filepath.Join(s.Dir, id, metaName)); err == nil {
		err = errors.New("its metadata is invalid")
	}
	return s.classify(id, err)
}

// newest returns the ID of the newest complete snapshot, or "" if there is none. It uses only the
// names of the directories, which have the form TERM-INDEX-TIME, and sorts them as Raft's store does.
func (s SnapshotStore) newest() (id string, err error) {
	all, err := os.ReadDir(s.Dir)
	var newestTerm, newestIndex uint64
	for _, e := range all {
		var term, index uint64
		_, invalid := fmt.Sscanf(e.Name(), "%d-%d-", &term, &index)
		if invalid != nil || !e.IsDir() || strings.HasSuffix(e.Name(), UnfinishedSuffix) {
			continue
		}
		if cmp.Or(cmp.Compare(term, newestTerm), cmp.Compare(index, newestIndex), cmp.Compare(e.Name(), id)) > 0 {
			id, newestTerm, newestIndex = e.Name(), term, index
		}
	}
	return id, err
}
