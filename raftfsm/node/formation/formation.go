// Package formation brings a node without state into a cluster. The node joins the cluster that its
// peers belong to, or founds a new one with them. Two clusters can never form. The comment on
// decide has the proof.
package formation

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// callTimeout limits each call to a peer. An unreachable peer fails earlier, with the attempt to connect.
	callTimeout = timing.Request
	// joinTimeout limits a Join request. To replace a member, the leader commits four entries, each on two disks in
	// turn. A node without a cluster has no measurements, so it allows for the slowest disks.
	joinTimeout = timing.Request + 8*timing.Write
	// arrivalTimeout is how long after the founding a node that promised to join is reported as
	// missing. Such a node may never join.
	arrivalTimeout = time.Hour
	// reportAfter is how long a reason for waiting must persist before it is logged.
	reportAfter = 2 * time.Second
	// forgetAfter is how long a reason is remembered after it last occurred. Reasons may contain
	// addresses, which change, so they would otherwise accumulate.
	forgetAfter = time.Hour
)

// Options describes a node that has no state yet, and how it reaches its peers.
type Options struct {
	NodeID      string
	ClusterName string
	Expect      int      // bootstrap-expect; with 0, the node only joins
	Peers       []string // HOST:GRPCPORT
	// Self is the registration that is sent in Join requests.
	Self *raftlogv1.RegisterNode
	// Dial connects to a resolved HOST:PORT. The Closer closes the connection. A call that cannot
	// connect returns a [connfault.Fault].
	Dial    func(address string) (peerv1.PeerServiceClient, io.Closer, error)
	Resolve Resolver
	// CheckPeers is called with the peers' responses before each attempt to join or found a cluster. If it
	// returns an error, Run returns that error. It may be nil.
	CheckPeers func(context.Context, []*peerv1.DescribeResponse) error
	// Now returns the wall clock time.
	Now func() time.Time
	Log *slog.Logger
}

// Formation finds or founds the cluster of one node.
type Formation struct {
	id *identity.Identity
	o  Options

	// waiting explains why the node has no cluster yet.
	waiting atomic.Pointer[string]
	// awaited lists the nodes whose promises this node used to found its cluster, and that have not
	// joined yet. See arrivalTimeout.
	awaited       atomic.Pointer[[]nodeInfo]
	awaitDeadline time.Time         // when awaited expires; written before awaited
	arrivals      atomic.Int32      // how many nodes this node has admitted
	refusals      *sparselog.Logger // logs refused promise requests

	// The remaining fields are used only by Run.
	reasons      map[string]reasonRecord // recent reasons for waiting, and peer errors
	refused      []string                // why nodes refused connections in this attempt
	unresponsive []string                // addresses that did not respond in this attempt, and why
	reason       decision                // why this attempt did not result in a cluster
}

// reasonRecord tracks when a reason first and last occurred, and whether it has been logged.
type reasonRecord struct {
	first, last time.Time
	logged      bool
}

// New returns a Formation for the node with the given identity. It starts no goroutines.
func New(id *identity.Identity, o Options) *Formation {
	return &Formation{id: id, o: o, refusals: sparselog.New(o.Log), reasons: map[string]reasonRecord{}}
}

// Run blocks until this node has a cluster, and records the cluster in the identity before it
// returns. If founded is true, the caller must bootstrap Raft with this node as the only voter.
// Otherwise an existing cluster has admitted the node. Run returns only ctx's error,
// identity.ErrRemoved or the error of CheckPeers. It keeps retrying after any other problem that an
// operator can fix, such as a full disk.
func (f *Formation) Run(ctx context.Context) (clusterID string, founded bool, err error) {
	defer f.waiting.Store(nil)
	delays := backoff.Policy{First: 50 * time.Millisecond, Max: time.Second}.Start()
	for {
		if f.id.Get().Removed {
			return "", false, identity.ErrRemoved
		}
		f.refused, f.unresponsive, f.reason, err = nil, nil, decision{}, nil
		peers, unknown := f.surveyPeers(ctx)
		if ctx.Err() != nil {
			return "", false, ctx.Err()
		}
		if err := f.checkPeers(ctx, peers); err != nil {
			return "", false, err
		}
		d := decide(f.describeSelf(), peers, unknown)
		switch d.action {
		case actionWait:
			if len(f.refused) > 0 && !d.needsOperator {
				d = blocked("%s", strings.Join(f.refused, "; "))
			}
			f.reportWait(d)
		case actionJoin:
			clusterID, err = f.join(ctx, d.joinVia)
		case actionFound:
			clusterID, err = f.foundCluster(ctx, d.askForPromise)
			founded = clusterID != ""
		}
		if clusterID != "" || errors.Is(err, identity.ErrRemoved) {
			return clusterID, founded, err
		}
		if err != nil {
			f.reportWait(blocked("this node cannot write to its data directory: %v", err))
		}
		why := strings.Join(append([]string{f.reason.reason}, f.unresponsive...), "; ")
		f.waiting.Store(&why)
		// Jitter prevents nodes that started together from retrying in lockstep.
		select {
		case <-time.After(delays.Next()):
		case <-ctx.Done():
			return "", false, ctx.Err()
		}
	}
}

