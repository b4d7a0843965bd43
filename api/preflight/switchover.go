package preflight

import (
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckSwitchover refuses a switchover that could lose writes, because the master is held, is down
// or rejects authentication. It sends no query and does not check the replicas. A paused master can
// be switched over, because an operator requests the switchover explicitly.
func (c *Checker) CheckSwitchover(m *raftfsm.Master) error {
	if m.Hold != nil {
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED,
			"master %s is held (%s); resolve this with resume first", m.Name, m.Hold.Reason)
	}
	down := ""
	if m.IsODown() {
		down = "is objectively down"
	} else {
		switch o := c.Observe(m.Address); {
		case o.AuthRejected:
			down = o.RejectionReason()
		case o.Down:
			down = "does not respond (" + o.DownReason() + ")"
		}
	}
	if down == "" {
		return nil
	}
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN,
		"master %s at %s %s, so a switchover without data loss is not possible", m.Name, m.Address, down)
}

// VersionWarnings returns a warning if the master's Redis version cannot pause writes during a
// switchover.
func (c *Checker) VersionWarnings(m *raftfsm.Master) []string {
	o := c.Observe(m.Address)
	if o.Info == nil || o.Info.Release().CanPauseWrites() {
		return nil
	}
	return []string{
		fmt.Sprintf("master %s at %s runs %s, which cannot pause writes (this requires 6.2 or later). "+
			"Writes that arrive while it is demoted will fail. If the new master would miss a write, the switchover is retried once and then rolled back", m.Name, m.Address,
			o.Info.Release()),
	}
}
