package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/internal/text"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// promoteLag is by how many entries a non-voter may be behind the commit index to become a voter.
	promoteLag = 64
	// promoteEvery is how often the leader checks whether one has caught up.
	promoteEvery = 50 * time.Millisecond
	// registerRetry is the pause before a node tries again to register.
	registerRetry = time.Second
	// observerEvery is how often a non-voter that has caught up is asked again whether it is an observer.
	observerEvery = 10 * time.Second
	// admittedLimit is how long an admitted node may be silent before it has registered. It is removed after that.
	admittedLimit = 10 * time.Minute
)

// runDuties runs what a leader does for its own cluster.
func (n *Node) runDuties(ctx context.Context, r *raft.Raft, term uint64) error {
	l := n.leads.get()
	if l == nil || l.term != term {
		return nil
	}
	return runAll(ctx,
		func(ctx context.Context) error { return n.moveSelf(ctx, l) },
		func(ctx context.Context) error { return n.expireReports(ctx, l) },
		func(ctx context.Context) error { return n.watchNonVoters(ctx, r, l) },
		func(ctx context.Context) error { return n.raiseLevel(ctx, r, l) },
		n.watchClocks,
		n.watchForeignNodes,
		func(ctx context.Context) error { return n.watchAbsences(ctx, r, l) },
	)
}

// runAll runs duties until all have returned. The first error ends the others and is returned.
func runAll(ctx context.Context, duties ...func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, duty := range duties {
		g.Go(func() error { return duty(ctx) })
	}
	return g.Wait()
}

// await waits for an answer from Raft, which takes no context. Where ctx ends first the outcome is unknown.
func (n *Node) await(ctx context.Context, call func() error) error {
	got := make(chan error, 1)
	n.futures.add()
	go func() {
		defer n.futures.done()
		got <- call()
	}()
	select {
	case err := <-got:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: no response in time: %w", ErrUnknownOutcome, context.Cause(ctx))
	}
}

// nonVoter is what a leader knows of a non-voter.
type nonVoter struct {
	since    time.Time // when the leader saw it first
	observer time.Time // when it last answered that it is an observer
}

// watchNonVoters promotes members that have caught up and are no observers, and removes those that fell silent before they had registered: no
// operator knows them by name.
func (n *Node) watchNonVoters(ctx context.Context, r *raft.Raft, l *leadership) error {
	known := map[raft.ServerID]nonVoter{}
	defer n.observers.Store(nil)
	for {
		changed := n.Changed()
		wait := (<-chan time.Time)(nil)
		present := n.fsm.members.Load()
		maps.DeleteFunc(known, func(id raft.ServerID, _ nonVoter) bool {
			s, member := present.find(id)
			return !member || s.Suffrage == raft.Voter
		})
		for _, s := range present.servers {
			if s.Suffrage == raft.Voter {
				continue
			}
			v, seen := known[s.ID]
			if !seen {
				v.since = time.Now()
			}
			if time.Since(v.observer) >= observerEvery {
				wait = time.After(promoteEvery)
			} else if wait == nil {
				wait = time.After(observerEvery)
			}
			var done bool
			switch {
			case n.isLost(s.ID, l, v.since):
				done = n.removeLost(ctx, s)
			case n.hasCaughtUp(s.ID, r) && time.Since(v.observer) >= observerEvery:
				switch observes, err := n.observes(ctx, s.ID); {
				case err != nil:
				case observes:
					v.observer = time.Now()
				default:
					v.observer = time.Time{}
					done = n.promote(ctx, l, present, s)
				}
			}
			known[s.ID] = v
			if done {
				break // the members have changed
			}
		}
		n.observers.Store(observersAmong(known))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-wait:
		}
	}
}

// observersAmong returns the members that answered that they are observers.
func observersAmong(known map[raft.ServerID]nonVoter) *[]raft.ServerID {
	var out []raft.ServerID
	for id, v := range known {
		if !v.observer.IsZero() {
			out = append(out, id)
		}
	}
	return &out
}

func (n *Node) hasCaughtUp(id raft.ServerID, r *raft.Raft) bool {
	return n.keepsUp(id, r) && time.Since(n.acks.of(id).at) <= n.o.Timing.Heartbeat
}

// promote makes a member a voter, and reports whether it did.
func (n *Node) promote(ctx context.Context, l *leadership, present *members, s raft.Server) bool {
	s.Suffrage = raft.Voter
	if err := n.changeMembers(ctx, l, present, memberChange{member: s}); err != nil {
		n.log.Debug("node not promoted", "raft_id", s.ID, "error", err)
		return false
	}
	n.log.Info("node has caught up and is now a voter", "raft_id", s.ID)
	return true
}