// checkPeers calls Options.CheckPeers, if it is set.
func (f *Formation) checkPeers(ctx context.Context, peers []nodeInfo) error {
	if f.o.CheckPeers == nil {
		return nil
	}
	responses := make([]*peerv1.DescribeResponse, len(peers))
	for i, p := range peers {
		responses[i] = p.response
	}
	return f.o.CheckPeers(ctx, responses)
}

// describeSelf returns the local node's input to decide.
func (f *Formation) describeSelf() nodeInfo {
	rec := f.id.Get()
	return nodeInfo{
		raftID: rec.RaftID, nodeID: f.o.NodeID, clusterName: f.o.ClusterName, clusterID: rec.ClusterID,
		expect:     f.o.Expect,
		promisedTo: rec.PromisedTo, removed: rec.Removed,
	}
}

// peerEntry is an entry of cluster-peers with the addresses that it currently resolves to.
type peerEntry struct {
	addresses []netip.AddrPort
	self      bool // the entry is this node's announced address
}

// surveyPeers calls Describe on every address in cluster-peers. It returns the nodes that
// responded, and the number of additional nodes that may exist. An entry counts for as many nodes
// as it has addresses of one family, so a node with an IPv4 and an IPv6 address is not counted
// twice if it responds at only one. An entry that does not resolve counts as one node.
func (f *Formation) surveyPeers(ctx context.Context) (peers []nodeInfo, unknown int) {
	entries := f.resolvePeers(ctx)
	answers := f.describeAll(ctx, entries)
	counted := map[netip.AddrPort]bool{}
	for _, e := range entries {
		if e.self {
			continue
		}
		if len(e.addresses) == 0 {
			unknown++
			continue
		}
		ids, v4, v6 := map[raft.ServerID]bool{}, map[raft.ServerID]bool{}, map[raft.ServerID]bool{}
		unresponsive4, unresponsive6 := 0, 0
		for _, a := range e.addresses {
			d, answered := answers[a]
			switch {
			case answered && a.Addr().Is4():
				v4[d.raftID] = true
			case answered:
				v6[d.raftID] = true
			case counted[a]:
			case a.Addr().Is4():
				unresponsive4++
			default:
				unresponsive6++
			}
			if answered {
				ids[d.raftID] = true
				peers = append(peers, d)
			}
			counted[a] = true
		}
		unknown += max(0, max(len(v4)+unresponsive4, len(v6)+unresponsive6)-len(ids))
	}
	return peers, unknown
}

// resolvePeers resolves all entries of cluster-peers concurrently. An entry has no addresses if it
// cannot be resolved or is this node's own announced address.
func (f *Formation) resolvePeers(ctx context.Context) []peerEntry {
	own := raftfsm.AddrOf(f.o.Self.GetGrpc())
	entries := make([]peerEntry, len(f.o.Peers))
	var wg sync.WaitGroup
	errs := make([]error, len(f.o.Peers))
	for i, p := range f.o.Peers {
		wg.Go(func() {
			a, err := raftfsm.ParseAddr(p)
			switch {
			case err != nil:
				errs[i] = err
			case a == own:
				entries[i].self = true
			default:
				entries[i].addresses, errs[i] = f.o.Resolve.Addresses(ctx, a)
			}
		})
	}
	wg.Wait()
	for i, err := range errs {
		f.reportPeerError("name", f.o.Peers[i], err)
	}
	return entries
}

