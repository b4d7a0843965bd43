package doctor

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MinRepeatedStalls is the number of stalls within [detector.StallWindow] that is a problem.
const MinRepeatedStalls = 3

// NeedsSlowlog reports whether an inspection should read the SLOWLOG of an instance of m that has the given stalls.
func NeedsSlowlog(m *raftfsm.Master, stalls detector.Stalls, now time.Time) bool {
	return len(stalls.Recent(now)) > 0 || RepeatedFailovers(m, now) != nil
}

// checkStalls reports a master that stalls repeatedly, with the slowest command. The stalls of former masters count
// too, because a slow job follows the master.
func checkStalls(rep *reporter, f Facts, g Group) {
	var count int
	var longest time.Duration
	var last time.Time
	var lastStalled raftfsm.Addr
	var slow []Call
	for _, in := range g.Instances {
		stalls := in.Stalls.Recent(f.Now)
		if len(stalls) == 0 {
			continue // Its SLOWLOG may have the master's commands, but not their clients.
		}
		count, slow = count+len(stalls), append(slow, in.Slow...)
		for _, s := range stalls {
			longest = max(longest, s.Length)
			if s.End.After(last) {
				last, lastStalled = s.End, in.Addr
			}
		}
	}
	if count < MinRepeatedStalls {
		return
	}
	what := fmt.Sprintf("master %s stalled %d times in the last %d minutes, most recently at %s. "+
		"The longest stall delayed a reply to node %s by %v", g.Master.Name, count, int(detector.StallWindow.Minutes()),
		formatTime(last), f.QueriedNode, longest.Round(100*time.Millisecond))
	slow = slowestCalls(slow, detector.MinStall/2, f.Now.Add(-detector.StallWindow))
	if len(slow) == 0 {
		rep.addVerbatim(lastStalled, "master_stalls", "%s", what)
		return
	}
	found := rep.addVerbatim(lastStalled, "master_stalls", "%s. Slowest command in SLOWLOG: %s", what,
		describeSlowCall(slow[0]))
	found.Advice = "stop that client, or make its command faster. " + stallsExpireAdvice
}
