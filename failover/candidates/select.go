// Package candidates says who may be promoted, why each other replica may not, which one is the best, and for whom a failover waits.
package candidates

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Selection is the choice among the replicas of a group.
type Selection struct {
	// Best is the one to promote; OK is false where there is none.
	Best raftfsm.Addr
	OK   bool
	// Candidates are all replicas: the best first, then those that lost by rank in that order, then the impossible ones.
	Candidates []raftfsm.Candidate
	// Stale are those that answer and whose INFO is too old to judge them.
	Stale []raftfsm.Addr
}

// contender is a replica that can be promoted, with what it is ranked by.
type contender struct {
	raftfsm.Candidate
	lineage.Data
	missingWrites     time.Duration // how much it lacks of the master's writes, where that is more than is tolerated
	failures          int
	votes             int
	disconnected      time.Duration // how long before the master's last answer it was cut off, by its offset or else by what it says of its link; 0 for not
	extraDisconnected time.Duration // how much longer than the others it was, beyond the slack
	longDisconnected  bool          // so much longer that a few failed attempts or votes against the others weigh less
	keys              int64         // how many it has, where nothing else tells how new its data is

	missingModules []string
	// upToDate is set if it is in sync, or ahead of a replica that is.
	upToDate bool
}

// Select chooses the replica to promote and says why each other one is not. Where to is not zero, only that one may be
// chosen. The order of the instances does not matter, and no two replicas are ever equal: the writes that it lacks beyond [ToleratedLag], how its data is related to the master's, a link
// that broke long before the others', failed attempts, whether it is in sync, missing modules, votes against it, the state and age of its link, its keys where nothing else tells how new its data is, priority (the
// lowest wins), the freshest offset of one history, run id, and the address last.
func Select(v observed.View, to raftfsm.Addr) Selection {
	return SelectWith(v, to, CheckAutomatic)
}

// CheckAutomatic is judge where nobody orders the failover.
func CheckAutomatic(v observed.View, in raftfsm.Instance, o detector.Observation) (code, detail string) {
	code, detail = checkReplica(v, in, o)
	if (code == "" || code == RejectStale) && slices.Contains(lineage.FindRestartLoss(v).Skipped, in.Addr) {
		return RejectDown, "it has not responded since the master restarted without its data"
	}
	if code != "" {
		return code, detail
	}
	if why := fenceObstacle(v, in.Addr); why != "" {
		return RejectFence, why
	}
	return "", detail
}

// SelectManual is [Select] for a failover that a person orders: it may promote a replica that the fence does not count.
func SelectManual(v observed.View, to raftfsm.Addr) Selection { return SelectWith(v, to, checkReplica) }

// SelectWith is Select with what a replica is judged by.
func SelectWith(v observed.View, to raftfsm.Addr, judge func(observed.View, raftfsm.Instance, detector.Observation) (code, detail string)) Selection {
	var sel Selection
	var able []contender
	var unable []raftfsm.Candidate
	for _, in := range v.Master.Replicas() {
		o, _ := v.Observe(in.Addr)
		c := newCandidate(v, in, o)
		code, detail := judge(v, in, o)
		if !to.IsZero() && to != in.Addr {
			code, detail = rejectNotRequested(to, detail)
		}
		if code == RejectStale {
			sel.Stale = append(sel.Stale, in.Addr)
		}
		if code != "" {
			c.Rejection, c.Detail = code, detail
			unable = append(unable, c)
			continue
		}
		c.Detail = detail
		lacks, known := MissingWrites(v, in.Addr)
		cut := lacks
		if !known {
			cut = linkDownTime(v, o)
		}
		if lacks <= ToleratedLag {
			lacks = 0
		}
		able = append(able, contender{
			missingWrites: lacks.Truncate(time.Second),
			Candidate:     c, Data: lineage.Classify(v, in, o.Info), failures: v.Memory.Attempts.Failed[in.Addr],
			votes: v.State.DownVotes(v.Master, in.Addr), disconnected: cut, missingModules: MissingModules(v, in.Addr), upToDate: isUpToDate(v, in.Addr),
		})
		if last := &able[len(able)-1]; last.Relation == lineage.Older {
			last.keys = o.Info.Keys
		}
	}
	rank(able, v.Master.Options)
	for i, c := range able {
		if i == 0 {
			sel.Best, sel.OK = c.Addr, true
			c.Chosen = true
		} else {
			c.Rejection, c.Detail = RejectOutranked, outrankedReason(able[0], c)
		}
		sel.Candidates = append(sel.Candidates, c.Candidate)
	}
	slices.SortFunc(unable, func(a, b raftfsm.Candidate) int { return a.Addr.Compare(b.Addr) })
	sel.Candidates = append(sel.Candidates, unable...)
	return sel
}

