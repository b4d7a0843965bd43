package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// history is what the nodes tell of a group in one step.
type history struct {
	// failovers are in the order of their epochs.
	failovers []*sentinelv1.Failover
	// restarted has the masters whose restart is told.
	restarted []string
	// kept has the keys in the files of keep-lost-writes.
	kept map[string]bool
}

// cause is what a lost write is laid to.
type cause int

const (
	bySwitchover cause = iota
	reportedByFailover
	reportedAsRestart
	unreported
	numCauses
)

// stepFacts are what the harness knows of a step.
type stepFacts struct {
	// planned: nothing happened to a server but switchovers.
	planned bool
	// restarted is a master that came back with less data where no guard promises to act; "" for none.
	restarted string
	// wiped: that master has lost its disk, too. Otherwise it has the writes of all earlier steps.
	wiped bool
	// keepsLostWrites: the group has keep-lost-writes on.
	keepsLostWrites bool
}

// losses are the lost writes of a group in one step.
type losses struct {
	byCause [numCauses]int
	// kept counts those in a file of keep-lost-writes.
	kept       int
	violations []violation
}

// attributeLosses lays each lost write to a cause.
func attributeLosses(lost []write, h history, c stepFacts) losses {
	var out losses
	wrong := map[promise][]write{}
	used := map[*sentinelv1.Failover]int64{}
	for _, w := range lost {
		f := h.findExplainingFailover(w, used)
		switch {
		case c.planned:
			out.byCause[bySwitchover]++
			wrong[switchoverLost] = append(wrong[switchoverLost], w)
		case f != nil && w.found == 0:
			used[f] += w.Bytes()
			out.byCause[reportedByFailover]++
			if h.kept[w.Key] {
				out.kept++
			} else if c.keepsLostWrites && requiresLostWritesFile(f) {
				wrong[notKept] = append(wrong[notKept], w)
			}
		case c.restarted != "" && slices.Contains(h.restarted, c.restarted) && (c.wiped || w.found == 0):
			out.byCause[reportedAsRestart]++
		case f != nil:
			out.byCause[reportedByFailover]++
			wrong[replicatedLost] = append(wrong[replicatedLost], w)
		default:
			out.byCause[unreported]++
			wrong[lossUnreported] = append(wrong[lossUnreported], w)
		}
	}
	for _, p := range promises {
		if ws := wrong[p]; len(ws) > 0 {
			first, last := ws[0], ws[len(ws)-1]
			out.violations = append(out.violations, violation{p, fmt.Sprintf("%d writes, from %s (%s at %s) to %s (%s at %s)%s",
				len(ws), first.Key, first.Server, formatTime(first.Acked), last.Key, last.Server, formatTime(last.Acked), h)})
		}
	}
	return out
}

// findExplainingFailover returns the first failover that can have lost a write and whose loss has room for it beside the bytes that are used; nil for none.
func (h history) findExplainingFailover(w write, used map[*sentinelv1.Failover]int64) *sentinelv1.Failover {
	// A write is lost by the failover that replaces the server which took it, or by a later one.
	replaced := w.found > 0 || w.Server == ""
	for i, f := range h.failovers {
		if !f.GetSwitched() {
			continue
		}
		replaced = replaced || client.HostPort(f.GetFrom()) == w.Server && !promotedBefore(h.failovers[i:], w.Server, w.Sent)
		if !replaced || f.GetKind() == sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED {
			continue
		}
		switch f.GetLossKind() {
		case sentinelv1.LossKind_LOSS_KIND_UNKNOWN, sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND:
			return f
		case sentinelv1.LossKind_LOSS_KIND_EXACT:
			if used[f]+w.Bytes() <= f.GetLossBytes() {
				return f
			}
		case sentinelv1.LossKind_LOSS_KIND_UNSPECIFIED:
		}
	}
	return nil
}

// promotedBefore reports whether one of the failovers had made a server the master by then.
func promotedBefore(failovers []*sentinelv1.Failover, server string, t time.Time) bool {
	return slices.ContainsFunc(failovers, func(f *sentinelv1.Failover) bool {
		return f.GetSwitched() && client.HostPort(f.GetTo()) == server && f.GetSwitchedAt().AsTime().Before(t)
	})
}

// requiresLostWritesFile reports whether the old master's process has survived, and history gives no reason why its writes are not kept.
func requiresLostWritesFile(f *sentinelv1.Failover) bool {
	kept := f.GetKeptWrites()
	return f.GetLossKind() == sentinelv1.LossKind_LOSS_KIND_EXACT && (kept == "" || strings.HasSuffix(kept, ".resp"))
}

func (h history) String() string {
	var b strings.Builder
	for _, f := range h.failovers {
		fmt.Fprintf(&b, "\n\t%s epoch %d, %s, %s to %s, %s; lost: %s; kept: %s; %s", formatTime(f.GetBegunAt().AsTime()), f.GetEpoch(), render.Kind(f),
			client.HostPort(f.GetFrom()), client.HostPort(f.GetTo()), render.Outcome(f.GetOutcome()), render.Loss(f.GetLossKind(), f.GetLossBytes()),
			f.GetKeptWrites(), f.GetReason())
		for _, s := range f.GetSteps() {
			fmt.Fprintf(&b, "\n\t\t%s", render.Step(s))
		}
	}
	return b.String()
}
