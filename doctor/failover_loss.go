package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// DescribeLoss describes what is known about the writes that a failover lost, as a phrase that follows "writes lost:".
// Findings, sentinelctl and the dashboard all show it. It returns "" if the record has no loss.
func DescribeLoss(f *raftfsm.Failover) string {
	switch {
	case f.Durability == raftfsm.DurabilityGuaranteed:
		return text.NoAcknowledgedLoss
	case f.Durability == raftfsm.DurabilityNotGuaranteed:
		return text.LossOutsidePromise
	case f.Loss == raftfsm.Loss{}:
		return ""
	case f.Loss.Kind == raftfsm.LossExact:
		return text.DecimalBytes(f.Loss.Bytes)
	}
	var limits []string
	if f.Loss.Bytes > 0 { // "At least 0 B" would suggest that nothing was lost.
		limits = append(limits, "at least "+text.DecimalBytes(f.Loss.Bytes))
	}
	if f.LastInSyncAtMs > 0 && f.LastInSyncAtMs <= f.SwitchedAtMs { // The leader's clock may have been set back.
		limits = append(limits, describeLossPeriod(f))
	}
	if len(limits) == 0 {
		return "unknown"
	}
	return strings.Join(limits, ", ")
}

// describeLossPeriod describes the longest period whose writes can be missing. The period ends at the switch, because no
// reading shows when the old master accepted its last write.
func describeLossPeriod(f *raftfsm.Failover) string {
	inSyncAt := time.UnixMilli(f.LastInSyncAtMs)
	period := time.UnixMilli(f.SwitchedAtMs).Sub(inSyncAt).Truncate(time.Second) + time.Second
	length := period.String()
	if period < time.Minute {
		length = fmt.Sprintf("%.0f s", period.Seconds())
	}
	description := fmt.Sprintf("at most %s before the switch (last seen in sync at %s)", length,
		inSyncAt.UTC().Format("15:04:05 UTC"))
	if mayHaveKeptRunning(f) {
		description += ", plus any later writes to the old master"
	}
	return description
}

// mayHaveKeptRunning reports whether a failover replaced a master that showed no sign of having exited.
func mayHaveKeptRunning(f *raftfsm.Failover) bool {
	return f.Kind != raftfsm.KindAutomatic || slices.ContainsFunc(f.Votes, func(v raftfsm.Vote) bool {
		return v.Cause != raftfsm.CauseRefused && v.Cause != raftfsm.CauseReboot
	})
}
