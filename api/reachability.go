package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// reachabilityTimeout is how long [Server.VotersReaching] waits for the other voters.
	reachabilityTimeout = 300 * time.Millisecond
	// maxPingPending is how long a PING may be unanswered before a node no longer counts as
	// reaching the instance.
	maxPingPending = 500 * time.Millisecond
)

// VotersReaching asks the voters among the given nodes, and returns those that reach an instance now.
// Nodes are given by their Raft server IDs. A voter reaches the instance if its probe connection is open
// and no PING has been unanswered for more than 500 ms. It returns after 300 ms and two round trips at the latest.
//
// If this node reaches the instance, VotersReaching returns as soon as a majority has confirmed. Otherwise it
// waits for all answers, and counts only replies from after this node began to wait, because another voter
// may not have probed a hung instance yet.
func (s *Server) VotersReaching(ctx context.Context, instance raftfsm.Addr, among []string) []string {
	st := s.node.State()
	m, ok := st.Owner(instance)
	if !ok {
		return nil
	}
	var queries sync.WaitGroup
	defer queries.Wait()
	// The limit is also the age that an answer can have, so it leaves no time to connect. The connection is then
	// ready for the next call.
	ctx, cancel := context.WithTimeout(ctx, s.node.Status().Delays.ForExchange(reachabilityTimeout))
	defer cancel()

	type answer struct {
		voter   string
		reaches bool
	}
	own := s.reader.view(st).observation(m, instance)
	voters := slices.DeleteFunc(slices.Clone(among), func(id string) bool { return !st.IsVoter(id) })
	answers := make(chan answer, len(voters))
	for _, id := range voters {
		queries.Go(func() {
			o := s.observationOf(ctx, id, st, m, instance)
			answers <- answer{id, reachesInstance(o) && (reachesInstance(own) || hasNewerReply(o, own))}
		})
	}
	var reaching []string
	for range voters {
		if a := <-answers; a.reaches {
			reaching = append(reaching, a.voter)
		}
		if 2*len(reaching) > st.Voters() && reachesInstance(own) {
			break
		}
	}
	return reaching
}

// observationOf returns a node's latest observation of the instance of m at a. It returns nil if
// the node is unreachable or does not probe that instance.
func (s *Server) observationOf(
	ctx context.Context,
	raftID string,
	st *raftfsm.State,
	m *raftfsm.Master,
	a raftfsm.Addr,
) *sentinelv1.Observation {
	if raftID == s.node.Status().RaftID {
		return s.reader.view(st).observation(m, a)
	}
	conn, err := s.node.NodeConn(ctx, raftID)
	if err != nil {
		return nil
	}
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1"))
	resp, err := sentinelv1.NewSentinelServiceClient(conn).GetMaster(ctx,
		&sentinelv1.GetMasterRequest{Name: m.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil
	}
	instances := resp.GetMaster().GetInstances()
	i := slices.IndexFunc(instances, func(in *sentinelv1.Instance) bool {
		return in.GetAddress().GetHost() == a.Host && int(in.GetAddress().GetPort()) == int(a.Port)
	})
	if i < 0 {
		return nil
	}
	return instances[i].GetObservation()
}

// reachesInstance reports whether an observation shows that its node reaches the instance. o may be
// nil.
func reachesInstance(o *sentinelv1.Observation) bool {
	return o.GetConnected() && !o.GetDown() && o.GetPingPendingMs() <= maxPingPending.Milliseconds()
}

// hasNewerReply reports whether the observation o has a reply from after the node with the observation own
// lost the instance. That node has either been waiting for a reply since then, or is disconnected.
func hasNewerReply(o, own *sentinelv1.Observation) bool {
	lostMs := own.GetLastReplyAgeMs()
	if own.GetConnected() {
		lostMs = own.GetPingPendingMs()
	}
	return o.GetLastReplyAgeMs() >= 0 && (lostMs < 0 || o.GetLastReplyAgeMs() < lostMs)
}
