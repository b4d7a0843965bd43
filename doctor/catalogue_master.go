package doctor

// restoreHelpCommand explains a restore. The restore itself cannot be printed, because the backup file is unknown.
const restoreHelpCommand = "sentinelctl data restore --help"

// rejectedCommandsAdvice is the fix for a replica that has rejected replicated commands.
const rejectedCommandsAdvice = "find the rejected commands in the replica's log (search for CRITICAL), and fix the " +
	"cause, such as a renamed command or a direct write to the replica. Then force a full resync, which replaces " +
	"the replica's data with the master's. Do that only while the master is up"

// masterEntries describes the findings about a master's availability and replication.
var masterEntries = map[string]Entry{
	"quorum_unreachable": {
		Severity: Problem, Effect: effectNoFailover, Unhealthy: true,
		Condition: "The quorum of a master is higher than the number of voters.",
		Why:       "the master can never be marked objectively down (ODOWN), so it is never failed over",
		Advice:    "add voters, or lower the quorum to a majority of the voters",
		Commands:  run("sentinelctl set {master} quorum={value}"),
	},
	"quorum_unheard": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "A majority of the voters is reachable, but a master's quorum requires more. For example, the " +
			"quorum is 3, and only two of three voters are reachable.",
		Why:      "until more voters are reachable, the master cannot be marked objectively down (ODOWN) or failed over",
		Advice:   "lower the quorum to a majority of the voters",
		Commands: run("sentinelctl set {master} quorum={value}"),
	},
	"quorum_all": {
		Severity: Warning, Effect: effectNone,
		Condition: "The cluster has more than one voter, and the quorum of a master equals the number of voters.",
		Why:       "if any one node is down, this master cannot be failed over",
		Advice:    "run at least three voters, and set the quorum to a simple majority",
		Commands:  run("sentinelctl set {master} quorum={value}"),
	},
	"held": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectLostWrites,
		Condition: "The actual roles or data of a group's instances conflict with what the cluster has recorded. " +
			"For example, two instances accept writes as masters (split-brain). " +
			"The cluster puts the group into the `held` state, and stops reconfiguring the instances until an operator chooses the master. " +
			"If the recorded master fails, the cluster can [usually](../concepts/operator-waits.md#paused-held-maintenance-drained-and-quarantined) still promote a replica that has its data.",
		Why: "the cluster does not reconfigure this group until you choose the master. Until then, clients may write to several instances, and only the chosen instance keeps its writes",
		Advice: "inspect and back up the data of each instance. Then choose which instance is to be the master. " +
			"Any data that is not on that instance is lost",
		Commands: run("sentinelctl explain {master}"),
	},
	"quarantined": {
		Severity: Problem,
		Effect:   effectMissingData,
		Condition: "An instance may have significant data that the master never had. A resync would delete that data, so " +
			"the cluster has isolated the instance instead. The quarantine ends automatically if all of the " +
			"instance's keys expire. If the leader cannot count the live keys, the finding gives the reason and " +
			"the fix.",
		Why: "the master may be missing data that this instance has. The instance gets no client traffic. " +
			"It is not promoted automatically unless it is a member of the in-sync set",
		Advice: "check whether the master is missing data that you need. If so, copy the missing keys to the master, or make " +
			"this instance the master. Both bring back any keys that clients have deleted since. If not, discard its data. " +
			"Each command shows which data it would destroy, and asks for confirmation",
		Commands: run("sentinelctl lost-writes copy {master} {instance}",
			"sentinelctl failover {master} --force --to {instance}",
			"sentinelctl quarantine discard {master} {instance}"),
	},
	"paused": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "Automatic failover of a master is paused, for example by `sentinelctl pause` or `sentinelctl data restore`.",
		Why:       "if the master fails, it is not failed over",
		Advice:    "resume automatic failover when your maintenance work is done",
		Commands:  run("sentinelctl resume {master}"),
	},
	"restore_unfinished": {
		Severity: Warning, Effect: effectNone,
		Condition: "`sentinelctl data restore` has put a replica into maintenance mode, but has not paused the master.",
		Why:       "the replica serves no clients and cannot be promoted",
		Advice:    "if the restore is still running, wait for it. Otherwise cancel it",
		Commands:  run(cancelRestoreCommand),
	},
	"master_down": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoWrites,
		Condition: "A master is considered down by at least one node (SDOWN), or by a quorum of nodes (ODOWN). If the failover is blocked, the finding gives the reason.",
		Why:       "the group accepts no writes until the master recovers or is failed over",
		Advice:    "check what is blocking the failover",
		Commands:  run("sentinelctl explain {master}"),

		ClientsFailing: true,
	},
	"master_unseen": {
		Severity: Problem, Effect: effectNoWrites, Unhealthy: true,
		Condition: "No node has ever reached a Redis server at the address of a master.",
		Why:       "clients are sent to an address where no node has found a Redis server",
		Advice:    "start Redis at that address, or check the address, the port and the firewall",
		Commands:  run("{redis-cli} PING"),

		ClientsFailing: true,
	},
	"failover_open": {
		Severity: Warning, Effect: effectNone, Unhealthy: true,
		Condition: "A failover or switchover is in progress, and is within its expected duration.",
		Why:       "until the failover or switchover finishes, some replicas do not replicate from the new master",
		Advice:    "wait for the failover or switchover to finish",
	},
	"failover_stuck": {
		Severity: Problem, Effect: effectNoWrites, Unhealthy: true,
		Condition: "A failover has not switched to the new master within 10 seconds, or a switchover has not done so " +
			"within 10 seconds plus its `--max-wait`. The finding also appears if the replicas are not " +
			"reconfigured within `failover-timeout` after the switch.",
		Why: "clients cannot write until a replica is promoted. If a replica has already been promoted, " +
			"clients can write, but the replicas that have not been reconfigured do not receive those writes",
		Advice:   "check which step of the failover or switchover has not finished",
		Commands: run("sentinelctl history --steps {master}"),

		ClientsFailing: true,
	},
	"failovers_repeat": {
		Severity: Problem, Effect: effectLostWrites,
		Condition: "A master had three or more automatic failovers within an hour, not counting failover drills. The " +
			"finding lists slow commands from `SLOWLOG` that may be the cause. Changing one of the master's " +
			"failure detection options, such as `down-after-milliseconds`, clears the finding until the next " +
			"failover.",
		Why: "each failover interrupts clients, and may lose acknowledged writes. The next master is likely to " +
			"fail for the same reason",
		Advice:   "check why the nodes considered each master down, and read the Redis log",
		Commands: run("sentinelctl history --steps {master}"),
	},
	"announced_address_unusable": {
		Severity: Warning,
		Effect:   effectSomeClients,
		Condition: "An address for clients is a wildcard, such as `0.0.0.0`. It comes from an `announce-proxy` or a proxy " +
			"that was set before v0.15.0, or from the `replica-announce-ip` of a replica. Such a replica is not " +
			"promoted, and `SENTINEL REPLICAS` omits it.",
		Why:    "a client treats a wildcard address as its own machine, so clients on other hosts cannot connect",
		Advice: "set announce-proxy to the address of a proxy or load balancer, or to yes for the nodes' own proxies",
	},
	"address_conflict": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectAfterFailover,
		Condition: "A master reports a replica, but sentineld already monitors the same address as part of another master's group.",
		Why:       "an instance that belongs to two groups would receive conflicting commands",
		Advice: "decide which group the instance belongs to by checking which master it replicates from. Then remove the instance from the wrong group. " +
			"To do so, use sentinelctl forget, or run REPLICAOF on the instance. REPLICAOF replaces the instance's data",
		Commands: run("{redis-cli} ROLE"),
	},
	"sentinels_active": {
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "Redis Sentinel is monitoring a master or replica that sentineld also manages. This finding " +
			"does not appear while the group is paused or held. Clients count as served only if every Sentinel is " +
			"known to return the same master as the nodes. They count as failing if a Sentinel returns another " +
			"address on the port of a node.",
		Why: "two systems manage the same master. They undo each other's failovers, and writes are lost",
		Advice: "stop Redis Sentinel on the hosts that the finding names, and mask its unit. Check first whether " +
			"these Sentinels monitor other masters, because those masters will lose Sentinel monitoring too",
		Commands: run(maskSentinelCommand),
	},
	"replica_foreign": {
		Severity: Problem, Effect: effectNone,
		Condition: "A master lists a replica, but sentineld has never seen the master's data on the Redis server at " +
			"the listed address. For example, the replica may announce a wrong address.",
		Why: "the address may belong to an unrelated Redis server, so the instance is never reconfigured or promoted",
		Advice: "check which Redis server runs at this address. If that server should be a replica of this " +
			"master, run REPLICAOF on it, which replaces its data. If the server is unrelated, one of the " +
			"master's replicas announces a wrong address. Correct replica-announce-ip and " +
			"replica-announce-port on that replica",
		Commands: run("{redis-cli} INFO replication"),
	},
	"replication_client": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A replication client without a listening port, such as `redis-cli --replica` or a migration tool, " +
			"has been online on the master for at least 15 seconds. The download of an RDB file does not count.",
		Why: "while the client acknowledges the replication stream, Redis counts it for min-replicas-to-write. " +
			"A master that is partitioned from its replicas may then keep accepting writes, even with the fence option",
		Advice: "stop the client when it has finished, or connect it to a replica instead of the master. " +
			"The command lists it among the replicas",
		Commands: run("{redis-cli} CLIENT LIST TYPE replica"),
	},
	"address_reused": {
		Severity: Problem,
		Effect:   effectNone,
		Condition: "A different Redis process runs at the address of a replica, as when a pod IP is reused. It is a " +
			"master with keys of unknown origin, or it replicates from a master outside the group. " +
			"The cluster has put the address into maintenance mode.",
		Why: "the group has lost a replica. The new server may belong to another application, so it is not " +
			"reconfigured, promoted or offered to clients",
		Advice: "check which Redis server runs at this address, and then run only one of the two commands. If the " +
			"server is unrelated, run the first command. It removes the address from the group, and deletes no " +
			"data. If the server should be a replica of this master, run the second command. It deletes all keys " +
			"on that server, and replaces them with the master's data",
		Commands: run("sentinelctl forget {instance}", "{redis-cli} REPLICAOF {value}"),
	},
	"replica_taken": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "Twice within an hour, a replica was reconfigured to replicate from a master outside its group. The cluster has put the replica into maintenance mode.",
		Why:       "another sentineld or Redis Sentinel deployment probably manages this replica too. If both deployments kept reconfiguring the replica, each change would cause a full resync",
		Advice: "remove the replica from the other sentineld or Redis Sentinel deployment that manages it. Then " +
			"take the replica out of maintenance mode. The replica resyncs from this group's master, and " +
			"loses its current data",
		Commands: run("sentinelctl maintenance end {instance}"),
	},
	"no_replica": {
		Severity:  Warning,
		Effect:    effectNoFailover,
		Condition: "A master has no replicas.",
		Why:       "there is no replica to fail over to",
		Advice:    "start another Redis instance, and run REPLICAOF on it. The cluster discovers the new replica automatically",
	},
	"no_promotable": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "A master has replicas, but none is eligible for promotion. " +
			"For example, they are down, have `replica-priority 0`, or have a different replication history.",
		Why: "there is no eligible replica to fail over to",
		Advice: "make sure that at least one replica is running, replicates from the master, has an address that " +
			"every machine can reach (see replica-announce-ip), and has a replica-priority above 0",
		Commands: run("sentinelctl explain {master}"),
	},
	"failover_blocked": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "A master is up, but something currently prevents a failover, such as a cooldown after recent failovers. " +
			"This code is used only if no more specific finding code applies. " +
			"The finding names the reason.",
		Why:      "if the master failed now, it would not be failed over",
		Advice:   "check what is blocking a failover",
		Commands: run("sentinelctl explain {master}"),
	},
	"replica_syncing": {
		Severity: Warning, Effect: effectNoFailover, Unhealthy: true,
		Condition: "No replica is eligible for promotion yet, but one will be when its full resync finishes.",
		Why:       "there is no replica to fail over to until a full resync finishes",
		Advice:    "wait. INFO replication on the replica shows the progress",
	},
	"copies_repeat": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "Full resyncs of a replica keep failing. The finding appears when the master has started more " +
			"full resyncs than it has replicas, for example three resyncs for two replicas. If " +
			"`client-output-buffer-limit` or `repl-timeout` is the likely cause, the finding suggests a new " +
			"value.",
		Why:      "the replica never receives the data, and each full resync costs the master a fork and extra memory",
		Advice:   "check the master's log to see why each full resync fails",
		Commands: run("{redis-cli} INFO replication"),
	},
	"replication_down": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "No replica is keeping up with the master. " +
			"On each replica, either the replication link has been down for more than 10 seconds, or the replication lag is too high. " +
			"The lag limit is 10 seconds or `max-failover-loss-milliseconds`, whichever is lower.",
		Why:      "new writes are not replicated, so a failover would lose them",
		Advice:   "check the replica's log. The replica must be able to reach its master's address, and to authenticate with its masterauth and masteruser",
		Commands: run("sentinelctl replicas {master}"),
	},
	"replica_link_down": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A replica's replication link has been down for more than 10 seconds, or its replication lag is too high. " +
			"The lag limit is 10 seconds or `max-failover-loss-milliseconds`, whichever is lower. Another replica can still take over.",
		Why:    "the replica is missing recent writes, so a failover would have to promote a different replica",
		Advice: "check the replica's log. The replica must be able to reach its master's address, and to authenticate with its masterauth and masteruser",
	},
	"recent_failover": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "The master was failed over automatically within the last hour. The finding shows the time, the cause " +
			"and the lost writes of each failover. Drills are not reported. If the master was replaced because it " +
			"restarted with older data or none, the finding also explains how to [restore a backup on purpose]" +
			"(../concepts/operator-waits.md#restore-an-older-rdb-file-or-empty-a-master-on-purpose). " +
			"Synchronous mode replaces a restarted master even if it has all its data, so the finding then gives " +
			"these steps without reporting older data.",
		Why:      "the fault may happen again, and the failover may have lost acknowledged writes",
		Advice:   "check the Redis log of the former master. The warning disappears an hour after the failover",
		Commands: run("sentinelctl history {master}"),
	},
	"keys_vanished": {
		Severity: Warning,
		Effect:   effectKeysGone,
		Condition: "Within the last hour, the master suddenly lost more than half of its keys, and at least 100. " +
			"Expired and evicted keys do not count. The usual causes are `FLUSHALL`, a mass deletion, and a " +
			"restart without the data that no replica made up for. The finding shows when the keys were lost.",
		Why: "replicas apply deletions too, so the keys may exist only in a backup",
		Advice: "if the loss was not intended, stop its cause, and restore a backup from before the loss. A restore " +
			"replaces all data of the master and its replicas, including the writes since the backup. The warning " +
			"disappears after a restore, or an hour after the loss",
		Commands: run(restoreHelpCommand),
	},
	"replica_rejected_commands": {
		Severity: Problem,
		Effect:   effectAfterFailover,
		Condition: "A replica has rejected replicated commands (`unexpected_error_replies`) since the last full " +
			"resync that the leader has seen. The finding shows the commands that reset this counter and force a " +
			"full resync. In synchronous mode, the finding is [`sync_resync_needed`](#sync_resync_needed).",
		Why: "the replica seems to be in sync, but has skipped writes. Its readers get wrong data, and promoting " +
			"it would lose those writes",
		Advice:   rejectedCommandsAdvice,
		Commands: run("{redis-cli} INFO stats"),
	},
	"promotion_reverted": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "Within the last 15 minutes, the leader demoted a replica that had been promoted outside the " +
			"cluster, for example with `REPLICAOF NO ONE`. The finding shows the size of the writes that the " +
			"instance accepted in between.",
		Why: "the cluster allows only one master in a group. The second master's resync has removed its " +
			"writes, which keep-lost-writes saves to a file",
		Advice: "to move the master, use a switchover. To change the role of an instance yourself, first pause " +
			"the master",
		Commands: run(switchoverCommand),
	},
	"master_silent": {
		Severity: Problem, Effect: effectNoWrites, Unhealthy: true,
		Condition: "A master has sent no valid reply for more than 5 seconds, but is not considered down yet. " +
			"The finding also appears if a master did not respond to a health check. If a script or function is " +
			"blocking the master, the finding shows the commands that stop it.",
		Why: "clients probably cannot reach the master either. However, the master may be healthy if only the " +
			"queried node has a network problem",
		Advice: "check that Redis is running at that address. Then check which sentineld nodes can reach the " +
			"master",
		Commands: run("{redis-cli} PING", "sentinelctl explain {master}"),

		ClientsFailing: true,
		Brief:          "check that Redis is running, and which nodes can reach it",
	},
}