// observes asks a node whether it is an observer. The answer is not kept in the log: it is the node's configuration.
func (n *Node) observes(ctx context.Context, id raft.ServerID) (bool, error) {
	node, registered := n.State().Node(string(id))
	if !registered {
		return false, fmt.Errorf("%s has not registered yet", id)
	}
	d, err := n.describe(ctx, node.GRPC.String())
	if err == nil && d.GetRaftId() != node.RaftID {
		err = fmt.Errorf("a different node, %s, is running at %s", d.GetRaftId(), node.GRPC)
	}
	return d.GetObserver(), err
}

// isLost reports whether a non-voter that has not registered was silent for too long.
func (n *Node) isLost(id raft.ServerID, l *leadership, since time.Time) bool {
	if _, registered := n.State().Node(string(id)); registered {
		return false
	}
	if a := n.acks.of(id); a.term == l.term && a.at.After(since) {
		since = a.at
	}
	return time.Since(since) >= admittedLimit
}

func (n *Node) removeLost(ctx context.Context, s raft.Server) bool {
	if err := n.RemoveNode(ctx, string(s.ID), nil); err != nil {
		n.log.Debug("lost node not removed", "raft_id", s.ID, "error", err)
		return false
	}
	n.log.Warn("removed a node that was admitted but never became reachable", "raft_id", s.ID, "address", s.Address)
	return true
}

// join answers a node that asks for admission. Only the leader decides; another node names the leader.
func (n *Node) join(ctx context.Context, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	if req.GetClusterName() != n.o.ClusterName {
		return refuseJoin("this cluster is named %s, not %s", n.o.ClusterName, req.GetClusterName()), nil
	}
	l, err := n.ready(ctx)
	if err != nil {
		a, _ := n.leaderAddr()
		return &peerv1.JoinResponse{NotLeader: true, Reason: "this node is not the leader", LeaderGrpc: a.Proto()}, nil
	}
	s, r, present := n.State(), n.raft.Load(), n.fsm.members.Load()
	cluster := s.Cluster().ID
	if id := req.GetClusterId(); id != "" && id != cluster && !s.WasCluster(id) {
		return refuseJoin("this is cluster %s, not %s: to join it, empty the node's data directory", cluster, id), nil
	}
	id := raft.ServerID(req.GetNode().GetRaftId())
	latest := r.GetConfiguration().Configuration().Servers // a removal that is not committed yet included
	at := slices.IndexFunc(latest, func(v raft.Server) bool { return v.ID == id })
	switch {
	case at >= 0 && !s.WasCluster(req.GetClusterId()):
		return n.readmit(ctx, l, present, latest[at], req)
	case req.GetClusterId() != "":
		// It holds state of this cluster, or of the lost one that this cluster continues, and is no member: it was removed. Only a confirmed
		// leader may say so.
		if _, err := n.confirm(ctx, l); err != nil {
			return nil, err
		}
		if cluster == req.GetClusterId() && isMember(n.State(), id) {
			return refuseJoin("%s is being removed, and the removal is not committed yet", id), nil
		}
		return &peerv1.JoinResponse{ClusterId: cluster, Removed: true, Reason: ErrRemoved.Error()}, nil
	}
	clock, now := formation.ReportedClock(req.GetNowMs()), n.hooks.now()
	if _, tooLarge := formation.ClockSkew(clock, now); tooLarge {
		return refuseJoin("%s", formation.ClockSkewReason(n.o.NodeID, now, req.GetNode().GetNodeId(), clock)), nil
	}
	return n.admit(ctx, l, present, req.GetNode())
}

func refuseJoin(format string, args ...any) *peerv1.JoinResponse {
	return &peerv1.JoinResponse{Reason: fmt.Sprintf(format, args...)}
}

// readmit answers a member, whose address may have changed.
func (n *Node) readmit(ctx context.Context, l *leadership, present *members, v raft.Server, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	cluster := n.State().Cluster().ID
	if req.GetClusterId() == "" && v.Suffrage == raft.Voter {
		return refuseJoin("%s is a voter of this cluster but has lost its data: remove it from the cluster and empty its data directory", v.ID), nil
	}
	addr := raft.ServerAddress(raftfsm.AddrOf(req.GetNode().GetRaft()).String())
	if addr == v.Address {
		return &peerv1.JoinResponse{ClusterId: cluster, Admitted: true}, nil
	}
	if err := n.relocate(ctx, l, present, v, addr); err != nil {
		return refuseJoin("its new address %s was not committed: %v", addr, err), nil
	}
	n.log.Info("node has moved", "raft_id", v.ID, "from", v.Address, "to", addr)
	return &peerv1.JoinResponse{ClusterId: cluster, Admitted: true}, nil
}

