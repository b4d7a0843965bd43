package ctl

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// confirmUpdate sends an update that may delete quarantined data or overwrite Redis users. If it would,
// confirmUpdate first asks for confirmation.
func confirmUpdate(ctx context.Context, a *app, q *sentinelv1.UpdateMasterRequest) error {
	shown, err := a.session.LeaderMaster(ctx, q.GetName())
	if err != nil {
		return err
	}
	discards := quarantine.IsDisabledBy(q)
	if discards {
		if err := quarantine.ConfirmDisabling(a.console, false, shown); err != nil {
			return err
		}
	}
	if q.GetOverwriteUsers() && !shown.GetOptions().GetReplicateUsers() {
		if err := confirmUserReplication(ctx, a, q); err != nil {
			return err
		}
	}
	return preview.Commit(ctx, a.session, shown, func(now *sentinelv1.Master) error {
		if err := quarantine.CheckNoneAdded(shown, now); discards && err != nil {
			return err
		}
		confirmed := proto.CloneOf(q)
		confirmed.ExpectedRevision = cmp.Or(q.GetExpectedRevision(), now.GetRevision())
		return updateOptions(ctx, a, confirmed)
	})
}

// confirmUserReplication shows the users that the replicas would gain and lose when q turns replicate-users
// on, and asks for confirmation.
func confirmUserReplication(ctx context.Context, a *app, q *sentinelv1.UpdateMasterRequest) error {
	dryRun := proto.CloneOf(q)
	dryRun.ValidateOnly = true
	planned, err := a.session.API.UpdateMaster(ctx, dryRun)
	if err != nil {
		return err
	}
	for _, effect := range planned.GetWarnings() {
		a.console.Noticef("%s", render.Printable(effect))
	}
	if len(planned.GetWarnings()) == 0 {
		a.console.Noticef("every replica already has the master's users")
	}
	return a.console.Confirm(false, "keep the Redis users of every replica of %s equal to the master's", q.GetName())
}
