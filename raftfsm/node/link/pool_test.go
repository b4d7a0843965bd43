package link

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// slowPeer responds after a delay.
type slowPeer struct {
	peerv1.UnimplementedPeerServiceServer
	takes atomic.Int64
}

func (p *slowPeer) Describe(context.Context, *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	time.Sleep(time.Duration(p.takes.Load()))
	return &peerv1.DescribeResponse{}, nil
}

// A connection stays open while it is in use, however long a call takes, and is closed when it is
// idle.
func TestPoolClosesIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		l, peer := newPipeListener(), &slowPeer{}
		server := grpc.NewServer(
			grpc.Creds(NewCredentials(authOf("n2-b", "s3cret"), log)),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}),
		)
		peerv1.RegisterPeerServiceServer(server, peer)
		go func() { _ = server.Serve(l) }()
		defer server.Stop()
		dials := 0
		p := NewPool(NewCredentials(authOf("n1-a", "s3cret"), log),
			func(ctx context.Context, network, address string) (net.Conn, error) {
				dials++
				return l.dial(ctx, network, address)
			}, timing.Default)
		defer func() { _ = p.Close() }()
		call := func() {
			t.Helper()
			c, err := p.Client(t.Context(), "n2:1")
			if err == nil {
				_, err = c.Describe(t.Context(), &peerv1.DescribeRequest{})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for range 10 {
			call()
			time.Sleep(poolIdleTimeout / 2)
		}
		peer.takes.Store(int64(5 * poolIdleTimeout / 2))
		call()
		if dials != 1 {
			t.Errorf("dialled %d times; want one connection", dials)
		}
		const limit = poolIdleTimeout + time.Second
		time.Sleep(limit)
		synctest.Wait()
		if len(p.open) != 0 {
			t.Errorf("%d connections are left %v after the last call; want none", len(p.open), limit)
		}
		peer.takes.Store(0)
		call()
		if dials != 2 {
			t.Errorf("dialled %d times; want a second connection", dials)
		}
	})
}
