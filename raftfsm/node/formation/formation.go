// Package formation brings a node without state into a cluster: it joins the one that its peers belong to, or founds one with them. There are
// never two; see decide for the proof.
package formation

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	mathrand "math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// minRetryDelay and lastWait bound the wait between two attempts; it grows from the one to the other.
	minRetryDelay, maxRetryDelay = 100 * time.Millisecond, time.Second
	// callTimeout is the time limit of each call to a peer.
	callTimeout = time.Second
	// joinTimeout is the time limit of a request for admission, which commits an entry.
	joinTimeout = 5 * time.Second
	// arrivalTimeout is how long after the founding the nodes that promised to follow are expected. One may never come.
	arrivalTimeout = time.Hour
	// reportAfter is how long a reason to wait must last before it is logged.
	reportAfter = 2 * time.Second
	// forgetAfter is after how long a reason that does not come up any more is forgotten. It may name addresses, which change.
	forgetAfter = time.Hour
)

// Options describe a node that has no state yet, and how it reaches others.
type Options struct {
	NodeID      string
	ClusterName string
	Expect      int      // bootstrap-expect; 0: the node only joins
	Peers       []string // HOST:GRPCPORT
	// Self is what Join registers.
	Self *raftlogv1.RegisterNode
	// Dial connects to a resolved HOST:PORT; the Closer closes the connection.
	Dial    func(address string) (peerv1.PeerServiceClient, io.Closer, error)
	Resolve Resolver
	// Refusal returns the reason for which the node at a resolved address refuses connections of this one; "" where it does not.
	Refusal func(address string) string
	// Now is the wall clock.
	Now func() time.Time
	Log *slog.Logger
}

// Formation finds or founds the cluster of one node.
type Formation struct {
	id *identity.Identity
	o  Options

	// waiting is why there is no cluster yet.
	waiting atomic.Pointer[string]
	// awaited are the nodes with whose promises this node founded its cluster, and that have not joined yet: see arrivalLimit.
	awaited       atomic.Pointer[[]nodeInfo]
	awaitDeadline time.Time         // of awaited; set before it
	refusals      *sparselog.Logger // of promises

	// Only Run uses these.
	reasons      map[string]reasonRecord // to wait, or to say that a peer does not answer
	refused      []string                // reasons for which nodes refused connections in this attempt
	unresponsive []string                // addresses that gave no answer in this attempt, and why
	reason       decision                // why this attempt has not led to a cluster
}

// reasonRecord is when a reason came up first and last, and whether it was logged.
type reasonRecord struct {
	first, last time.Time
	logged      bool
}

// New starts nothing.
func New(id *identity.Identity, o Options) *Formation {
	return &Formation{id: id, o: o, refusals: sparselog.New(o.Log), reasons: map[string]reasonRecord{}}
}

// Run returns when this node has a cluster, which the identity records already. founded means that Raft is to be bootstrapped with this node
// alone; otherwise it was admitted. Errors: ctx's, or identity.ErrRemoved. Run waits for whatever an operator can put right, such as a full
// disk.
func (f *Formation) Run(ctx context.Context) (clusterID string, founded bool, err error) {
	defer f.waiting.Store(nil)
	for wait := minRetryDelay; ; wait = min(wait*3/2, maxRetryDelay) {
		if f.id.Get().Removed {
			return "", false, identity.ErrRemoved
		}
		f.refused, f.unresponsive, f.reason, err = nil, nil, decision{}, nil
		peers, unknown := f.surveyPeers(ctx)
		if ctx.Err() != nil {
			return "", false, ctx.Err()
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
		// Jitter keeps nodes that started together from asking together for ever.
		select {
		case <-time.After(wait*3/4 + mathrand.N(wait/2)):
		case <-ctx.Done():
			return "", false, ctx.Err()
		}
	}
}

func (f *Formation) describeSelf() nodeInfo {
	rec := f.id.Get()
	return nodeInfo{
		raftID: rec.RaftID, nodeID: f.o.NodeID, clusterName: f.o.ClusterName, clusterID: rec.ClusterID, expect: f.o.Expect,
		promisedTo: rec.PromisedTo, removed: rec.Removed,
	}
}

// peerEntry is an entry of cluster-peers with its present addresses.
type peerEntry struct {
	addresses []netip.AddrPort
	self      bool // it is this node's announced address
}

// surveyPeers asks every peer who it is. unknown is how many more nodes there may be: an entry counts for as many nodes as it has
// addresses of one family, so that a node with an IPv4 and an IPv6 address is not counted twice where it answers at one only.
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
		silent4, silent6 := 0, 0
		for _, a := range e.addresses {
			d, answered := answers[a]
			switch {
			case answered && a.Addr().Is4():
				v4[d.raftID] = true
			case answered:
				v6[d.raftID] = true
			case counted[a]:
			case a.Addr().Is4():
				silent4++
			default:
				silent6++
			}
			if answered {
				ids[d.raftID] = true
				peers = append(peers, d)
			}
			counted[a] = true
		}
		unknown += max(0, max(len(v4)+silent4, len(v6)+silent6)-len(ids))
	}
	return peers, unknown
}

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

