package api

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// RecordSafeRestart records whether an instance is set up for safe restarts. sentinelctl validates the request
// before it changes the instance's unit, so that the nodes check for Redis Sentinels with their own credentials.
func (s *adminService) RecordSafeRestart(
	ctx context.Context,
	req *sentinelv1.RecordSafeRestartRequest,
) (*sentinelv1.RecordSafeRestartResponse, error) {
	addr, err := parseAddress("instance", req.GetInstance())
	if err != nil {
		return nil, err
	}
	return change.RetryStale(func() (*sentinelv1.RecordSafeRestartResponse, error) {
		base, err := s.reader.readForChange(ctx)
		if err != nil {
			return nil, err
		}
		m, known := base.Owner(addr)
		if !known {
			return nil, apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
				"%s is not an instance of any master", addr)
		}
		command := &raftlogv1.Command{Op: &raftlogv1.Command_RecordSafeRestart{
			RecordSafeRestart: &raftlogv1.RecordSafeRestart{
				Master: m.Name, Instance: addr.Proto(), Enabled: req.GetEnabled(),
			},
		}}
		// The caller changes a unit after a validation, even if the record is up to date. Commit would skip these
		// checks then.
		if err := base.CheckLevel(command); err != nil {
			return nil, s.committer.errs.readError(err)
		}
		if req.GetEnabled() {
			if err := s.checker.CheckSafeRestart(ctx, m); err != nil {
				return nil, err
			}
		}
		out, err := s.committer.Commit(ctx, base,
			change.Request{Command: command, Master: m.Name, ValidateOnly: req.GetValidateOnly()})
		if err != nil {
			return nil, err
		}
		s.committer.LogChange(ctx, "safe-restart", m.Name, out, req.GetValidateOnly())
		return &sentinelv1.RecordSafeRestartResponse{
			ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		}, nil
	})
}
