package node

import (
	"context"
	"errors"
	"io"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
)

type callerKey struct{}

// memPeers calls the services of other members directly.
type memPeers struct {
	h    *harness
	from int
}

func (p memPeers) find(address string) (*Node, error) {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	if p.h.redirect != nil {
		address = p.h.redirect(address)
	}
	for _, m := range p.h.members {
		if m.o.GRPC.String() != address {
			continue
		}
		if !m.running.Load() || p.h.cut[pair(p.from, m.number)] {
			break
		}
		return m.Node, nil
	}
	return nil, errors.New("unreachable")
}

func (p memPeers) self() (id raft.ServerID) {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	for _, m := range p.h.members {
		if m.number == p.from {
			id = m.server.self
		}
	}
	return id
}

func (p memPeers) Client(_ context.Context, address string) (peerv1.PeerServiceClient, error) {
	if _, err := p.find(address); err != nil {
		return nil, err
	}
	return memClient{p, address}, nil
}

func (p memPeers) ReadyConn(_ context.Context, address string) (*grpc.ClientConn, error) {
	return p.Conn(address)
}

func (p memPeers) Warm(string)                           {}
func (p memPeers) Conn(string) (*grpc.ClientConn, error) { return nil, errors.ErrUnsupported }
func (p memPeers) Close() error                          { return nil }
func (p memPeers) Dial(address string) (peerv1.PeerServiceClient, io.Closer, error) {
	return memClient{p, address}, io.NopCloser(nil), nil
}

type memClient struct {
	memPeers
	to string
}

// member returns the member at the address; nil for none.
func (c memClient) member() *member {
	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	for _, m := range c.h.members {
		if m.o.GRPC.String() == c.to {
			return m
		}
	}
	return nil
}

func (c memClient) hung() bool {
	m := c.member()
	return m != nil && m.hangs.Load()
}

func call[Req, Resp any](
	ctx context.Context,
	c memClient,
	req Req,
	f func(peerv1.PeerServiceServer, context.Context, Req) (Resp, error),
) (Resp, error) {
	var zero Resp
	if c.hung() {
		<-ctx.Done()
		return zero, status.FromContextError(ctx.Err()).Err()
	}
	m, err := c.find(c.to)
	if err != nil {
		return zero, status.Error(codes.Unavailable, err.Error())
	}
	resp, err := f(m.PeerServer(), context.WithValue(ctx, callerKey{}, c.self()), req)
	if _, cut := c.find(c.to); cut != nil {
		return zero, status.Error(codes.Unavailable, "the answer was lost")
	}
	return resp, err
}

func (c memClient) Describe(
	ctx context.Context,
	r *peerv1.DescribeRequest,
	_ ...grpc.CallOption,
) (*peerv1.DescribeResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.Describe)
}

func (c memClient) Promise(
	ctx context.Context,
	r *peerv1.PromiseRequest,
	_ ...grpc.CallOption,
) (*peerv1.PromiseResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.Promise)
}

func (c memClient) Join(
	ctx context.Context,
	r *peerv1.JoinRequest,
	_ ...grpc.CallOption,
) (*peerv1.JoinResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.Join)
}

func (c memClient) Propose(
	ctx context.Context,
	r *peerv1.ProposeRequest,
	_ ...grpc.CallOption,
) (*peerv1.ProposeResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.Propose)
}

func (c memClient) ReadIndex(
	ctx context.Context,
	r *peerv1.ReadIndexRequest,
	_ ...grpc.CallOption,
) (*peerv1.ReadIndexResponse, error) {
	if m := c.member(); m != nil {
		m.asked.Add(1)
	}
	return call(ctx, c, r, peerv1.PeerServiceServer.ReadIndex)
}

func (c memClient) Renew(
	ctx context.Context,
	r *peerv1.RenewRequest,
	_ ...grpc.CallOption,
) (*peerv1.RenewResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.Renew)
}

func (c memClient) ReadState(
	ctx context.Context,
	r *peerv1.ReadStateRequest,
	_ ...grpc.CallOption,
) (*peerv1.ReadStateResponse, error) {
	if m := c.member(); m != nil && r.GetNewerThan() > 0 {
		m.copies.Add(1)
	}
	return call(ctx, c, r, peerv1.PeerServiceServer.ReadState)
}

func (c memClient) TellProbes(
	ctx context.Context,
	r *peerv1.TellProbesRequest,
	_ ...grpc.CallOption,
) (*peerv1.TellProbesResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.TellProbes)
}

func (c memClient) RequestComparison(
	ctx context.Context,
	r *peerv1.RequestComparisonRequest,
	_ ...grpc.CallOption,
) (*peerv1.RequestComparisonResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.RequestComparison)
}

func (c memClient) ReadDigest(
	ctx context.Context,
	r *peerv1.ReadDigestRequest,
	_ ...grpc.CallOption,
) (*peerv1.ReadDigestResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.ReadDigest)
}

func (c memClient) ReportComparison(
	ctx context.Context,
	r *peerv1.ReportComparisonRequest,
	_ ...grpc.CallOption,
) (*peerv1.ReportComparisonResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.ReportComparison)
}

func (c memClient) BeginRepair(
	ctx context.Context,
	r *peerv1.BeginRepairRequest,
	_ ...grpc.CallOption,
) (*peerv1.BeginRepairResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.BeginRepair)
}

func (c memClient) ReportClone(
	ctx context.Context,
	r *peerv1.ReportCloneRequest,
	_ ...grpc.CallOption,
) (*peerv1.ReportCloneResponse, error) {
	return call(ctx, c, r, peerv1.PeerServiceServer.ReportClone)
}

func (memPeers) Fault(string) error { return nil }
