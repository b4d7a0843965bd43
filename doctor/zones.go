package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// votersByZone returns the names of the voters in each zone. The key "" has those without a zone.
func votersByZone(st *raftfsm.State) map[string][]string {
	voters := map[string][]string{}
	for _, v := range st.Servers() {
		if zone := st.NodeZone(v.ID); v.Voter {
			voters[zone] = append(voters[zone], st.NodeName(v.ID))
		}
	}
	return voters
}

// hasZoneLabels reports whether an operator has labelled nodes or instances. In Kubernetes, nodes get their
// zones without being configured.
func hasZoneLabels(st *raftfsm.State, platform Platform) bool {
	return len(st.ZoneMap()) > 0 || platform != InKubernetes && st.ZonesConfigured()
}

func hasZoneOptions(m *raftfsm.Master) bool {
	return m.Options.HomeZone != "" || m.Options.CrossZoneFailover == raftfsm.CrossZoneManual
}

// operatorConfiguredZones reports whether the cluster has zone labels or a master with a zone option.
func operatorConfiguredZones(st *raftfsm.State, platform Platform) bool {
	for m := range st.Masters() {
		if hasZoneOptions(m) {
			return true
		}
	}
	return hasZoneLabels(st, platform)
}

// CheckZones returns the findings about drained zones, zone names and patterns, and the placement of the voters.
func CheckZones(st *raftfsm.State, platform Platform) []Finding {
	rep := &reporter{report: &report{}}
	for _, drain := range st.ZoneDrains() {
		rep.withValue(drain.Zone).add("zone_drained", "zone %s is drained by %s: %s", drain.Zone,
			cmp.Or(drain.Actor, "the cluster"), cmp.Or(drain.Reason, noReason))
	}
	if !operatorConfiguredZones(st, platform) {
		return rep.report.findings
	}
	checkZoneSpellings(rep, st)
	checkZonePatterns(rep, st)
	voters := votersByZone(st)
	for _, zone := range slices.Sorted(maps.Keys(voters)) {
		switch names := voters[zone]; {
		case zone == "":
			rep.add("node_zone_unknown", "these voters have no zone: %s", text.JoinFirstFew(names, ", "))
		case 2*len(names) >= st.Voters():
			rep.withValue(zone).
				add("zone_majority", "zone %s has %d of %s, so its loss would leave no Raft majority", zone,
					len(names), text.Count(st.Voters(), "voter"))
		}
	}
	return rep.report.findings
}

// checkZoneSpellings reports each set of zones whose names differ only in letter case.
func checkZoneSpellings(rep *reporter, st *raftfsm.State) {
	names := st.ZoneNames()
	for _, name := range names {
		// The names are sorted, so only the first of each set is reported.
		if others := raftfsm.OtherSpellings(name, names); len(others) > 0 && name < others[0] {
			rep.add("zone_names_differ_in_case", "zones %s and %s differ only in letter case", name,
				text.JoinFirstFew(others, " and "))
		}
	}
}

// checkZonePatterns reports the patterns that an earlier release has accepted although they cannot match.
func checkZonePatterns(rep *reporter, st *raftfsm.State) {
	for _, zone := range st.ZoneMap() {
		var faults []string
		for _, pattern := range zone.Patterns {
			if err := raftfsm.CheckZonePattern(pattern); err != nil {
				faults = append(faults, err.Error())
			}
		}
		if len(faults) > 0 {
			rep.add("zone_pattern_invalid", "zone %s: %s", zone.Name, text.JoinFirstFew(faults, ", and "))
		}
	}
}

// IsWitness reports whether a node is drained on purpose for good: it is a voter in a zone without
// instances, while other zones have some.
func IsWitness(st *raftfsm.State, n *raftfsm.Node) bool {
	if n.Drain == nil || n.Zone == "" || !st.IsVoter(n.RaftID) {
		return false
	}
	elsewhere := false
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if in.Zone == n.Zone {
				return false
			}
			elsewhere = elsewhere || in.Zone != ""
		}
	}
	return elsewhere
}

// checkMasterZones reports the placement of a group and the state of its failback, if an operator has
// configured zones for the cluster or for this master.
func checkMasterZones(rep *reporter, w MasterView) {
	m := w.Master
	if !hasZoneLabels(w.State, w.Platform) && !hasZoneOptions(m) {
		return
	}
	if unknown := m.WithoutZone(); len(unknown) > 0 {
		rep.add("zone_unknown", "no zone is known for %s", text.JoinFirstFew(unknown, ", "))
	} else {
		checkReplicaPlacement(rep, w)
	}
	checkQuorumPlacement(rep, w)
	checkHomeZone(rep, w)
}

