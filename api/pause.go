package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// PauseMaster pauses a master: the cluster still monitors it, but does not fail it over or
// reconfigure it. A request with a different expiry or reason replaces an existing pause, except
// that an indefinite pause cannot be replaced by a timed one.
func (s *adminService) PauseMaster(
	ctx context.Context,
	req *sentinelv1.PauseMasterRequest,
) (*sentinelv1.PauseMasterResponse, error) {
	return change.RetryStale(func() (*sentinelv1.PauseMasterResponse, error) { return s.pauseMaster(ctx, req) })
}

// pauseMaster makes one attempt at PauseMaster.
func (s *adminService) pauseMaster(
	ctx context.Context,
	req *sentinelv1.PauseMasterRequest,
) (*sentinelv1.PauseMasterResponse, error) {
	if err := request.CheckText("reason", req.GetReason(), request.MaxReason); err != nil {
		return nil, err
	}
	if req.GetDurationMs() < 0 || req.GetDurationMs() > request.MaxDuration.Milliseconds() {
		return nil,
			apierror.Invalid("duration_ms: %d is not allowed; expected 1 ms to ten years, or 0 to pause until resumed",
				req.GetDurationMs())
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	p := &raftlogv1.Pause{Name: req.GetName(), Reason: req.GetReason()}
	if req.GetDurationMs() > 0 {
		p.UntilMs = time.Now().UnixMilli() + req.GetDurationMs()
	}
	if req.GetRestoreInstance() != nil {
		addr, err := parseAddress("restore_instance", req.GetRestoreInstance())
		if err != nil {
			return nil, err
		}
		if req.GetDurationMs() > 0 {
			return nil, apierror.Invalid("restore_instance and duration_ms are mutually exclusive")
		}
		p.RestoreInstance = addr.Proto()
	}
	if m, ok := base.Master(p.GetName()); ok && hasSamePause(m, p) {
		// An identical pause is not a change, even if another operator requested it.
		return &sentinelv1.PauseMasterResponse{
			ClusterId: base.Cluster().PublicID, Revision: base.Index(), Master: s.reader.view(base).master(m),
		}, checkRevision(base, m.Name, req.GetExpectedRevision())
	}
	if m, ok := base.Master(p.GetName()); ok && m.IsPausedForRestore() && p.GetRestoreInstance() == nil {
		return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_PAUSED,
			"master %s is paused for a data restore; nothing was changed. Wait for the restore, or cancel it: "+
				"sentinelctl data restore --cancel %s", m.Name, text.Args(m.Name))
	}
	if m, ok := base.Master(p.GetName()); ok && m.Pause != nil && m.Pause.UntilMs == 0 && p.GetUntilMs() != 0 {
		// A timed pause expires without safety checks, and the reason for the indefinite pause may
		// still apply then.
		return nil, apierror.New(
			codes.FailedPrecondition,
			sentinelv1.ErrorReason_ERROR_REASON_MASTER_PAUSED,
			"master %s is paused indefinitely (%s), and a timed pause would resume it automatically without safety checks; nothing was changed. "+
				"Resume it first, or pause it without a duration",
			m.Name,
			text.Shorten(m.Pause.Reason, request.MaxReason),
		)
	}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: p}},
		Master:  p.GetName(), ExpectedRevision: req.GetExpectedRevision(), ValidateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "pause", p.GetName(), out, req.GetValidateOnly())
	return &sentinelv1.PauseMasterResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master: s.reader.MasterMessage(out.State, p.GetName()),
	}, nil
}

func hasSamePause(m *raftfsm.Master, p *raftlogv1.Pause) bool {
	return m.Pause != nil && m.Pause.Reason == p.GetReason() && m.Pause.UntilMs == p.GetUntilMs() &&
		m.Pause.RestoreInstance == raftfsm.AddrOf(p.GetRestoreInstance())
}

// ResumeMaster ends the pause or the hold of a master. For a held master, the request may name an
// instance to adopt as the master. ResumeMaster first inspects the instances, and may refuse; see
// [preflight.Checker.CheckResume].
func (s *adminService) ResumeMaster(
	ctx context.Context,
	req *sentinelv1.ResumeMasterRequest,
) (*sentinelv1.ResumeMasterResponse, error) {
	r := &raftlogv1.Resume{Name: req.GetName(), Enforce: req.GetEnforce(), FinishRestore: req.GetFinishRestore()}
	if err := request.CheckText("finish_restore", r.GetFinishRestore(), request.MaxReason); err != nil {
		return nil, err
	}
	if req.GetAdopt() != nil {
		addr, err := parseAddress("adopt", req.GetAdopt())
		if err != nil {
			return nil, err
		}
		if req.GetEnforce() {
			return nil, apierror.Invalid("adopt and enforce are mutually exclusive")
		}
		r.Adopt = addr.Proto()
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	report := preflight.Report{Force: req.GetForce(), Incomplete: req.GetIncomplete()}
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: r}},
		Master:  r.GetName(), ExpectedRevision: req.GetExpectedRevision(), ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, st *raftfsm.State) error {
			return s.checker.CheckResume(ctx, st, &report, r)
		},
	})
	if err != nil {
		return nil, err
	}
	if m, ok := base.Master(r.GetName()); ok && m.IsPausedForRestore() && r.GetFinishRestore() == "" {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"the pause belonged to an unfinished data restore, so %s may have another role or other data than expected; "+
				"see sentinelctl status",
			m.Pause.RestoreInstance,
		))
	}
	s.committer.LogChange(ctx, "resume", r.GetName(), out, req.GetValidateOnly())
	return &sentinelv1.ResumeMasterResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
		Master:   s.reader.MasterMessage(out.State, r.GetName()),
		Warnings: report.Warnings, MasterUnresponsive: report.MasterUnresponsive,
		MasterIsReplica: report.MasterIsReplica,
	}, nil
}
