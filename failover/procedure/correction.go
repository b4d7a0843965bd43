package procedure

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxCorrectionAttempts limits the proposals of one correction.
const maxCorrectionAttempts = 6

// correctionBackoff is the delay after failed proposals.
var correctionBackoff = backoff.Policy{First: time.Second, Max: time.Minute}

// correction reports a change that has already been made to an instance. The rules cannot derive it
// again, so the group keeps it until it is committed.
type correction struct {
	command *raftlogv1.Correct
	// baseIndex is the index of the state before the first proposal.
	baseIndex uint64
	failures  int
	retryAt   time.Time
}

// repointing identifies the corrections of an instance that are recorded only once.
type repointing struct {
	runID  string
	master raftfsm.Addr
}

// retryCorrection is the step that proposes the group's oldest uncommitted correction again. It
// replaces an idle step, so it never delays a step of the rules that is already due.
type retryCorrection struct{ steps.Rest }

// recordCorrection completes the command c, and commits that the instance at address a was
// reconfigured. If that fails, the commit is retried later. Further corrections of the instance are
// not recorded until it is seen to replicate from the master, it restarts, or the master changes.
// A demotion that drops writes is always recorded.
func (x *execution) recordCorrection(
	ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, o repointResult, c *raftlogv1.Correct,
) {
	if o.reverted {
		c.RevertedBytes = new(max(0, o.infoBefore.Offset-o.infoBefore.SecondOffset+1))
	}
	this := repointing{runID: o.infoBefore.RunID, master: m.Address}
	if x.group.corrected[a] == this && c.GetRevertedBytes() == 0 {
		return
	}
	x.group.corrected[a] = this
	c.Master, c.Generation, c.Instance = x.group.name, m.Generation, a.Proto()
	x.commitCorrection(ctx, correction{command: c, baseIndex: x.cluster.State().Index()})
}

// commitCorrection proposes a correction once, and queues it for a retry if that fails. A refusal by
// the state machine, because the group has changed or the cluster is not upgraded yet, is final.
func (x *execution) commitCorrection(ctx context.Context, c correction) {
	a := raftfsm.AddrOf(c.command.GetInstance())
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Correct{Correct: c.command}})
	switch {
	case err == nil:
	case errors.Is(err, errChanged):
		x.log.Debug("correction not recorded", "master", x.group.name, "instance", a.String(), "error", err)
	case c.failures+1 < maxCorrectionAttempts:
		x.log.Warn(
			"cannot record the correction; retrying",
			"master",
			x.group.name,
			"instance",
			a.String(),
			"error",
			err,
		)
		c.failures++
		c.retryAt = x.clock.Now().Add(correctionBackoff.Delay(c.failures))
		x.group.uncommitted = append(x.group.uncommitted, c)
	default:
		x.log.Error("cannot record the correction", "master", x.group.name, "instance", a.String(),
			"detail", c.command.GetDetail(), "error", err)
		delete(x.group.corrected, a)
	}
}

// retryCorrection proposes the oldest uncommitted correction again, unless an earlier proposal has
// been committed in spite of its error.
func (x *execution) retryCorrection(ctx context.Context) {
	c := x.group.uncommitted[0]
	x.group.uncommitted = x.group.uncommitted[1:]
	events, _ := x.cluster.State().EventsSince(raftfsm.Cursor{Index: c.baseIndex, Ordinal: math.MaxUint32})
	for e := range events {
		if (e.Kind == raftfsm.EventConvert || e.Kind == raftfsm.EventFix) &&
			e.Instance == raftfsm.AddrOf(c.command.GetInstance()) {
			return
		}
	}
	x.commitCorrection(ctx, c)
}

// PendingCorrection returns the step that retries the group's oldest uncommitted correction, and the time at
// which it is due. The step is nil if there is no such correction.
func (g *Group) PendingCorrection() (steps.Step, time.Time) {
	if len(g.uncommitted) == 0 {
		return nil, time.Time{}
	}
	return retryCorrection{}, g.uncommitted[0].retryAt
}