// checkReplicaPlacement reports a zone whose loss would leave too few instances. Every instance must have a
// zone. Replicas that are down or in maintenance count, because they have findings of their own.
func checkReplicaPlacement(rep *reporter, w MasterView) {
	m := w.Master
	total, byZone := 0, map[string]int{}
	for _, in := range m.Instances {
		if m.MayEverPromote(in.Addr, w.Seen(in.Addr).Info.ReplicaPriority()) {
			total++
			byZone[in.Zone]++
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(byZone)) {
		switch left := total - byZone[zone]; {
		case left == 0 && len(m.Instances) > 1:
			rep.withValue(zone).add("zone_no_replica", "no replica outside zone %s can be promoted", zone)
		case left == 1 && m.Options.SyncReplication == raftfsm.SyncStrict:
			rep.withValue(zone).add("zone_strict_no_member",
				"the loss of zone %s would leave one instance, which is too few for sync-replication strict", zone)
		}
	}
}

// checkQuorumPlacement reports a quorum that depends on one zone, or that one zone reaches alone. Only the
// zone with the most voters is reported, because a quorum that suits it suits the others.
func checkQuorumPlacement(rep *reporter, w MasterView) {
	m, voters := w.Master, votersByZone(w.State)
	delete(voters, "")
	zones := slices.Sorted(maps.Keys(voters))
	slices.SortStableFunc(zones, func(a, b string) int { return cmp.Compare(len(voters[b]), len(voters[a])) })
	for _, zone := range zones {
		quorum, total, inside := m.Options.Quorum, w.State.Voters(), len(voters[zone])
		keepsMajority := 2*inside < total
		hasInstanceOutside := slices.ContainsFunc(
			m.Instances,
			func(in raftfsm.Instance) bool { return in.Zone != zone },
		)
		switch {
		case keepsMajority && total-inside < quorum && quorum <= total:
			rep.withValue(majorityArg(total)).add("zone_quorum_lost",
				"the quorum is %d, but the loss of zone %s would leave %s", quorum, zone, text.Count(total-inside, "voter"))
			return
		case inside >= quorum && hasInstanceOutside:
			f := rep.withValue(strconv.Itoa(inside+1)).add("zone_quorum_alone",
				"zone %s has %s, and reaches the quorum of %d alone", zone, text.Count(inside, "voter"), quorum)
			if !keepsMajority { // A higher quorum would make every failover depend on the link.
				f.setAdvice(
					"spread the voters so that no zone has half of them. Until then, keep the master in zone "+zone,
					"sentinelctl nodes",
				)
			}
			return
		}
	}
}

// checkHomeZone reports a home zone without instances, and a master that has yet to fail back.
func checkHomeZone(rep *reporter, w MasterView) {
	m, home, now := w.Master, w.Master.Options.HomeZone, w.Now.UnixMilli()
	if home != "" && !slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool { return in.Zone == home }) {
		rep.add("home_zone_empty", "no instance is in home zone %s", home)
		return
	}
	if !m.WantsFailback() || m.Failover != nil || m.IsODown() {
		return
	}
	away := "the master is in zone " + m.Zone() + ", not in home zone " + home
	suspension, obstacle := m.FailbackSuspension(now), w.State.FailbackObstacle(m, now)
	retry := failover.FailbackRetryAt(m)
	switch {
	case suspension != nil && suspension.UntilMs == 0:
		rep.add("failback_suspended", "%s; failback is suspended because an operator (%s) moved it", away,
			cmp.Or(suspension.Actor, "unknown"))
	case obstacle != "":
		rep.add("failback_pending", "%s, and cannot fail back while %s", away, obstacle)
	case w.Ready.FailbackRejection != "":
		rep.add("failback_pending", "%s, and cannot fail back, because %s", away, w.Ready.FailbackRejection).
			Advice = "fix the replica in the home zone. If the master should stay, set failback-after-milliseconds to 0"
	case retry.After(w.Now):
		f := rep.add("failback_pending", "%s; the last failback failed, and is not retried before %s", away,
			formatTime(retry))
		f.setAdvice(
			"fix the cause of the rollback, or of the failover that followed it",
			rep.expand(m.Address, "sentinelctl history {master}"),
		)
	default:
		rep.add("failback_pending", "%s; it fails back once %s", away,
			failover.FailbackCondition(m, w.Ready.MasterInDoubt))
	}
}
