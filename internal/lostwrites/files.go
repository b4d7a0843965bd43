// Package lostwrites knows the files of writes that failovers lost: their names, and which of them nobody has dealt with.
package lostwrites

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Dir is where the files are, in the data directory of a node.
const Dir = "lost-writes"

// How the names of the files end.
const (
	writes    = ".resp"
	deletions = "-deletions.resp"
	done      = ".done"
)

// Waiting returns an absolute path for each failover in dir that nobody has dealt with: its file of writes, or its file of deletions where it has no other.
func Waiting(dir string) ([]string, error) {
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
		if path := filepath.Join(dir, e.Name()); e.Type().IsRegular() && strings.HasSuffix(path, writes) {
			paths = append(paths, path)
			second[Deletions(path)] = true
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return second[path] }), err
}

// Written returns the path that a file had before it was dealt with.
func Written(path string) string { return strings.TrimSuffix(path, done) }

// Deletions returns the file of deletions that belongs to a file of writes, dealt with or not; "" for none.
func Deletions(path string) string {
	name := strings.TrimSuffix(Written(path), writes) + deletions
	for _, path := range []string{name, name + done} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// Done marks a file and its file of deletions as dealt with, and returns its new path. It may be repeated.
func Done(path string) (string, error) {
	path = Written(path)
	if !strings.HasSuffix(path, writes) {
		return "", errors.New(path + " is not a lost-writes file: the name must end in " + writes)
	}
	if err := os.Rename(path, path+done); err != nil {
		if _, absent := os.Stat(path + done); absent != nil || !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	if second := Deletions(path); strings.HasSuffix(second, writes) {
		return path + done, os.Rename(second, second+done)
	}
	return path + done, nil
}
