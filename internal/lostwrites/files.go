// Package lostwrites manages the files that hold the writes lost in failovers. It names and parses
// the files, and tracks which files and writes an operator has handled.
package lostwrites

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Dir is the subdirectory of a node's data directory that contains the files.
const Dir = "lost-writes"

// The suffixes of the file names.
const (
	writesSuffix    = ".resp"
	deletionsSuffix = "-deletions.resp"
	doneSuffix      = ".done"
	journalSuffix   = ".played"
)

// ExpiriesHeader begins a file that has only expiries and evictions. Such a file needs no operator, because the
// new master expires and evicts its own keys. The header is a command, so that redis-cli --pipe accepts the file.
const ExpiriesHeader = "*2\r\n$4\r\nECHO\r\n$27\r\nonly expiries and evictions\r\n"

// DonePath returns the path that a file has after it was marked as done.
func DonePath(path string) string { return OriginalPath(path) + doneSuffix }

// IsDone reports whether path is that of a file that is marked as done.
func IsDone(path string) bool { return strings.HasSuffix(path, writesSuffix+doneSuffix) }

// JournalPath returns the path of a file's [Journal].
func JournalPath(path string) string { return OriginalPath(path) + journalSuffix }

// PendingFiles returns one absolute path per failover in dir that is not marked as done. The path
// is the file of writes, or the file of deletions if that is the only file. A missing dir is not an
// error.
func PendingFiles(dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var paths []string
	second := map[string]bool{}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); e.Type().IsRegular() && strings.HasSuffix(path, writesSuffix) {
			paths = append(paths, path)
			second[DeletionsPath(path)] = true
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return second[path] }), err
}

// OriginalPath returns the path that a file had before it was marked as done.
func OriginalPath(path string) string { return strings.TrimSuffix(path, doneSuffix) }

// DeletionsPath returns the path of the deletions file that belongs to a file of writes, or "" if
// no such file exists on disk. Either file may be marked as done.
func DeletionsPath(path string) string {
	name := strings.TrimSuffix(OriginalPath(path), writesSuffix) + deletionsSuffix
	for _, path := range []string{name, name + doneSuffix} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// MarkDone marks a file and its deletions file as done by renaming them, and returns the file's new
// path. It is idempotent.
func MarkDone(path string) (string, error) {
	path = OriginalPath(path)
	if !strings.HasSuffix(path, writesSuffix) {
		return "", errors.New(path + " is not a lost-writes file: the name must end in " + writesSuffix)
	}
	if err := os.Rename(path, path+doneSuffix); err != nil {
		if _, absent := os.Stat(path + doneSuffix); absent != nil || !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	if second := DeletionsPath(path); strings.HasSuffix(second, writesSuffix) {
		return path + doneSuffix, os.Rename(second, second+doneSuffix)
	}
	return path + doneSuffix, nil
}
