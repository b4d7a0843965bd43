package preflight

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckSafeRestart refuses safe restarts for a group that Redis Sentinels monitor, because they do not expect a
// master to restart as a replica. If no instance can be checked, it refuses only a group that the cluster may not
// have taken over yet.
func (c *Checker) CheckSafeRestart(ctx context.Context, m *raftfsm.Master) error {
	if c.Inspector == nil {
		return nil
	}
	inspectCtx, cancel := WithTimeout(ctx, checkTimeout)
	defer cancel()
	var sentinels foundSentinels
	checked := false
	for i, f := range c.inspectAll(inspectCtx, m.Instances, m.Options) {
		if f.err == nil && f.inspection.AuthRejected == "" && f.inspection.SentinelsUnknown == "" {
			checked = true
			sentinels.add(m.Instances[i].Addr, f.inspection.Sentinels)
		}
	}
	switch {
	case len(sentinels.list) > 0:
		return sentinelsActiveError(m.Name, sentinels.list, "finish the migration first")
	case !checked && (m.PausedOrHeld() || m.Unverified):
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
			"could not check on any instance of %s whether Redis Sentinels are still monitoring it; "+
				"sentinelctl doctor shows the reason", m.Name)
	}
	return nil
}
