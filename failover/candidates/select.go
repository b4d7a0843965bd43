// Package candidates chooses the replica to promote. It decides which replicas are eligible,
// explains each rejection, ranks the eligible ones, and determines when a failover must wait for an
// instance that may have more data.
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

// Selection is the result of choosing among the replicas of a group.
type Selection struct {
	// Best is the replica to promote. OK is false if there is none.
	Best raftfsm.Addr
	OK   bool
	// Candidates lists all replicas: the eligible ones by rank, best first, and then the rejected
	// ones.
	Candidates []raftfsm.Candidate
	// Stale lists the replicas that were rejected because their INFO is too old.
	Stale []raftfsm.Addr
}

// contender is an eligible replica, with the values by which it is ranked.
type contender struct {
	raftfsm.Candidate
	lineage.Data
	missingWrites time.Duration // 0 if it is within ToleratedLag
	failures      int
	// votes counts the down votes, which are below the quorum. They rank after the offset, so that one node's broken
	// link costs no writes. plannedVotes ranks before it, and is only set in a switchover, which loses nothing.
	votes, plannedVotes int
	// disconnected is how long the replica has been disconnected: its period of missing writes if
	// that is known, and otherwise the downtime of its link. It is 0 for a connected replica.
	disconnected time.Duration
	// extraDisconnected is how much longer it was disconnected than the best contender. It is 0 if
	// the difference is within detector.LinkSlack.
	extraDisconnected time.Duration
	// longDisconnected is set if that difference is so large that it outweighs failed promotions
	// of the other contenders.
	longDisconnected bool
	keys             int64 // only set if nothing else shows how recent its data is

	// aboveLossLimit is set if the master is down, and only an operator may promote the replica because of its lag.
	aboveLossLimit bool
	// leftoverFile is the result of [HasOnlyLeftoverFile].
	leftoverFile bool
	// undatedAOF is the result of [lineage.HasAOFOfUnknownAge].
	undatedAOF bool

	// rejectedCommands is the result of [hasRejectedCommands], and olderRelease that of [olderReleaseReason].
	rejectedCommands bool
	olderRelease     string
	missingModules   []string
	// harms is only set in a switchover, in which it is the first key.
	harms []Harm
	// upToDate is set if it is in sync, or ahead of a replica that is.
	upToDate bool
	// syncMember is set if it is a member of the in-sync set and still has its data.
	syncMember bool
	// ranksAsMember is set for a member, and by [rankPreferredZonesAsMembers].
	ranksAsMember bool
	// zone ranks after the offset. plannedZone ranks before it, and is only set in a switchover.
	zone, plannedZone zoneRank
	// saving is the [SavingReason] in a switchover. It ranks before the offset, which only reflects the moment
	// of the reading then.
	saving string
	// keepsUp is set in a prediction if the replica is expected to have all writes. Offsets are then
	// not compared.
	keepsUp bool
}

// Select chooses the replica for an automatic failover, and explains why each other replica is not
// chosen. If to is not zero, only that replica may be chosen.
//
// The ranking is a total order, so the order of the instances does not matter. Its keys are:
//   - membership of the in-sync set
//   - whether it has only a leftover RDB file, if the master is down
//   - the period of missing writes, if it exceeds [ToleratedLag]
//   - the relation of the replica's data to the master's
//   - whether it has restarted from an AOF, and was not connected when the master failed
//   - whether its link broke long before the links of the others
//   - whether it exceeds max-failover-loss-milliseconds or the default limit of a disconnection, if the master is down
//   - failed promotions
//   - whether it is in sync
//   - whether it has rejected a replicated command since its last full resync
//   - missing modules
//   - how much earlier its link broke
//   - its key count, if nothing else shows how recent its data is
//   - replica-priority, lowest first
//   - the highest offset within one history
//   - down votes against it
//   - whether its release has all commands of the master's
//   - the zone: the home zone, then the master's, then any other, then a drained one
//   - the run ID, and finally the address
func Select(v observed.View, to raftfsm.Addr) Selection {
	return SelectWith(v, to, CheckAutomatic)
}

