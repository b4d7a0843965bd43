package procedure

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// PlanOrder returns the failover for an operator's request, or a [raftfsm.Refusal]. The instances must just have
// been read. It does not refuse a repeated request, so that the state machine can return the first result.
func PlanOrder(v observed.View, o failover.Order) (steps.Begin, error) {
	choose := chooseForced
	if o.Kind == raftfsm.KindPlanned {
		choose = choosePlanned
	}
	sel, refusal := choose(v, o)
	// The step names the master of this view, and the state machine refuses the step for any other.
	refusal = cmp.Or(o.CheckMaster(v.Master), refusal)
	if refusal != nil && !HasOperation(v.Master, o.OperationID) {
		return steps.Begin{}, refusal
	}
	b := failover.NewBegin(v, sel, o.Kind, "requested by "+actorName(o.Actor))
	b.MaxWait = o.MaxWait
	return b, nil
}

// chooseForced selects the candidate of a forced failover.
func chooseForced(v observed.View, o failover.Order) (sel candidates.Selection, refusal error) {
	if o.To.IsZero() || o.EligibleOnly {
		sel = candidates.SelectManual(v, o.To)
	} else {
		sel = candidates.SelectNamed(v, o.To)
	}
	if !sel.OK {
		return sel, raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: noGoodReplicaReason(o.Master, sel)}
	}
	return sel, nil
}

// choosePlanned selects the candidate of a switchover.
func choosePlanned(v observed.View, o failover.Order) (sel candidates.Selection, refusal error) {
	var blockers []failover.Blocker
	switch {
	case o.RefuseHarm:
		sel, blockers = failover.PreflightHarmless(v, o.To)
	case o.Force:
		sel, blockers = failover.PreflightForced(v, o.To)
	default:
		sel, blockers = failover.Preflight(v, o.To)
	}
	if refusal = switchoverRefusal(o.Master, blockers); refusal != nil {
		return sel, refusal
	}
	return sel, checkMaxWait(o, routeTo(v.Observe, v.Master, sel.Best))
}

// checkMaxWait refuses a switchover whose write pause alone would exceed its max-wait. A handover
// that has begun is not interrupted when max-wait expires.
func checkMaxWait(o failover.Order, route candidates.Route) error {
	if route.ExpectedPause() <= o.MaxWait {
		return nil
	}
	return raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: fmt.Sprintf(
		"%s cannot be switched over: writes would pause for about %d ms, but max-wait is %d ms; raise max-wait",
		o.Master, route.ExpectedPause().Milliseconds(), o.MaxWait.Milliseconds())}
}

// blockCodes maps the blockers of a switchover to refusal codes. Any other blocker is reported as
// BadCandidate.
var blockCodes = map[string]raftfsm.Code{
	failover.BlockHeld: raftfsm.Paused, failover.BlockInProgress: raftfsm.InProgress,
	failover.BlockFeatureLevel: raftfsm.LevelTooHigh,
	failover.BlockMasterDown:   raftfsm.MasterDown, failover.BlockMasterUnseen: raftfsm.MasterDown,
	failover.BlockMasterRole:    raftfsm.MasterDown,
	failover.BlockMasterLoading: raftfsm.MasterDown, failover.BlockMasterBusy: raftfsm.MasterDown,
}

// switchoverRefusal returns a refusal that lists all blockers and has the code of the first, or nil
// if there are none.
func switchoverRefusal(name string, blockers []failover.Blocker) error {
	if len(blockers) == 0 {
		return nil
	}
	code, other := blockCodes[blockers[0].Code]
	if !other {
		code = raftfsm.BadCandidate
	}
	var why []string
	for _, b := range blockers {
		why = append(why, b.Detail)
	}
	return raftfsm.Refusal{
		Code: code, Detail: fmt.Sprintf("%s cannot be switched over: %s", name, strings.Join(why, "; ")),
	}
}

// HasOperation reports whether the group has an open or past failover with the given operation ID.
func HasOperation(m *raftfsm.Master, operationID string) bool {
	if m.Failover != nil && m.Failover.OperationID == operationID {
		return true
	}
	for _, f := range m.History {
		if f.OperationID == operationID {
			return true
		}
	}
	return false
}

// noGoodReplicaReason explains why a selection has no replica to promote.
func noGoodReplicaReason(name string, sel candidates.Selection) string {
	if len(sel.Candidates) == 0 {
		return fmt.Sprintf("master %s has no replica", name)
	}
	var why []string
	for _, c := range sel.Candidates {
		why = append(why, c.Addr.String()+": "+c.Detail)
	}
	return fmt.Sprintf("no replica of %s can be promoted (%s)", name, text.JoinFirstFew(why, "; "))
}

// actorName returns actor, or "an operator" if actor is empty.
func actorName(actor string) string {
	if actor == "" {
		return "an operator"
	}
	return actor
}
