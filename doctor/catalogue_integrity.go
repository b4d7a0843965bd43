package doctor

// These parts of the advice are the same on every platform.
const (
	checkHardwareAdvice = "check the disk and memory of node {node}. "
	// beforeReplacementAdvice and replacementAdvice surround the steps that replace a node.
	beforeReplacementAdvice = "If the node is the only voter, keep its data, and follow the disaster recovery guide. " +
		"Otherwise, check that the other voters have a leader, and that the node's cluster-peers lists them. "
	replacementAdvice = ". This deletes the node's copy of the cluster state and its saved lost writes, and the " +
		"node joins as a new member"
	setAsideAdvice = "Then delete the directory, which clears this warning. It has only the node's data from " +
		"before the repair, including passwords"
	reuseCloneAdvice = "To add it as a new member, give it its own node-id and address, empty its data directory, and " +
		"start it again. To let it replace the original instead, stop the original, check that the " +
		"clone's announce-ip is its own address, and restart the clone"
)

// integrityEntries describes the findings about the nodes' copies of the replicated state.
var integrityEntries = map[string]Entry{
	"node_diverged": {
		Severity: Problem, Effect: effectSomeClients, Unhealthy: true,
		Condition: "A node's copy of the cluster state differs from the copy that a majority of the voters has.",
		Why: "the node serves no master lookups or proxy clients, and does not lead, until it is repaired. " +
			"It still votes in Raft",
		Advice: "wait. Node {node} repairs itself when the other voters have a leader and a majority without it, " +
			"so start any node that is down",
		Commands: run("sentinelctl nodes"),
	},
	"node_damaged": {
		Severity: Problem, Effect: effectSomeClients, Unhealthy: true,
		Condition: "A node's Raft log, term, vote or snapshot is damaged. The finding names the file.",
		Why: "the node serves no master lookups or proxy clients, and cannot vote, until it is repaired. " +
			"It cannot report the status of the other nodes either",
		Advice: "do not delete the file. Node {node} repairs itself when the other voters have a leader and a " +
			"majority without it, so start any node that is down. If a majority of the voters is damaged or " +
			"permanently lost, follow the disaster recovery guide",
		Commands: run("journalctl -u sentineld -n 50"),
	},
	"node_not_repaired": {
		Severity: Problem, Effect: effectSomeClients, Unhealthy: true,
		Condition: "A diverged or damaged node does not repair itself, because it was already repaired within " +
			"the previous hour, has no data directory, or knows no other node.",
		Why: "the node serves no master lookups or proxy clients until an operator acts. Repeated damage " +
			"suggests faulty hardware",
		Advice: checkHardwareAdvice + beforeReplacementAdvice +
			"Then stop the node, empty its data directory (dir) except for lost-writes, and start it again. " +
			"This deletes the node's copy of the cluster state, and the node joins as a new member",
		Commands: run("journalctl -u sentineld -n 50"),
	},
	"node_log_damaged": {
		Severity: Problem, Effect: effectNone, Unhealthy: true,
		Condition: "A running node cannot read log entries that it has already applied. Its state is not affected.",
		Why:       "the node keeps working, but it cannot vote after a restart until it is repaired",
		Advice: checkHardwareAdvice + "Do not restart it. It repairs itself when the other voters are a majority " +
			"without it, so start any node that is down. If it was repaired within the previous hour, replace it",
		Commands: run("sentinelctl nodes"),
	},
	"node_cloned": {
		Severity: Problem, Effect: effectNone, Unhealthy: true,
		Condition: "A node was started with a copy of a running member's data directory, as in a cloned virtual " +
			"machine. The finding has the address of the clone.",
		Why: "the clone serves no master lookups or proxy clients, and does not vote. If it is restarted while the " +
			"original is down, it takes the original's place",
		Advice:   "stop sentineld at {node}. " + reuseCloneAdvice,
		Commands: run("sentinelctl nodes"),
	},
	"committed_changes_lost": {
		Severity: Problem,
		Effect:   effectNone,
		Condition: "A node had committed log entries that the leader does not have. That happens if a node is restored " +
			"to an earlier state, as from the snapshot of a virtual machine, and forms a majority with nodes that were down.",
		Why: "the changes in those entries are undone, such as added masters, options, users and passwords. If " +
			"the cluster cannot adopt the master of a lost failover, another problem reports that group",
		Advice: "compare the masters, their options and the users with the intended configuration, and repeat the " +
			"missing changes. Node {node} repairs itself. To clear this problem afterwards, delete the directory that " +
			"node_repaired names",
		Commands: run("sentinelctl masters", "sentinelctl user list"),
	},
	"node_unverified": {
		Severity: Warning,
		Effect:   effectNone,
		Condition: "No comparison has shown that a node has the majority's state, in the 3 minutes after its start or " +
			"for 15 minutes.",
		Why: "if the node's state is wrong, it gives clients wrong master addresses, and the cluster does not notice",
		Advice: "start any node that is down, and finish any upgrade, because a node is compared only with running " +
			"nodes of its own version. Otherwise, check that the leader can reach the gRPC port of node {node}",
		Commands: run("sentinelctl nodes"),
	},
	"state_disputed": {
		Severity: Problem, Effect: effectSomeClients, Unhealthy: true,
		Condition: "The nodes have different copies of the cluster state, and no copy has a majority of the voters. " +
			"The finding lists the nodes that have each copy.",
		Why: "all nodes keep serving, so clients may get different master addresses from different nodes. A leader " +
			"with a wrong state may reconfigure the wrong Redis instances",
		Advice: "if a voter is down, start it first, because it may complete a majority. Otherwise, " +
			"run sentinelctl --local masters against each node, and compare the output with the actual roles " +
			"of the Redis instances. Transfer leadership to a node with the correct state. Then replace the other " +
			"nodes one at a time, which deletes their copies of the state. After each replacement, wait until " +
			"the node is a voter and no other problem is reported",
		Commands: run("sentinelctl nodes", "sentinelctl --local masters"),
	},
	"node_repaired": {
		Severity: Warning, Effect: effectNone,
		Condition: "A diverged or damaged node has repaired itself, and the directory with its previous data " +
			"still exists.",
		Why:      "the cause may be faulty hardware or a bug, and the directory contains passwords",
		Advice:   checkHardwareAdvice + setAsideAdvice,
		Commands: run("rm -r {value}"),
	},
}