// CheckAutomatic returns the rejection code and the explanation if an automatic failover cannot
// promote a replica. The code is "" if it can. In addition to the checks of every failover, the
// fence and the in-sync set must count the replica, and the restart guard must not have skipped it.
// cross-zone-failover must allow its zone.
func CheckAutomatic(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	code, detail = checkReplica(v, in, o)
	if (code == "" || code == RejectStale) && slices.Contains(lineage.FindRestartLoss(v).Skipped, in.Addr) {
		return RejectDown, "it has not responded since the master restarted without its data"
	}
	if code == "" {
		if code, why := checkZone(v, in, o); code != "" {
			return code, why
		}
		code, detail = checkNewConnection(v, o)
	}
	// A failover does not wait for a fresh INFO from a replica outside the in-sync set.
	if code == "" || code == RejectStale && !v.Master.Sync.HasMember(in.Addr) {
		if why := unsuitableReason(v, in.Addr, o.Info); why != "" {
			return RejectUnsuitable, why
		}
		if why := syncObstacle(v, in.Addr, o.Info); why != "" {
			return RejectNotInSync, why
		}
	}
	if code != "" {
		return code, detail
	}
	if why := fenceObstacle(v, in.Addr); why != "" {
		return RejectFence, why
	}
	return "", detail
}

// SelectManual is [Select] for a failover that an operator requests. It may choose a replica that
// the fence or the in-sync set does not count.
func SelectManual(v observed.View, to raftfsm.Addr) Selection { return SelectWith(v, to, checkReplica) }

// Check decides whether a replica is eligible. It returns a rejection code, or "" if it is.
type Check func(observed.View, raftfsm.Instance, *detector.Observation) (code, detail string)

// SelectWith is [Select] with a custom eligibility check.
func SelectWith(v observed.View, to raftfsm.Addr, check Check) Selection {
	return selectReplica(v, to, check, false)
}

// SelectPlanned is [Select] for a switchover. Its candidate catches up before it is promoted, so the
// zone outranks the offset. A replica without [Harms] outranks every replica that has any.
func SelectPlanned(v observed.View, to raftfsm.Addr) Selection {
	return selectReplica(v, to, CheckPlanned, true)
}

// SelectHarmless is [SelectPlanned] without the replicas that have [Harms].
func SelectHarmless(v observed.View, to raftfsm.Addr) Selection {
	return selectReplica(v, to, CheckHarmless, true)
}

// SelectPlannedForced is [SelectPlanned] for a forced switchover. If no other replica is eligible, it
// may choose one that [RejectNoMember] excludes. That objection is then the candidate's Detail.
func SelectPlannedForced(v observed.View, to raftfsm.Addr) Selection {
	if sel := SelectPlanned(v, to); sel.OK {
		return sel
	}
	return selectReplica(v, to, checkPlannedForced, true)
}

func selectReplica(v observed.View, to raftfsm.Addr, check Check, planned bool) Selection {
	var sel Selection
	var eligible []contender
	var rejected []raftfsm.Candidate
	for _, in := range v.Master.Replicas() {
		o, _ := v.Observe(in.Addr)
		c := newCandidate(v, in, o)
		code, detail := check(v, in, o)
		if !to.IsZero() && to != in.Addr {
			code, detail = rejectNotRequested(to, detail)
		}
		if code == RejectStale {
			sel.Stale = append(sel.Stale, in.Addr)
		}
		if code != "" {
			c.Rejection, c.Detail = code, detail
			rejected = append(rejected, c)
			continue
		}
		c.Detail = detail
		eligible = append(eligible, newContender(v, in, c, planned))
	}
	if planned {
		rankPreferredZonesAsMembers(v, eligible)
	}
	rank(eligible, v.Master.Options)
	for i, c := range eligible {
		if i == 0 {
			sel.Best, sel.OK = c.Addr, true
			c.Chosen = true
		} else {
			c.Rejection, c.Detail = RejectOutranked, outrankedReason(eligible[0], c)
		}
		sel.Candidates = append(sel.Candidates, c.Candidate)
	}
	slices.SortFunc(rejected, func(a, b raftfsm.Candidate) int { return a.Addr.Compare(b.Addr) })
	sel.Candidates = append(sel.Candidates, rejected...)
	return sel
}