// admit adds a node without state as a non-voter, after an old member with its node id was removed.
func (n *Node) admit(ctx context.Context, l *leadership, present *members, node *raftlogv1.RegisterNode) (*peerv1.JoinResponse, error) {
	s := n.State()
	if node.GetMaxLevel() < s.FeatureLevel() {
		return refuseJoin("the cluster is at feature level %d but node %s only supports level %d: upgrade the node first",
			s.FeatureLevel(), node.GetNodeId(), node.GetMaxLevel()), nil
	}
	for _, v := range present.servers {
		name := identity.NodeID(v.ID)
		old, registered := s.Node(string(v.ID))
		if registered {
			name = old.NodeID
		}
		if name != node.GetNodeId() {
			continue
		}
		switch {
		case registered && n.answers(ctx, old):
			return refuseJoin("a node named %s is already running at %s: give the new node a different node-id; to replace the old node instead, stop it, and "+
				"the new node joins once the old one has been unreachable for %v", name, old.GRPC, replaceAfter), nil
		case l.absences.of(v.ID) < replaceAfter:
			return refuseJoin("the member %s (%s) was reachable recently: the new node replaces it once it has been unreachable for %v; "+
				"to run both, give the new node a different node-id", name, v.ID, replaceAfter), nil
		}
		if registered {
			if err := n.refuses(ctx, old); err != nil {
				return refuseJoin("a node is running at %s, the address of member %s (%s), and rejects the leader's connection (%v): stop it first", old.GRPC, name, v.ID, err), nil
			}
		}
		if err := n.RemoveNode(ctx, string(v.ID), nil); err != nil {
			return refuseJoin("the old member %s (%s) could not be removed: %v", name, v.ID, err), nil
		}
		n.log.Info("removed the old member that a joining node replaces", "node", name, "raft_id", v.ID)
		return n.admit(ctx, l, n.fsm.members.Load(), node)
	}
	id, addr := raft.ServerID(node.GetRaftId()), raft.ServerAddress(raftfsm.AddrOf(node.GetRaft()).String())
	if at := slices.IndexFunc(present.servers, func(v raft.Server) bool { return v.Address == addr }); at >= 0 {
		holder := string(present.servers[at].ID)
		return refuseJoin("the address %s belongs to the member %s (%s): if %[2]s is permanently gone, run: sentinelctl node remove %[4]s",
			addr, s.NodeName(holder), holder, text.Args(s.NodeName(holder))), nil
	}
	joining := memberChange{member: raft.Server{ID: id, Address: addr, Suffrage: raft.Nonvoter}}
	if err := n.changeMembers(ctx, l, present, joining); err != nil {
		return refuseJoin("not admitted: %v", err), nil
	}
	n.formation.Arrived(id)
	n.log.Info("node admitted", "node", node.GetNodeId(), "raft_id", id, "address", addr)
	return &peerv1.JoinResponse{ClusterId: s.Cluster().ID, Admitted: true}, nil
}

// answers reports whether a registered node runs at its gRPC address.
func (n *Node) answers(ctx context.Context, node *raftfsm.Node) bool {
	d, err := n.describe(ctx, node.GRPC.String())
	return err == nil && d.GetRaftId() == node.RaftID && !d.GetRemoved()
}

// describe asks the node at an address about itself.
func (n *Node) describe(ctx context.Context, address string) (*peerv1.DescribeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, link.ConnectLimit)
	defer cancel()
	c, err := n.conns.Client(ctx, address)
	if err != nil {
		return nil, err
	}
	return c.Describe(ctx, &peerv1.DescribeRequest{ClusterName: n.o.ClusterName, NodeId: n.o.NodeID, RaftId: string(n.self)})
}

// RemoveNode removes a member from Raft's configuration. Only the leader can. It returns ErrQuorum where no majority of the remaining voters
// takes entries. may, unless it is nil, refuses the removal where the present state does not allow it.
func (n *Node) RemoveNode(ctx context.Context, raftID string, may func(*raftfsm.State) error) error {
	for {
		l, err := n.ready(ctx)
		if err != nil {
			return err
		}
		present := n.fsm.members.Load()
		gone, member := present.find(raft.ServerID(raftID))
		if !member {
			return nil
		}
		err = n.changeMembers(ctx, l, present, memberChange{member: gone, remove: true, may: may})
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, errMembersChanged):
			return fmt.Errorf("remove %s: %w", n.State().NodeName(raftID), err)
		}
	}
}

// register keeps this node's registration in the state current.
func (n *Node) register(ctx context.Context) {
	refused := sparselog.New(n.log)
	for warned := false; ; {
		changed, announced := n.Changed(), n.announced.next()
		if n.o.Observer && !warned && n.State().IsVoter(string(n.self)) {
			n.log.Warn("node-role is observer, but this node is a voter: it stays a voter until it is removed and joins again")
			warned = true
		}
		wait := (<-chan time.Time)(nil)
		if s := n.State(); isMember(s, n.self) && s.Cluster().ID != "" && !n.registered(s) {
			res, err := n.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: n.registration()}})
			if err == nil {
				err = res.Err()
			}
			if err != nil && ctx.Err() == nil {
				refused.Log(slog.LevelInfo, err.Error(), "not registered yet", "error", err)
				changed, wait = nil, time.After(registerRetry) // a refusal is an entry, and closes changed too
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-wait:
		case <-changed:
		case <-announced:
		}
	}
}

