package ctl

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// namedNode is a node whose name is also its condition: healthy, damaged, diverged or down.
type namedNode struct {
	*cluster
	name string
}

func (n namedNode) err() error {
	if n.name == "down" {
		return status.Error(codes.Unavailable, "down")
	}
	return nil
}

func (n namedNode) GetStatus(context.Context, *sentinelv1.GetStatusRequest) (*sentinelv1.GetStatusResponse, error) {
	return &sentinelv1.GetStatusResponse{
		NodeId: "node-" + n.name, Damaged: n.name == "damaged", Diverged: n.name == "diverged",
	}, n.err()
}

func (n namedNode) Diagnose(
	_ *sentinelv1.DiagnoseRequest, stream grpc.ServerStreamingServer[sentinelv1.DiagnoseResponse],
) error {
	if err := n.err(); err != nil {
		return err
	}
	return stream.Send(&sentinelv1.DiagnoseResponse{NodeId: "node-" + n.name, Summary: &sentinelv1.DiagnosisSummary{}})
}

func TestStatusAndDoctorPreferANodeThatNeedsNoRepair(t *testing.T) {
	for nodes, want := range map[string]string{
		"damaged healthy":               "healthy",
		"diverged down damaged healthy": "healthy",
		"damaged":                       "damaged",
		"down damaged diverged down":    "damaged",
	} {
		var endpoints []string
		for name := range strings.FieldsSeq(nodes) {
			endpoints = append(endpoints, serveNode(t, namedNode{&cluster{}, name}))
		}
		for _, command := range []string{"status", "doctor"} {
			r := ctl(t.Context(), t, strings.Join(endpoints, ","), nil, command, "-o", "json")
			if r.status != 0 || !strings.Contains(r.stdout, "node-"+want) {
				t.Errorf("%s with the nodes %q: got %+v; want the response of the %s node", command, nodes, r, want)
			}
		}
	}
}
