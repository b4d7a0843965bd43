package doctor

// clusterEntries describes the findings about the cluster as a whole.
var clusterEntries = map[string]Entry{
	"no_leader": {
		Severity: Problem, Effect: effectNoFailover,
		Condition: "The queried node is a member of a cluster, but does not know which node is the Raft leader.",
		Why:       "without a leader, the cluster cannot fail over a master or accept changes",
		Advice:    restoreMajorityAdvice,
		Commands:  run("sentinelctl --local nodes"),
	},
	"no_sentinel_port": {
		Severity: Warning, Effect: effectSomeClients,
		Condition: "No node has a Sentinel port, and a master that is not paused or held has neither a proxy nor " +
			"gRPC clients. A gRPC client counts while it watches the master, and for 10 minutes after a lookup. " +
			"`sentinelctl` and the dashboard do not count.",
		Why:    "Sentinel clients cannot find the master when they start, or after a failover",
		Advice: "change port 0 to port 26379 in each node's configuration, and reload the node",

		ClientsMayFail: true,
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
		Condition: "The cluster has an even number of voters. With two voters, the cluster is not healthy, because " +
			"it loses its majority if either stops.",
		Why: "the extra voter adds no fault tolerance. " +
			"For example, three voters and four voters both tolerate one failure, but four voters need one more vote for a majority",
		Advice: "add or remove one voter",
	},
	"member_missing": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "`cluster-peers` lists more nodes than the cluster has members. The cluster is not healthy if it " +
			"has only one voter, or if it is new and the missing nodes have never joined; in those cases, " +
			"`bootstrap-expect` counts too. A cluster is new for an hour, while the node that formed it is the " +
			"leader and has not restarted.",
		Why: "an expected node has not joined, so the cluster tolerates fewer failures than you planned for",
		Advice: "check the log of the missing node. If that node is not meant to be a member, remove it from " +
			"cluster-peers",
	},
	"versions_differ": {
		Severity: Warning, Effect: effectNone,
		Condition: "The nodes run different versions of sentineld.",
		Why:       "the features of the newer version stay disabled until every node supports them",
		Advice:    "finish the upgrade, one node at a time",
	},
	"feature_level_blocked": {
		Severity: Problem, Effect: effectNoFailover, Unhealthy: true,
		Condition: "The cluster's feature level is below that of the previous release, and a member has not been " +
			"started with a version that supports that level. This happens if a node is missing after all nodes were " +
			"stopped for an upgrade.",
		Why: "below that level, the cluster accepts no changes and reconfigures no instance. It does not fail over " +
			"a master, or take a failed replica out of a fence or an in-sync set",
		Advice:   minLevelAdvice,
		Commands: run("sentinelctl nodes"),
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
		Advice: "set the same cluster-peers on every node. The nodes need no restart",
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
}
