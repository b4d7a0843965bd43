package doctor

// syncEntries describes the findings about synchronous mode.
var syncEntries = map[string]Entry{
	"sync_no_member": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "A master has `sync-replication on`, and its in-sync set has no member. For the first 10 seconds, " +
			"the finding is marked as resolving automatically if a replica could still join.",
		Why: "the master continues alone, so only the master is sure to have the writes that it acknowledges. " +
			"If the master fails, it is not failed over automatically",
		Advice:   restoreMemberAdvice,
		Commands: run("sentinelctl replicas {master}"),
	},
	"sync_strict_no_member": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoReplies,
		Condition: "A master has `sync-replication strict`, and its in-sync set has no member, or only members " +
			"that have stopped acknowledging. For the first 10 seconds without a member, the finding " +
			"is marked as resolving automatically if a replica could still join. **If the master is held, or has " +
			"just been restored or recovered, do not use the fix below**, because the proxies could then serve a " +
			"stale master. The finding gives the right step in that case.",
		Why: "in strict mode, the proxies release no reply until a member has acknowledged it. That includes the " +
			"replies to reads",
		Advice: restoreMemberAdvice + ". To serve clients before then, set sync-replication to on. " +
			"Writes are then acknowledged without a second copy, and are lost if the master loses its data",
		// Without --force, the command would report an error, because no replica is in sync.
		Commands: run("sentinelctl set --force {master} sync-replication=on"),

		ClientsFailing: true,
		Brief: "start or reconnect a replica, or acknowledge writes without a second copy, which are lost if " +
			"the master loses its data",
	},
	"sync_no_suitable_member": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "A master is in synchronous mode, and every member of its in-sync set is unsuitable: see " +
			"`sync_replica_unsuitable` and `sync_resync_needed`. Replies continue, also with " +
			"`sync-replication strict`. The finding shows the command for a forced failover.",
		Why: "these replicas acknowledge commands that they reject, so only the master is sure to have the " +
			"acknowledged writes",
		Advice: "restart a replica with the master's release and modules, or resync a replica that has rejected " +
			"commands",
		Commands: run("sentinelctl replicas {master}"),
	},
	"sync_replica_unsuitable": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A replica of a master in synchronous mode may reject the master's commands, because its release " +
			"is older, or it is missing a module. The finding also appears after the restart of such a replica, " +
			"until the full resync that the cluster then begins.",
		Why: unsuitableWhy,
		Advice: "give the replica the master's release and modules. Only a full resync restores the writes that " +
			"it has skipped",
		Commands: run("sentinelctl diff {master}"),
	},
	"sync_resync_needed": {
		Severity: Problem,
		Effect:   effectAfterFailover,
		Condition: "A replica of a master in synchronous mode has rejected replicated commands " +
			"(`unexpected_error_replies`) since its last full resync. The finding shows the command that forces a " +
			"full resync. A restart of the replica has the same result.",
		Why:      unsuitableWhy,
		Advice:   rejectedCommandsAdvice,
		Commands: run("{redis-cli} INFO stats"),
	},
	"sync_slow_member": {
		Severity: Problem,
		Effect:   effectSlowReplies,
		Condition: "A member of the in-sync set has stalled three times within 20 seconds. A stall is an " +
			"acknowledgement that takes more than 1.2 seconds, or more than 0.3 seconds while the replica does not " +
			"respond to the leader's probe either. A stall between two probes can go unnoticed. The finding " +
			"disappears after 20 seconds without a stall.",
		Why: "every reply waits for all members, and a member is removed automatically only while it is more " +
			"than 1.5 seconds behind",
		Advice: "take the replica out of service. It leaves the in-sync set, and cannot be promoted until you run " +
			"sentinelctl maintenance end {instance}. " + findStallsAdvice,
		Commands: run(slowMemberCommand),
	},
	"sync_master_restarted": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoReplies,
		Condition: "A master in synchronous mode has restarted, and has been neither replaced nor accepted yet. This " +
			"state lasts if the members of the in-sync set are unreachable or need a manual failover, or if the " +
			"master is paused.",
		Why: "the restarted master may be missing acknowledged writes, so the proxies release none of its replies",
		Advice: "if the cluster neither promotes a member nor accepts the restarted master within seconds, check " +
			"what is blocking the failover",
		Commands: run("sentinelctl explain {master}"),

		ClientsFailing: true,
	},
	"sync_reset": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "Within the last hour, a master in synchronous mode continued after a restart, because no member " +
			"of the in-sync set was left with its data.",
		Why: "the master has only the data that it loaded from disk, so acknowledged writes may have been lost",
		Advice: "check the application's data for writes that were lost before that time. The warning disappears " +
			"after an hour",
		Commands: run("sentinelctl history {master}"),
	},
	"sync_proxy_blocked": {
		Severity: Problem,
		Effect:   effectSomeClients,
		Condition: "A node's proxy has been unable to release the replies of a master in synchronous mode for 3 " +
			"seconds, and no finding about that master explains it. Standalone proxies are not checked; use their " +
			"`/proxyz` endpoint. If the master denies a command of the barrier, the finding shows the `ACL SETUSER` " +
			"command that grants the permission.",
		Why: "clients of this proxy get no replies, and their connections are closed after proxy-wait",
		Advice: "fix the cause that the finding names. The proxy of node {node} must reach the master and a leader, " +
			"and all replicas in the in-sync set must acknowledge. Until then, send clients to another node",
		Commands: run("sentinelctl doctor"),

		ClientsFailing: true,
		Brief:          "send clients to another node until you have fixed this cause",
	},
	"sync_no_proxy": {
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "A master is in synchronous mode, but no cluster-wide proxy routes to it, and no other proxy has " +
			"a barrier connection to it.",
		Why: "synchronous mode protects only the writes that are acknowledged through a proxy",
		Advice: "add a proxy on a free port with sentinelctl proxy add, and connect the clients to that port. " +
			"For Sentinel clients, also set announce-proxy=yes",
		Commands: run("sentinelctl proxy list"),
	},
	"sync_direct_clients": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "Applications are connected directly to a master in synchronous mode. Connections from the " +
			"hosts of nodes and proxies are not reported, and neither are connections whose last command was a " +
			"monitoring command, such as `INFO` or `PING`. A master with more than 1,000 clients is not checked.",
		Why: "a failover can lose the writes of these clients, and values that they have read",
		Advice: "connect these clients to a proxy. For Sentinel clients, set announce-proxy=yes, and make the " +
			"clients reconnect",
		Commands: run("sentinelctl proxy list"),
	},
	"sync_backlog_small": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A master is in synchronous mode, and one of its instances has a `repl-backlog-size` below 16 MiB.",
		Why: "each barrier adds about 80 bytes to the replication stream, even if clients only read. At 5,000 " +
			"barriers a second, a backlog of 1 MiB lasts under 3 seconds. A replica that is disconnected for longer " +
			"needs a full resync",
		Advice: "raise repl-backlog-size to at least 16mb on every instance. Add the size that your own writes need" +
			"{persist-setting}",
		Commands: run("{redis-cli} CONFIG SET repl-backlog-size 16mb", configRewriteCommand),
	},
	"sync_restart_unsafe": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A master is in synchronous mode. `sentinelctl safe-restart enable` has not set up one of its " +
			"instances, and the nodes have not seen that instance start as a replica of the unused address " +
			"127.0.0.1:1. The finding returns if the instance later starts as a master. Pods of the Helm chart are " +
			"exempt. See [Safe restarts](../guides/safe-restarts.md).",
		Why: "if the master restarts as a master, the members can resync from it and lose acknowledged writes " +
			"before one of them is promoted. That is most likely while the cluster has no leader, or on Redis 6",
		Advice:   enableSafeRestartsAdvice,
		Commands: run(enableSafeRestartsCommand),
	},
}

// restoreMemberAdvice is the advice for an in-sync set without a member.
const restoreMemberAdvice = "make sure that a replica is running, replicates directly from the master, and has a " +
	"replica-priority above 0. It must also announce a unique address, and allow CLIENT LIST and CLIENT KILL. " +
	"The replica joins the in-sync set automatically when it has caught up"

// unsuitableWhy explains the findings about a replica that may skip writes.
const unsuitableWhy = "a replica acknowledges a command even if it rejects the command. It is therefore not promoted " +
	"automatically, and is a member of the in-sync set only while no suitable replica is available"
