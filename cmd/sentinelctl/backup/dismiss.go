package backup

import (
	"context"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Dismiss deletes the cluster's record of the backups of a master's data, or of the cluster state if master is
// empty. It deletes no file.
func Dismiss(ctx context.Context, api sentinelv1.ClusterServiceClient, out *console.Console, master string) error {
	resp, err := api.DismissBackup(ctx, &sentinelv1.DismissBackupRequest{Name: master})
	if err != nil {
		return err
	}
	what := "backup of the cluster state"
	if master != "" {
		what = "data backup of " + master
	}
	return out.PrintChange(resp, "dismissed the "+what+"; the check resumes after three more backups",
		"no "+what+" is recorded")
}