func (n *Node) registered(s *raftfsm.State) bool {
	v, ok := s.Node(string(n.self))
	return ok && v.NodeID == n.o.NodeID && v.Raft == n.o.Raft && v.GRPC == n.o.GRPC && v.RESP == *n.resp.Load() && v.HTTP == n.o.HTTP &&
		v.Version == n.o.Version && v.MaxLevel == raftfsm.Level
}

// findLeaderEvery is how often a member that hears no leader asks the others for one.
const findLeaderEvery = time.Second

// findLeader asks the other nodes who leads and whether this node is still a member, while it hears no leader or the leader knows another address
// of it. Raft does not tell a removed node that its removal is committed.
func (n *Node) findLeader(ctx context.Context, r *raft.Raft) {
	log := sparselog.New(n.log)
	every(ctx, findLeaderEvery, func() {
		var answers map[raft.ServerID]time.Time
		if !n.hasLeader(r) {
			answers = n.askPeers(ctx, log)
		}
		n.contacts.noteAnswers(answers)
	})
}

// askPeers returns when each member answered, zero for one that did not; nil where a leader has answered.
func (n *Node) askPeers(ctx context.Context, log *sparselog.Logger) map[raft.ServerID]time.Time {
	asked := map[string]time.Time{}
	for _, a := range n.peerAddresses(ctx) {
		if n.askPeer(ctx, log, a, asked) {
			return nil
		}
	}
	out := map[raft.ServerID]time.Time{}
	for v := range n.State().Nodes() {
		if at, was := asked[v.GRPC.String()]; was {
			out[raft.ServerID(v.RaftID)] = at
		}
	}
	return out
}

// hasLeader reports whether this node leads, or hears a leader that knows its address.
func (n *Node) hasLeader(r *raft.Raft) bool {
	if r.State() == raft.Leader {
		return true
	}
	for _, s := range n.State().Servers() {
		if s.ID == string(n.self) && s.Address != n.o.Raft.String() {
			return false
		}
	}
	_, id := r.LeaderWithID()
	return id != "" || time.Since(r.LastContact()) < 2*n.o.Timing.Election
}

// peerAddresses returns the gRPC addresses at which other nodes may be found: those that they have registered, and the present addresses of
// cluster-peers.
func (n *Node) peerAddresses(ctx context.Context) []string {
	var out []string
	for v := range n.State().Nodes() {
		if v.RaftID != string(n.self) {
			out = append(out, v.GRPC.String())
		}
	}
	found := make([][]netip.AddrPort, len(n.o.Peers))
	var wg sync.WaitGroup
	for i, p := range n.o.Peers {
		wg.Go(func() {
			if a, err := raftfsm.ParseAddr(p); err == nil && a != n.o.GRPC {
				found[i], _ = n.hooks.resolve.Addresses(ctx, a) // an unknown name is looked up again in a second
			}
		})
	}
	wg.Wait()
	for _, a := range slices.Concat(found...) {
		if p := a.String(); p != n.o.GRPC.String() && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// askPeer asks the node at an address, and the leader that it names, whether this node is still a member, and notes when each answered. It reports
// whether a leader has answered.
func (n *Node) askPeer(ctx context.Context, log *sparselog.Logger, address string, asked map[string]time.Time) bool {
	if _, was := asked[address]; was || address == n.o.GRPC.String() {
		return false
	}
	asked[address] = time.Time{}
	call, cancel := context.WithTimeout(ctx, findLeaderEvery)
	defer cancel()
	c, err := n.conns.Client(call, address)
	if err != nil {
		return false
	}
	resp, err := c.Join(call, &peerv1.JoinRequest{Node: n.registration(), ClusterName: n.o.ClusterName, ClusterId: n.State().Cluster().ID})
	if err != nil {
		return false
	}
	asked[address] = time.Now()
	switch {
	case resp.GetRemoved():
		n.becomeRemoved()
		return true
	case resp.GetAdmitted():
		return true
	case resp.GetLeaderGrpc() != nil:
		return n.askPeer(ctx, log, raftfsm.AddrOf(resp.GetLeaderGrpc()).String(), asked)
	}
	if !resp.GetNotLeader() {
		log.Warn(resp.GetReason(), "the leader refuses to readmit this node", "reason", resp.GetReason(), "asked", address)
	}
	return false
}
