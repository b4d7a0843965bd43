package operation

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// switchoverWait is the time within which a switchover of roll or drill must promote its replica.
const switchoverWait = 5 * time.Second

// AwaitInSync waits until the wanted replicas of a master are replicating, and have all writes that
// the master had when the wait began. In synchronous mode, the promotable ones must also be members
// of the in-sync set. It returns the master as last read. Only ctx limits the wait.
//
// It ignores replicas in maintenance mode or quarantine, and succeeds if wanted matches no replica.
func (t *Tracker) AwaitInSync(
	ctx context.Context,
	name string,
	wanted func(address string) bool,
) (m *sentinelv1.Master, err error) {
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
			excluded := raftfsm.IsExclusion(c.GetRejection())
			hidesLink := excluded || c.GetRejection() == "unsuitable"
			if !hidesLink && !slices.Contains([]string{"", "outranked", "too-far", "no-member"}, c.GetRejection()) {
				return poll.NotYet("replica %s of %s: %s; see sentinelctl explain %s", at, name,
					render.RejectionReason(c), text.Args(name))
			}
			if c.GetSaving() && !hidesLink {
				return poll.NotYet("replica %s of %s is saving its data to disk", at, name)
			}
			if goal < 0 && c.GetBehindBytes() >= 0 {
				goal = c.GetOffsetBytes() + c.GetBehindBytes()
			}
			// If the lag came from an old acknowledgement, the goal can exceed the master's offset.
			// A replica without lag therefore counts as caught up.
			caughtUp := c.GetBehindBytes() == 0 || goal >= 0 && c.GetOffsetBytes() >= goal
			// The leader has just measured the replica, but does not report the link of a replica
			// that it rejects as excluded or as unsuitable. The contacted node's observation can be
			// up to 10 seconds old.
			o := in.GetObservation()
			if hidesLink && !o.GetLinkUp() || o.GetRunId() != c.GetRunId() || !caughtUp {
				return poll.NotYet("replica %s of %s has not caught up; see sentinelctl replicas %s", at, name,
					text.Args(name))
			}
			if !excluded && render.AwaitsMembership(m, in) {
				return poll.NotYet("replica %s of %s has not joined the in-sync set; see sentinelctl replicas %s", at,
					name, text.Args(name))
			}
		}
		return err
	})
	return m, err
}

// BeginSwitchover requests a switchover within the request timeout, and does not wait for the
// switchover to finish.
func (t *Tracker) BeginSwitchover(
	ctx context.Context,
	q *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	c, err := t.Session.Client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := t.Session.WithTimeout(ctx)
	defer cancel()
	return c.Switchover(ctx, q)
}

// SwitchTo switches a master over to the address to, and returns the record of the finished
// switchover. While no node or leader is reachable, it retries the request until ctx is done. The
// cluster refuses the switchover if it would harm clients.
//
// It returns a failed check if to is already the master, or if the switchover ended without
// switching the master. In the second case, it also returns the record.
func (t *Tracker) SwitchTo(ctx context.Context, name, to, requestID string) (*sentinelv1.Failover, error) {
	return t.switchTo(ctx, name, nil, to, requestID, true)
}

// SwitchBack is [Tracker.SwitchTo] for undoing a switchover immediately. Harms are only warnings, because
// clients had the same problems before.
func (t *Tracker) SwitchBack(ctx context.Context, name, to, requestID string) (*sentinelv1.Failover, error) {
	return t.switchTo(ctx, name, nil, to, requestID, false)
}

// Reverse is [Tracker.SwitchTo] for undoing the earlier switchover f. The cluster refuses it unless the instance that
// f promoted is still the master.
func (t *Tracker) Reverse(ctx context.Context, f *sentinelv1.Failover, requestID string) (*sentinelv1.Failover, error) {
	return t.switchTo(ctx, f.GetMaster(), f.GetTo(), client.HostPort(f.GetFrom()), requestID, true)
}

func (t *Tracker) switchTo(
	ctx context.Context,
	name string,
	expectedMaster *sentinelv1.Address,
	to, requestID string,
	refuseHarm bool,
) (*sentinelv1.Failover, error) {
	at, err := session.ParseAddress(to)
	if err != nil {
		return nil, err
	}
	var resp *sentinelv1.SwitchoverMasterResponse
	err = poll.Until(ctx, func() (err error) { // The request ID makes retries idempotent.
		resp, err = t.BeginSwitchover(ctx,
			&sentinelv1.SwitchoverMasterRequest{
				Name: name, To: at, RequestId: requestID, MaxWaitMs: switchoverWait.Milliseconds(),
				RefuseHarm: refuseHarm, ExpectedMaster: expectedMaster,
			})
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
		return f, exit.Checkf("the switchover of %s to %s ended as %s: %s", name, to, render.Outcome(f.GetOutcome()),
			f.GetEndReason())
	}
	return f, nil
}
