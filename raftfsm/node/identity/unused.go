package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// ErrHasCluster means that a node has joined a cluster, has promised to join one, or was removed from one.
var ErrHasCluster = errors.New("the node belongs to a cluster")

// CheckUnused returns nil if the data directory dir is missing or empty, or belongs to a stopped node that has never
// had a cluster. Otherwise, it returns [ErrHasCluster], [ErrInUse], or the reason why that is unknown. It changes nothing.
func CheckUnused(dir string) error {
	path := filepath.Join(dir, File)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return checkEmpty(dir)
	}
	if err != nil {
		return err
	}
	rec, err := parseRecord(data)
	if err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	if rec.isBound() {
		return ErrHasCluster
	}
	lock, err := os.Open(filepath.Join(dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err = syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrInUse
	}
	return err
}

// checkEmpty returns an error if a directory without an identity has files that may be a node's state.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if name := e.Name(); name != lockFile && name != "lost+found" && !strings.HasPrefix(name, ".") {
			return fmt.Errorf("%s contains %s, but no file named %s", dir, name, File)
		}
	}
	return err
}
