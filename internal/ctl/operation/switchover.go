package operation

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/ctl/poll"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/ctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// switchoverWait is how long a switchover of roll or drill may take until its replica is promoted.
const switchoverWait = 5 * time.Second

// awaitInSync waits until the wanted replicas of a master follow it, and have all that it had when the wait began. It returns the master. Replicas in
// maintenance or quarantine are not waited for.
func (t *Tracker) AwaitInSync(ctx context.Context, name string, wanted func(address string) bool) (m *sentinelv1.Master, err error) {
	goal := int64(-1)
	err = poll.Until(ctx, func() error {
		resp, err := t.Session.API.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name})
		if err != nil {
			return err
		}
		m = resp.GetMaster()
		e, err := t.Session.API.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name})
		for _, c := range e.GetPlannedCandidates() {
			at, in := client.HostPort(c.GetAddress()), render.InstanceAt(m, c.GetAddress())
			if !wanted(at) || in.GetMaintenance() != nil || in.GetQuarantine() != nil {
				continue
			}
			if !slices.Contains([]string{"", "outranked", "priority"}, c.GetRejection()) {
				return poll.NotYet("replica %s of %s: %s; see sentinelctl explain %s", at, name, render.WhyNot(c), text.Args(name))
			}
			if goal < 0 && c.GetBehindBytes() >= 0 {
				goal = c.GetOffsetBytes() + c.GetBehindBytes()
			}
			// The goal lies beyond the master's offset where the lag was told by an old acknowledgement. A replica that lacks nothing need not reach it.
			caughtUp := c.GetBehindBytes() == 0 || goal >= 0 && c.GetOffsetBytes() >= goal
			// The leader has just read the replica, and says nothing of its link where the priority is 0. The asked node's reading may be 10 s old.
			o := in.GetObservation()
			if c.GetRejection() == "priority" && !o.GetLinkUp() || o.GetRunId() != c.GetRunId() || !caughtUp {
				return poll.NotYet("replica %s of %s has not caught up; see sentinelctl replicas %s", at, name, text.Args(name))
			}
		}
		return err
	})
	return m, err
}

// BeginSwitchover requests a switchover within the request timeout.
func (t *Tracker) BeginSwitchover(ctx context.Context, q *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error) {
	c, err := t.Session.Client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := t.Session.WithTimeout(ctx)
	defer cancel()
	return c.Switchover(ctx, q)
}

// switchTo makes a switchover to an address, and returns it once it has ended.
func (t *Tracker) SwitchTo(ctx context.Context, name, to, requestID string) (*sentinelv1.Failover, error) {
	at, err := session.ParseAddress(to)
	if err != nil {
		return nil, err
	}
	var resp *sentinelv1.SwitchoverMasterResponse
	err = poll.Until(ctx, func() (err error) { // the id keeps a repeat from moving anything twice
		resp, err = t.BeginSwitchover(ctx, &sentinelv1.SwitchoverMasterRequest{Name: name, To: at, RequestId: requestID, MaxWaitMs: switchoverWait.Milliseconds()})
		return err
	})
	if err != nil {
		return nil, err
	}
	if resp.GetFailover() == nil {
		return nil, exit.Checkf("another operation has already made %s the master of %s", to, name)
	}
	for _, warning := range resp.GetWarnings() {
		t.Console.Noticef("warning: %s", warning)
	}
	f, err := t.AwaitEnd(ctx, resp.GetFailover(), switchoverWait+Grace)
	if err != nil {
		return nil, t.ReportID(ctx, err, requestID)
	}
	if !f.GetSwitched() {
		return f, exit.Checkf("the switchover of %s to %s ended as %s: %s", name, to, render.Outcome(f.GetOutcome()), f.GetEndReason())
	}
	return f, nil
}
