package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Failovers count as repeated if there are at least minRepeatedFailovers automatic ones within
// [RepeatWindow].
const (
	minRepeatedFailovers = 3
	RepeatWindow         = time.Hour
)

// switchedFailovers returns the failovers of m that reached their switch, the newest first.
func switchedFailovers(m *raftfsm.Master) (all []*raftfsm.Failover) {
	if f := m.Failover; f != nil && f.Switched {
		all = append(all, f)
	}
	for _, f := range slices.Backward(m.History) {
		if f.Switched {
			all = append(all, f)
		}
	}
	return all
}

// recentFailovers returns the automatic failovers that reached their switch in the last hour, the
// newest first. It omits drills.
func recentFailovers(m *raftfsm.Master, now time.Time) []*raftfsm.Failover {
	return slices.DeleteFunc(switchedFailovers(m), func(f *raftfsm.Failover) bool {
		return f.Kind != raftfsm.KindAutomatic || f.Drill || elapsedSince(f.SwitchedAtMs, now) > RepeatWindow
	})
}

// RepeatedFailovers returns the automatic failovers of a master within [RepeatWindow], the newest
// first, or nil if there are too few to count as repeated. Drills do not count. It also returns nil
// if the group has a newer generation than the last switch, because an operator who changes the
// detection options has dealt with the cause.
func RepeatedFailovers(m *raftfsm.Master, now time.Time) []*raftfsm.Failover {
	all := recentFailovers(m, now)
	if len(all) < minRepeatedFailovers || m.Generation > all[0].SwitchedIndex {
		return nil
	}
	return all
}

// checkRepeatedFailovers reports repeated failovers, along with the slow commands that may have
// caused them by blocking the master. It filters and sorts slow in place.
func checkRepeatedFailovers(rep *reporter, m *raftfsm.Master, slow []Call, now time.Time) {
	all := RepeatedFailovers(m, now)
	if all == nil {
		return
	}
	what := fmt.Sprintf("%d automatic failovers within %v", len(all),
		(time.Duration(all[0].SwitchedAtMs-all[len(all)-1].SwitchedAtMs) * time.Millisecond).Round(time.Second))
	slow = slowestCalls(slow, m.Options.DownAfter/2, now.Add(-RepeatWindow))
	if len(slow) == 0 {
		if votes := all[0].Votes; len(votes) > 0 {
			what += "; cause of the last one: " + raftfsm.CauseName(votes[0].Cause)
		}
		reportRepeatedFailovers(rep, all, what)
		return
	}
	var calls []string
	for _, c := range slow {
		calls = append(calls, describeSlowCall(c))
	}
	downAfter := (2*slow[0].Took + time.Second).Truncate(time.Second)
	what += ". Redis accepted connections but did not respond. Slowest commands in SLOWLOG: " +
		text.JoinFirstFew(calls, ", ")
	reportRepeatedFailovers(rep, all, what).setAdvice(
		"stop that client, or make its command faster. Until then, raise down-after-milliseconds, which also delays the failover after a real failure",
		rep.withValue(strconv.FormatInt(downAfter.Milliseconds(), 10)).expand(m.Address,
			"sentinelctl set {master} down-after-milliseconds={value}"))
}

// slowestCalls returns the calls since the given time that took at least least, the slowest first. It modifies calls.
func slowestCalls(calls []Call, least time.Duration, since time.Time) []Call {
	calls = slices.DeleteFunc(calls, func(c Call) bool { return c.Took < least || c.At.Before(since) })
	slices.SortStableFunc(calls, func(a, b Call) int { return cmp.Compare(b.Took, a.Took) })
	return calls
}

func describeSlowCall(c Call) string {
	return fmt.Sprintf("%s from client %s took %v", strings.TrimSpace(c.Command+" "+c.Key), c.Client,
		c.Took.Round(time.Millisecond))
}

// reportRepeatedFailovers adds the finding about the given failovers. If synchronous mode protected
// all of them, its effect does not claim that writes were lost.
func reportRepeatedFailovers(rep *reporter, all []*raftfsm.Failover, what string) *Finding {
	found := rep.add("failovers_repeat", "%s", what)
	if !slices.ContainsFunc(
		all,
		func(f *raftfsm.Failover) bool { return f.Durability != raftfsm.DurabilityGuaranteed },
	) {
		found.Effect = effectSomeClients
	}
	return found
}
