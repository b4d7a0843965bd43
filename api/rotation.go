package api

import (
	"context"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// RecordRotation records the start or the end of a password rotation.
func (s *adminService) RecordRotation(
	ctx context.Context,
	req *sentinelv1.RecordRotationRequest,
) (*sentinelv1.RecordRotationResponse, error) {
	out, err := s.committer.commitRecord(ctx, req.GetName(), &raftlogv1.Command{
		Op: &raftlogv1.Command_RecordRotation{RecordRotation: &raftlogv1.RecordRotation{
			Master: req.GetName(), User: req.GetUser(), Ended: req.GetEnded(), AtMs: time.Now().UnixMilli(),
		}},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "rotate-password", req.GetName(), out, false)
	return &sentinelv1.RecordRotationResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}, nil
}
