package api

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// SuspendFailback begins or renews the timed suspension that the reason identifies.
func (s *zoneService) SuspendFailback(
	ctx context.Context,
	req *sentinelv1.SuspendFailbackRequest,
) (*sentinelv1.SuspendFailbackResponse, error) {
	duration := req.GetDurationMs()
	if duration <= 0 || duration > maxPause.Milliseconds() {
		return nil, apierror.Invalid("duration_ms: %d is not allowed; expected 1 ms to ten years", duration)
	}
	out, err := s.commitSuspension(ctx, &raftlogv1.SuspendFailback{
		Master: req.GetName(), Reason: req.GetReason(), UntilMs: time.Now().UnixMilli() + duration,
	}, false)
	if err != nil {
		return nil, err
	}
	s.committer.logChange(ctx, "suspension of failback", req.GetName(), out, false)
	return &sentinelv1.SuspendFailbackResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
	}, nil
}

// ResumeFailback ends the timed suspension that the reason identifies. Without a reason, it ends the
// suspension that an operator's switchover began.
func (s *zoneService) ResumeFailback(
	ctx context.Context,
	req *sentinelv1.ResumeFailbackRequest,
) (*sentinelv1.ResumeFailbackResponse, error) {
	end := &raftlogv1.SuspendFailback{Master: req.GetName(), Reason: req.GetReason(), End: true}
	out, err := s.commitSuspension(ctx, end, req.GetValidateOnly())
	if err != nil {
		return nil, err
	}
	s.committer.logChange(ctx, "end of the suspension of failback", req.GetName(), out, req.GetValidateOnly())
	return &sentinelv1.ResumeFailbackResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed,
		Master: s.committer.masterAfter(out, req.GetName()),
	}, nil
}

// commitSuspension validates and commits c. If validate is true, it is a dry run.
func (s *zoneService) commitSuspension(
	ctx context.Context,
	c *raftlogv1.SuspendFailback,
	validate bool,
) (commitResult, error) {
	if err := checkText("reason", c.GetReason(), maxReason); err != nil {
		return commitResult{}, err
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return commitResult{}, err
	}
	if _, ok := base.Master(c.GetMaster()); !ok {
		return commitResult{}, masterNotFound(c.GetMaster())
	}
	return s.committer.commit(ctx, base, change{
		command: &raftlogv1.Command{Op: &raftlogv1.Command_SuspendFailback{SuspendFailback: c}},
		master:  c.GetMaster(), validateOnly: validate,
	})
}
