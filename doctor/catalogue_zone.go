package doctor

// zoneEntries describes the findings about zones.
var zoneEntries = map[string]Entry{
	"zone_majority": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "At least half of the voters are in one zone.",
		Why:       "if that zone is lost, the cluster has no Raft majority and cannot fail over",
		Advice: "spread the voters over three zones, for example with a witness at a third site. With only two sites, " +
			"practise the disaster recovery",
		Commands: run("sentinelctl explain --without-zone {value}"),
	},
	"zone_quorum_lost": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "Without the voters of one zone, a Raft majority would remain, but a master's quorum would not.",
		Why:       "if that zone is lost, the master cannot be failed over",
		Advice:    "lower the quorum to a majority of the voters",
		Commands:  run("sentinelctl set {master} quorum={value}"),
	},
	"zone_quorum_alone": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The voters of one zone reach a master's quorum alone, and the group has an instance outside that zone.",
		Why:       "a broken link between two zones is enough to fail over a healthy master",
		Advice:    "raise the quorum above the number of voters in that zone",
		Commands:  run("sentinelctl set {master} quorum={value}"),
	},
	"zone_no_replica": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "Zones are configured, and all replicas of a master are in its zone or can never be promoted, " +
			"for example because of `replica-priority 0`.",
		Why:      "if that zone is lost, no replica can replace the master",
		Advice:   "add a replica in another zone, with a replica-priority above 0",
		Commands: run("sentinelctl explain --without-zone {value}"),
	},
	"zone_strict_no_member": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "Zones are configured, a master has `sync-replication strict`, and the loss of one zone would leave " +
			"only one of its instances.",
		Why:      "strict mode needs a master and an in-sync replica, so replies stop if that zone is lost",
		Advice:   "add a replica outside that zone",
		Commands: run("sentinelctl explain --without-zone {value}"),
	},
	"zone_unknown": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "Zones are configured, or a master has a zone option, but one of its instances has no zone.",
		Why: "an instance without a zone is never preferred for its zone. With cross-zone-failover manual, it is never " +
			"promoted automatically",
		Advice:   "add the instance's network or host name to a zone with sentinelctl zone set",
		Commands: run("sentinelctl zone list"),
	},
	"node_zone_unknown": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "Zones are configured, but a voter has no `zone` directive.",
		Why:       "the cluster cannot check whether a Raft majority survives the loss of a zone",
		Advice:    "add the zone directive to the configuration of each of these nodes, and restart them one at a time",
		Commands:  run("sentinelctl nodes"),
	},
	"zone_names_differ_in_case": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The names of two zones differ only in letter case, such as `east` and `East`.",
		Why: "they are separate zones, so predictions, drains and zone preferences are wrong " +
			"if both names mean the same site",
		Advice: "use one spelling in the zone directive of every node, in the zone map, " +
			"and in the availability-zone of every instance",
		Commands: run("sentinelctl zone list"),
	},
	"zone_pattern_invalid": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The zone map has a pattern that no instance can match. Releases before v0.15.0 accepted such patterns.",
		Why:       "the instances that the pattern was meant for have no zone, or the wrong zone",
		Advice:    "set all patterns of the zone again with sentinelctl zone set",
		Commands:  run("sentinelctl zone list"),
	},
	"zone_drained": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A zone is drained by `sentinelctl zone drain`.",
		Why:       "its nodes do not lead, its instances stay in maintenance mode, and no master fails back to it",
		Advice:    "undrain the zone when your maintenance work is done",
		Commands:  run("sentinelctl zone undrain {value}"),
	},
	"home_zone_empty": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A master has a `home-zone`, but none of its instances is in that zone.",
		Why:       "the option has no effect",
		Advice:    "check the spelling of home-zone, or add a replica in that zone",
		Commands:  run("sentinelctl zone list"),
	},
	"failback_pending": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A master has `failback-after-milliseconds`, and is outside its home zone. " +
			"If promoting the replica at home would harm clients, the failback waits and the finding names the problem.",
		Why:      "the cluster will switch the master back, and its clients will have to reconnect",
		Advice:   "no action is needed unless this lasts longer than expected. In that case, check the replicas at home",
		Commands: run("sentinelctl explain {master}"),
	},
	"failback_suspended": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A master has `failback-after-milliseconds`, and an operator has moved it out of its home zone.",
		Why:       "the cluster does not undo an operator's switchover, so the master stays outside its home zone",
		Advice:    "when the master may return, resume the failback or switch over to the home zone",
		Commands:  run("sentinelctl failback resume {master}"),
	},
}
