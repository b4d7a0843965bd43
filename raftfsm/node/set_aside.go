package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// SetStateAside moves a stopped node's Raft state and identity into a new subdirectory of its data
// directory, so that the node starts as a new member. Other files, such as lost writes, stay.
func SetStateAside(dir string) error {
	aside, err := os.MkdirTemp(dir, "removed-")
	if err != nil {
		return err
	}
	// The identity moves last. A new identity must never be combined with the old log.
	for _, name := range []string{appliedName, snapshotsName, logName, identity.File} {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("move the state of the removed member: %w", err)
		}
	}
	return nil
}
