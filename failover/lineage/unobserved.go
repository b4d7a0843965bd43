package lineage

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MayHaveUnobservedWrites reports whether the master may have accepted writes for more than
// [detector.LongestTail] after its last reply to this node, because the quorum lost the master much later. A
// replica that was partitioned together with this node then appears to be in sync, however far it lags.
func MayHaveUnobservedWrites(v observed.View) bool {
	m := v.Master
	master, _ := v.Observe(m.Address)
	detectionTime := m.Options.DownAfter
	// If this node sees the crash too, the earlier silence was probably a reboot of the master's host.
	if DownByCrash(m) && master.CurrentCause() != raftfsm.CauseRefused {
		detectionTime = min(detectionTime, m.Options.CrashAfter)
	}
	return detectedAt(v).Sub(master.LastReply) > detectionTime+detector.LongestTail
}

// CautiousLag corrects the estimated lag of the position h, which was read at the given time, before the lag decides
// whether writes may be discarded. The master is read only every 10 s, so the estimate can be 5 s too low.
func CautiousLag(v observed.View, estimate time.Duration, h detector.History, read time.Time) time.Duration {
	if estimate == 0 || estimate.Truncate(time.Millisecond) > detector.LongestTail { // The log stores milliseconds.
		return estimate
	}
	master, _ := v.Observe(v.Master.Address)
	return estimate + master.Writes.Understatement(h, read)
}

// detectedAt returns when the master became objectively down, or the current time if it is not down. The leader's own
// time is too late if it was elected afterwards, and the logged time is too late if a voter's clock is ahead, so the
// earlier one counts.
func detectedAt(v observed.View) time.Time {
	if !v.Master.IsODown() {
		return v.Now
	}
	seen := cmp.Or(v.Memory.Master.DownSince, v.Now)
	if logged := time.UnixMilli(v.Master.ODownAtMs); logged.Before(seen) {
		return logged
	}
	return seen
}

// DownByCrash reports whether the master may be considered down because of
// crash-after-milliseconds: the option is set, and a vote has a refused connection or a restart as
// its cause.
func DownByCrash(m *raftfsm.Master) bool {
	return m.Options.CrashAfter > 0 && slices.ContainsFunc(m.VotesAgainst(m.Address), func(vote raftfsm.Vote) bool {
		return vote.Cause == raftfsm.CauseRefused || vote.Cause == raftfsm.CauseReboot
	})
}
