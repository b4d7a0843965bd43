package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// askMember bounds how long a member may take to report its status.
const askMember = 500 * time.Millisecond

// ListNodes lists the members in Raft id order, each with the status that it reports at this moment. It works without a leader.
func (s *Server) ListNodes(ctx context.Context, req *sentinelv1.ListNodesRequest) (*sentinelv1.ListNodesResponse, error) {
	st, age, err := s.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	out := &sentinelv1.ListNodesResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age}
	var asking sync.WaitGroup
	var contacts map[string]Contact
	asking.Go(func() { contacts = s.contacts(ctx, req.GetConsistency()) })
	accounts, _ := s.accounts(ctx, st, &sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	own, _ := s.status(false, nil)
	accounts[own.GetRaftId()] = own
	asking.Wait()
	v, here := s.view(st), s.node.Status()
	for _, server := range st.Servers() {
		out.Nodes = append(out.Nodes, v.node(server, here, contacts))
	}
	addAccounts(out.GetNodes(), accounts)
	return out, nil
}

// accounts returns the other members' own statuses, and why there is none of those that do not answer soon, both by Raft id.
func (s *Server) accounts(
	ctx context.Context, st *raftfsm.State, question *sentinelv1.GetStatusRequest,
) (accounts map[string]*sentinelv1.GetStatusResponse, silent map[string]string) {
	accounts, silent = map[string]*sentinelv1.GetStatusResponse{}, map[string]string{}
	var mu sync.Mutex
	errs := s.askOthers(ctx, st, askMember, func(ctx context.Context, n *raftfsm.Node, conn *grpc.ClientConn) error {
		account, err := sentinelv1.NewClusterServiceClient(conn).GetStatus(ctx, question, grpc.MaxCallRecvMsgSize(maxStatus))
		if err == nil && account.GetRaftId() == n.RaftID {
			mu.Lock()
			defer mu.Unlock()
			accounts[n.RaftID] = account
		}
		return err
	})
	for n := range st.Nodes() {
		switch err, asked := errs[n.NodeID]; {
		case !asked || accounts[n.RaftID] != nil || n.RaftID == s.node.Status().RaftID:
		case err != nil:
			silent[n.RaftID] = Silence(err, askMember)
		default:
			silent[n.RaftID] = "a different node is running at its address"
		}
	}
	return accounts, silent
}

// askOthers calls every other member at the same time, and returns what came of it by node id. A call that another node passed on asks nobody, because
// that node does.
func (s *Server) askOthers(
	ctx context.Context, st *raftfsm.State, within time.Duration, call func(context.Context, *raftfsm.Node, *grpc.ClientConn) error,
) map[string]error {
	out := map[string]error{}
	if forwarded(ctx) {
		return out
	}
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1")), within)
	defer cancel()
	self := s.node.Status().RaftID
	var mu sync.Mutex
	var asking sync.WaitGroup
	for n := range st.Nodes() {
		if n.RaftID == self {
			continue
		}
		asking.Go(func() {
			connect, cancel := context.WithTimeout(ctx, within/2) // so that the call has the time to say why there is no connection
			defer cancel()
			conn, err := s.node.NodeConn(connect, n.RaftID)
			if err == nil {
				err = call(ctx, n, conn)
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.NodeID] = err
		})
	}
	asking.Wait()
	return out
}

// addAccounts adds the members' own statuses. How far one is behind is counted from the highest commit index that any of them reports.
func addAccounts(nodes []*sentinelv1.Node, accounts map[string]*sentinelv1.GetStatusResponse) {
	var committed uint64
	for _, a := range accounts {
		committed = max(committed, a.GetCommitIndex(), a.GetAppliedIndex())
	}
	for _, n := range nodes {
		a := accounts[n.GetRaftId()]
		if a == nil {
			continue
		}
		n.Role, n.Term, n.AppliedIndex = new(a.GetRole()), new(a.GetTerm()), new(a.GetAppliedIndex())
		n.LagEntries = new(committed - a.GetAppliedIndex())
		n.UptimeMs, n.InstancesProbed = new(a.GetUptimeMs()), new(a.GetInstancesProbed())
	}
}

// Silence says why a node has not answered within a time, without the text that gRPC puts around it.
func Silence(err error, within time.Duration) string {
	text := status.Convert(err).Message()
	if _, inner, packed := strings.Cut(text, `desc = "`); packed {
		text = strings.TrimSuffix(inner, `"`)
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "transport: "), "Error while dialing: ")
	if errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded {
		text = fmt.Sprintf("no response within %v", within)
	}
	return Shorten(text)
}
