package session

import (
	"context"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Instances reads the instances that match q, and overwrites the consistency and the page token in q.
func (r *Reader) Instances(
	ctx context.Context,
	q *sentinelv1.ListInstancesRequest,
) (*sentinelv1.ListInstancesResponse, error) {
	return readPages(ctx, r, API.ListInstances, q, "instances", 0)
}