// newContender returns the ranking keys of an eligible replica, except those that [rank] sets.
func newContender(v observed.View, in raftfsm.Instance, c raftfsm.Candidate, planned bool) contender {
	o, _ := v.Observe(in.Addr)
	missing, known := MissingWrites(v, in.Addr)
	cut := missing
	if !known {
		cut = linkDownTime(v, o)
	}
	if planned && usesZones(v.Master) {
		cut = 0 // The link is up, and writes in transit must not outrank the zone.
	}
	aboveLossLimit := v.Master.IsODown() && isAboveLossLimit(v.Master.Options, missing) ||
		longDisconnection(v, in.Addr) > 0
	if missing <= ToleratedLag {
		missing = 0
	}
	out := contender{
		missingWrites: missing.Truncate(time.Second),
		Candidate:     c, Data: lineage.Classify(v, in, o.Info), failures: v.Memory.Attempts.Failed[in.Addr],
		votes: v.State.DownVotes(v.Master, in.Addr), disconnected: cut, missingModules: MissingModules(v, in.Addr),
		upToDate: isUpToDate(v, in.Addr), syncMember: lineage.HasAcknowledgedWrites(v, in.Addr, o.Info),
		zone: zoneRankOf(v, in.Zone), keepsUp: predictedToLoseNothing(v, in.Addr), aboveLossLimit: aboveLossLimit,
		rejectedCommands: HasRejectedCommands(v, o), olderRelease: olderReleaseReason(v, o),
		leftoverFile: HasOnlyLeftoverFile(v, in.Addr), undatedAOF: lineage.HasAOFOfUnknownAge(in, o.Info),
	}
	if out.Relation == lineage.Older {
		out.keys = o.Info.Keys
	}
	out.ranksAsMember = out.syncMember
	if planned {
		out.plannedZone, out.harms, out.saving = out.zone, Harms(v, in.Addr), SavingReason(v, in.Addr)
		out.plannedVotes = out.votes
	}
	return out
}

// newCandidate returns the measurements of a replica, in the form that a failover records.
func newCandidate(v observed.View, in raftfsm.Instance, o *detector.Observation) raftfsm.Candidate {
	c := raftfsm.Candidate{
		Addr: in.Addr, RunID: in.RunID, Offset: -1, AgeMs: -1, BehindBytes: behindBytes(v, in, o),
		BehindMs: behindMs(v, o),
	}
	if o.Info != nil {
		c.Offset, c.Priority, c.AgeMs = o.Info.Offset, o.Info.Priority, v.Now.Sub(o.InfoAt).Milliseconds()
		if o.Info.RunID != "" {
			c.RunID = o.Info.RunID
		}
	}
	return c
}

// linkDownTime returns how long the replica's link to its master has been down. It returns 0 if the
// link is up, and the maximum duration if it has never been up.
func linkDownTime(v observed.View, o *detector.Observation) time.Duration {
	switch {
	case o.Info.MasterLinkUp:
		return 0
	case o.Info.MasterLinkDown < 0:
		return math.MaxInt64 // the link has not been up since the replica started
	}
	return o.Info.MasterLinkDown + v.Now.Sub(o.InfoAt)
}

// rank sorts the contenders in place, best first. It first sets extraDisconnected and
// longDisconnected, relative to the contender that was disconnected for the shortest time.
func rank(eligible []contender, o raftfsm.Options) {
	best := time.Duration(math.MaxInt64)
	for _, c := range eligible {
		best = min(best, c.disconnected)
	}
	for i := range eligible {
		if over := eligible[i].disconnected - best; over > detector.LinkSlack {
			eligible[i].extraDisconnected, eligible[i].longDisconnected = over.Truncate(time.Second),
				over > detector.LinkSlack+10*o.DownAfter
		}
	}
	slices.SortFunc(eligible, compareContenders)
}

// compareContenders orders contenders by the keys that [Select] lists. [outrankedReason] must test
// the same keys in the same order.
func compareContenders(a, b contender) int {
	return cmp.Or(
		compareBool(len(a.harms) > 0, len(b.harms) > 0),
		compareBool(b.ranksAsMember, a.ranksAsMember),
		compareBool(a.leftoverFile, b.leftoverFile),
		cmp.Compare(a.missingWrites, b.missingWrites),
		cmp.Compare(a.Relation, b.Relation),
		compareBool(a.undatedAOF, b.undatedAOF),
		compareBool(a.longDisconnected, b.longDisconnected),
		compareBool(a.aboveLossLimit, b.aboveLossLimit),
		cmp.Compare(a.failures, b.failures),
		compareBool(b.upToDate, a.upToDate),
		compareBool(a.rejectedCommands, b.rejectedCommands),
		cmp.Compare(len(a.missingModules), len(b.missingModules)),
		cmp.Compare(a.plannedVotes, b.plannedVotes),
		cmp.Compare(a.extraDisconnected, b.extraDisconnected),
		cmp.Compare(b.keys, a.keys),
		cmp.Compare(a.Priority, b.Priority),
		cmp.Compare(a.plannedZone, b.plannedZone),
		compareBool(a.saving != "", b.saving != ""),
		compareOffsets(a, b),
		cmp.Compare(a.votes, b.votes),
		compareBool(a.olderRelease != "", b.olderRelease != ""),
		cmp.Compare(a.zone, b.zone),
		cmp.Compare(a.RunID, b.RunID),
		a.Addr.Compare(b.Addr),
	)
}

