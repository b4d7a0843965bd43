package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// Recovery is the data directory of a node whose cluster has lost its majority for good.
type Recovery = node.Recovery

// RecoveryRefused reports whether there is nothing to recover, or whether the node runs.
func RecoveryRefused(err error) bool {
	return errors.Is(err, node.ErrNothingToRecover) || errors.Is(err, node.ErrInUse)
}

// OpenRecovery opens the data directory of the node that the configuration describes, whose cluster has lost its majority for
// good. It fails while that node runs.
func OpenRecovery(ctx context.Context, c *conf.Config) (*Recovery, error) {
	switch {
	case c.Dir == "":
		return nil, fmt.Errorf("%w: a node without a data directory has nothing to recover", setup.ErrConfig)
	case c.NodeRole == conf.RoleObserver:
		return nil, setup.ConfigError(c, "node-role", errors.New("an observer cannot lead a cluster; run the recovery on a voter, or make this node a voter first"))
	}
	host, err := ports.AnnouncedHost(ctx, c)
	if err != nil {
		return nil, err
	}
	return node.OpenRecovery(node.RecoverOptions{
		Dir: c.Dir, NodeID: c.NodeID, ClusterName: c.ClusterName, Raft: raftfsm.Addr{Host: host, Port: uint16(c.RaftPort)},
	})
}
