// Package loststore saves the writes that failovers lost in the data directory of a node.
package loststore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/diskusage"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// tmpSuffix ends the name of a file that is still being written.
const tmpSuffix = ".tmp"

// Store is the directory that holds a node's lost-writes files. It never deletes an unresolved file.
type Store struct {
	dir string
	// diskOf describes the volume of a directory.
	diskOf func(dir string) doctor.Disk
	// mu keeps concurrent saves from claiming the same space.
	mu sync.Mutex
}

var errNoDir = errors.New("this node has no data directory")

// New returns the store in a node's data directory. If dataDir is empty, [Store.Save] always fails.
func New(dataDir string) *Store {
	if dataDir == "" {
		return &Store{}
	}
	return &Store{dir: filepath.Join(dataDir, lostwrites.Dir), diskOf: diskusage.Of}
}

// Save atomically creates the named file with the output of write, and returns its path. A file with only
// expiries and evictions is marked as done from the start. Save fails if the file does not fit; see [shortfall].
//
// A second attempt to save the same loss has the same name. It replaces the first file, unless it has read less.
func (l *Store) Save(name string, write func(io.Writer) error) (path string, err error) {
	if l.dir == "" {
		return "", errNoDir
	}
	// write waits for the network, so it runs before the lock is taken.
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return "", err
	}
	path = filepath.Join(l.dir, name)
	if bytes.HasPrefix(content.Bytes(), []byte(lostwrites.ExpiriesHeader)) {
		path = lostwrites.DonePath(path)
	}
	if err := l.store(path, content.Bytes()); err != nil {
		return "", err
	}
	return path, nil
}

// store writes content to the file at path, unless the file already begins with that content.
func (l *Store) store(path string, content []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlier, err := os.ReadFile(path); err == nil && bytes.HasPrefix(earlier, content) {
		return nil
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	if err := l.makeRoom(path, int64(len(content))); err != nil {
		return err
	}
	tmp := path + tmpSuffix
	err := atomicfile.Write(path, tmp, func(out io.Writer) error {
		_, err := out.Write(content)
		return err
	})
	if err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	return nil
}

// Pending returns an absolute path for each failover whose lost writes are not yet marked as done.
// It returns nil if the directory cannot be read.
func (l *Store) Pending() []string {
	if l.dir == "" {
		return nil
	}
	paths, _ := lostwrites.PendingFiles(l.dir) // Save reports an unreadable directory.
	return paths
}
