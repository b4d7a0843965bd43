package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// SetStateAside moves a stopped node's Raft state and identity into a new subdirectory of its data
// directory, so that the node starts as a new member. Other files, such as lost writes, stay.
func SetStateAside(dir string) error {
	aside, err := os.MkdirTemp(dir, "removed-")
	if err != nil {
		return err
	}
	return moveState(dir, aside)
}

// setAsideName returns the name of the subdirectory for damaged or diverged data.
func setAsideName(now time.Time) string { return "set-aside-" + now.UTC().Format("20060102T150405Z") }

// moveState moves the Raft state and the identity from dir to aside, which it creates if necessary.
// If it is interrupted, it can be called again.
func moveState(dir, aside string) error {
	err := os.MkdirAll(aside, 0o700)
	// The identity moves last. A new identity must never be combined with the old log, not even after a
	// power failure.
	for _, name := range []string{appliedName, snapshotsName, logName, identity.File} {
		if err == nil {
			err = moveDurably(name, dir, aside)
		}
	}
	if err != nil {
		return fmt.Errorf("set the state of the removed member aside: %w", err)
	}
	return nil
}

// moveDurably moves a file to another directory, if the file exists, and fsyncs both directories.
func moveDurably(name, from, to string) error {
	err := os.Rename(filepath.Join(from, name), filepath.Join(to, name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(to), atomicfile.SyncDir(from))
}
