package doctor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkRecentFailovers reports the automatic failovers of the last hour, except drills, in one
// finding that lists their times, causes and data loss.
func checkRecentFailovers(rep *reporter, w MasterView) {
	all := recentFailovers(w.Master, w.Now)
	if len(all) == 0 {
		return
	}
	var each []string
	for _, f := range all {
		at := formatTime(time.UnixMilli(f.SwitchedAtMs))
		each = append(each, fmt.Sprintf("at %s from %s (%s; writes lost: %s)", at, f.From, describeFailoverCause(f),
			cmp.Or(DescribeLoss(f), "unknown")))
	}
	times := ""
	if len(all) > 1 {
		times = fmt.Sprintf(" %d times:", len(all))
	}
	rep.addVerbatim(raftfsm.Addr{}, "recent_failover", "master %s failed over%s %s%s", w.Master.Name, times,
		text.JoinFirstFew(each, ", "), restoreHint(w.Master, all))
}

// describeFailoverCause describes the fault of the former master: a restart, or
// else the cause of the first down vote, or else the failover's original reason.
func describeFailoverCause(f *raftfsm.Failover) string {
	if f.LostRunID != "" {
		return describeRestart(f)
	}
	for _, vote := range f.Votes {
		switch vote.Cause {
		case raftfsm.CauseRefused, raftfsm.CauseReset:
			return "it refused connections"
		case raftfsm.CauseTimeout:
			return "it did not respond"
		case raftfsm.CauseUnreachable:
			return "its host was unreachable"
		case raftfsm.CauseError:
			return "it replied with errors or failed the TLS handshake"
		case raftfsm.CauseReboot:
			return "it restarted and did not recover in time"
		default:
		}
	}
	return f.OriginalReason()
}
