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
	// reachabilityTimeout is how long [Server.MajorityReaches] waits for the other voters.
	reachabilityTimeout = 300 * time.Millisecond
	// maxPingPending is how long a PING may be unanswered before a node no longer counts as
	// reaching the instance.
	maxPingPending = 500 * time.Millisecond
)

// MajorityReaches reports whether a majority of the voters, including this node, reaches the named
// master now. A voter reaches the master if its probe connection is open and no PING has been
// unanswered for more than 500 ms. MajorityReaches returns as soon as a majority has confirmed, and
// after 300 ms at the latest.
func (s *Server) MajorityReaches(ctx context.Context, master string) bool {
	st := s.node.State()
	m, ok := st.Master(master)
	if !ok {
		return false
	}
	var queries sync.WaitGroup
	defer queries.Wait()
	ctx, cancel := context.WithTimeout(ctx, reachabilityTimeout)
	defer cancel()

	results := make(chan bool, st.Voters())
	asked := 0
	for n := range st.Nodes() {
		if st.IsVoter(n.RaftID) {
			asked++
			queries.Go(func() { results <- reachesInstance(s.observationOf(ctx, n.RaftID, st, m)) })
		}
	}
	missing := st.Voters()/2 + 1
	for ; asked >= missing && missing > 0; asked-- {
		if <-results {
			missing--
		}
	}
	return missing == 0
}

// observationOf returns a node's latest observation of the master of m. It returns nil if the node
// is unreachable or does not probe that instance.
func (s *Server) observationOf(
	ctx context.Context,
	raftID string,
	st *raftfsm.State,
	m *raftfsm.Master,
) *sentinelv1.Observation {
	if raftID == s.node.Status().RaftID {
		return s.reader.view(st).observation(m, m.Address)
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
		return in.GetAddress().GetHost() == m.Address.Host && int(in.GetAddress().GetPort()) == int(m.Address.Port)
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