// describeAll queries each address once, concurrently, and returns the responses. It records the
// failures in f.refused and f.unresponsive.
func (f *Formation) describeAll(ctx context.Context, entries []peerEntry) map[netip.AddrPort]nodeInfo {
	type answer struct {
		d   nodeInfo
		err error
	}
	asked := map[netip.AddrPort]*answer{}
	var order []netip.AddrPort
	for _, e := range entries {
		for _, a := range e.addresses {
			if asked[a] == nil {
				asked[a] = &answer{}
				order = append(order, a)
			}
		}
	}
	var wg sync.WaitGroup
	for a, into := range asked {
		wg.Go(func() { into.d, into.err = f.describe(ctx, a.String()) })
	}
	wg.Wait()
	out := map[netip.AddrPort]nodeInfo{}
	for _, a := range order {
		if asked[a].err == nil {
			out[a] = asked[a].d
		} else if why, refused := refusalOf(asked[a].err); refused {
			f.refused = append(f.refused, why)
			continue
		} else {
			f.unresponsive = append(f.unresponsive, explainNoResponse(a.String(), asked[a].err))
		}
		f.reportPeerError("peer", a.String(), asked[a].err)
	}
	return out
}

// describe calls Describe on the node at an address, over a new connection. A response without a
// node ID or Raft ID is an error.
func (f *Formation) describe(ctx context.Context, address string) (nodeInfo, error) {
	var d nodeInfo
	err := f.call(ctx, address, callTimeout, func(ctx context.Context, c peerv1.PeerServiceClient) error {
		begun := f.o.Now()
		r, err := c.Describe(ctx, &peerv1.DescribeRequest{
			ClusterName: f.o.ClusterName, NodeId: f.o.NodeID, RaftId: string(f.id.Get().RaftID),
		})
		if err == nil && (r.GetRaftId() == "" || r.GetNodeId() == "") {
			err = errors.New("its response has no node-id or no Raft ID")
		}
		d = nodeInfo{
			address: address, raftID: raft.ServerID(r.GetRaftId()), nodeID: r.GetNodeId(),
			clusterName: r.GetClusterName(),
			clusterID:   r.GetClusterId(), expect: int(r.GetBootstrapExpect()),
			promisedTo: raft.ServerID(r.GetPromisedTo()),
			removed:    r.GetRemoved(), leader: raftfsm.AddrOf(r.GetLeaderGrpc()),
			// midpoint of the call
			clock: ReportedClock(r.GetNowMs()), localClock: begun.Add(f.o.Now().Sub(begun) / 2),
			response: r,
		}
		return err
	})
	return d, err
}

// call connects to an address, runs do with a timeout, and closes the connection.
func (f *Formation) call(
	ctx context.Context, address string, limit time.Duration, do func(context.Context, peerv1.PeerServiceClient) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, closer, err := f.o.Dial(address)
	if err != nil {
		return err
	}
	return errors.Join(do(ctx, c), closer.Close())
}

