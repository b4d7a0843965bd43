package node

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// minRelease is the first release that supports [raftfsm.MinLevel].
const minRelease = "v0.16.0"

// refuseOldVoters returns ErrOldVoter if one of the running peers is too old for a rolling upgrade, and
// votes or will vote in this node's cluster. s is the newest state that this node knows, and may be empty.
func refuseOldVoters(self identity.Record, s *raftfsm.State, peers []*peerv1.DescribeResponse) error {
	peers = slices.DeleteFunc(slices.Clone(peers), func(p *peerv1.DescribeResponse) bool {
		return p.GetClusterName() != self.ClusterName || p.GetRemoved()
	})
	// A blank node joins the cluster of its peers. If they have none, it founds one with the blank peers.
	cluster := self.ClusterID
	for _, p := range peers {
		if cluster == "" {
			cluster = p.GetClusterId()
		}
	}
	var old []string
	for _, p := range peers {
		votes := !p.GetObserver() || s.IsVoter(p.GetRaftId())
		if p.GetClusterId() == cluster && votes && p.GetMaxLevel() < raftfsm.MinLevel {
			old = append(old, fmt.Sprintf("%s runs version %s", p.GetNodeId(), p.GetVersion()))
		}
	}
	if len(old) == 0 {
		return nil
	}
	slices.Sort(old)
	return fmt.Errorf(
		"%w: %s. This node has not changed its data, so you can start its previous version again. "+
			"Upgrade every node to %s first, or stop all nodes and upgrade them together",
		ErrOldVoter, strings.Join(slices.Compact(old), ", "), minRelease,
	)
}

// checkStoredCluster applies [refuseOldVoters] to a node that has a cluster. loaded is the state at the
// stored applied index. It contacts no node if the cluster has reached [raftfsm.MinLevel].
func (n *Node) checkStoredCluster(ctx context.Context, st *stores, loaded *raftfsm.State) error {
	if !loaded.BelowMinLevel() {
		return nil
	}
	// The applied index may lag or be lost, so the rest of the log can have a higher level and other members.
	// If an entry cannot be applied, the state before it will do: Raft reports that entry if it was committed.
	e, err := st.extent()
	if err != nil {
		return err
	}
	s, _ := st.replay(e.last)
	if !s.BelowMinLevel() {
		return nil
	}
	peers := n.client.describeAll(ctx, n.client.peerAddressesIn(ctx, s))
	if err := ctx.Err(); err != nil {
		return err
	}
	return refuseOldVoters(n.server.id.Get(), s, peers)
}

// checkNewCluster applies [refuseOldVoters] to a blank node, before it joins or founds a cluster with the
// peers that have responded.
func (n *Node) checkNewCluster(ctx context.Context, peers []*peerv1.DescribeResponse) error {
	self := n.server.id.Get()
	if err := refuseOldVoters(self, raftfsm.New(), peers); err != nil {
		return err
	}
	// cluster-peers need not list every member. A member of the previous release can have older voters next to
	// it, whereas a later one has checked that at its own start.
	i := slices.IndexFunc(peers, func(p *peerv1.DescribeResponse) bool {
		return p.GetClusterName() == self.ClusterName && p.GetLeaderGrpc() != nil && p.GetMaxLevel() == raftfsm.MinLevel
	})
	if i < 0 {
		return nil
	}
	leader := raftfsm.AddrOf(peers[i].GetLeaderGrpc()).String()
	s, err := n.readStateAt(ctx, leader)
	if err != nil { // A leader that is too old to send its state is found below.
		n.log.Debug("cannot read the members from the leader", "error", err)
		s = raftfsm.New()
	}
	if !s.BelowMinLevel() {
		return nil
	}
	addresses := append(n.client.memberAddressesIn(s), leader)
	return refuseOldVoters(self, s, slices.Concat(peers, n.client.describeAll(ctx, addresses)))
}

// readStateAt returns a copy of the state of the node at a gRPC address. The transfer has no time limit, because
// gRPC's keepalive detects a dead connection.
func (n *Node) readStateAt(ctx context.Context, address string) (*raftfsm.State, error) {
	c, err := n.client.conns.Client(ctx, address)
	if err != nil {
		return nil, err
	}
	resp, err := c.ReadState(ctx, &peerv1.ReadStateRequest{NewerThan: 1}, grpc.MaxCallRecvMsgSize(maxStateSize))
	if err != nil {
		return nil, err
	}
	return raftfsm.ReadSnapshot(bytes.NewReader(resp.GetSnapshot()))
}

// describeAll calls Describe on all addresses concurrently, and returns the responses. It does not use the
// pool, in which a failed connection would make the next call fail too.
func (pc *peerClient) describeAll(ctx context.Context, addresses []string) []*peerv1.DescribeResponse {
	ctx, cancel := context.WithTimeout(ctx, timing.Request)
	defer cancel()
	req := &peerv1.DescribeRequest{ClusterName: pc.o.ClusterName, NodeId: pc.o.NodeID, RaftId: string(pc.server.self)}
	responses := make([]*peerv1.DescribeResponse, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			if c, conn, err := pc.conns.Dial(address); err == nil {
				responses[i], _ = c.Describe(ctx, req) // A node that does not respond counts as stopped.
				_ = conn.Close()
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(responses, func(r *peerv1.DescribeResponse) bool { return r == nil })
}
