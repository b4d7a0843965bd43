package node

import (
	"context"
	"fmt"
	"time"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// originalCheckInterval is how often a node on a renamed host checks whether it is a clone.
const originalCheckInterval = 5 * time.Second

// checkForOriginal returns an error if the host has another name than this node, and another process runs as
// this member at a gRPC address. The host is then a clone, and was not merely renamed.
//
// The leader cannot recognize every clone: a clone may announce the original's address, and the clone of an
// only voter has no leader except itself.
func (n *Node) checkForOriginal(ctx context.Context, at raftfsm.Addr) error {
	if !n.o.HostRenamed {
		return nil
	}
	for _, d := range n.describeAll(ctx, []string{at.String()}) {
		if isOtherProcess(d, n.RaftID(), n.processID) {
			return fmt.Errorf(
				"node %s is also running at %s, so the data directory %s is a copy of that node's. "+
					"If this host replaces that one, stop that node. To add this host as a new node instead, "+
					"set dir to an empty directory, and check that announce-ip is this host's address",
				n.o.NodeID, at, n.o.Dir,
			)
		}
	}
	return nil
}

// isOtherProcess reports whether d describes the member raftID in another process than processID.
func isOtherProcess(d *peerv1.DescribeResponse, raftID, processID string) bool {
	return d.GetRaftId() == raftID && d.GetProcessId() != processID && !d.GetRemoved()
}

// checkFormerAddress calls checkForOriginal for this member's address in s, if the node now announces another.
func (n *Node) checkFormerAddress(ctx context.Context, s *raftfsm.State) error {
	if v, registered := s.Node(n.RaftID()); registered && v.GRPC != n.o.GRPC {
		return n.checkForOriginal(ctx, v.GRPC)
	}
	return nil
}

// watchForOriginal repeats checkForOriginal for the announced address until ctx is done, because the original
// may start after its clone. It sends the first error to found.
func (n *Node) watchForOriginal(ctx context.Context, found chan<- error) {
	for n.o.HostRenamed && sleep(ctx, originalCheckInterval) {
		if err := n.checkForOriginal(ctx, n.o.GRPC); err != nil {
			found <- err
			return
		}
	}
}
