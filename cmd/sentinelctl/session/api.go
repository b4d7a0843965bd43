package session

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// API holds the generated clients of all gRPC services. In [Session.API], each unary call is
// limited by the request timeout, and streams are limited only by their context.
type API struct {
	sentinelv1.SentinelServiceClient
	sentinelv1.AdminServiceClient
	sentinelv1.ClusterServiceClient
	sentinelv1.DiagnoseServiceClient
	sentinelv1.ZoneServiceClient
}

// newAPI returns the clients of all services over conn. They add no timeout, so a call is limited
// only by its context and by conn.
func newAPI(conn grpc.ClientConnInterface) API {
	return API{
		sentinelv1.NewSentinelServiceClient(conn), sentinelv1.NewAdminServiceClient(conn),
		sentinelv1.NewClusterServiceClient(conn), sentinelv1.NewDiagnoseServiceClient(conn),
		sentinelv1.NewZoneServiceClient(conn),
	}
}

// lazyConn connects its session on the first call.
type lazyConn struct{ session *Session }

// Invoke makes a unary call within the request timeout.
func (l lazyConn) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	c, err := l.session.Client()
	if err != nil {
		return err
	}
	ctx, cancel := l.session.WithTimeout(ctx)
	defer cancel()
	return c.Hedged().Invoke(ctx, method, request, reply, options...)
}

// NewStream opens a stream that only ctx limits. Unlike in Invoke, the request timeout does not
// apply.
func (l lazyConn) NewStream(
	ctx context.Context,
	desc *grpc.StreamDesc,
	method string,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	c, err := l.session.Client()
	if err != nil {
		return nil, err
	}
	return c.Hedged().NewStream(ctx, desc, method, options...)
}

// Status returns the cluster status from one node, if possible one that needs no repair. It does not need a leader.
func (s *Session) Status(ctx context.Context) (*sentinelv1.GetStatusResponse, error) {
	c, err := s.Client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := s.WithTimeout(ctx)
	defer cancel()
	resp, err := c.Status(ctx, &sentinelv1.GetStatusRequest{Consistency: s.Consistency()})
	if err == nil {
		resp.Local = resp.GetLocal() || s.Settings.Local
	}
	return resp, err
}

// maxCompleteStatus limits a status with all findings, in bytes. It can exceed gRPC's default of 4 MiB.
const maxCompleteStatus = 128 << 20

// CompleteVerdict returns a verdict that omits no finding, so that its incidents have exact counts. It
// returns nil if the request fails.
func (s *Session) CompleteVerdict(ctx context.Context) *sentinelv1.Verdict {
	resp, _ := s.API.GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: s.Consistency(), AllFindings: true},
		grpc.MaxCallRecvMsgSize(maxCompleteStatus))
	return resp.GetVerdict()
}

// Diagnose makes the cluster run the doctor's checks, and merges the streamed parts into one
// response. limit replaces the request timeout. If the stream finishes without a summary, the error
// is [exit.ErrIncomplete].
func (s *Session) Diagnose(
	ctx context.Context,
	q *sentinelv1.DiagnoseRequest,
	limit time.Duration,
) (*sentinelv1.DiagnoseResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := s.Client()
	if err != nil {
		return nil, err
	}
	preferIntactNode(ctx, c, limit/4)
	stream, err := s.API.Diagnose(ctx, q)
	if err != nil {
		return nil, err
	}
	out := &sentinelv1.DiagnoseResponse{}
	for {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && out.GetSummary() == nil:
			return nil, exit.ErrIncomplete
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, err
		}
		proto.Merge(out, part)
	}
}

// preferIntactNode makes the next call start at a node that needs no repair, if one responds within limit.
func preferIntactNode(ctx context.Context, c *client.Client, limit time.Duration) {
	if len(c.Endpoints()) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// If no node responds, the next call reports the error.
	_, _ = c.Status(ctx, &sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
}

// NodeProxies lists the proxies of one node, over a separate connection with the same credentials.
func (s *Session) NodeProxies(ctx context.Context, n *sentinelv1.Node) ([]*sentinelv1.Proxy, error) {
	node := s.withNode(n)
	defer node.Close()
	list, err := node.API.ListProxies(ctx, &sentinelv1.ListProxiesRequest{})
	return list.GetProxies(), err
}

// NodeConfig describes the configuration of one node, over a separate connection with the same
// credentials.
func (s *Session) NodeConfig(ctx context.Context, n *sentinelv1.Node) (*sentinelv1.ConfigExamination, error) {
	node := s.withNode(n)
	defer node.Close()
	resp, err := node.API.ExamineNode(ctx, &sentinelv1.ExamineNodeRequest{})
	return resp.GetConfig(), err
}

// withNode returns a new session that connects only to n. The caller must close it.
func (s *Session) withNode(n *sentinelv1.Node) *Session {
	node := New(s.console)
	node.Settings, node.password = s.Settings, s.password
	node.Settings.Endpoints = client.HostPort(n.GetGrpc())
	return node
}
