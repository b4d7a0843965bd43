package doctor

// Entry holds what all findings with one code have in common.
//
// Advice and commands may contain placeholders. {master}, {node} and {instance} are replaced by
// shell-quoted names, {redis-cli} by the command that connects to the instance, and {value} by a
// value that the check supplies. Steps that lose no data come first, and the advice must name the
// data that may be lost.
type Entry struct {
	Severity Severity
	// Condition describes when the finding is reported, in Markdown, for
	// docs/reference/findings.md.
	Condition           string
	Effect, Why, Advice string
	Commands            []string
}

// These texts describe the impact of a finding on clients.
const (
	effectNoWrites      = "clients cannot write"
	effectNoConnections = "clients cannot open new connections"
	effectLostWrites    = "clients lose acknowledged writes"
	effectSomeClients   = "affected clients get errors or stale responses"
	effectRejected      = "clients that use the same credentials are rejected too"
	effectNoLookups     = "clients that depend on the same DNS server cannot open new connections"
	effectNoFailover    = "no client impact until a master fails"
	effectNoSuccessor   = "clients are waiting for a new master"
	effectAfterFailover = "no client impact until this instance is promoted"
	effectNone          = "no client impact"
)

// effects lists the constants above.
var effects = []string{
	effectNoWrites, effectNoConnections, effectLostWrites, effectSomeClients, effectNoFailover, effectNoSuccessor,
	effectAfterFailover, effectNone, effectNoLookups, effectRejected,
}

// configRewriteCommand persists a CONFIG SET. It is omitted for an instance without a configuration
// file.
const configRewriteCommand = "{redis-cli} CONFIG REWRITE"

// persistAdvice ends the advice for a CONFIG SET, because CONFIG REWRITE is not enough in every
// setup.
const persistAdvice = ". If Redis gets its settings from Helm chart values, configuration management " +
	"or command-line arguments, make the same change there"

// The advice for maxclients avoids redis-cli, which cannot connect either.
const (
	freeConnectionsAdvice = "restart or fix the application that has the most connections; it may be leaking them. " +
		"If all the connections are needed, raise maxclients as soon as redis-cli can connect again. " +
		"To list the connections, run this command on the Redis host"
	listConnectionsCommand = "ss -tn sport = :{value}"
)

// run returns its arguments as the Commands of an entry.
func run(commands ...string) []string { return commands }

// supersededBy maps a code to the codes that describe the same cause better. A finding is dropped
// if one of those is reported for the same subject or for the cluster, so that each cause is
// reported once.
var supersededBy = map[string][]string{
	"node_silent":          {"node_certificate_expired", "cluster_secret_differs"},
	"node_unheard":         {"node_silent", "node_certificate_expired", "disk_full"},
	"node_lagging":         {"node_silent", "disk_full"},
	"node_no_leader":       {"no_leader", "no_majority"},
	"name_unresolved":      {"dns_unavailable"},
	"quorum_all":           {"quorum_unheard"},
	"no_promotable":        {"copies_repeat"},
	"replica_syncing":      {"copies_repeat"},
	"replication_down":     {"copies_repeat"},
	"replica_link_down":    {"copies_repeat"},
	"master_full":          {"master_smaller"},
	"maxmemory_differs":    {"master_smaller"},
	"eviction_differs":     {"master_smaller"},
	"min_replicas_at_risk": {"min_replicas_unmet"},
	"master_silent":        {"master_down"},
	"rights_unknown":       {"master_loading", "writes_blocked"},
	"master_unseen":        {"master_silent"},
	"login_rejected":       {"tls_refused", "certificate_expired"},
	"tls_refused":          {"certificate_expired"},
}

