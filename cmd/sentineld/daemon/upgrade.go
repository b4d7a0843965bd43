package daemon

import (
	"errors"

	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// UpgradeRefused reports whether [Daemon.Run] has returned err because a running voter is too old for a
// rolling upgrade.
func UpgradeRefused(err error) bool { return errors.Is(err, node.ErrOldVoter) }
