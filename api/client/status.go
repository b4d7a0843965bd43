package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Status returns the status from the first working node that is neither diverged nor damaged. If there is no
// such node, it returns the status from the first node that responded. Later calls try the chosen node first.
func (c *Client) Status(ctx context.Context, req *sentinelv1.GetStatusRequest) (*sentinelv1.GetStatusResponse, error) {
	var resp, fallback *sentinelv1.GetStatusResponse
	var fallbackIndex int
	err := c.tryNodes(ctx, func(ctx context.Context, i int, _ grpc.CallOption) (err error) {
		resp, err = sentinelv1.NewClusterServiceClient(c.conns[i]).GetStatus(ctx, req)
		cause := sentinelv1.PendingRepair(resp)
		if cause == "" {
			return err
		}
		if fallback == nil {
			fallback, fallbackIndex = resp, i
		}
		return status.Error(codes.Unavailable, cause)
	})
	if err != nil && fallback != nil && status.Code(err) != codes.Canceled {
		c.setPreferred(fallbackIndex)
		return fallback, nil
	}
	return resp, err
}
