package top

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// pausedMasters is a fake node with many paused masters.
type pausedMasters struct {
	sentinelv1.UnimplementedAdminServiceServer
	sentinelv1.UnimplementedClusterServiceServer
	many   int
	status *sentinelv1.GetStatusResponse
}

func (p pausedMasters) GetStatus(context.Context, *sentinelv1.GetStatusRequest) (*sentinelv1.GetStatusResponse, error) {
	return cmp.Or(p.status, &sentinelv1.GetStatusResponse{}), nil
}

func (p pausedMasters) ListNodes(context.Context, *sentinelv1.ListNodesRequest) (*sentinelv1.ListNodesResponse, error) {
	return &sentinelv1.ListNodesResponse{}, nil
}

func (p pausedMasters) CheckFailovers(
	context.Context,
	*sentinelv1.CheckFailoversRequest,
) (*sentinelv1.CheckFailoversResponse, error) {
	out := &sentinelv1.CheckFailoversResponse{}
	for i := range p.many {
		out.Masters = append(out.Masters, &sentinelv1.FailoverCheck{
			Name:     fmt.Sprint("m", i),
			Blockers: []*sentinelv1.Blocker{{Code: "paused", Detail: strings.Repeat("x", 512)}},
		})
	}
	return out, nil
}

// pollOf serves the node, and returns the result of one poll.
func pollOf(t *testing.T, node pausedMasters) *PollResult {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	sentinelv1.RegisterAdminServiceServer(server, node)
	sentinelv1.RegisterClusterServiceServer(server, node)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	c, err := client.Dial([]string{l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	a := fetcher{cluster: c, timeout: time.Minute, formatError: error.Error}
	return a.pollOnce(t.Context())
}

func TestPollOfADamagedNodeReportsTheCause(t *testing.T) {
	got := pollOf(t, pausedMasters{status: &sentinelv1.GetStatusResponse{
		NodeId: "a", Damaged: true,
		ProblemDetails: []*sentinelv1.Problem{{Code: "node_damaged", Node: "a", Text: "the cause"}},
	}})
	if got.Err != "the cause" {
		t.Errorf("got %q, want the text of the node's problem", got.Err)
	}
}

// The blockers of many paused masters exceed gRPC's default message size.
func TestPollAcceptsResponsesAboveTheDefaultGRPCLimit(t *testing.T) {
	node := pausedMasters{many: 10_000}
	if got := pollOf(t, node); got.Err != "" || len(got.Checks) != node.many {
		t.Errorf("got %d masters, %q; want %d", len(got.Checks), got.Err, node.many)
	}
}