// foundCluster collects bootstrap-expect promises from the nodes in ask, in order, and then records
// a new cluster ID in the identity. It returns "" and no error if it cannot get the promises yet.
func (f *Formation) foundCluster(ctx context.Context, ask []nodeInfo) (clusterID string, err error) {
	self := f.id.Get().RaftID
	var promised []nodeInfo
	for _, d := range ask {
		if len(promised) == f.o.Expect {
			break
		}
		if d.raftID == self {
			to, err := f.id.Promise(self)
			if err != nil {
				return "", err
			}
			if to != self {
				return "", nil // this node has just promised another founder
			}
		} else if given := f.requestPromise(ctx, d); !given {
			return "", nil
		}
		promised = append(promised, d)
	}
	if len(promised) < f.o.Expect || !slices.ContainsFunc(promised, func(d nodeInfo) bool { return d.raftID == self }) {
		return "", nil
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails: see crypto/rand
	clusterID = raftfsm.NewClusterID(random)
	if err := f.id.Found(clusterID); err != nil {
		return "", err
	}
	f.awaitDeadline = f.o.Now().Add(arrivalTimeout)
	f.awaited.Store(&promised)
	f.o.Log.Info("cluster bootstrapped", "cluster_id", clusterID, "promised", formatNodes(promised))
	return clusterID, nil
}

// Arrived records that a node was admitted. [Formation.Missing] no longer reports it, even if it is
// removed immediately.
func (f *Formation) Arrived(id raft.ServerID) {
	f.arrivals.Add(1)
	old := f.awaited.Load()
	if old == nil {
		return
	}
	left := slices.DeleteFunc(slices.Clone(*old), func(d nodeInfo) bool { return d.raftID == id })
	f.awaited.Store(&left)
}

// Missing returns the node IDs of the nodes that promised to join this node's cluster and have not
// done so yet. It returns nil unless this node founded the cluster within the last hour.
func (f *Formation) Missing() []string {
	awaited := f.awaited.Load()
	if awaited == nil || f.o.Now().After(f.awaitDeadline) {
		return nil
	}
	var out []string
	for _, d := range *awaited {
		if d.raftID != f.id.Get().RaftID {
			out = append(out, d.nodeID)
		}
	}
	return out
}

// Planned returns the number of nodes that bootstrap-expect and cluster-peers name.
func (f *Formation) Planned() int { return max(f.o.Expect, len(f.o.Peers)) }

// IsForming reports whether this node founded the cluster within the last hour, and has not admitted all planned
// nodes yet. A node that is removed again still counts as admitted.
func (f *Formation) IsForming() bool {
	isNew := f.awaited.Load() != nil && !f.o.Now().After(f.awaitDeadline)
	return isNew && 1+int(f.arrivals.Load()) < f.Planned()
}

// requestPromise asks node d for its promise, and reports whether d gave it. A promise from another
// node at d's address does not count. Failures are logged once they persist.
func (f *Formation) requestPromise(ctx context.Context, d nodeInfo) bool {
	var r *peerv1.PromiseResponse
	err := f.call(ctx, d.address, callTimeout, func(ctx context.Context, c peerv1.PeerServiceClient) (err error) {
		r, err = c.Promise(ctx, &peerv1.PromiseRequest{
			ClusterName: f.o.ClusterName, FounderNodeId: f.o.NodeID, FounderRaftId: string(f.id.Get().RaftID),
			BootstrapExpect: uint32(f.o.Expect), NowMs: f.o.Now().UnixMilli(),
		})
		return err
	})
	switch {
	case err != nil:
		f.reportPeerError("promise", d.address, fmt.Errorf("bootstrap request: %w", err))
	case raft.ServerID(r.GetRaftId()) != d.raftID:
		f.reportWait(waiting("%s has been replaced by a different node: %s", d, sparselog.Quote(r.GetRaftId())))
	case !r.GetGiven():
		why := waiting("%s refused this node's bootstrap request: %s", d, sparselog.Quote(r.GetReason()))
		why.key = d.String() + sparselog.Key(r.GetReason())
		f.reportWait(why)
	default:
		return true
	}
	return false
}

// Waiting returns the reason why this node has no cluster yet. It returns "" before the first
// attempt has failed, and after Run has returned.
func (f *Formation) Waiting() string {
	if why := f.waiting.Load(); why != nil {
		return *why
	}
	return ""
}

// Promise implements PeerService.Promise. It promises to join the founder's cluster if this node
// has no state, has not promised another founder, and has a matching configuration and clock.
// Otherwise the response contains the reason. It may be called before, during and after Run.
func (f *Formation) Promise(req *peerv1.PromiseRequest) (*peerv1.PromiseResponse, error) {
	rec := f.id.Get()
	resp := &peerv1.PromiseResponse{NodeId: f.o.NodeID, RaftId: string(rec.RaftID)}
	founder := raft.ServerID(req.GetFounderRaftId())
	clock, now := ReportedClock(req.GetNowMs()), f.o.Now()
	_, tooLarge := ClockSkew(clock, now)
	switch {
	case founder == "":
		resp.Reason = "the bootstrap request has no Raft ID"
	case req.GetClusterName() != f.o.ClusterName:
		resp.Reason = fmt.Sprintf("cluster-name is %q here and %q there", f.o.ClusterName, req.GetClusterName())
	case rec.Removed:
		resp.Reason = identity.ErrRemoved.Error()
	case rec.ClusterID != "" || rec.HasState:
		resp.Reason = fmt.Sprintf("this node belongs to cluster %s", rec.ClusterID)
	case f.o.Expect == 0:
		resp.Reason = "bootstrap-expect is 0 here: this node can only join an existing cluster"
	case int(req.GetBootstrapExpect()) != f.o.Expect:
		resp.Reason = fmt.Sprintf("bootstrap-expect is %d here and %d there", f.o.Expect, req.GetBootstrapExpect())
	case req.GetFounderNodeId() == f.o.NodeID && founder != rec.RaftID:
		resp.Reason = fmt.Sprintf("both nodes have the node-id %q", f.o.NodeID)
	case tooLarge:
		resp.Reason = ClockSkewReason(f.o.NodeID, now, req.GetFounderNodeId(), clock)
	default:
		to, err := f.id.Promise(founder)
		if err != nil {
			return nil, err
		}
		if resp.Given = to == founder; !resp.Given {
			resp.Reason = fmt.Sprintf("this node has agreed to join the cluster that %s is bootstrapping", to)
			break
		}
		if rec.PromisedTo == "" {
			f.o.Log.Info("accepted a bootstrap request", "founder", req.GetFounderNodeId(), "raft_id", founder)
		}
	}
	if !resp.GetGiven() {
		f.refusals.Warn(string(founder)+sparselog.Key(resp.GetReason()), "refused a bootstrap request",
			"founder", req.GetFounderNodeId(), "raft_id", founder, "reason", resp.GetReason())
	}
	return resp, nil
}

// join requests admission, first from the leaders that the members in via report and then from the
// members themselves. It records the cluster ID in the identity and returns it. It returns "" and
// no error if no node has admitted this one yet. If the cluster has removed this node, join records
// the removal and returns identity.ErrRemoved.
func (f *Formation) join(ctx context.Context, via []nodeInfo) (clusterID string, err error) {
	asked := map[string]bool{}
	var todo []string
	for _, m := range via {
		if !m.leader.IsZero() {
			todo = append(todo, m.leader.String())
		}
	}
	for _, m := range via {
		todo = append(todo, m.address)
	}
	for i := 0; i < len(todo); i++ {
		address := todo[i]
		if asked[address] {
			continue
		}
		asked[address] = true
		resp, err := f.requestAdmission(ctx, address)
		if err != nil {
			f.reportPeerError("join", address, fmt.Errorf("join: %w", err))
			continue
		}
		switch {
		case resp.GetRemoved():
			return "", errors.Join(identity.ErrRemoved, f.id.Remove())
		case resp.GetAdmitted() && resp.GetClusterId() != "":
			if err := f.id.Join(resp.GetClusterId()); err != nil {
				return "", err
			}
			f.o.Log.Info("admitted to the cluster", "cluster_id", resp.GetClusterId(), "by", address)
			return resp.GetClusterId(), nil
		case resp.GetLeaderGrpc() != nil:
			todo = slices.Insert(todo, i+1, raftfsm.AddrOf(resp.GetLeaderGrpc()).String())
		case resp.GetNotLeader():
			f.reportWait(waiting("%s does not know a leader that could admit this node", address))
		default:
			d := blocked("the cluster refuses to admit this node: %s", resp.GetReason())
			d.key = "admission: " + sparselog.Key(resp.GetReason())
			f.reportWait(d)
		}
	}
	return "", nil
}

// requestAdmission sends one Join request to the node at an address.
func (f *Formation) requestAdmission(ctx context.Context, address string) (resp *peerv1.JoinResponse, err error) {
	err = f.call(ctx, address, joinTimeout, func(ctx context.Context, c peerv1.PeerServiceClient) (err error) {
		resp, err = c.Join(ctx,
			&peerv1.JoinRequest{Node: f.o.Self, ClusterName: f.o.ClusterName, NowMs: f.o.Now().UnixMilli()})
		return err
	})
	return resp, err
}

// reportWait records a reason for waiting, and logs it once it has persisted. Of the reasons in one
// attempt, Waiting returns the first one that needs an operator, or else the first one.
func (f *Formation) reportWait(d decision) {
	if f.reason.reason == "" || d.needsOperator && !f.reason.needsOperator {
		f.reason = d
	}
	level := slog.LevelInfo
	if d.needsOperator {
		level = slog.LevelWarn
	}
	if f.shouldLog(cmp.Or(d.key, d.reason)) {
		f.o.Log.Log(context.Background(), level, "no cluster yet", "reason", d.reason)
	}
}

// reportPeerError logs a failing call or lookup once the failure has persisted. A nil err marks a
// success, and discards the unlogged failures of the same operation and address.
func (f *Formation) reportPeerError(operation, address string, err error) {
	prefix := operation + " " + address + " "
	if err == nil {
		maps.DeleteFunc(f.reasons, func(what string, r reasonRecord) bool {
			return strings.HasPrefix(what, prefix) && !r.logged
		})
		return
	}
	// Identify the error by its last clause, the cause. The rest may contain ports that differ each
	// time.
	text := err.Error()
	if f.shouldLog(prefix + text[strings.LastIndex(text, ": ")+1:]) {
		f.o.Log.Info("peer is unreachable", "peer", address, "error", err)
	}
}

// shouldLog records an occurrence of a reason. It returns true once per reason, when the reason has
// persisted for reportAfter.
func (f *Formation) shouldLog(what string) bool {
	now := time.Now()
	maps.DeleteFunc(f.reasons, func(_ string, r reasonRecord) bool { return now.Sub(r.last) >= forgetAfter })
	r, known := f.reasons[what]
	if !known {
		r.first = now
	}
	r.last = now
	due := !r.logged && now.Sub(r.first) >= reportAfter
	r.logged = r.logged || due
	f.reasons[what] = r
	return due
}
