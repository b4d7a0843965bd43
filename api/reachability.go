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
// and no PING has been unanswered for more than 500 ms. VotersReaching returns as soon as a majority
// has confirmed, and after 300 ms at the latest.
func (s *Server) VotersReaching(ctx context.Context, instance raftfsm.Addr, among []string) []string {
	st := s.node.State()
	m, ok := st.Owner(instance)
	if !ok {
		return nil
	}
	var queries sync.WaitGroup
	defer queries.Wait()
	ctx, cancel := context.WithTimeout(ctx, reachabilityTimeout)
	defer cancel()

	type answer struct {
		voter   string
		reaches bool
	}
	voters := slices.DeleteFunc(slices.Clone(among), func(id string) bool { return !st.IsVoter(id) })
	answers := make(chan answer, len(voters))
	for _, id := range voters {
		queries.Go(func() { answers <- answer{id, reachesInstance(s.observationOf(ctx, id, st, m, instance))} })
	}
	var reaching []string
	for range voters {
		if a := <-answers; a.reaches {
			reaching = append(reaching, a.voter)
		}
		if 2*len(reaching) > st.Voters() {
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
