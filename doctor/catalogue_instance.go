package doctor

// instanceEntries describes the findings about sentineld's access to an instance.
var instanceEntries = map[string]Entry{
	"instance_silent": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "A replica that is not in maintenance mode is down, or did not respond to a health check.",
		Why:       "the instance cannot be monitored or promoted",
		Advice:    "start Redis at that address, or fix the network. If the instance is permanently gone, remove it with sentinelctl forget {instance}",
		Commands:  run("{redis-cli} PING"),
	},
	"instance_silent_maintained": {
		Severity: Warning, Effect: effectNone,
		Condition: "An instance in maintenance mode did not respond to a health check.",
		Why:       "the instance may be down. Because it is in maintenance mode, the cluster takes no action",
		Advice:    "take the instance out of maintenance mode when it is running again",
		Commands:  run("sentinelctl maintenance end {instance}"),
	},
	"instance_unvisited": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "`sentinelctl doctor` reached its time limit before it could check an instance.",
		Why:       "problems on this instance may be missing from the list of findings, because the time limit was reached",
		Advice:    "check fewer masters at a time, or raise --max-wait",
		Commands:  run("sentinelctl doctor {master}"),
	},
	"instance_distant": {
		Severity: Warning,
		Effect:   effectNoFailover,
		Condition: "The round trip from the examining node to an instance is above 400 ms, or above a tenth of " +
			"`down-after-milliseconds`. Round trips of up to 50 ms are never reported.",
		Why: "the instance may be considered down while a node reconnects to it, and failovers and switchovers " +
			"may fail",
		Advice: "set down-after-milliseconds to at least ten times the round trip. If the round trip is above " +
			"400 ms, check the instance's load, or move the nodes closer to it",
		Commands: run("{redis-cli} --latency"),
	},
	"login_rejected": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectRejected,
		Condition: "An instance rejects sentineld's credentials. The finding also appears if the instance requires a password, but no password is configured in sentineld for the group.",
		Why:       "the nodes can tell that the instance is running, but cannot promote or reconfigure it",
		Advice:    "correct the ACL user on the instance, or update auth-pass with the command below, which reads the password from standard input",
		Commands:  run("sentinelctl set {master} auth-pass=-"),
	},
	"tls_refused": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNoFailover,
		Condition: "An instance accepts connections, but the TLS handshake with it fails. A master is considered down " +
			"instead if [its replicas confirm the fault](../concepts/failure-detection.md#failed-tls-handshakes).",
		Why:      "the nodes can tell that the instance is running, but cannot promote or reconfigure it",
		Advice:   "give the instance a certificate signed by the CA in tls-ca-cert-file. If the instance does not use TLS, run sentinelctl set {master} tls=no",
		Commands: run("{redis-cli} PING"),
	},
	"copied_address": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A replica announces another instance's address as its own, for example because its configuration file was copied from that instance.",
		Why:       "the replica is not monitored, and is never promoted",
		Advice:    "correct replica-announce-ip and replica-announce-port on the replica",
	},
	"replica_through_proxy": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A replica is configured with the address that `announce-proxy` returns to Sentinel clients. The " +
			"leader repoints such a replica automatically, unless the master is paused or held, or the replica is " +
			"in maintenance mode.",
		Why: "replication stops whenever the proxy stops. In synchronous mode, the replica cannot join the " +
			"in-sync set",
		Advice:   "make the replica connect directly to the master" + startScriptAdvice,
		Commands: run("{redis-cli} REPLICAOF {value}", configRewriteCommand),
	},
	"replica_behind_proxy": {
		Severity: Problem,
		Effect:   effectNone,
		Condition: "A master has `announce-proxy`, and lists a replica on a host that may run a proxy. That address " +
			"has always refused connections, or belongs to another instance. A proxy passes the real address of a " +
			"replica to the master, but cannot do so if it passes TLS through, or if a load balancer hides the address.",
		Why: "the replica is not monitored, and is never promoted. In synchronous mode, a member with the same " +
			"address is kept out of the in-sync set",
		Advice: "find the replica whose master_host is a proxy, and set its replica-announce-ip to its own address. " +
			"Then restart it, or repoint it to the master with REPLICAOF" + startScriptAdvice +
			". If no replica uses a proxy, check replica-announce-ip and replica-announce-port on the replicas",
		Commands: run("sentinelctl get-master-addr {master}"),
	},
	"former_login": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "An instance rejects the credentials that are currently configured for its group, so the nodes still connect with the previous credentials.",
		Why:       "once the previous credentials are removed, sentineld cannot authenticate with the instance, and cannot promote or reconfigure it",
		Advice:    "update the credentials on the Redis instance, or update auth-pass with the command below, which reads the password from standard input",
		Commands:  run("sentinelctl set {master} auth-pass=-"),
	},
	"not_redis": {
		Severity: Problem, Effect: effectNone,
		Condition: "The address of an instance belongs to a Sentinel, not to a Redis server.",
		Why:       "a Sentinel stores no data, and cannot be a master or a replica",
		Advice:    "remove this address. Instead, use the address of the Redis master that the Sentinel monitors",
		Commands:  run("sentinelctl forget {instance}"),
	},
	"command_denied": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "The ACL user of sentineld is not permitted to run a required command on an instance.",
		Why:       "monitoring, failovers or switchovers fail without this command",
		Advice: "grant the permission to sentineld's user on the instance, and persist it {persist-acl}. " +
			"Then run the checks again",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"fence_denied": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The `fence` option is enabled, and the ACL user of sentineld is not permitted to run a command that the option needs.",
		Why: "the fence option does not work on this instance. If the option has already raised " +
			"min-replicas-to-write on the master, sentineld cannot lower it again. The master then rejects " +
			"writes whenever it has fewer replicas than that setting requires",
		Advice: "grant the permission to sentineld's user on the instance, and persist it {persist-acl}. " +
			"Then run the checks again",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"switchover_limited": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A command that only switchovers use, such as `CLIENT PAUSE`, is denied, renamed or disabled on an instance.",
		Why:       "during the next switchover, writes will fail briefly instead of being paused, and all clients will be disconnected at the same time. Failovers are not affected",
		Advice: "grant the permission to sentineld's user on the instance, and persist it {persist-acl}. " +
			"Then run the checks again",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"lost_writes_denied": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "`keep-lost-writes` is on, which is the default, but an instance rejects a command that sentineld needs " +
			"to save lost writes: `PSYNC`, or the commands that stop writes.",
		Why: "if this instance is the master during a long network partition, it is quarantined afterwards, instead of " +
			"rejoining with its writes saved to a file. Up to about 10 s of writes are lost without a copy. " +
			"Failovers are not affected",
		Advice: "grant the permissions to sentineld's user on the instance, and persist them {persist-acl}. " +
			"PSYNC allows that user to read all data. If the command is renamed, set the rename-command option instead",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"command_missing": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "An instance does not recognize a required command, because the command is renamed or disabled.",
		Why:       "monitoring, failovers or switchovers fail without this command",
		Advice: "if the command is renamed, set the rename-command option for this master in sentineld. If the command is disabled, enable it on the instance. " +
			"Then run the checks again",
		Commands: run("sentinelctl doctor {master}"),
	},
	"saving_fails": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "An instance cannot save its data to disk, and replies with `MISCONF`, or would after a promotion.",
		Why:       "the instance rejects all writes, and loses its unsaved data if it restarts",
		Advice:    "check the instance's log, its disk, and the permissions of its data directory",
		Commands:  run("{redis-cli} INFO persistence"),

		ClientsFailing: true,
	},
	"rights_unknown": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The ACL permissions on an instance could not be checked, for example because it is loading or busy.",
		Why:       "it is unknown whether sentineld has the ACL permissions that a failover needs",
		Advice:    "run the checks again when the instance is not loading or busy",
	},
	"settings_unknown": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "sentineld cannot read some settings of an instance, usually because `CONFIG GET` is not permitted.",
		Why:       "the cluster cannot check whether the instance's settings would cause problems after a promotion",
		Advice: "grant the permission to sentineld's user on the instance, and persist it {persist-acl}. " +
			"Then run the checks again",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"certificate_expired": {
		Severity: Problem, Effect: effectSomeClients,
		Condition: "The TLS certificate of a Redis instance has expired.",
		Why:       "clients that verify certificates, including sentineld, cannot connect",
		Advice:    "renew the certificate of the Redis instance, then run the checks again",
		Commands:  run("sentinelctl doctor {master}"),

		ClientsFailing: true,
	},
	"certificate_expires": {
		Severity: Warning, Effect: effectNone,
		Condition: "The TLS certificate of a Redis instance expires in less than 30 days.",
		Why:       "after the certificate expires, clients that verify it, including sentineld, cannot connect",
		Advice:    "renew the certificate of the Redis instance",
	},
}
