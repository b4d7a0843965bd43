// Package store saves the writes that failovers lost in the data directory of a node.
package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/diskusage"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

const (
	// maxFiles and maxLostBytes bound what is kept of writes that failovers lost. The newest file stays, however large.
	maxFiles = 100
	maxBytes = 1 << 30
	// reservedBytes is what a file must leave free on the disk, in bytes: the log of the cluster is on it, too. One takes 64 MiB at most.
	reservedBytes = 128 << 20
)

// Store are the files of writes that failovers lost, in a directory of their own.
type Store struct{ dir string }

var errNoDir = errors.New("this node has no data directory")

func New(dataDir string) Store {
	if dataDir == "" {
		return Store{}
	}
	return Store{filepath.Join(dataDir, lostwrites.Dir)}
}

// Save makes the file name of what write gives it, whole or not at all, and returns its path. Then the oldest files go that are too many.
func (l Store) Save(name string, write func(io.Writer) error) (path string, err error) {
	if l.dir == "" {
		return "", errNoDir
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return "", err
	}
	if disk := diskusage.Of(l.dir); disk.Unknown == "" && disk.Free < reservedBytes {
		return "", fmt.Errorf("%s has only %d MiB free, and %d MiB are reserved for the Raft log; free up disk space", l.dir, disk.Free>>20, reservedBytes>>20)
	}
	path = filepath.Join(l.dir, name)
	tmp := path + ".tmp"
	if err := atomicfile.Write(path, tmp, write); err != nil {
		return "", errors.Join(err, os.RemoveAll(tmp))
	}
	return path, l.prune()
}

// Pending returns an absolute path for each failover whose writes nobody has dealt with.
func (l Store) Pending() []string {
	if l.dir == "" {
		return nil
	}
	paths, _ := lostwrites.Waiting(l.dir) // keep reports a directory that cannot be read
	return paths
}

// prune removes the oldest files until the rest is within bounds. What an interrupted write left behind counts as well.
func (l Store) prune() error {
	entries, err := os.ReadDir(l.dir)
	if err != nil {
		return err
	}
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() { // else another one has removed it
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var sum int64
	for i, f := range files {
		sum += f.Size()
		if i == 0 || i < maxFiles && sum <= maxBytes {
			continue
		}
		if err := os.Remove(filepath.Join(l.dir, f.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
