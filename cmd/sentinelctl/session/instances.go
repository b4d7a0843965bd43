package session

import (
	"context"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/inventory"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Instances reads the instances that match q, and overwrites the consistency and the page token in q. If the nodes
// are older than v0.16.0, it builds the list from their masters, and resolves the hosts itself.
func (r *Reader) Instances(
	ctx context.Context,
	q *sentinelv1.ListInstancesRequest,
) (*sentinelv1.ListInstancesResponse, error) {
	resp, err := readPages(ctx, r, API.ListInstances, q, "instances", 0)
	if status.Code(err) != codes.Unimplemented {
		return resp, err
	}
	filter, err := inventory.NewFilter(ctx, q, net.DefaultResolver.LookupHost)
	if err != nil {
		return nil, err
	}
	all, err := r.Masters(ctx)
	if err != nil {
		return nil, err
	}
	list, err := filter.FromMasters(all.GetMasters())
	if err != nil {
		return nil, err
	}
	r.session.console.Noticef("the node is older than v0.16.0, so it does not report memory and clients")
	return &sentinelv1.ListInstancesResponse{
		ClusterId: all.GetClusterId(), Revision: all.GetRevision(), AgeMs: all.GetAgeMs(), Instances: list,
	}, nil
}
