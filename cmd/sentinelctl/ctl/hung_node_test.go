package ctl

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// slowNode describes a node that delays every call, and then fails it with err or serves it.
type slowNode struct {
	connectDelay, delay time.Duration
	err                 error
	calls               atomic.Int32
}

func (n *slowNode) wait(ctx context.Context) error {
	n.calls.Add(1)
	select {
	case <-time.After(n.delay):
		return n.err
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// runOnSlowNodes runs a command in virtual time, with the nodes as its endpoints.
func runOnSlowNodes(t *testing.T, args []string, nodes ...*slowNode) result {
	t.Helper()
	a := memoryApp(t, sample())
	var endpoints []string
	dial := map[string]func(context.Context) (net.Conn, error){}
	for i, n := range nodes {
		fake, l := sample(), bufconn.Listen(1<<16)
		fake.diagnosis = []*sentinelv1.DiagnoseResponse{{}, {Summary: &sentinelv1.DiagnosisSummary{}}}
		serveOn(t, l, fake,
			grpc.UnaryInterceptor(func(
				ctx context.Context, q any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
			) (any, error) {
				if err := n.wait(ctx); err != nil {
					return nil, err
				}
				return next(ctx, q)
			}),
			grpc.StreamInterceptor(func(
				server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler,
			) error {
				if err := n.wait(s.Context()); err != nil {
					return err
				}
				return next(server, s)
			}))
		endpoints = append(endpoints, string(rune('a'+i))+":26479")
		dial[endpoints[i]] = func(ctx context.Context) (net.Conn, error) {
			select {
			case <-time.After(n.connectDelay):
			case <-ctx.Done():
			}
			return l.DialContext(ctx)
		}
	}
	a.session.Settings.DialOptions = []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, at string) (net.Conn, error) { return dial[at](ctx) }),
	}
	return execute(t.Context(), a, append(args, "--endpoints", strings.Join(endpoints, ","))...)
}

func TestReadsSurviveAnUnresponsiveNode(t *testing.T) {
	const forever, waitsForMember = time.Hour, 500 * time.Millisecond
	for name, nodes := range map[string][]*slowNode{
		"before the handshake":  {{connectDelay: forever}, {delay: waitsForMember}},
		"after the handshake":   {{delay: forever}, {delay: waitsForMember}},
		"twice":                 {{delay: forever}, {delay: forever}, {}},
		"next node is distant":  {{delay: forever}, {connectDelay: waitsForMember}},
		"first node is distant": {{connectDelay: waitsForMember}, {delay: forever}},
		"first node is slow":    {{delay: 3 * waitsForMember}, {delay: forever}},
	} {
		for _, command := range []string{"status", "doctor", "masters", "nodes", "events", "proxy list"} {
			t.Run(name+"/"+command, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := runOnSlowNodes(t, strings.Fields(command), nodes...)
					if r.status != exit.OK || strings.Contains(r.stderr, "local state") {
						t.Errorf("got %+v; want a response that the leader has confirmed", r)
					}
				})
			})
		}
	}
}

// Only the node on the caller's host accepts access to its data directory as credentials.
func TestRefusedCredentialsDoNotCancelASlowRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := &slowNode{delay: 1500 * time.Millisecond}
		other := &slowNode{err: status.Error(codes.PermissionDenied, "")}
		if r := runOnSlowNodes(t, []string{"nodes"}, own, other); r.status != exit.OK || other.calls.Load() == 0 {
			t.Errorf("got %+v; want the response of the slow node, after the other has refused", r)
		}
	})
}

func TestChangeIsNotRepeatedAfterAnUnresponsiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := &slowNode{}
		r := runOnSlowNodes(t, []string{"pause", "cache"}, &slowNode{delay: time.Hour}, next)
		if r.status != exit.Unknown || next.calls.Load() != 0 {
			t.Errorf("got %+v and %d calls of the next node; want an unknown outcome and no call", r, next.calls.Load())
		}
	})
}
