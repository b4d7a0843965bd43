package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// UsualJoinTime is the longest that a connected replica normally takes to become a member of the
// in-sync set.
const UsualJoinTime = 10 * time.Second

// maxMemberLag is the highest lag that the master reports for a working member, which acknowledges at
// least once a second.
const maxMemberLag = 2 * time.Second

// checkSyncSet reports a master in synchronous mode that has restarted, or whose in-sync set has no
// working and suitable member. It returns the blockers that its finding does not cover. The master must not be
// in doubt.
func checkSyncSet(rep *reporter, w MasterView, blockers []failover.Blocker) (others []failover.Blocker) {
	m := w.Master
	if m.Sync == nil || w.Ready == nil {
		return blockers
	}
	var causes []failover.Blocker
	for _, b := range blockers {
		if isAboutReplicas(b) {
			causes = append(causes, b)
		} else {
			others = append(others, b)
		}
	}
	switch info := w.Seen(m.Address).Info; {
	case info != nil && isOtherProcess(m.Sync, info.RunID):
		reportSyncRestart(rep, w, causes)
	case len(m.Sync.Members()) == 0:
		reportNoMember(rep, w, causes)
	case m.Options.SyncReplication == raftfsm.SyncStrict && !slices.ContainsFunc(m.Sync.Members(), w.mayAcknowledge):
		reportStalledMembers(rep, w, causes)
	case len(w.suitableMembers()) == 0:
		reportNoSuitableMember(rep, w)
	default:
		return blockers
	}
	return others
}

// isOtherProcess reports whether a master with the given run ID has restarted since the set was
// bound to it.
func isOtherProcess(set *raftfsm.SyncSet, runID string) bool {
	return set.MasterRunID != "" && runID != set.MasterRunID
}

// reportNoMember reports an in-sync set without a member. causes are the blockers that describe the
// replicas.
func reportNoMember(rep *reporter, w MasterView, causes []failover.Blocker) {
	m := w.Master
	code, impact := "sync_no_member", "it continues alone and is not failed over automatically"
	if m.Options.SyncReplication == raftfsm.SyncStrict {
		code, impact = "sync_strict_no_member", "its proxies release no replies (sync-replication strict)"
	}
	f := rep.addVerbatim(raftfsm.Addr{}, code,
		"master %s has no member in its in-sync set, so %s%s", m.Name, impact, causeSuffix(causes))
	f.Settling = elapsedSince(m.Sync.NoMemberSinceMs, w.Now) < UsualJoinTime &&
		slices.ContainsFunc(m.Replicas(), w.mayJoinSyncSet)
}

// mayAcknowledge reports whether the master gets acknowledgements from a member. If the master's INFO
// does not list the member, that INFO may be old, so the member must also be down or disconnected to
// count as stalled. Shortly after a switch, members are expected to reconnect.
func (w MasterView) mayAcknowledge(r raftfsm.SyncReplica) bool {
	if master := w.Seen(w.Master.Address).Info; master != nil {
		for _, line := range master.Replicas {
			if line.Addr == r.Listed && line.State == "online" {
				return line.Lag <= maxMemberLag
			}
		}
	}
	o := w.Seen(r.Addr)
	f := w.Master.Failover
	reconnecting := f != nil && (!f.Switched || elapsedSince(f.SwitchedAtMs, w.Now) < UsualJoinTime)
	disconnected := o.Info != nil && (!o.Info.MasterLinkUp || o.Info.IsLinkSilent()) && !reconnecting
	return !o.Down && !disconnected
}

// reportStalledMembers reports a strict master whose last members have stopped acknowledging.
func reportStalledMembers(rep *reporter, w MasterView, causes []failover.Blocker) {
	rep.addVerbatim(raftfsm.Addr{}, "sync_strict_no_member",
		"every member of the in-sync set of master %s has stopped acknowledging (%s), so its proxies release no "+
			"replies (sync-replication strict)%s", w.Master.Name, joinMembers(w.Master.Sync.Members()),
		causeSuffix(causes))
}

// causeSuffix returns a colon and the most specific of the causes, or "" if there is none. The faults of
// single replicas come last, and are more specific than the first blocker.
func causeSuffix(causes []failover.Blocker) string {
	if len(causes) == 0 {
		return ""
	}
	return ": " + causes[len(causes)-1].Detail
}

// joinMembers lists the first few of the given members of the in-sync set.
func joinMembers(all []raftfsm.SyncReplica) string {
	var members []string
	for _, r := range all {
		members = append(members, r.Addr.String())
	}
	return text.JoinFirstFew(members, ", ")
}

func (w MasterView) mayJoinSyncSet(in raftfsm.Instance) bool {
	return candidates.MayJoinSyncSet(w.Master, in, new(w.Seen(in.Addr))) && !w.Master.NeedsManualFailover(in.Addr)
}

