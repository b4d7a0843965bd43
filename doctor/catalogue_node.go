package doctor

// nodeEntries describes the findings about one node.
var nodeEntries = map[string]Entry{
	"node_silent": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "A member does not respond on its gRPC port. The fix below is for a node that may be stopped. If " +
			"there is evidence of another cause, the finding has the fix for that cause. Examples are a rejected " +
			"certificate, a frozen process, and another program or node at that address.",
		Why: "the node still counts as a voter but cannot vote, so the cluster tolerates fewer failures",
		Advice: "start sentineld on the host of node {node}. If sentineld is already running, open its gRPC port in the firewall. " +
			"The node remains a member while it is down",
		Commands: run("systemctl start sentineld"),
	},
	"cluster_secret_differs": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "A member refuses connections from the queried node, because their cluster secrets differ.",
		Why:       "the two nodes cannot connect to each other. Failovers require a majority with the same secret",
		Advice:    "give every node the same cluster-secret-file, then reload or restart the nodes that you changed",
		Commands:  run("sentinelctl --local nodes"),
	},
	"secret_overwritten": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A password in the Helm chart's Secret was replaced, and the previous password was not kept as the secondary password.",
		Why:       "each pod rejects clients with the previous password after its next restart",
		Advice:    "give the applications the new password, or restore the Secret. Then restart the pods",
	},
	"node_unheard": {
		Severity: Problem, Effect: effectNone, Unhealthy: true,
		Condition: "The leader has had no recent Raft contact with a member.",
		Why:       "the node still counts as a voter but cannot vote, so the cluster tolerates fewer failures",
		Advice: "check the leader's log for the cause, and the network between the leader and the Raft port of " +
			"node {node}",
		Commands: run("sentinelctl nodes"),
	},
	"node_lagging": {
		Severity: Problem, Effect: effectNone, Unhealthy: true,
		Condition: "A member is reachable, but its Raft log lags behind the leader's.",
		Why:       "the node does not count toward a majority until its log has caught up",
		Advice:    "if this persists, check the disk and the sentineld log on the host of node {node}",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_joining": {
		Severity: Warning, Effect: effectNone, Unhealthy: true,
		Condition: "A new member has joined, but is not a voter yet.",
		Why:       "the node does not count toward any quorum yet",
		Advice:    "wait for the node to catch up",
	},
	"node_awaited": {
		Severity: Warning, Effect: effectNone, Unhealthy: true,
		Condition: "The cluster has just formed, but one of its initial nodes has not become a member yet.",
		Why:       "the cluster tolerates fewer failures than you planned for",
		Advice:    "wait. If this persists, check the log of node {node}",
	},
	"foreign_node": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "An address in `cluster-peers` belongs to a node of a different sentineld cluster.",
		Why:       "two sentineld clusters may be managing the same masters. If so, they may promote different replicas in the next failover",
		Advice: "remove the other cluster's node from cluster-peers. If you want that node to join this cluster " +
			"instead, stop it and empty its data directory. Emptying the directory deletes the node's copy of " +
			"the other cluster's state, and its lost-writes files",
		Commands: run("sentinelctl nodes"),
	},
	"leader_unanswered": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "The queried node requested the leader's findings, and the leader did not respond within half a second.",
		Why:       "the list of findings is incomplete. It omits the leader's checks of the Redis instances, and does not show whether the masters can be failed over",
		Advice:    "try again. If this persists, check the gRPC port of node {node}",
		Commands:  run("sentinelctl nodes"),
	},
	"node_unregistered": {
		Severity: Problem, Effect: effectNone, Unhealthy: true,
		Condition: "A node is a Raft member, but has not registered its name and addresses with the cluster.",
		Why:       "the node's addresses are unknown, so it cannot be queried, but it still counts as a voter",
		Advice:    "check the sentineld log on the node's host",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_no_cluster": {
		Severity: Problem, Effect: effectSomeClients, Unhealthy: true,
		Condition: "A node is running, but has not formed or joined a cluster yet.",
		Why:       "the node takes no part in monitoring or failovers",
		Advice:    "check cluster-peers and bootstrap-expect. The node's log shows what it is waiting for",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_removed": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectSomeClients,
		Condition: "A node was removed from the cluster, and is still running.",
		Why:       "the node monitors no masters and rejects master lookups",
		Advice:    "stop sentineld on the host of node {node}. If you restart it with an empty data directory, it joins as a new member",
		Commands:  run("systemctl stop sentineld"),
	},
	"node_no_leader": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectSomeClients,
		Condition: "A node does not know which node is the leader, or has had no contact with the leader for more than 3 seconds.",
		Why:       "the node may return stale master addresses. If it detects that a master is down, its vote does not count toward the quorum",
		Advice:    "check the node's connections to the Raft ports of the other nodes",
		Commands:  run("sentinelctl nodes"),
	},
	"node_other_leader": {
		Severity: Warning, Effect: effectNone,
		Condition: "A node reports a different leader than the queried node does.",
		Why:       "either a leader change is in progress, or the node is partitioned from the other nodes",
		Advice:    "try again. If this persists, check the node's connections to the Raft ports of the other nodes",
	},
	"node_drained": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A node is drained, for example by `sentinelctl node drain`. A witness, which is a drained voter in " +
			"a zone without instances, is not reported.",
		Why:      "the node is not a candidate for Raft leadership until it is undrained",
		Advice:   "undrain the node when your maintenance work is done",
		Commands: run("sentinelctl node undrain {node}"),
	},
	"node_loading": {
		Severity: Warning, Effect: effectSomeClients, Unhealthy: true,
		Condition: "A node has not caught up with the cluster state since it started.",
		Why:       "the node does not serve master lookups until it has caught up",
		Advice:    "wait. If this persists, check the node's connection to the leader's Raft port",
	},
	"verdicts_withheld": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "A node suspects a fault on its own host or network, so it does not vote that unresponsive " +
			"instances are down. If many masters become unresponsive at the same time, the node assumes that " +
			"it is partitioned (see `failover-brake`), and withholds its votes for all masters. If the node " +
			"runs out of file descriptors, or the operating system denies its connection attempts, the node " +
			"withholds its votes only for the instances that it cannot reach.",
		Why: "this node does not vote that the affected masters are down. If one of them really fails, it is " +
			"failed over only if the other nodes reach the quorum on their own",
		Advice:   "check the network of node {node}. The failover-brake setting determines when a node assumes that it is partitioned",
		Commands: run("sentinelctl masters"),
	},
	"node_not_probing": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "A node is still waiting for the results of its first probes of some masters, so it does not know " +
			"yet whether those masters are up.",
		Why:      "if one of these masters fails, the node does not detect the failure, and does not count toward the quorum for a failover",
		Advice:   "wait. If this persists, check the network between node {node} and the masters",
		Commands: run("sentinelctl masters"),
	},
	"config_fault": {
		Severity: Problem, Effect: effectNone,
		Condition: "The configuration file on a node's disk has an error.",
		Why:       "the node keeps running with its previous configuration, but would fail to restart",
		Advice:    "fix the configuration file on the host of node {node}, then validate it",
		Commands:  run("sentineld --check-config {value}"),
	},
	"config_not_applied": {
		Severity: Warning, Effect: effectNone,
		Condition: "An option of a master was edited in a node's configuration file, and the cluster has another " +
			"value. Passwords, `rename-command` and deleted lines are not checked.",
		Why: "the cluster's value takes precedence over the file, even after a reload or a restart",
		Advice: "on the host of node {node}, preview the changes first, because apply also reverts options and " +
			"passwords that were changed without the file. Then apply the file, or revert the edit",
		Commands: run("sentinelctl apply {value} --dry-run", "sentinelctl apply {value}"),
	},
	"config_warning": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The configuration file on a node's disk causes a warning, for example because a directive appears twice.",
		Why:       "the effective configuration may differ from what you intended",
		Advice: "correct the reported line of the configuration file, or ignore this warning if the line is " +
			"intentional",
	},
	"script_cannot_run": {
		Severity: Warning,
		Effect:   effectNoFailover,
		Condition: "The `notification-script` or `client-reconfig-script` of a master is missing on a node, is not " +
			"executable, or is not allowed by the node's configuration.",
		Why: "the node still monitors the master, but sends no notifications and reconfigures no clients with " +
			"that script",
		Advice: "install the script on node {node}, and make it executable for the user that runs sentineld. If " +
			"the script is not allowed, list it in allow-scripts and restart the node",
	},
	"default_user_privileged": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "The `default` user of the queried node has a password, and can get the stored Redis passwords. " +
			"Or it can change masters, and there is no separate administrator.",
		Why: "every application that has this password can act as an administrator of the cluster",
		Advice: "on every node, add a separate administrator, and then restrict the default user to lookups. " +
			"The steps are in docs/guides/security.md, under \"Separate applications from the administrator\", " +
			"and for the Helm chart in docs/guides/kubernetes-passwords.md",
	},
	"proxy_closed": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "A node cannot listen on the port that is configured for one of its built-in proxies.",
		Why:       "clients of the proxy cannot connect, or they reach another program that listens on that port",
		Advice:    "on the host of node {node}, find the process that uses the port and stop it, or move the proxy to another port; the node retries automatically",
		Commands:  run("ss -ltnp"),

		ClientsFailing: true,
	},
	"proxy_exposes_redis": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A proxy accepts remote clients for an instance that has no password and accepts only local " +
			"clients, because the proxy or its master existed before the upgrade from v0.16.0.",
		Why: "any host that can reach the port can read and change the data, because Redis sees the proxy as a " +
			"local client",
		Advice: "set a password on Redis, or list the networks of the clients in proxy-allow and reload the node " +
			"or the standalone proxy",
	},
	"proxy_names_hidden": {
		Severity: Problem,
		Effect:   effectSomeClients,
		Condition: "A master in synchronous mode has renamed commands that a standalone proxy needs, but the proxy's " +
			"user may not get their names.",
		Why:    "the proxy cannot serve the master; if it still knows the names, it stops serving when it restarts",
		Advice: "create a user for the proxy, and restart the proxy with --login proxy --password-file FILE",
		Commands: run("sentinelctl user set proxy on '&*' +subscribe '+sentinel|get-master-addr-by-name' " +
			"'+sentinel|replicas' --generate"),
	},
	"proxy_unknown": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "A proxy routes to a master name that the cluster does not monitor.",
		Why:       "clients of the proxy wait for a master that does not exist",
		Advice:    "start monitoring the master, or remove the proxy. The proxy is defined either cluster-wide or in the node's configuration file",
		Commands:  run("sentinelctl proxy list"),
	},
	"reload_pending": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The configuration file of a node has changes that take effect at the next reload.",
		Why:       "the configuration file differs from the running configuration, so the next reload may change the node's behavior unexpectedly",
		Advice:    "reload the node (SIGHUP), or revert the change",
	},
	"restart_pending": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The configuration file of a node has changes that take effect only after a restart.",
		Why:       "the configuration file differs from the running configuration, so the next restart may change the node's behavior unexpectedly",
		Advice:    "restart node {node} at a convenient time, or revert the change",
	},
	"clock_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The clock of a node differs from the clock of the queried node by 1 second or more, after allowing for network delay.",
		Why:       "timestamps in events and histories are inconsistent, and timed pauses expire early or late",
		Advice:    "check time synchronization on the node's host",
	},
	"clock_wrong": {
		Severity:  Problem,
		Unhealthy: true,
		Effect:    effectNone,
		Condition: "The clock of a node differs from the clock of the queried node by 1 minute or more, after " +
			"allowing for network delay. Clocks are normally compared during health checks. The leader also " +
			"reports this finding between health checks if a node's clock is more than 5 minutes off its own.",
		Why:      "if this node is the leader, timers expire early or late. This affects timed pauses, failover cooldowns and maintenance mode",
		Advice:   "check time synchronization on the host of node {node}",
		Commands: run("timedatectl"),
	},
	"port_unreachable": {
		Severity: Problem,
		Effect:   effectSomeClients,
		Condition: "A node cannot connect to the Sentinel, gRPC, Raft or HTTP port of another node that is running. " +
			"With `announce-proxy yes`, the first 32 proxy ports are checked too, unless `proxy-allow` or a listen " +
			"address restricts them. Clients count as failing if no other node reaches such a port, or if no " +
			"Sentinel port is reachable.",
		Why: "the port is unreachable from the node that reports this finding, and probably also from clients " +
			"in the same part of the network",
		Advice:   "open the port in the firewall, and check that the reporting node can reach the other node's announce-ip address",
		Commands: run("sentinelctl nodes"),
	},
	"node_port_taken": {
		Severity: Problem, Effect: effectSomeClients,
		Condition: "A Redis Sentinel that monitors one of the cluster's masters announces the address of a node's " +
			"Sentinel port.",
		Why:      "the node cannot start while its port is in use, and its clients query Redis Sentinel instead",
		Advice:   "on the host of node {node}, stop Redis Sentinel and mask its unit, so that it cannot start again",
		Commands: run(maskSentinelCommand),
	},
	"logins_refused": {
		Severity: Warning, Effect: effectSomeClients,
		Condition: "A node has refused at least four logins from one host, the last of them within 3 minutes. On " +
			"the Sentinel port, a missing password and a denied lookup count too. Clients count as failing only if " +
			"[every login of a Sentinel client is refused](../guides/health-checks.md#refused-logins).",
		Why: "an application that cannot log in cannot look up its master, and does not follow a failover",
		Advice: "if an application or an exporter runs on a host that the finding names, give it sentineld's " +
			"password, which may differ from the Redis password, and the permission for lookups. " +
			"If you have just changed sentineld's password, add " +
			"the old one again until every client has the new one. Block any unknown host in the firewall",
	},
	"host_unreliable": {
		Severity: Problem,
		Effect:   effectSomeClients,
		Condition: "The ports of a node are open, but some connection attempts between this node and the others " +
			"fail. Hosts without a node are not checked.",
		Why: "packet loss delays the replies of the host's instances, and can cause elections and failovers",
		Advice: "check the host's network interface, its link and its load. If the host runs Redis, this command " +
			"moves its masters away until you run sentinelctl host undrain",
		Commands: run("sentinelctl host drain {value}"),
	},
	"name_unresolved": {
		Severity: Problem, Effect: effectNone,
		Condition: "A node cannot resolve the host name of a Redis instance, or a host name in `cluster-peers`.",
		Why: "the node may be unable to reach that host. Even if the node is still connected, it will lose " +
			"contact when the host's IP address changes",
		Advice:   "fix the DNS record, or the resolver on the host of node {node}",
		Commands: run("getent hosts {value}"),
	},
	"dns_unavailable": {
		Severity: Problem, Effect: effectNoLookups,
		Condition: "The DNS server of a node returns an error, or does not respond within 6 seconds, when the " +
			"node looks up the host name of a Redis instance or of a node.",
		Why: "the node and its proxies use the last known IP addresses, so they cannot find an instance or " +
			"a node whose address changes",
		Advice:   "fix the DNS server, or the resolver on the host of node {node}",
		Commands: run("getent hosts {value}"),
	},
	"misses_instance": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "A node cannot reach a Redis instance that other nodes can reach.",
		Why: "the node considers the instance down, although it is running. " +
			"If a quorum of nodes cannot reach a running master, the master is failed over unnecessarily",
		Advice:   "test the connection from the host of node {node}. Check the network. Also check the instance's bind and protected-mode settings",
		Commands: run("{redis-cli} PING"),
	},
	"dir_memory": {
		Severity: Warning, Effect: effectNone,
		Condition: "The data directory (`dir`) of a node is on an in-memory file system.",
		Why:       "a reboot erases the data directory, and the node restarts without its state",
		Advice:    "move the data directory (dir) to a disk",
	},
	"dir_none": {
		Severity: Warning, Effect: effectNone,
		Condition: "A node runs without a data directory, as it does with `--dev`.",
		Why:       "the node keeps its state only in memory, and loses it when it restarts",
		Advice:    "set a data directory (dir), and start the node without --dev",
	},
	"dir_unknown": {
		Severity: Warning, Effect: effectNone,
		Condition: "A node cannot read the file system statistics of its data directory.",
		Why:       "the free space for the Raft log is unknown",
		Advice:    "check the file system of the data directory (dir) on node {node}",
	},
	"disk_low": {
		Severity: Warning, Effect: effectNone,
		Condition: "The file system of a node's data directory has less than 512 MiB free.",
		Why:       "if the disk fills up, the node cannot write to its Raft log until space is freed",
		Advice:    "free disk space, or move the data directory (dir) to a larger file system",
	},
	"disk_full": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The file system of a node's data directory has less than 64 MiB free.",
		Why:       "if the disk fills up, the node cannot write to its Raft log until space is freed",
		Advice:    "free disk space on the host of node {node} now, or move its data directory (dir) to a larger file system. Do not delete files in the data directory",
		Commands:  run("df -h {value}"),
	},
	"inodes_low": {
		Severity: Warning, Effect: effectNone,
		Condition: "The file system of a node's data directory has fewer than 1,000 free inodes.",
		Why:       "the node needs free inodes to write a Raft snapshot",
		Advice:    "delete unneeded files from the file system that contains the data directory (dir)",
	},
	"inodes_out": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The file system of a node's data directory has fewer than 50 free inodes.",
		Why:       "the node needs free inodes to write a Raft snapshot",
		Advice: "on the host of node {node}, delete unneeded files now from the file system that contains the data directory (dir). " +
			"Do not delete files in the data directory itself",
		Commands: run("df -i {value}"),
	},
	"fsync_slow": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The median fsync time in a node's data directory is 20 ms or more, and the node has written to its Raft log at least 32 times since it started.",
		Why:       "slow disks delay failovers and configuration changes, because each one waits for a disk write on a majority of the nodes",
		Advice:    "move the data directory (dir) to a dedicated or faster disk",
	},
	"fsync_too_slow": {
		Severity: Problem,
		Effect:   effectNone,
		Condition: "The median write of a node's Raft log takes 1.1 seconds or more. Each write needs two fsyncs, so " +
			"the disk exceeds the longest supported fsync time.",
		Why: "a slower disk can cause Raft leader elections, and can keep them from finishing. Each failover " +
			"already takes many seconds",
		Advice:   "move the data directory (dir) of node {node} to a dedicated or faster disk",
		Commands: run("df -h {value}"),
	},
	"node_too_far": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The round trip between the leader and a node is longer than `raft-timing` supports.",
		Why:       "if the majority depends on this node, the cluster may keep losing its leader, and cannot fail over",
		Advice:    "set raft-timing wan on every node. If it is already set, move the nodes closer together",
	},
	"node_certificate_expired": {
		Severity: Problem, Effect: effectSomeClients,
		Condition: "A TLS certificate of a node has expired.",
		Why:       "clients and other nodes cannot connect to the node over TLS",
		Advice: "go to the directory where you ran sentinelctl tls init, and renew the certificate. Then copy the " +
			"new files to the nodes, as the output of the renewal describes. Running nodes reload the files " +
			"automatically",
		Commands: run("sentinelctl tls init --renew"),
	},
	"lost_writes": {
		Severity:  Warning, // An ordinary hang can leave a file, and that must not page.
		Effect:    effectLostWrites,
		Condition: "Writes were lost in a failover, and a node saved them to a file (see the `keep-lost-writes` option). The file has not been replayed or marked as done yet.",
		Why:       "these writes were acknowledged to clients, but are missing from the master",
		Advice: "on the host of node {node}, review the writes, then replay them. If a key has changed since the failover, replaying overwrites its newer value. " +
			"If several nodes have a file with this name, replay only the largest copy, or writes are applied twice. " +
			"To clear this finding without replaying, run sentinelctl lost-writes done",
		Commands: run("sentinelctl lost-writes show {value}", "sentinelctl lost-writes replay {value}"),
	},
}