// newCandidate returns the measurement, as the failover keeps it.
func newCandidate(v observed.View, in raftfsm.Instance, o detector.Observation) raftfsm.Candidate {
	c := raftfsm.Candidate{Addr: in.Addr, RunID: in.RunID, Offset: -1, AgeMs: -1, BehindBytes: behindBytes(v, in, o), BehindMs: behindMs(v, o)}
	if o.Info != nil {
		c.Offset, c.Priority, c.AgeMs = o.Info.Offset, o.Info.Priority, v.Now.Sub(o.InfoAt).Milliseconds()
		if o.Info.RunID != "" {
			c.RunID = o.Info.RunID
		}
	}
	return c
}

// linkDownTime returns for how long the replica's link to its master has been down; 0 while it is up.
func linkDownTime(v observed.View, o detector.Observation) time.Duration {
	switch {
	case o.Info.MasterLinkUp:
		return 0
	case o.Info.MasterLinkDown < 0:
		return math.MaxInt64 // never up since it started
	}
	return o.Info.MasterLinkDown + v.Now.Sub(o.InfoAt)
}

// rank sorts the best first.
func rank(able []contender, o raftfsm.Options) {
	best := time.Duration(math.MaxInt64)
	for _, c := range able {
		best = min(best, c.disconnected)
	}
	for i := range able {
		if over := able[i].disconnected - best; over > detector.LinkSlack {
			able[i].extraDisconnected, able[i].longDisconnected = over.Truncate(time.Second), over > detector.LinkSlack+10*o.DownAfter
		}
	}
	slices.SortFunc(able, compareContenders)
}

func compareContenders(a, b contender) int {
	return cmp.Or(
		cmp.Compare(a.missingWrites, b.missingWrites),
		cmp.Compare(a.Relation, b.Relation),
		compareBool(a.longDisconnected, b.longDisconnected),
		cmp.Compare(a.failures, b.failures),
		compareBool(b.upToDate, a.upToDate),
		cmp.Compare(len(a.missingModules), len(b.missingModules)),
		cmp.Compare(a.votes, b.votes),
		cmp.Compare(a.extraDisconnected, b.extraDisconnected),
		cmp.Compare(b.keys, a.keys),
		cmp.Compare(a.Priority, b.Priority),
		cmp.Compare(b.Shared, a.Shared),
		cmp.Compare(a.History, b.History),
		cmp.Compare(b.Offset, a.Offset), // of one history
		cmp.Compare(a.RunID, b.RunID),
		a.Addr.Compare(b.Addr),
	)
}

// compareBool puts false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// outrankedReason says by what c lost to the best.
func outrankedReason(best, c contender) string {
	switch {
	case c.missingWrites != best.missingWrites:
		return fmt.Sprintf("it is missing the last %v of writes", c.missingWrites)
	case c.Relation != best.Relation:
		return fmt.Sprintf("its data is %s; the data of %s is %s", c.Relation, best.Addr, best.Relation)
	case c.longDisconnected != best.longDisconnected:
		return fmt.Sprintf("it was disconnected from the master long before %s", best.Addr)
	case c.failures != best.failures:
		return fmt.Sprintf("promoting it has failed %s", text.Count(c.failures, "time"))
	case c.upToDate != best.upToDate:
		return fmt.Sprintf("it is not in sync with the master, but %s is", best.Addr)
	case len(c.missingModules) != len(best.missingModules):
		return "it is missing modules that the master has loaded: " + text.Few(c.missingModules, ", ")
	case c.votes != best.votes:
		return fmt.Sprintf("it is considered down by %s; %s by %d", text.Count(c.votes, "node"), best.Addr, best.votes)
	case c.extraDisconnected != best.extraDisconnected:
		return fmt.Sprintf("it was disconnected from the master before %s", best.Addr)
	case c.keys != best.keys:
		return fmt.Sprintf("it has %d keys; %s has %d", c.keys, best.Addr, best.keys)
	case c.Priority != best.Priority:
		return fmt.Sprintf("its replica-priority is %d; %s has %d, and the lower value wins", c.Priority, best.Addr, best.Priority)
	case c.Shared != best.Shared:
		return fmt.Sprintf("its offset %d is %d bytes behind %s", c.Shared, best.Shared-c.Shared, best.Addr)
	case c.History != best.History:
		return fmt.Sprintf("its replication ID is %s; %s has %s, which wins the tie-break", observed.ShortID(c.History), best.Addr, observed.ShortID(best.History))
	case c.Offset != best.Offset:
		return fmt.Sprintf("its offset %d is %d bytes behind %s", c.Offset, best.Offset-c.Offset, best.Addr)
	case c.RunID != best.RunID:
		return fmt.Sprintf("it ties with %s, which has the lower run ID", best.Addr)
	}
	return fmt.Sprintf("it ties with %s, which has the lower address", best.Addr)
}
