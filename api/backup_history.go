package api

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// RecordStateBackup records a successful backup of the cluster state. CreateBackup does not, because only the
// caller knows whether the backup was saved.
func (s *clusterService) RecordStateBackup(
	ctx context.Context,
	req *sentinelv1.RecordStateBackupRequest,
) (*sentinelv1.RecordStateBackupResponse, error) {
	out, err := s.recordBackup(ctx, "", req.GetHost())
	if err != nil {
		return nil, err
	}
	return &sentinelv1.RecordStateBackupResponse{ClusterId: out.State.Cluster().PublicID, Revision: out.Index}, nil
}

// RecordDataBackup records a successful backup of a master's data.
func (s *clusterService) RecordDataBackup(
	ctx context.Context,
	req *sentinelv1.RecordDataBackupRequest,
) (*sentinelv1.RecordDataBackupResponse, error) {
	if req.GetName() == "" { // It would stand for the cluster state, which needs another permission.
		return nil, apierror.Invalid("name: the name of a master is required")
	}
	out, err := s.recordBackup(ctx, req.GetName(), req.GetHost())
	if err != nil {
		return nil, err
	}
	return &sentinelv1.RecordDataBackupResponse{ClusterId: out.State.Cluster().PublicID, Revision: out.Index}, nil
}

// recordBackup uses this node's clock, because the cluster checks the clocks of its nodes but not of its clients.
func (s *clusterService) recordBackup(ctx context.Context, master, host string) (change.Result, error) {
	return s.committer.commitRecord(ctx, master, &raftlogv1.Command{Op: &raftlogv1.Command_RecordBackup{
		RecordBackup: &raftlogv1.RecordBackup{Master: master, Host: host, AtMs: time.Now().UnixMilli()},
	}})
}

// DismissBackup deletes the history of a backup.
func (s *clusterService) DismissBackup(
	ctx context.Context,
	req *sentinelv1.DismissBackupRequest,
) (*sentinelv1.DismissBackupResponse, error) {
	out, err := s.committer.commitRecord(ctx, req.GetName(), &raftlogv1.Command{
		Op: &raftlogv1.Command_DismissBackup{DismissBackup: &raftlogv1.DismissBackup{Master: req.GetName()}},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "dismiss backup", req.GetName(), out, false)
	return &sentinelv1.DismissBackupResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}, nil
}
