package client

import (
	"context"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Status returns the status from the first working node that is neither diverged nor damaged. If there is no
// such node, it returns the status from the first node that responded. Later calls try the chosen node first.
// The request is [Client.Hedged].
func (c *Client) Status(ctx context.Context, req *sentinelv1.GetStatusRequest) (*sentinelv1.GetStatusResponse, error) {
	return sentinelv1.NewClusterServiceClient(c.Hedged()).GetStatus(ctx, req)
}