// Catalogue describes every kind of finding, by code. The meaning of a released code must not
// change.
var Catalogue = map[string]Entry{
	// These findings are about the cluster.
	"no_leader": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "The queried node is a member of a cluster, but does not know which node is the Raft leader.",
		Why:       "without a leader, the cluster cannot fail over a master or accept changes",
		Advice:    "restart or reconnect nodes until a majority of the voters can reach each other",
		Commands:  run("sentinelctl --local nodes"),
	},
	"no_majority": {
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "At least one voter has a full disk, and cannot write to its Raft log. The remaining running " +
			"voters are too few to form a majority.",
		Why:      "the cluster cannot commit anything, so it cannot fail over a master or accept changes",
		Advice:   "start the nodes that are down, and free space on the full disks. The cluster then resumes with its state intact",
		Commands: run("sentinelctl --local nodes"),
	},
	"not_examined": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The leader has not yet checked the instances of some masters. This is normal after a leader change, after a failover, and after a master is added.",
		Why:       "problems with the settings or ACL permissions of these instances may be missing from the list of findings",
		Advice:    "wait, or run the checks now",
		Commands:  run("sentinelctl doctor"),
	},
	"voters_one": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The cluster has only one voter.",
		Why:       "if the only voter goes down, the masters are not monitored. That node's disk also has the only copy of the cluster state",
		Advice:    "run three nodes, on hosts that fail independently",
	},
	"voters_even": {
		Severity: Warning, Effect: effectNone,
		Condition: "The cluster has an even number of voters.",
		Why: "the extra voter adds no fault tolerance. " +
			"For example, three voters and four voters both tolerate one failure, but four voters need one more vote for a majority",
		Advice: "add or remove one voter",
	},
	"member_missing": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "`cluster-peers` lists more nodes than the cluster has members.",
		Why:       "an expected node has not joined, so the cluster tolerates fewer failures than you planned for",
		Advice:    "check the log of the missing node. If that node is not meant to be a member, remove it from cluster-peers",
	},
	"versions_differ": {
		Severity: Warning, Effect: effectNone,
		Condition: "The nodes run different versions of sentineld.",
		Why:       "the features of the newer version stay disabled until every node supports them",
		Advice:    "finish the upgrade, one node at a time",
	},
	"level_too_low": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "A node runs a version of sentineld that is too old for the cluster's feature level (the set of features that the cluster has enabled).",
		Why:       "the node cannot apply the log entries that the other nodes write, and will stop",
		Advice:    "upgrade node {node} to the version that the other nodes run",
		Commands:  run("sentinelctl nodes"),
	},
	"cluster_name_differs": {
		Severity: Problem, Effect: effectNone,
		Condition: "`cluster-name` is not the same on all nodes.",
		Why:       "a node with a different cluster name is rejected the next time it connects",
		Advice:    "set the same cluster-name on every node",
		Commands:  run("sentinelctl nodes"),
	},
	"raft_timing_differs": {
		Severity: Problem, Effect: effectNone,
		Condition: "`raft-timing` is not the same on all nodes.",
		Why:       "nodes with shorter timeouts can start an election even when the leader is healthy",
		Advice:    "set the same raft-timing on every node, and restart the nodes one at a time",
		Commands:  run("sentinelctl nodes"),
	},
	"bootstrap_expect_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "`bootstrap-expect` is not the same on all nodes. Nodes with the value 0, which only join a cluster, are ignored.",
		Why:       "nodes with different nonzero values refuse to form a cluster together",
		Advice:    "set the same bootstrap-expect on every node. The change takes effect after a restart",
	},
	"cluster_peers_differ": {
		Severity: Warning, Effect: effectNone,
		Condition: "`cluster-peers` does not list the same addresses on all nodes. The order does not matter.",
		Why: "a node uses cluster-peers to find the cluster after it loses its data directory, or after the " +
			"other nodes change their addresses. With an outdated list, the node may be unable to rejoin",
		Advice: "set the same cluster-peers on every node. The change takes effect after a restart",
	},
	"node_certificate_ends": {
		Severity: Warning, Effect: effectNone,
		Condition: "A TLS certificate of a node expires in less than 30 days.",
		Why:       "after the certificate expires, clients and other nodes cannot connect to the node over TLS",
		Advice: "go to the directory where you ran sentinelctl tls init, and renew the certificate. Then copy the " +
			"new files to the nodes, as the output of the renewal describes. Running nodes reload the files " +
			"automatically",
		Commands: run("sentinelctl tls init --renew"),
	},

	// These findings are about a node.
	"node_silent": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "A member does not respond on its gRPC port.",
		Why:       "the node still counts as a voter but cannot vote, so the cluster tolerates fewer failures",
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
	"node_unheard": {
		Severity: Problem, Effect: effectNone,
		Condition: "The leader has had no recent Raft contact with a member.",
		Why:       "the node still counts as a voter but cannot vote, so the cluster tolerates fewer failures",
		Advice:    "check the network between the leader and the Raft port of node {node}",
		Commands:  run("sentinelctl nodes"),
	},
	"node_lagging": {
		Severity: Problem, Effect: effectNone,
		Condition: "A member is reachable, but its Raft log lags behind the leader's.",
		Why:       "the node does not count toward a majority until its log has caught up",
		Advice:    "if this persists, check the disk and the sentineld log on the host of node {node}",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_joining": {
		Severity: Warning, Effect: effectNone,
		Condition: "A new member has joined, but is not a voter yet.",
		Why:       "the node does not count toward any quorum yet",
		Advice:    "wait for the node to catch up",
	},
	"node_awaited": {
		Severity: Warning, Effect: effectNone,
		Condition: "The cluster has just formed, but one of its initial nodes has not become a member yet.",
		Why:       "the cluster tolerates fewer failures than you planned for",
		Advice:    "wait. If this persists, check the log of node {node}",
	},
	"foreign_node": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "An address in `cluster-peers` belongs to a node of a different sentineld cluster.",
		Why:       "two sentineld clusters may be managing the same masters. If so, they may promote different replicas in the next failover",
		Advice: "remove the other cluster's node from cluster-peers. If you want that node to join this cluster " +
			"instead, stop it and empty its data directory. Emptying the directory deletes the node's copy of " +
			"the other cluster's state",
		Commands: run("sentinelctl nodes"),
	},
	"leader_unanswered": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The queried node requested the leader's findings, and the leader did not respond within half a second.",
		Why:       "the list of findings is incomplete. It omits the leader's checks of the Redis instances, and does not show whether the masters can be failed over",
		Advice:    "try again. If this persists, check the gRPC port of node {node}",
		Commands:  run("sentinelctl nodes"),
	},
	"node_not_examined": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A node runs a version of sentineld that has no health checks.",
		Why:       "problems on this node may be missing from the list of findings, because the node's version has no health checks",
		Advice:    "upgrade node {node}, then run the checks again",
	},
	"node_unregistered": {
		Severity: Problem, Effect: effectNone,
		Condition: "A node is a Raft member, but has not registered its name and addresses with the cluster.",
		Why:       "the node's addresses are unknown, so it cannot be queried, but it still counts as a voter",
		Advice:    "check the sentineld log on the node's host",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_no_cluster": {
		Severity: Problem, Effect: effectSomeClients,
		Condition: "A node is running, but has not formed or joined a cluster yet.",
		Why:       "the node takes no part in monitoring or failovers",
		Advice:    "check cluster-peers and bootstrap-expect. The node's log shows what it is waiting for",
		Commands:  run("journalctl -u sentineld -n 50"),
	},
	"node_removed": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "A node was removed from the cluster, and is still running.",
		Why:       "the node monitors no masters and rejects master lookups",
		Advice:    "stop sentineld on the host of node {node}. If you restart it with an empty data directory, it joins as a new member",
		Commands:  run("systemctl stop sentineld"),
	},
	"node_no_leader": {
		Severity:  Problem,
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
		Severity: Warning, Effect: effectNone,
		Condition: "A node is drained, for example by `sentinelctl node drain`.",
		Why:       "the node is not a candidate for Raft leadership until it is undrained",
		Advice:    "undrain the node when your maintenance work is done",
		Commands:  run("sentinelctl node undrain {node}"),
	},
	"node_loading": {
		Severity: Warning, Effect: effectSomeClients,
		Condition: "A node has not caught up with the cluster state since it started.",
		Why:       "the node does not serve master lookups until it has caught up",
		Advice:    "wait. If this persists, check the node's connection to the leader's Raft port",
	},
	"verdicts_withheld": {
		Severity: Problem,
		Effect:   effectNone,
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
		Severity: Problem,
		Effect:   effectNone,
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
	"config_warning": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The configuration file on a node's disk causes a warning, for example because a directive appears twice.",
		Why:       "the effective configuration may differ from what you intended",
		Advice: "correct the reported line of the configuration file, or ignore this warning if the line is " +
			"intentional",
	},
	"proxy_closed": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "A node cannot listen on the port that is configured for one of its built-in proxies.",
		Why:       "clients of the proxy cannot connect, or they reach another program that listens on that port",
		Advice:    "on the host of node {node}, find the process that uses the port and stop it, or move the proxy to another port. The node retries automatically",
		Commands:  run("ss -ltnp"),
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
		Severity: Problem,
		Effect:   effectNone,
		Condition: "The clock of a node differs from the clock of the queried node by 1 minute or more, after " +
			"allowing for network delay. Clocks are normally compared during health checks. The leader also " +
			"reports this finding between health checks if a node's clock is more than 5 minutes off its own.",
		Why:      "if this node is the leader, timers expire early or late. This affects timed pauses, failover cooldowns and maintenance mode",
		Advice:   "check time synchronization on the host of node {node}",
		Commands: run("timedatectl"),
	},
	"port_unreachable": {
		Severity:  Problem,
		Effect:    effectSomeClients,
		Condition: "A node cannot connect to the Sentinel, gRPC, Raft or HTTP port of another node that is running.",
		Why: "the port is unreachable from the node that reports this finding, and probably also from clients " +
			"in the same part of the network",
		Advice:   "open the port in the firewall, and check that the reporting node can reach the other node's announce-ip address",
		Commands: run("sentinelctl nodes"),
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
		Condition: "The median fsync time in a node's data directory is 20 ms or more.",
		Why:       "slow disks delay failovers and configuration changes, because each one waits for a disk write on a majority of the nodes",
		Advice:    "move the data directory (dir) to a dedicated or faster disk",
	},
	"fsync_too_slow": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The median fsync time in a node's data directory is 250 ms or more.",
		Why:       "slow fsync can trigger unnecessary Raft leader elections. It also makes each election and each failover take seconds",
		Advice:    "move the data directory (dir) of node {node} to a dedicated or faster disk",
		Commands:  run("df -h {value}"),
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
		Severity:  Problem,
		Effect:    effectLostWrites,
		Condition: "Writes were lost in a failover, and a node saved them to a file (see the `keep-lost-writes` option). The file has not been replayed or marked as done yet.",
		Why:       "these writes were acknowledged to clients, but are missing from the master",
		Advice: "on the host of node {node}, review the writes, then replay them. If a key has changed since the failover, replaying overwrites its newer value. " +
			"To clear this finding without replaying, run sentinelctl lost-writes done",
		Commands: run("sentinelctl lost-writes show {value}", "sentinelctl lost-writes replay {value}"),
	},

	// These findings are about a master.
	"quorum_unreachable": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "The quorum of a master is higher than the number of voters.",
		Why:       "the master can never be marked objectively down (ODOWN), so it is never failed over",
		Advice:    "add voters, or lower the quorum to a majority of the voters",
		Commands:  run("sentinelctl set {master} quorum={value}"),
	},
	"quorum_unheard": {
		Severity: Problem,
		Effect:   effectNoFailover,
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
		Severity: Problem,
		Effect:   effectLostWrites,
		Condition: "The actual roles or data of a group's instances conflict with what the cluster has recorded. " +
			"For example, two instances accept writes as masters (split-brain). " +
			"The cluster puts the group into the `held` state, and stops reconfiguring the instances until an operator chooses the master. " +
			"Automatic failover still works: if the recorded master fails, the cluster promotes a replica that has the failed master's data.",
		Why: "the cluster does not reconfigure this group until you choose the master. Until then, clients may write to several instances, and only the chosen instance keeps its writes",
		Advice: "inspect and back up the data of each instance. Then choose which instance is to be the master. " +
			"Any data that is not on that instance is lost",
		Commands: run("sentinelctl explain {master}"),
	},
	"quarantined": {
		Severity: Problem,
		Effect:   effectLostWrites,
		Condition: "An instance has significant data that the master never had. A resync would delete that data, so " +
			"the cluster has isolated the instance instead.",
		Why: "the master is missing data that this instance has. The instance gets no client traffic and is not promoted automatically",
		Advice: "choose one of these commands: copy the missing keys to the master, make this instance the master, or discard its data. " +
			"Each command shows which data it would destroy, and asks for confirmation",
		Commands: run("sentinelctl lost-writes copy {master} {instance}",
			"sentinelctl failover {master} --force --to {instance}",
			"sentinelctl quarantine discard {master} {instance}"),
	},
	"paused": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "Automatic failover of a master is paused, for example by `sentinelctl pause`.",
		Why:       "if the master fails, it is not failed over",
		Advice:    "resume automatic failover when your maintenance work is done",
		Commands:  run("sentinelctl resume {master}"),
	},
	"master_down": {
		Severity:  Problem,
		Effect:    effectNoWrites,
		Condition: "A master is considered down by at least one node (SDOWN), or by a quorum of nodes (ODOWN). If the failover is blocked, the finding gives the reason.",
		Why:       "the group accepts no writes until the master recovers or is failed over",
		Advice:    "check what is blocking the failover",
		Commands:  run("sentinelctl explain {master}"),
	},
	"master_unseen": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "No node has ever reached a Redis server at the address of a master.",
		Why:       "clients are sent to an address where no node has found a Redis server",
		Advice:    "start Redis at that address, or check the address, the port and the firewall",
		Commands:  run("{redis-cli} PING"),
	},
	"failover_open": {
		Severity: Warning, Effect: effectNone,
		Condition: "A failover or switchover is in progress, and is within its expected duration.",
		Why:       "until the failover or switchover finishes, some replicas do not replicate from the new master",
		Advice:    "wait for the failover or switchover to finish",
	},
	"failover_stuck": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "A failover has not switched to the new master within 10 seconds, or a switchover has not done so " +
			"within 10 seconds plus its `--max-wait`. The finding also appears if the replicas are not " +
			"reconfigured within `failover-timeout` after the switch.",
		Why: "clients cannot write until a replica is promoted. If a replica has already been promoted, " +
			"clients can write, but the replicas that have not been reconfigured do not receive those writes",
		Advice:   "check which step of the failover or switchover has not finished",
		Commands: run("sentinelctl history --steps {master}"),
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
	"address_conflict": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "A master reports a replica, but sentineld already monitors the same address as part of another master's group.",
		Why:       "an instance that belongs to two groups would receive conflicting commands",
		Advice: "decide which group the instance belongs to by checking which master it replicates from. Then remove the instance from the wrong group. " +
			"To do so, use sentinelctl forget, or run REPLICAOF on the instance. REPLICAOF replaces the instance's data",
		Commands: run("{redis-cli} ROLE"),
	},
	"sentinels_active": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "Redis Sentinel is monitoring a master or replica that sentineld also manages. This finding does not appear while the group is paused or held.",
		Why:       "two systems manage the same master. They undo each other's failovers, and writes are lost",
		Advice:    "stop Redis Sentinel on the hosts that the finding names. Check first whether these Sentinels monitor other masters, because those masters will lose Sentinel monitoring too",
		Commands:  run("systemctl disable --now redis-sentinel"),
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
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "A master has replicas, but none is eligible for promotion. " +
			"For example, they are down, have `replica-priority 0`, or have a different replication history.",
		Why:      "there is no eligible replica to fail over to",
		Advice:   "make sure that at least one replica is running, replicates from the master, and has a replica-priority above 0",
		Commands: run("sentinelctl explain {master}"),
	},
	"failover_blocked": {
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "A master is up, but something currently prevents a failover, such as a cooldown after recent failovers. " +
			"This code is used only if no more specific finding code applies. " +
			"The finding names the reason.",
		Why:      "if the master failed now, it would not be failed over",
		Advice:   "check what is blocking a failover",
		Commands: run("sentinelctl explain {master}"),
	},
	"replica_syncing": {
		Severity: Warning, Effect: effectNoFailover,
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
		Severity: Problem,
		Effect:   effectNoFailover,
		Condition: "No replica is keeping up with the master. " +
			"On each replica, either the replication link has been down for more than 10 seconds, or the replication lag is too high. " +
			"The lag limit is 10 seconds or `max-failover-loss-milliseconds`, whichever is lower.",
		Why:      "new writes are not replicated, so a failover would lose them",
		Advice:   "check the replica's log. The replica must be able to reach its master's address, and to authenticate with its masterauth and masteruser",
		Commands: run("sentinelctl replicas {master}"),
	},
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
	"replica_link_down": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A replica's replication link has been down for more than 10 seconds, or its replication lag is too high. " +
			"The lag limit is 10 seconds or `max-failover-loss-milliseconds`, whichever is lower. Another replica can still take over.",
		Why:    "the replica is missing recent writes, so a failover would have to promote a different replica",
		Advice: "check the replica's log. The replica must be able to reach its master's address, and to authenticate with its masterauth and masteruser",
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
		Advice:    "if the replica's host has enough memory, set maxmemory to the master's value" + persistAdvice,
		Commands:  run("{redis-cli} CONFIG SET maxmemory {value}", configRewriteCommand),
	},
	"master_full": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "A master has reached `maxmemory` and does not evict keys.",
		Why:       "the master rejects every write that needs memory (OOM)",
		Advice: "if the hosts have enough memory, raise maxmemory on the master and its replicas. " +
			"Otherwise, delete keys that you do not need" + persistAdvice,
		Commands: run("{redis-cli} CONFIG SET maxmemory {value}", configRewriteCommand),
	},
	"writes_blocked": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "Writes to the master have been paused for a second or more, by `CLIENT PAUSE WRITE` or by a " +
			"`FAILOVER` command that is waiting for a replica. sentineld's own pauses are not reported.",
		Why: "every write waits until the pause ends. The master still responds to PING, so it is not failed over",
		Advice: "end the pause, unless a backup, a migration or a failover drill is running. " +
			"Such a task relies on the pause, and may lose the writes that follow",
		Commands: run("{redis-cli} CLIENT UNPAUSE"),
	},
	"max_clients": {
		Severity:  Problem,
		Effect:    effectNoConnections,
		Condition: "The master has reached `maxclients`, and rejects new connections.",
		Why:       "existing connections keep working, but new and restarted clients get errors, and replicas cannot reconnect",
		Advice:    freeConnectionsAdvice,
		Commands:  run(listConnectionsCommand),
	},
	"replica_max_clients": {
		Severity: Warning, Effect: effectSomeClients,
		Condition: "A replica has reached `maxclients`, and rejects new connections.",
		Why:       "new clients cannot read from the replica. If it is promoted, they cannot write either",
		Advice:    freeConnectionsAdvice,
		Commands:  run(listConnectionsCommand),
	},
	"master_loading": {
		Severity:  Problem,
		Effect:    effectNoWrites,
		Condition: "The master is loading its data from disk. The finding shows Redis's estimate of the progress and of the remaining time.",
		Why:       "the master rejects reads and writes (LOADING) until it has loaded all its data",
		Advice:    "wait until loading has finished. Do not restart Redis, because loading would start again from the beginning",
		Commands:  run("{redis-cli} INFO persistence"),
	},
	"readonly_errors": {
		Severity: Warning,
		Effect:   effectSomeClients,
		Condition: "A replica keeps rejecting writes with `READONLY`. These errors are not reported in the first minute " +
			"after a failover or a switchover.",
		Why: "an application treats this replica as the master, so its writes fail",
		Advice: "make the application look up the master through sentineld, or connect through a proxy. " +
			"If it already does, restart it so that it reconnects",
		Commands: run("sentinelctl get-master-addr {master}"),
	},
	"recent_failover": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "The master was failed over automatically within the last hour. The finding shows the time, the cause " +
			"and the lost writes of each failover. Drills are not reported.",
		Why:      "the fault may happen again, and the failover may have lost acknowledged writes",
		Advice:   "check the Redis log of the former master. The warning disappears an hour after the failover",
		Commands: run("sentinelctl history {master}"),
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
			"reaches maxmemory" + persistAdvice,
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
		Advice:    "set the replica's maxmemory-policy to the master's value" + persistAdvice,
		Commands:  run("{redis-cli} CONFIG SET maxmemory-policy noeviction", configRewriteCommand),
	},
	"eviction_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The master uses an eviction policy other than `noeviction`, and a replica has a different `maxmemory-policy`.",
		Why:       "if the replica is promoted and reaches maxmemory, it may evict keys that the current master would keep, or reject writes",
		Advice:    "set the same maxmemory-policy on all instances of {master}",
	},
	"persistence_missing": {
		Severity:  Problem,
		Effect:    effectAfterFailover,
		Condition: "The master has persistence enabled, and a replica has neither `appendonly` nor `save` enabled.",
		Why:       "if the replica is promoted and later restarts, it comes back empty. The other instances then resync from it, and lose their data too",
		Advice:    "enable the same persistence as on the master" + persistAdvice,
		Commands:  run("{redis-cli} CONFIG SET {value}", configRewriteCommand),
	},
	"persistence_differs": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A replica has persistence enabled, but does not use the same methods (`appendonly`, `save`) as the master.",
		Why:       "if promoted, the replica may lose more data in a crash than the current master would, or it may cause more disk I/O",
		Advice:    "use the same appendonly and save settings on all instances of {master}",
	},
	"restart_unsafe": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "A master has replicas but no persistence, and is configured to start a full resync as soon as a replica requests one. " +
			"Redis starts the resync without delay if `repl-diskless-sync` is `no`, if `repl-diskless-sync-delay` is 0, or if the number of waiting replicas reaches " +
			"`repl-diskless-sync-max-replicas`. Pods of the Helm chart are exempt, because they restart as replicas.",
		Why: "if the master restarts, it comes back empty. Its replicas may then resync from it and lose their data before sentineld can promote one of them",
		Advice: "enable persistence on the master (appendonly or save). Alternatively, delay full resyncs so that " +
			"sentineld has time to fail over: set repl-diskless-sync yes, repl-diskless-sync-delay 5 and " +
			"repl-diskless-sync-max-replicas 0",
	},
	"version_older": {
		Severity: Problem, Effect: effectAfterFailover,
		Condition: "A replica runs an older major or minor version of Redis than the master.",
		Why: "the replica may be unable to load data from its master, which runs a newer Redis version. If the " +
			"replica is promoted, instances with a newer version may be unable to replicate from it",
		Advice:   "upgrade the replicas before the master, then perform a switchover",
		Commands: run("{redis-cli} INFO server"),
	},
	"version_mixed": {
		Severity: Warning, Effect: effectNone,
		Condition: "A replica runs a newer version of Redis than the master. The finding also appears if the two " +
			"versions differ only in the patch number, such as 7.2.4 and 7.2.5.",
		Why:    "Redis versions differ in their features, so clients may see different behavior after a failover",
		Advice: "finish upgrading the instances of {master}",
	},
	"replica_writable": {
		Severity: Warning, Effect: effectNone,
		Condition: "A replica has `replica-read-only no`. No writes to it have been detected.",
		Why:       "writes to the replica never reach the master, and are lost at the next full resync",
		Advice: "if any keys exist only on the replica, copy them to the master. Then make the replica read-only" +
			persistAdvice,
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
			"Finally, reconfigure the clients to write to the master" + persistAdvice,
		Commands: run("sentinelctl lost-writes copy {master} {instance}",
			"{redis-cli} CONFIG SET replica-read-only yes", configRewriteCommand,
			"sentinelctl lost-writes copy {master} {instance}"),
	},
	"min_replicas_unmet": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "The master has fewer replicas in sync than its `min-replicas-to-write` requires. " +
			"The finding also appears if `min-replicas-to-write` on the master or on a replica is higher than the total number of replicas in the group.",
		Why: "whenever this instance is the master, it rejects writes (NOREPLICAS) because it has too few replicas",
		Advice: "restore the replicas. Alternatively, set min-replicas-to-write to 0 until the replicas have " +
			"recovered. The master then accepts writes without replicas, and a failover may lose those " +
			"writes. To keep the value 0 after a restart, also set it in redis.conf. If chart values or " +
			"configuration management generate that file, set it there",
		Commands: run("{redis-cli} CONFIG SET min-replicas-to-write 0"),
	},
	"min_replicas_at_risk": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "The master has `min-replicas-to-write` enabled, and some of its replicas are not in sync.",
		Why:       "if the number of replicas in sync falls below min-replicas-to-write, the master rejects writes (NOREPLICAS)",
		Advice:    "start or reconnect the replicas that are not in sync",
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
	"master_silent": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "A master has sent no valid reply for more than 5 seconds, but is not considered down yet. " +
			"The finding also appears if a master did not respond to a health check.",
		Why: "clients probably cannot reach the master either. However, the master may be healthy if only the " +
			"queried node has a network problem",
		Advice: "check that Redis is running at that address. Then check which sentineld nodes can reach the " +
			"master",
		Commands: run("{redis-cli} PING", "sentinelctl explain {master}"),
	},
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
	"login_rejected": {
		Severity:  Problem,
		Effect:    effectRejected,
		Condition: "An instance rejects sentineld's credentials. The finding also appears if the instance requires a password, but no password is configured in sentineld for the group.",
		Why:       "the nodes can tell that the instance is running, but cannot promote or reconfigure it",
		Advice:    "correct the ACL user on the instance, or update auth-pass with the command below, which reads the password from standard input",
		Commands:  run("sentinelctl set {master} auth-pass=-"),
	},
	"tls_refused": {
		Severity:  Problem,
		Effect:    effectNoFailover,
		Condition: "An instance accepts connections, but the TLS handshake with it fails.",
		Why:       "the nodes can tell that the instance is running, but cannot promote or reconfigure it",
		Advice:    "give the instance a certificate signed by the CA in tls-ca-cert-file. If the instance does not use TLS, run sentinelctl set {master} tls=no",
		Commands:  run("{redis-cli} PING"),
	},
	"copied_address": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A replica announces another instance's address as its own, for example because its configuration file was copied from that instance.",
		Why:       "the replica is not monitored, and is never promoted",
		Advice:    "correct replica-announce-ip and replica-announce-port on the replica",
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
		Advice:    "grant the permission to sentineld's user on the instance, and persist it with ACL SAVE or CONFIG REWRITE. Then run the checks again",
		Commands:  run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"fence_denied": {
		Severity:  Problem,
		Effect:    effectNone,
		Condition: "The `fence` option is enabled, and the ACL user of sentineld is not permitted to run a command that the option needs.",
		Why: "the fence option does not work on this instance. If the option has already raised " +
			"min-replicas-to-write on the master, sentineld cannot lower it again. The master then rejects " +
			"writes whenever it has fewer replicas than that setting requires",
		Advice:   "grant the permission to sentineld's user on the instance, and persist it with ACL SAVE or CONFIG REWRITE. Then run the checks again",
		Commands: run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"switchover_limited": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "A command that only switchovers use, such as `CLIENT PAUSE`, is denied, renamed or disabled on an instance.",
		Why:       "during the next switchover, writes will fail briefly instead of being paused, and all clients will be disconnected at the same time. Failovers are not affected",
		Advice:    "grant the permission to sentineld's user on the instance, and persist it with ACL SAVE or CONFIG REWRITE. Then run the checks again",
		Commands:  run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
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
		Condition: "An instance cannot save its data to disk, and replies with `MISCONF`.",
		Why:       "the instance rejects all writes, and loses its unsaved data if it restarts",
		Advice:    "check the instance's log, its disk, and the permissions of its data directory",
		Commands:  run("{redis-cli} INFO persistence"),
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
		Why:       "sentineld cannot check whether the instance's settings would cause problems after a promotion",
		Advice:    "grant the permission to sentineld's user on the instance, and persist it with ACL SAVE or CONFIG REWRITE. Then run the checks again",
		Commands:  run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"certificate_expired": {
		Severity: Problem, Effect: effectSomeClients,
		Condition: "The TLS certificate of a Redis instance has expired.",
		Why:       "clients that verify certificates, including sentineld, cannot connect",
		Advice:    "renew the certificate of the Redis instance, then run the checks again",
		Commands:  run("sentinelctl doctor {master}"),
	},
	"certificate_expires": {
		Severity: Warning, Effect: effectNone,
		Condition: "The TLS certificate of a Redis instance expires in less than 30 days.",
		Why:       "after the certificate expires, clients that verify it, including sentineld, cannot connect",
		Advice:    "renew the certificate of the Redis instance",
	},
}
