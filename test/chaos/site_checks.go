package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// outageLimit is the time after the loss of a site within which a master must acknowledge a write.
const outageLimit = downAfter + 3*time.Second

// lostSite records the loss and the return of a site.
type lostSite struct {
	name string
	// predicted is the output of explain --without-zone right before the loss, by master name.
	predicted map[string]*sentinelv1.MasterAfterZoneLoss
	// The loss began at cutAt. No process of the site ran between deadAt and bootAt.
	cutAt, deadAt, bootAt time.Time
	// returnedAt is the earliest time since which a server of the site can have stayed in sync.
	returnedAt time.Time
}

// survivesLossOf reports whether the group must have a master without that site.
func (p groupConfig) survivesLossOf(site string) bool { return !p.manual || p.home != site }

// siteOutcome is what happened to one group in one step of a run with -sites.
type siteOutcome struct {
	groupConfig
	name        string
	found, lost []write
	history     history
	// site is nil if the step lost no site.
	site *lostSite
	// planned is true if the step requested a switchover.
	planned bool
}

// violations returns the violations of the guarantees for sites.
func (o siteOutcome) violations() []violation {
	if o.site == nil {
		return slices.Concat(o.checkFailovers(), o.checkLosses())
	}
	return slices.Concat(o.checkFailovers(), o.checkLosses(), o.checkOutage(), o.checkPrediction())
}

func (o siteOutcome) lostMaster() bool { return o.site != nil && o.site.name == o.home }

// checkFailovers requires one failover and one failback if the master's site was lost, and otherwise
// no failover that the step did not request.
func (o siteOutcome) checkFailovers() []violation {
	all := o.history.failovers
	switch {
	case o.planned:
		if len(all) != 1 {
			return []violation{{needlessFailover, "want only the requested switchover:" + o.history.String()}}
		}
	case !o.lostMaster():
		if len(all) > 0 {
			return []violation{{needlessFailover, o.history.String()}}
		}
	case o.manual:
		// A replica at home may take over if it boots first. A failover to the other site would have
		// been followed by a failback.
		if len(all) > 1 {
			return []violation{{masterFlapped, "want at most one failover:" + o.history.String()}}
		}
	case len(all) != 2 || all[0].GetFailback() || !all[1].GetFailback():
		return []violation{{masterFlapped, "want one failover and one failback:" + o.history.String()}}
	case all[1].GetBegunAt().AsTime().Sub(o.site.returnedAt) < failbackAfter:
		detail := fmt.Sprintf("the site returned at %s:%s", formatTime(o.site.returnedAt), o.history)
		return []violation{{earlyFailback, detail}}
	}
	return nil
}

// checkLosses allows only the loss of writes that were sent to a master before it died.
func (o siteOutcome) checkLosses() []violation {
	lost := slices.DeleteFunc(slices.Clone(o.lost), func(w write) bool {
		return o.lostMaster() && w.Sent.Before(o.site.deadAt)
	})
	if len(lost) > 0 {
		return []violation{lossViolation(lostWithoutCrash, lost, o.history)}
	}
	return nil
}

// firstWriteWithoutSite returns the first write that was sent and acknowledged while the site was down.
func (o siteOutcome) firstWriteWithoutSite() (write, bool) {
	for _, w := range o.found {
		if w.Sent.After(o.site.deadAt) && w.Acked.Before(o.site.bootAt) && w.Server != "" {
			return w, true
		}
	}
	return write{}, false
}

// outage returns the time from the loss of the site to the first write without it, or a longer gap
// between later writes. The fence, for example, rejects writes only after a delay.
func (o siteOutcome) outage() time.Duration {
	previous, longest := o.site.cutAt, time.Duration(0)
	for _, w := range o.found {
		if w.Sent.After(o.site.deadAt) && w.Acked.Before(o.site.bootAt) {
			previous, longest = w.Acked, max(longest, w.Acked.Sub(previous))
		}
	}
	return max(longest, o.site.bootAt.Sub(previous))
}

func (o siteOutcome) checkOutage() []violation {
	if outage := o.outage(); outage > outageLimit && o.survivesLossOf(o.site.name) {
		detail := fmt.Sprintf("no write for %v after the loss at %s:%s", outage, formatTime(o.site.cutAt), o.history)
		return []violation{{slowSiteFailover, detail}}
	}
	return nil
}

// checkPrediction compares the predicted master with the server that acknowledged writes.
func (o siteOutcome) checkPrediction() []violation {
	if o.predictionResult() == wrongPrediction {
		predicted, actual := o.predictedAndActual()
		detail := fmt.Sprintf("predicted %s, got %s (%v)%s", predicted, actual, o.site.predicted[o.name], o.history)
		return []violation{{mispredicted, detail}}
	}
	return nil
}

// predictedAndActual returns the predicted master and the server that acknowledged writes without the site.
func (o siteOutcome) predictedAndActual() (predicted, actual string) {
	const noMaster = "no master"
	predicted, actual = noMaster, noMaster
	p := o.site.predicted[o.name]
	switch {
	case p == nil:
		predicted = "nothing"
	case p.GetSurvives() && p.GetPromoted() != nil:
		predicted = client.HostPort(p.GetPromoted())
	case p.GetSurvives():
		predicted = client.HostPort(p.GetAddress())
	}
	if first, served := o.firstWriteWithoutSite(); served {
		actual = first.Server
	}
	return predicted, actual
}

// hadMoreData reports whether the failover found the predicted replica eligible, but behind the promoted
// one. No prediction can know which replica receives the master's last packet.
func (o siteOutcome) hadMoreData(promoted, predicted string) bool {
	if len(o.history.failovers) == 0 {
		return false
	}
	byAddress := map[string]*sentinelv1.Candidate{}
	for _, c := range o.history.failovers[0].GetCandidates() {
		byAddress[client.HostPort(c.GetAddress())] = c
	}
	return byAddress[predicted].GetRejection() == "outranked" &&
		byAddress[promoted].GetOffsetBytes() > byAddress[predicted].GetOffsetBytes()
}