// compareOffsets puts the contender first that has received more of the master's writes.
func compareOffsets(a, b contender) int {
	if a.keepsUp || b.keepsUp {
		return compareBool(b.keepsUp, a.keepsUp)
	}
	return cmp.Or(
		cmp.Compare(b.Shared, a.Shared),
		cmp.Compare(a.History, b.History),
		cmp.Compare(b.Offset, a.Offset), // the histories are equal here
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

// outrankedReason explains the first ranking key in which c is worse than best.
func outrankedReason(best, c contender) string {
	switch {
	case len(c.harms) > 0 && len(best.harms) == 0:
		return DescribeHarms(c.harms)
	case c.ranksAsMember != best.ranksAsMember && !best.syncMember:
		return zoneReason(best, c)
	case c.ranksAsMember != best.ranksAsMember:
		return fmt.Sprintf("it is not a member of the in-sync set, but %s is", best.Addr)
	case c.leftoverFile != best.leftoverFile:
		return "it has restarted without persistence, and has only an RDB file of unknown age"
	case c.missingWrites != best.missingWrites:
		return fmt.Sprintf("it is missing the last %v of writes", c.missingWrites)
	case c.Relation != best.Relation:
		return fmt.Sprintf("its data is %s; the data of %s is %s", c.Relation, best.Addr, best.Relation)
	case c.undatedAOF != best.undatedAOF:
		return fmt.Sprintf("it was not connected when the master failed, but %s was", best.Addr)
	case c.longDisconnected != best.longDisconnected:
		return fmt.Sprintf("it was disconnected from the master long before %s", best.Addr)
	case c.aboveLossLimit != best.aboveLossLimit:
		return "it lags too far for an automatic failover"
	case c.failures != best.failures:
		return fmt.Sprintf("promoting it has failed %s", text.Count(c.failures, "time"))
	case c.upToDate != best.upToDate:
		return fmt.Sprintf("it is not in sync with the master, but %s is", best.Addr)
	case c.rejectedCommands != best.rejectedCommands:
		return "it may be missing writes, because it has rejected replicated commands"
	case len(c.missingModules) != len(best.missingModules):
		return "it is missing modules that the master has loaded: " + text.JoinFirstFew(c.missingModules, ", ")
	case c.plannedVotes != best.plannedVotes:
		return votesReason(best, c)
	case c.extraDisconnected != best.extraDisconnected:
		return fmt.Sprintf("it was disconnected from the master before %s", best.Addr)
	case c.keys != best.keys:
		return fmt.Sprintf("it has %d keys; %s has %d", c.keys, best.Addr, best.keys)
	case c.Priority != best.Priority:
		return fmt.Sprintf("its replica-priority is %d; %s has %d, and the lower value wins", c.Priority, best.Addr,
			best.Priority)
	case c.plannedZone != best.plannedZone:
		return zoneReason(best, c)
	case c.saving != "" && best.saving == "":
		return c.saving
	case compareOffsets(best, c) != 0:
		return offsetReason(best, c)
	case c.votes != best.votes:
		return votesReason(best, c)
	case c.olderRelease != "" && best.olderRelease == "":
		return c.olderRelease
	case c.zone != best.zone:
		return zoneReason(best, c)
	case c.RunID != best.RunID:
		return fmt.Sprintf("it ties with %s, which has the lower run ID", best.Addr)
	}
	return fmt.Sprintf("it ties with %s, which has the lower address", best.Addr)
}

// votesReason explains that c has more down votes than best.
func votesReason(best, c contender) string {
	return fmt.Sprintf("it is considered down by %s; %s by %d", text.Count(c.votes, "node"), best.Addr, best.votes)
}

// offsetReason explains why [compareOffsets] puts best before c.
func offsetReason(best, c contender) string {
	switch {
	case best.keepsUp:
		return fmt.Sprintf("it does not keep up with the master, but %s does", best.Addr)
	case c.Shared != best.Shared:
		return fmt.Sprintf("its offset %d is %d bytes behind %s", c.Shared, best.Shared-c.Shared, best.Addr)
	case c.History != best.History:
		return fmt.Sprintf("its replication ID is %s; %s has %s, which wins the tie-break", observed.ShortID(c.History),
			best.Addr, observed.ShortID(best.History))
	}
	return fmt.Sprintf("its offset %d is %d bytes behind %s", c.Offset, best.Offset-c.Offset, best.Addr)
}