// reportSyncRestart reports a master whose replies are held because it has restarted. causes are the
// blockers that describe the replicas.
func reportSyncRestart(rep *reporter, w MasterView, causes []failover.Blocker) {
	m := w.Master
	f := rep.addVerbatim(m.Address, "sync_master_restarted",
		"master %s at %s has restarted and may be missing acknowledged writes, so its proxies release no replies",
		m.Name, m.Address)
	switch member := w.bestManualMember(); {
	case !member.IsZero():
		f.setAdvice(fmt.Sprintf("promote %s, a member of the in-sync set that has every acknowledged write. "+
			"Its zone or its priority rules out an automatic failover. The promotion replaces the data of the "+
			"restarted master", member),
			"sentinelctl failover "+text.Args(m.Name, "--force", "--to", member.String()))
		f.Brief = "promote " + member.String() + ", which has every acknowledged write and replaces the data of " +
			"the restarted master"
	case len(causes) > 0 && len(m.Sync.Members()) > 0:
		why := "; " + causes[0].Detail
		f.What, f.Text = f.What+why, f.Text+why
		first := "choose between the master's data and a replica's, because no member is known to have every " +
			"acknowledged write"
		if len(w.suitableMembers()) > 0 {
			first = recoverMemberAdvice(w)
		}
		f.Advice = first + ". " + giveUpMembersAdvice(m) + ". " + forcePromotionAdvice(w)
	case m.Pause != nil:
		f.setAdvice("resume automatic failover, so that a member is promoted. If you restarted the master with "+
			"other data on purpose, wait until the replicas have resynced instead",
			rep.expand(m.Address, "sentinelctl resume {master}"))
		f.Brief = "unless you restarted the master with other data on purpose, resume automatic failover, which " +
			"replaces that data"
	default:
		f.Settling = m.Hold == nil && w.Seen(m.Address).Info.Uptime < usualFailoverTime
	}
}

// bestManualMember returns the member of the in-sync set with the most data, if only an operator may promote
// the members that respond and have kept their data. Otherwise it returns the zero address.
func (w MasterView) bestManualMember() (best raftfsm.Addr) {
	most := int64(-1)
	for _, r := range w.Master.Sync.Members() {
		o := w.Seen(r.Addr)
		switch i := o.Info; {
		case o.Down || !lineage.HasAcknowledgedWrites(w.observed(), r.Addr, i):
		case i.Role == raftfsm.RoleReplica && w.Master.MayEverPromote(r.Addr, i.Priority) &&
			!w.Master.NeedsManualFailover(r.Addr):
			return raftfsm.Addr{}
		case i.Offset > most:
			best, most = r.Addr, i.Offset
		}
	}
	return best
}

// adviseOnSyncDown sets the advice of a master_down finding if no member of the in-sync set can be
// promoted. The master must have a replica. The steps that can lose data are not among the commands.
func adviseOnSyncDown(f *Finding, rep *reporter, w MasterView) {
	if len(w.suitableMembers()) > 0 {
		f.Advice = recoverMemberAdvice(w)
	} else {
		adviseWithoutSuccessor(f, rep, w)
	}
	if w.Master.Hold == nil { // A held group allows no forced failover.
		f.Advice += ". " + forcePromotionAdvice(w)
	}
}

// recoverMemberAdvice is the advice that loses no acknowledged write if no member can be promoted.
func recoverMemberAdvice(w MasterView) string {
	return "reconnect or unblock a member of the in-sync set (" + joinMembers(w.suitableMembers()) +
		"), but do not restart it. A member that has kept running has every acknowledged write, " +
		"and is promoted automatically"
}

// giveUpMembersAdvice describes how a restarted master can continue without its members.
func giveUpMembersAdvice(m *raftfsm.Master) string {
	var commands []string
	for _, r := range m.Sync.Members() {
		commands = append(commands, "sentinelctl forget "+text.Args(r.Addr.String()))
	}
	return "If no member will return, you can let the restarted master continue, which permanently loses the " +
		"acknowledged writes that it did not load from disk: " + strings.Join(commands, " && ")
}

// forcePromotionAdvice describes the manual promotion of a replica that is outside the in-sync set or unsuitable.
// It prefers a replica that has skipped no write, and then the highest offset.
func forcePromotionAdvice(w MasterView) string {
	advice := "A manual failover to a replica outside the set permanently loses the acknowledged writes that " +
		"the replica is missing"
	var best raftfsm.Addr
	var bestRank []int64
	for _, in := range w.Master.Replicas() {
		i := w.Seen(in.Addr).Info
		isSuitableMember := w.Master.Sync.HasMember(in.Addr) && w.unsuitability(in.Addr).IsZero()
		if i == nil || i.Offset < 0 || !w.mayJoinSyncSet(in) || isSuitableMember {
			continue
		}
		rank := []int64{1, i.Offset}
		if lineage.NeedsFullResync(w.observed(), in.Addr, i) {
			rank[0] = 0
		}
		if slices.Compare(rank, bestRank) > 0 {
			best, bestRank = in.Addr, rank
		}
	}
	if best.IsZero() {
		return advice
	}
	if !w.unsuitability(best).IsZero() {
		advice = "If the master fails for good, you can force a failover, which permanently loses the acknowledged " +
			"writes that the replica has skipped or is missing"
	}
	return advice + ": sentinelctl failover " + text.Args(w.Master.Name, "--force", "--to", best.String())
}

// checkSyncReset reports a restart in the last hour that no member survived.
func checkSyncReset(rep *reporter, w MasterView) {
	set := w.Master.Sync
	if set == nil || set.ResetAtMs == 0 || elapsedSince(set.ResetAtMs, w.Now) > RepeatWindow {
		return
	}
	rep.addVerbatim(raftfsm.Addr{}, "sync_reset",
		"master %s continued at %s after a restart that no member of the in-sync set survived, "+
			"so acknowledged writes may have been lost",
		w.Master.Name, formatTime(time.UnixMilli(set.ResetAtMs)))
}
