package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/peer"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// cloneReportInterval is how often a refused clone informs the leader that it is still running.
	cloneReportInterval = 2 * time.Second
	// cloneTTL is how long the leader remembers such a report. A clone can take several seconds to find the leader if
	// other nodes are unreachable.
	cloneTTL = 15 * time.Second
	// ownAddressCheckInterval is how often the leader checks which process responds at its address.
	ownAddressCheckInterval = 5 * time.Second
)

// nodeProcess identifies one running sentineld. A clone has the Raft ID of its original.
type nodeProcess struct {
	raftID raft.ServerID
	// grpc is the announced address, and id is [raftServer.processID]. v0.16.0 sends no id, and no address with a
	// request for a repair.
	grpc raftfsm.Addr
	id   string
}

// isCloneOf reports whether d describes a running member that provably is another process with the same Raft ID.
func (p nodeProcess) isCloneOf(d *peerv1.DescribeResponse) bool {
	switch {
	case d.GetRaftId() != string(p.raftID) || d.GetRemoved():
		return false
	case p.id != "" || d.GetProcessId() != "":
		return p.id != d.GetProcessId()
	}
	return !p.grpc.IsZero() && p.grpc != raftfsm.AddrOf(d.GetGrpc())
}

// findOriginal checks whether another process runs with the caller's Raft ID at the member's registered gRPC address.
// It returns that address if so, and the zero Addr otherwise. Both processes could vote in the same term, and a repair
// of one would remove the other.
func (pc *peerClient) findOriginal(ctx context.Context, caller nodeProcess) raftfsm.Addr {
	member, registered := pc.server.state().Node(string(caller.raftID))
	if !registered {
		return raftfsm.Addr{}
	}
	d, err := pc.describe(ctx, member.GRPC.String())
	if err != nil || !caller.isCloneOf(d) {
		return raftfsm.Addr{}
	}
	return member.GRPC
}

// findRestartedOriginal is like findOriginal, but tries a new connection too. If the original has just restarted,
// the pooled connection still fails. The attempt delays every request whose registered address is unreachable, so
// it is made only before a repair, which cannot be undone.
func (pc *peerClient) findRestartedOriginal(ctx context.Context, caller nodeProcess) raftfsm.Addr {
	member, registered := pc.server.state().Node(string(caller.raftID))
	if original := pc.findOriginal(ctx, caller); !original.IsZero() || !registered {
		return original
	}
	ctx, cancel := context.WithTimeout(ctx, pc.o.Timing.Response())
	defer cancel()
	if slices.ContainsFunc(pc.describeAll(ctx, []string{member.GRPC.String()}), caller.isCloneOf) {
		return member.GRPC
	}
	return raftfsm.Addr{}
}

// detectOriginal reports whether this node is a clone of the process at a gRPC address, and records that if so.
func (n *Node) detectOriginal(ctx context.Context, at raftfsm.Addr) bool {
	self := nodeProcess{n.server.self, n.o.GRPC, n.server.processID}
	isClone := slices.ContainsFunc(n.client.describeAll(ctx, []string{at.String()}), self.isCloneOf)
	if isClone {
		n.server.integrity.reportClone(at)
	}
	return isClone
}

// watchOwnAddress detects a clone that announces the original's address and needs no leader's consent, because it is
// elected itself. That happens to the clone of a leader or of an only voter. It checks at the start, which comes
// before an election, and then regularly on the leader, because the original may start later than its clone.
func (n *Node) watchOwnAddress(ctx context.Context) {
	n.detectOriginal(ctx, n.o.GRPC)
	runEvery(ctx, ownAddressCheckInterval, func() {
		if n.Leading() {
			n.detectOriginal(ctx, n.o.GRPC)
		}
	})
}

// cloneReason explains to a clone why it is refused.
func cloneReason(raftID string, original raftfsm.Addr) string {
	return fmt.Sprintf("%s is also running at %s: its data directory was copied; "+
		"stop one of the two nodes and empty its data directory", raftID, original)
}

// reportAsClone regularly informs the leader that this clone is running, until ctx is done. Clients may still have the
// clone's address, and no member would otherwise know of it.
func (rp *repairer) reportAsClone(ctx context.Context) {
	req := &peerv1.ReportCloneRequest{Member: rp.server.member(rp.server.self), Grpc: rp.o.GRPC.Proto()}
	original := rp.server.integrity.original.Load().String()
	for {
		if leader, err := rp.findLeader(ctx, append([]string{original}, rp.knownPeers(ctx)...)); err == nil {
			call, cancel := rp.server.withDefaultTimeout(ctx)
			_, _ = leader.ReportClone(call, req) // The next report tries again.
			cancel()
		}
		if !sleep(ctx, cloneReportInterval) {
			return
		}
	}
}

// locateClone returns the address at which an operator finds the clone that has sent a report. If the clone announces
// the address of its original, that is the host from which the call came.
func locateClone(ctx context.Context, s *raftfsm.State, req *peerv1.ReportCloneRequest) string {
	announced := raftfsm.AddrOf(req.GetGrpc())
	original, registered := s.Node(req.GetMember().GetRaftId())
	if caller, known := peer.FromContext(ctx); known && registered && original.GRPC == announced {
		if host, _, err := net.SplitHostPort(caller.Addr.String()); err == nil {
			return host
		}
	}
	return announced.String()
}

// cloneRegistry holds the recent reports of refused clones. The zero value is ready for use.
type cloneRegistry struct {
	mu        sync.Mutex
	byAddress map[string]cloneReport
}

// cloneReport is the latest report of the clone of the named node.
type cloneReport struct {
	node string
	at   time.Time
}

// record stores a report from the clone at an address.
func (cr *cloneRegistry) record(address, node string) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if cr.byAddress == nil {
		cr.byAddress = map[string]cloneReport{}
	}
	cr.byAddress[address] = cloneReport{node, time.Now()}
}

// Clones maps the address of each refused clone that has recently reported to this node to the name of its original.
// Clones report only to the leader.
func (n *Node) Clones() map[string]string {
	n.clones.mu.Lock()
	defer n.clones.mu.Unlock()
	maps.DeleteFunc(n.clones.byAddress, func(_ string, r cloneReport) bool { return time.Since(r.at) > cloneTTL })
	if len(n.clones.byAddress) == 0 {
		return nil
	}
	out := map[string]string{}
	for address, r := range n.clones.byAddress {
		out[address] = r.node
	}
	return out
}