// describeAll asks each address once, all at the same time.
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
		} else if why := f.o.Refusal(a.String()); why != "" {
			f.refused = append(f.refused, fmt.Sprintf("the node at %s: %s", a, why))
			continue
		} else {
			f.unresponsive = append(f.unresponsive, explainNoResponse(a.String(), asked[a].err))
		}
		f.reportPeerError("peer", a.String(), asked[a].err)
	}
	return out
}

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
			address: address, raftID: raft.ServerID(r.GetRaftId()), nodeID: r.GetNodeId(), clusterName: r.GetClusterName(),
			clusterID: r.GetClusterId(), expect: int(r.GetBootstrapExpect()), promisedTo: raft.ServerID(r.GetPromisedTo()),
			removed: r.GetRemoved(), leader: raftfsm.AddrOf(r.GetLeaderGrpc()),
			clock: ReportedClock(r.GetNowMs()), localClock: begun.Add(f.o.Now().Sub(begun) / 2), // the middle of the call
		}
		return err
	})
	return d, err
}

// call opens a connection for one call.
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

// foundCluster collects the promises and founds the cluster. It returns "" without an error where that is not possible yet.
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
				return "", nil // another founder was faster
			}
		} else if given := f.requestPromise(ctx, d); !given {
			return "", nil
		}
		promised = append(promised, d)
	}
	if len(promised) < f.o.Expect || !slices.ContainsFunc(promised, func(d nodeInfo) bool { return d.raftID == self }) {
		return "", nil
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails: see crypto/rand
	clusterID = hex.EncodeToString(id)
	if err := f.id.Found(clusterID); err != nil {
		return "", err
	}
	f.awaitDeadline = f.o.Now().Add(arrivalTimeout)
	f.awaited.Store(&promised)
	f.o.Log.Info("cluster bootstrapped", "cluster_id", clusterID, "promised", formatNodes(promised))
	return clusterID, nil
}

// Arrived notes that a node was admitted. It is not missing from then on, even if it is removed at once.
func (f *Formation) Arrived(id raft.ServerID) {
	old := f.awaited.Load()
	if old == nil {
		return
	}
	left := slices.DeleteFunc(slices.Clone(*old), func(d nodeInfo) bool { return d.raftID == id })
	f.awaited.Store(&left)
}

// Missing returns the node ids of the nodes that promised to follow this one and have not joined yet, for an hour after the founding.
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

// Waiting returns why this node has no cluster yet; "" once it has one.
func (f *Formation) Waiting() string {
	if why := f.waiting.Load(); why != nil {
		return *why
	}
	return ""
}

// Promise answers PeerService.Promise. It may be called before, during and after Run.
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

// join asks the members, or the leader that they name, for admission. It returns "" without an error where none has admitted this node yet.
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

func (f *Formation) requestAdmission(ctx context.Context, address string) (resp *peerv1.JoinResponse, err error) {
	err = f.call(ctx, address, joinTimeout, func(ctx context.Context, c peerv1.PeerServiceClient) (err error) {
		resp, err = c.Join(ctx, &peerv1.JoinRequest{Node: f.o.Self, ClusterName: f.o.ClusterName, NowMs: f.o.Now().UnixMilli()})
		return err
	})
	return resp, err
}

// reportWait notes why this node waits, and logs it once it has lasted. Of the reasons of one attempt Waiting returns the first, but prefers one
// that an operator has to remove.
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

// reportPeerError logs that a call to a peer fails, once that has lasted. A nil error means that it succeeds again.
func (f *Formation) reportPeerError(question, address string, err error) {
	prefix := question + " " + address + " "
	if err == nil {
		maps.DeleteFunc(f.reasons, func(what string, r reasonRecord) bool { return strings.HasPrefix(what, prefix) && !r.logged })
		return
	}
	// The last clause is the cause; the rest may name ports that differ each time.
	text := err.Error()
	if f.shouldLog(prefix + text[strings.LastIndex(text, ": ")+1:]) {
		f.o.Log.Info("peer is unreachable", "peer", address, "error", err)
	}
}

// shouldLog reports, once, that a reason has lasted for a while.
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
