package operation

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/poll"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// stepPrinter prints each step of a failover once.
type stepPrinter struct {
	tracker        *Tracker
	printedHeading bool
	printedSteps   int
	// switched: the failover is at the stage at which what cannot be reached does not hold it up; idle is since when it waits
	// for nothing else, zero while there is more.
	switched  bool
	idleSince time.Time
}

// print prints what is new of a failover, and reports whether there will be no more.
func (p *stepPrinter) print(ctx context.Context, f *sentinelv1.Failover) (all bool) {
	if !p.printedHeading && !p.tracker.Brief {
		p.printedHeading = true
		p.tracker.Console.Progressf("%s to %s, epoch %d", f.GetMaster(), client.HostPort(f.GetTo()), f.GetEpoch())
	}
	for ; p.printedSteps < len(f.GetSteps()) && !p.tracker.Brief; p.printedSteps++ {
		p.tracker.Console.Progressf("%s", render.Step(f.GetSteps()[p.printedSteps]))
	}
	if f.GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED {
		return true
	}
	if p.switched = f.GetSwitched(); !p.switched {
		return false
	}
	unreachable, busy := p.tracker.unreachableInstances(ctx, f)
	switch {
	case busy:
		p.idleSince = time.Time{}
	case p.idleSince.IsZero():
		p.idleSince = time.Now()
	case time.Since(p.idleSince) > unreachableGrace:
		p.tracker.Console.Progressf("unresponsive instances will be reconfigured when they return: %s", text.Few(unreachable, ", "))
		return true
	}
	return false
}

// recheckTimer is when to look once more whether the rest can be reached.
func (p *stepPrinter) recheckTimer() <-chan time.Time {
	if !p.switched {
		return nil
	}
	return time.After(poll.Interval)
}

// unreachableInstances are the instances that an open failover still waits for though they are down. busy: there is more to
// wait for than these.
func (t *Tracker) unreachableInstances(ctx context.Context, f *sentinelv1.Failover) (unreachable []string, busy bool) {
	resp, err := t.Session.Reader().Master(ctx, f.GetMaster())
	if err != nil {
		return nil, true
	}
	for _, in := range resp.GetMaster().GetInstances() {
		o, name := in.GetObservation(), client.HostPort(in.GetAddress())
		switch {
		case proto.Equal(in.GetAddress(), f.GetTo()), in.GetQuarantine() != nil, o.GetLinkUp() && proto.Equal(o.GetFollows(), f.GetTo()):
		case o != nil && (o.GetDown() || !o.GetConnected()):
			unreachable = append(unreachable, name)
		default:
			return nil, true
		}
	}
	return unreachable, len(unreachable) == 0
}
