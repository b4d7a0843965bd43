package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/agreement"
)

const (
	// compareInterval is how often the leader compares the states if they have changed, and
	// idleCompareInterval is how often it does so otherwise.
	compareInterval     = 50 * time.Second
	idleCompareInterval = 10 * time.Minute
	// The log is quiet if nothing was applied for quietPeriod. A comparison waits for that up to
	// quietAttempts times.
	quietPeriod   = time.Second
	quietAttempts = 5
	// compareAttempts limits the rounds of one comparison: one that a change interrupts, one that
	// finds a difference, and one that confirms it.
	compareAttempts = 3
	// digestTimeout limits the request for one node's digest.
	digestTimeout = 15 * time.Second
)

// comparer compares the states of the members while this node is the leader, and informs each of its
// result.
type comparer struct {
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole

	// requested is a channel of capacity one that asks for a comparison.
	requested chan struct{}
}

// round holds the digests at one index.
type round struct {
	index   uint64
	digests []agreement.Digest
	// complete is set if every reachable member has sent a digest.
	complete bool
	verdict  agreement.Verdict
}

// requestAfterStart asks the leader for a comparison as soon as this node is a registered member. It
// returns when a leader has accepted the request, or ctx is done.
func (c *comparer) requestAfterStart(ctx context.Context, r *raft.Raft) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	c.client.reportToLeader(ctx,
		r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
			if _, registered := s.Node(string(c.server.self)); !registered {
				return reportRetryDelay, nil
			}
			_, err := leader.RequestComparison(ctx, &peerv1.RequestComparisonRequest{RaftId: string(c.server.self)})
			if err == nil {
				done()
			}
			return quietPeriod, err
		})
}

// request makes the leader compare the states soon.
func (c *comparer) request() {
	select {
	case c.requested <- struct{}{}:
	default:
	}
}

// run compares the states at the start of a leadership, on request, and periodically, until ctx is
// done.
func (c *comparer) run(ctx context.Context, r *raft.Raft, l *leadership) error {
	tick := time.NewTicker(compareInterval)
	defer tick.Stop()
	var last round
	var lastAt time.Time
	c.request()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.requested:
		case <-tick.C:
			unchanged := last.index == c.server.state().Index() && time.Since(lastAt) < idleCompareInterval
			if unchanged && last.complete && len(last.digests) >= len(c.reachableMembers(r)) {
				continue
			}
		}
		last, lastAt = c.compare(ctx, r, l, last.verdict), time.Now()
	}
}

// compare runs one comparison, reports its result, and returns its last round. known is the verdict of
// the previous comparison. A new difference is reported only if a round at a later index confirms it.
//
// If the log is quiet, all nodes are at the same index, and nothing is appended. Otherwise the index
// is that of a new Mark entry, whose state every node keeps.
func (c *comparer) compare(ctx context.Context, r *raft.Raft, l *leadership, known agreement.Verdict) round {
	index, quiet := c.awaitQuietLog(ctx)
	if len(c.server.state().Servers()) < 2 {
		return round{}
	}
	for range compareAttempts {
		if !quiet {
			mark, err := c.leader.commitMark(ctx, r, l.term)
			if err != nil {
				break
			}
			index = mark.Index
		}
		rd := c.collect(ctx, r, index)
		interrupted := quiet && !rd.complete && c.server.state().Index() != index
		unconfirmed := rd.verdict.HasDifference() && !rd.verdict.SameDifference(known)
		if ctx.Err() != nil {
			break
		}
		if !interrupted && !unconfirmed {
			rd.complete = c.report(ctx, rd) && rd.complete
			return rd
		}
		known, quiet = rd.verdict, false
	}
	return round{}
}

// awaitQuietLog waits until the log is quiet, and returns the index of the state. It gives up after a
// few seconds. Waiting also lets a failover finish first.
func (c *comparer) awaitQuietLog(ctx context.Context) (index uint64, quiet bool) {
	for range quietAttempts {
		index = c.server.state().Index()
		if !sleep(ctx, quietPeriod) || c.server.state().Index() == index {
			return index, true
		}
	}
	return index, false
}

// reachableMembers returns this node and the members that respond to it.
func (c *comparer) reachableMembers(r *raft.Raft) []raft.Server {
	return slices.DeleteFunc(slices.Clone(c.server.fsm.members.Load().servers), func(v raft.Server) bool {
		return !c.server.isUp(v.ID, r)
	})
}

