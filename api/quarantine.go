package api

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// DiscardQuarantine ends the quarantine of an instance, so that the leader resyncs it from the
// master.
func (s *adminService) DiscardQuarantine(ctx context.Context, req *sentinelv1.DiscardQuarantineRequest) (*sentinelv1.DiscardQuarantineResponse, error) {
	base, m, in, err := s.reader.findInstance(ctx, req.GetInstance())
	if err != nil {
		return nil, err
	}
	if err := checkDiscard(s.reader.view(base), m, in, req); err != nil {
		return nil, err
	}
	end := &raftlogv1.EndQuarantine{Master: m.Name, Generation: m.Generation, Instance: in.Addr.Proto(), Reason: raftfsm.EndDiscarded}
	out, err := s.committer.commit(ctx, base, change{
		command: &raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: end}},
		master:  m.Name, validateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	s.committer.logChange(ctx, "discard of quarantined "+in.Addr.String(), m.Name, out, req.GetValidateOnly())
	return &sentinelv1.DiscardQuarantineResponse{
		ClusterId: out.st.Cluster().PublicID, Revision: out.index, Changed: out.changed, Master: s.committer.masterAfter(out, m.Name),
	}, nil
}

// checkDiscard refuses to discard a quarantine if the request does not match the current state, or
// if the master is down. The quarantined instance may then have the only copy of the data.
func checkDiscard(v view, m *raftfsm.Master, in raftfsm.Instance, req *sentinelv1.DiscardQuarantineRequest) error {
	switch status := v.status(m); {
	case req.GetName() != m.Name:
		return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
			"%s belongs to master %s, not to %s; nothing was changed", in.Addr, m.Name, apierror.Echo(req.GetName()))
	case in.Quarantine == nil:
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_QUARANTINED,
			"%s of master %s is not quarantined; nothing was changed", in.Addr, m.Name)
	case req.GetExpectedGeneration() != 0 && req.GetExpectedGeneration() != m.Generation:
		return apierror.New(codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
			"master %s has changed in the meantime, so %s stays quarantined; check sentinelctl status and repeat the command", m.Name, in.Addr)
	case status == sentinelv1.MasterStatus_MASTER_STATUS_SDOWN, status == sentinelv1.MasterStatus_MASTER_STATUS_ODOWN:
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN,
			"master %s is down, so %s may have the only copy of the data; nothing was changed. Restore the master first: sentinelctl explain %s",
			m.Name, in.Addr, text.Args(m.Name))
	}
	return nil
}

// discardWarnings returns a warning for each quarantined instance whose data is discarded because
// the new options disable quarantine.
func discardWarnings(m *raftfsm.Master, wanted raftfsm.Options) (warnings []string) {
	for _, in := range m.Instances {
		if in.Quarantine != nil && !wanted.Quarantine {
			warnings = append(warnings, fmt.Sprintf("the quarantine of %s ends; it will resync from the master, which deletes any data that exists only on this instance", in.Addr))
		}
	}
	return warnings
}

func quarantineMessage(q *raftfsm.Quarantine) *sentinelv1.Quarantine {
	if q == nil {
		return nil
	}
	return &sentinelv1.Quarantine{
		Cause: sentinelv1.QuarantineCause(q.Cause), Keys: q.Keys, MasterKeys: q.MasterKeys, DroppedMs: q.Dropped.Milliseconds(), Since: timestampMessage(q.SinceMs),
	}
}
