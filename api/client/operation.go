package client

import (
	"context"
	"iter"

	"google.golang.org/grpc"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Switchover requests a switchover on the first working node and returns the first response, which
// reports that the switchover has started or gives its current state. Set a request ID, so that a
// retry cannot start a second switchover and [Client.WatchOperation] can report the remaining
// progress.
func (c *Client) Switchover(
	ctx context.Context,
	q *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	var first *sentinelv1.SwitchoverMasterResponse
	err := c.tryNodes(ctx, func(ctx context.Context, i int, track grpc.CallOption) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := sentinelv1.NewAdminServiceClient(c.conns[i]).SwitchoverMaster(ctx, q, track)
		if err != nil {
			return err
		}
		first, err = stream.Recv()
		return err
	})
	return first, err
}

// WatchOperation streams the progress of a failover or switchover, starting from its current state.
// The last message has the outcome. The stream moves to another node automatically if needed, and
// may deliver the same state twice.
func (c *Client) WatchOperation(ctx context.Context, id string) iter.Seq2[*sentinelv1.WatchOperationResponse, error] {
	all := skipDisconnects(follow(ctx, c, feed[sentinelv1.WatchOperationResponse]{
		open: func(ctx context.Context, cc grpc.ClientConnInterface) (grpc.ServerStreamingClient[sentinelv1.WatchOperationResponse], error) {
			return sentinelv1.NewAdminServiceClient(cc).WatchOperation(ctx,
				&sentinelv1.WatchOperationRequest{OperationId: id})
		},
		recordPosition: func(*sentinelv1.WatchOperationResponse) {},
		progress:       func(*sentinelv1.WatchOperationResponse) *sentinelv1.WatchProgress { return nil },
	}))
	return func(yield func(*sentinelv1.WatchOperationResponse, error) bool) {
		for m, err := range all {
			ended := m.GetFailover().GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED
			if !yield(m, err) || ended {
				return
			}
		}
	}
}