// collect requests the digests at an index from the reachable members, and judges them.
func (c *comparer) collect(ctx context.Context, r *raft.Raft, index uint64) round {
	ctx, cancel := context.WithTimeout(ctx, digestTimeout)
	defer cancel()
	config := c.server.fsm.members.Load()
	rd := round{index: index, complete: true}
	upgrading := false
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, v := range c.reachableMembers(r) {
		wg.Go(func() {
			resp, err := c.readDigest(ctx, v.ID, index)
			mu.Lock()
			defer mu.Unlock()
			if v.Suffrage == raft.Voter && err == nil && resp.GetVersion() != c.server.o.Version {
				upgrading = true
			}
			switch {
			case len(resp.GetDigest()) > 0:
				rd.digests = append(rd.digests, agreement.Digest{
					Node: string(v.ID), Voter: v.Suffrage == raft.Voter, Version: resp.GetVersion(),
					Sum: string(resp.GetDigest()), Sources: resp.GetSources(), Diverged: resp.GetDiverged(),
				})
			default:
				c.log.Debug("no digest", "raft_id", v.ID, "index", index, "error", err)
				rd.complete = false
			}
		})
	}
	wg.Wait()
	if c.server.fsm.members.Load() != config {
		return round{index: index} // It is unclear which nodes are a majority.
	}
	rd.verdict = agreement.Judge(rd.digests, config.voters())
	if upgrading && rd.verdict.Disputed != nil {
		// A majority may agree once all voters are comparable. A problem would stop the upgrade before that.
		c.log.Warn("the upgraded nodes have different states; finish the upgrade, so that a majority can decide",
			"without_majority", rd.verdict.Disputed)
		rd.verdict.Disputed = nil
	}
	return rd
}

// readDigest requests the digest of one member, which may be this node.
func (c *comparer) readDigest(ctx context.Context, id raft.ServerID, index uint64) (*peerv1.ReadDigestResponse, error) {
	if id == c.server.self {
		return c.server.readDigest(ctx, index)
	}
	client, err := c.client.memberClient(ctx, id)
	if err != nil {
		return nil, err
	}
	return client.ReadDigest(ctx, &peerv1.ReadDigestRequest{Member: c.server.member(id), Index: index})
}

// report informs each node that took part in a round of its result, and reports whether all were
// reached. This node comes last, because its leadership ends if it has diverged.
func (c *comparer) report(ctx context.Context, rd round) (delivered bool) {
	v := rd.verdict
	if !rd.complete && len(v.Verified) == 0 && !v.HasDifference() {
		return false // Such a round must not end a dispute.
	}
	results := c.results(rd)
	c.recordDivergedMembers(rd)
	if v.HasDifference() {
		c.log.Error("the nodes have different states", "index", rd.index, "verified", v.Verified,
			"diverged", v.Diverged, "without_majority", v.Disputed)
	}
	ctx, cancel := c.server.withDefaultTimeout(ctx)
	defer cancel()
	own, tookPart := results[c.server.self]
	delete(results, c.server.self)
	ids := slices.Collect(maps.Keys(results))
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			client, err := c.client.memberClient(ctx, id)
			if err == nil {
				_, err = client.ReportComparison(ctx, results[id])
			}
			errs[i] = err
		})
	}
	wg.Wait()
	if tookPart {
		c.server.integrity.recordComparison(own)
	}
	return !slices.ContainsFunc(errs, func(err error) bool { return err != nil })
}

// results returns the result of a round for each node that took part.
func (c *comparer) results(rd round) map[raft.ServerID]*peerv1.ReportComparisonRequest {
	var disputed []*peerv1.ReportComparisonRequest_Group
	for _, nodes := range rd.verdict.Disputed {
		group := &peerv1.ReportComparisonRequest_Group{}
		for _, id := range nodes {
			group.NodeIds = append(group.NodeIds, c.server.state().NodeName(id))
		}
		disputed = append(disputed, group)
	}
	out := map[raft.ServerID]*peerv1.ReportComparisonRequest{}
	for _, d := range rd.digests {
		id := raft.ServerID(d.Node)
		out[id] = &peerv1.ReportComparisonRequest{Member: c.server.member(id), Index: rd.index, Disputed: disputed}
		switch {
		case slices.Contains(rd.verdict.Verified, d.Node):
			out[id].Outcome = peerv1.ReportComparisonRequest_OUTCOME_VERIFIED
		case slices.Contains(rd.verdict.Diverged, d.Node):
			out[id].Outcome = peerv1.ReportComparisonRequest_OUTCOME_DIVERGED
		}
	}
	return out
}

// recordDivergedMembers remembers the members that are diverged after a round, so that this node does
// not transfer leadership to them.
func (c *comparer) recordDivergedMembers(rd round) {
	var diverged []string
	for _, d := range rd.digests {
		if slices.Contains(rd.verdict.Diverged, d.Node) || d.Diverged && !slices.Contains(rd.verdict.Verified, d.Node) {
			diverged = append(diverged, d.Node)
		}
	}
	c.server.integrity.divergedMembers.Store(&diverged)
}
