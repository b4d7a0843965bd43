package doctor

// These texts are the fix for every finding about an instance without safe restarts.
const (
	enableSafeRestartsAdvice = "run this command on the host of each of these instances; it restarts nothing. " +
		"Without systemd, add --replicaof 127.0.0.1 1 to the arguments of Redis, and restart the instances with " +
		"sentinelctl roll. See docs/guides/safe-restarts.md"
	enableSafeRestartsCommand = "sudo sentinelctl safe-restart enable"
)

// settingsEntries describes the findings about Redis settings and versions.
var settingsEntries = map[string]Entry{
	"module_missing": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "A replica has not loaded a module that the master has loaded.",
		Why:       "the replica discards replicated commands that belong to a missing module, so promoting the replica would lose data",
		Advice: "add the master's loadmodule lines to the replica's configuration. Then, while the master is up, " +
			"restart the replica without its RDB and AOF files. Starting without these files forces a full " +
			"resync. Only a full resync restores the module writes that the replica has discarded",
		Commands: run("sentinelctl diff {master}"),
	},
	"promotion_harmful": {
		Severity: Problem,
		Effect:   effectAfterFailover,
		Condition: "A replica that could be promoted fails one of the [checks before a planned promotion]" +
			"(failover-rules.md#checks-before-a-planned-promotion), and no other finding reports the cause. For " +
			"example, its `maxclients` is too low for the master's clients, or it has too few `databases`.",
		Why: "a failover may promote this replica anyway, and clients would then get errors or miss data",
		Advice: "give the replica the master's settings, or enough room for the master's load. The command shows " +
			"the differences and how to fix them",
		Commands: run("sentinelctl diff {master}"),
	},
	"masterauth_wrong": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "A replica's replication link is down, and its `masterauth` differs from the master's `requirepass`. Replicas that set `masteruser` are not checked.",
		Why:       "the replica cannot authenticate with the master, so it receives no data",
		Advice: "set masterauth on the replica to the master's password, and update its configuration file. " +
			"sentinelctl diff prints the commands if it can verify the password. Then check the replication link",
		Commands: run("sentinelctl diff {master}", "sentinelctl replicas {master}"),
	},
	"maxmemory_smaller": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "A replica has a lower `maxmemory` than the master, or has a limit although the master has none.",
		Why:       "if promoted, the replica may reject writes or evict keys, although the current master has room for the data",
		Advice:    "if the replica's host has enough memory, set maxmemory to the master's value{persist-setting}",
		Commands:  run("{redis-cli} CONFIG SET maxmemory {value}", configRewriteCommand),
	},
	"master_smaller": {
		Severity: Problem, Effect: effectLostWrites,
		Condition: "After a failover, the new master has reached `maxmemory`. The new master either has a lower " +
			"limit than the former master, or evicts keys although the former master used `noeviction`. The " +
			"sentineld leader needs the former master's settings for this check. A newly elected leader " +
			"therefore reports the finding only if the former master is reachable.",
		Why: "the new master evicts keys or rejects writes, although the former master had room for the data",
		Advice: "if the host has enough memory, give the new master the former master's maxmemory and " +
			"maxmemory-policy. If that policy is noeviction, the new master will reject writes whenever it " +
			"reaches maxmemory{persist-setting}",
	},
	"maxmemory_differs": {
		Severity: Warning, Effect: effectNone,
		Condition: "A replica has a higher `maxmemory` than the master, or has no limit although the master has one.",
		Why: "if this replica is promoted, the dataset can grow beyond the former master's maxmemory. If the " +
			"former master is later promoted again, the dataset may be too large for it. That instance " +
			"then evicts keys or rejects writes",
		Advice: "set the same maxmemory on all instances of {master}",
	},
	"eviction_worse": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "The master uses `maxmemory-policy noeviction`, and a replica uses another policy.",
		Why:       "if the replica is promoted and reaches maxmemory, it deletes keys to free memory. The current master would keep all keys and reject writes instead",
		Advice:    "set the replica's maxmemory-policy to the master's value{persist-setting}",
		Commands:  run("{redis-cli} CONFIG SET maxmemory-policy noeviction", configRewriteCommand),
	},
	"eviction_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The master uses an eviction policy other than `noeviction`, and a replica has a different `maxmemory-policy`.",
		Why:       "if the replica is promoted and reaches maxmemory, it may evict keys that the current master would keep, or reject writes",
		Advice:    "set the same maxmemory-policy on all instances of {master}",
	},
	"keyspace_events_missing": {
		Severity:  Warning,
		Effect:    effectAfterFailover,
		Condition: "The master sends keyspace notifications that the `notify-keyspace-events` of a replica omits.",
		Why:       "if the replica is promoted, subscribers stop receiving those notifications",
		Advice:    "set notify-keyspace-events to the master's value{persist-setting}",
		Commands:  run("{redis-cli} CONFIG SET notify-keyspace-events {value}", configRewriteCommand),
	},
	"persistence_missing": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "The master has persistence enabled, and a replica has neither `appendonly` nor `save` enabled.",
		Why:       "if the replica is promoted and later restarts, it comes back empty. The other instances then resync from it, and lose their data too",
		Advice:    "enable the same persistence as on the master{persist-setting}",
		Commands:  run("{redis-cli} CONFIG SET {value}", configRewriteCommand),
	},
	"persistence_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A replica has persistence enabled, but does not use the same methods (`appendonly`, `save`) as the master.",
		Why:       "if promoted, the replica may lose more data in a crash than the current master would, or it may cause more disk I/O",
		Advice:    "use the same appendonly and save settings on all instances of {master}",
	},
	"start_role_unsafe": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A master has [`config-rewrite no`](../guides/config-rewrite.md). `sentinelctl safe-restart " +
			"enable` has not set up one of its instances, and the nodes have not seen the running process start as " +
			"a replica of the unused address 127.0.0.1:1. A start from before the option was set does not count. " +
			"Pods of the Helm chart are exempt.",
		Why: "a promoted master that still has a replicaof line can resync after a crash and lose its data, even " +
			"in synchronous mode. An old master without any replicaof line restarts as a second master",
		Advice:   enableSafeRestartsAdvice,
		Commands: run(enableSafeRestartsCommand),
	},
	"safe_restarts_missing": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A group has keys and replicas. `sentinelctl safe-restart enable` has not set up one of its " +
			"instances, and the nodes have not seen that instance start as a replica of the unused address " +
			"127.0.0.1:1. A cache (`quarantine no`) and the pods of the Helm chart are exempt. Only `sentinelctl " +
			"doctor` reports this finding.",
		Why: "if the master restarts without its data or from an old file, its replicas can resync from it and " +
			"lose their data before sentineld has promoted one of them",
		Advice:   enableSafeRestartsAdvice,
		Commands: run(enableSafeRestartsCommand),
	},
	"save_rules_damaged": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "An instance with a configuration file has only one `save` rule. That rule is `60 10000`, which " +
			"is the last default rule, or it is the last of several rules on another instance. If the group seems " +
			"to use an `include` for safe restarts, any single rule that needs more than one change is reported.",
		Why: "after an include line, Redis 7 and later and Valkey keep only the last save line. An instance with " +
			"few writes may then never save an RDB file, and a crash loses all writes since the last one",
		Advice: "if redis.conf includes safe-restart.conf, run sudo sentinelctl safe-restart enable on that host, " +
			"and delete the include line. Any other include line before the save lines has the same effect. " +
			"Then restore the rules. The command has those of another instance, or else the defaults of " +
			"Redis{persist-setting}",
		Commands: run("{redis-cli} CONFIG SET save {value}", configRewriteCommand),
	},
	"restart_unsafe": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A master has replicas but no persistence, and is configured to start a full resync as soon as a replica requests one. " +
			"Redis starts the resync without delay if `repl-diskless-sync` is `no`, if `repl-diskless-sync-delay` is 0, or if the number of waiting replicas reaches " +
			"`repl-diskless-sync-max-replicas`. " +
			"A master that is known to [restart safely](../guides/safe-restarts.md) is exempt, and so are the pods of " +
			"the Helm chart.",
		Why: "if the master restarts, it comes back empty. Its replicas may then resync from it and lose their data before sentineld can promote one of them",
		Advice: "enable persistence on the master (appendonly or save). Alternatively, delay full resyncs so that " +
			"sentineld has time to fail over: set repl-diskless-sync yes, repl-diskless-sync-delay 5 and " +
			"repl-diskless-sync-max-replicas 0. Safe restarts (docs/guides/safe-restarts.md) remove the risk",
	},
	"version_older": {
		Severity: Problem, Effect: effectAfterFailover,
		Condition: "A replica runs an older major or minor version than the master. Every Valkey counts as " +
			"newer than Redis 7.2, and as older than Redis 7.4.",
		Why: "the replica may be unable to load data from its master, which runs a newer version. If the " +
			"replica is promoted, instances with a newer version may be unable to replicate from it",
		Advice: "upgrade the replicas before the master, then perform a switchover. If the RDB formats are " +
			"incompatible, run the same product on every instance instead",
		Commands: run("{redis-cli} INFO server"),
	},
	"version_mixed": {
		Severity: Warning, Effect: effectNone,
		Condition: "A replica runs a newer version than the master. The finding also appears if the two " +
			"versions differ only in the patch number, such as 7.2.4 and 7.2.5.",
		Why:    "versions differ in their features, so clients may see different behavior after a failover",
		Advice: "finish upgrading the instances of {master}",
	},
	"replica_writable": {
		Severity: Warning, Effect: effectNone,
		Condition: "A replica has `replica-read-only no`. No writes to it have been detected.",
		Why:       "writes to the replica never reach the master, and are lost at the next full resync",
		Advice: "if any keys exist only on the replica, copy them to the master. Then make the replica read-only" +
			"{persist-setting}",
		Commands: run("sentinelctl lost-writes copy {master} {instance}",
			"{redis-cli} CONFIG SET replica-read-only yes", configRewriteCommand),
	},
	"replica_written": {
		Severity: Problem, Effect: effectLostWrites,
		Condition: "Clients are writing to a replica, or a replica has more keys than replication lag can explain. " +
			"sentineld assumes that a client is writing if the client's last command was a write, a transaction or a script.",
		Why: "these writes are missing from the master, and the next full resync deletes them",
		Advice: "first copy the replica's extra keys to the master; the copy does not overwrite existing keys. " +
			"Next, make the replica read-only, and repeat the copy to include keys written in the meantime. " +
			"Finally, reconfigure the clients to write to the master{persist-setting}",
		Commands: run("sentinelctl lost-writes copy {master} {instance}",
			"{redis-cli} CONFIG SET replica-read-only yes", configRewriteCommand,
			"sentinelctl lost-writes copy {master} {instance}"),
	},
	"min_replicas_unmet": {
		Severity: Problem, Effect: effectNoWrites, Unhealthy: true,
		Condition: "The master has fewer replicas in sync than its `min-replicas-to-write` requires. " +
			"The finding also appears if `min-replicas-to-write` on the master or on a replica is higher than the total number of replicas in the group.",
		Why: "whenever this instance is the master, it rejects writes (NOREPLICAS) because it has too few replicas",
		Advice: "restore the replicas. Alternatively, set min-replicas-to-write to 0 until the replicas have " +
			"recovered. The master then accepts writes without replicas, and a failover may lose those " +
			"writes. To keep the value 0 after a restart, also set it in redis.conf. If chart values or " +
			"configuration management generate that file, set it there. If the fence option is on, turn it off " +
			"before you lower your own value",
		Commands: run("{redis-cli} CONFIG SET min-replicas-to-write 0"),

		ClientsFailing: true,
		Brief:          "restore the replicas, or accept writes without them, which a failover may then lose",
	},
	"min_replicas_at_risk": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The master has `min-replicas-to-write` enabled, and some of its replicas are not in sync.",
		Why:       "if the number of replicas in sync falls below min-replicas-to-write, the master rejects writes (NOREPLICAS)",
		Advice:    "start or reconnect the replicas that are not in sync",
	},
	"min_replicas_suspended": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "The `fence` option has lowered your own `min-replicas-to-write` to 0 on a newly promoted " +
			"master, and no replica is in sync with that master yet.",
		Why: "the master accepts writes that no replica receives, and they may be lost if it fails",
		Advice: "start or reconnect a replica. Your own value applies again as soon as one is in sync. To reject " +
			"writes until then, turn the fence option off",
	},
	"min_replicas_after_failover": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "An instance's `min-replicas-to-write` can be met only while every other instance in the group is " +
			"up. An example is the value 2 in a group of three instances. Groups with the `fence` option are " +
			"not checked.",
		Why:    "after a failover, the new master has too few replicas and rejects writes until the former master returns",
		Advice: "lower min-replicas-to-write by one, or add a replica",
	},
	"masterauth_missing": {
		Severity: Problem,
		Effect:   effectAfterFailover,
		Condition: "An instance has no `masterauth`, although at least one instance in its group has `requirepass` " +
			"set. The current master is checked too, because it becomes a replica after a failover.",
		Why: "the instance cannot replicate from a master that requires a password, so it cannot rejoin the group as a replica after a failover",
		Advice: "set masterauth on the instance to the group's requirepass password, both at runtime and in the " +
			"instance's configuration file. Then run the checks again",
		Commands: run("sentinelctl doctor {master}"),
	},
}
