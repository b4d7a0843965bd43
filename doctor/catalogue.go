package doctor

// Entry is what every finding of a code has in common.
//
// Advice and commands may name {master}, {node} and {instance}, which are quoted for a shell; {redis-cli}, which reaches that instance; and
// {value}, which the check gives. What loses nothing comes first, and the advice says what may be lost.
type Entry struct {
	Severity            Severity
	Effect, Why, Advice string
	Commands            []string
}

// What clients feel of a finding.
const (
	noWrites      = "clients cannot write"
	lostWrites    = "clients lose what they have written"
	someClients   = "clients that use it fail, or get old answers"
	noFailover    = "clients feel nothing until a master dies"
	noSuccessor   = "clients wait for a new master"
	afterFailover = "clients feel nothing until it becomes the master"
	nothing       = "clients feel nothing"
)

// effects lists the constants above.
var effects = []string{noWrites, lostWrites, someClients, noFailover, noSuccessor, afterFailover, nothing}

func run(commands ...string) []string { return commands }

// causes lists, by code, the findings about the same subject or about the cluster that say the same better. One cause is reported once.
var causes = map[string][]string{
	"node_silent":          {"node_certificate_expired"},
	"node_unheard":         {"node_silent", "node_certificate_expired", "disk_full"},
	"node_lagging":         {"node_silent", "disk_full"},
	"node_no_leader":       {"no_leader", "no_majority"},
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
	"master_unseen":        {"master_silent"},
	"login_rejected":       {"tls_refused", "certificate_expired"},
	"tls_refused":          {"certificate_expired"},
}

// Catalogue has every kind of finding, by its code. A code that was released keeps its meaning.
var Catalogue = map[string]Entry{
	// The cluster.
	"no_leader": {
		Problem, noFailover, "without a leader no failover happens and nothing can be changed",
		"bring back nodes until more than half of the voters are up and reach each other; the findings about nodes say which do not", run("sentinelctl --local nodes"),
	},
	"no_majority": {
		Problem, noFailover, "nothing can be committed: no failover happens and nothing can be changed",
		"start the nodes that do not run, and make room where a disk is full; the cluster then goes on with all of its state", run("sentinelctl --local nodes"),
	},
	"not_examined": {Warning, nothing, "their settings and rights may have faults that are not in this list yet", "wait, or have them examined now", run("sentinelctl doctor")},
	"voters_one": {
		Warning, nothing, "when this node is down nothing watches the masters, and its disk has the only copy of the state",
		"run three nodes, on hosts that fail separately", nil,
	},
	"voters_even": {Warning, nothing, "an even number of voters bears no more losses than one voter less, and needs one more to agree", "add a voter or take one away", nil},
	"member_missing": {
		Warning, nothing, "a node that is meant to be there is not: fewer may fail than is thought",
		"look at the log of the node that is missing; if it is not meant to be there, take it out of cluster-peers", nil,
	},
	"versions_differ":      {Warning, nothing, "what the newer version adds waits until every node knows it", "finish the upgrade, one node at a time", nil},
	"level_too_low":        {Problem, nothing, "it cannot apply what the others write, and will stop", "start node {node} with the version of the others", run("sentinelctl nodes")},
	"cluster_name_differs": {Problem, nothing, "nodes of another name are refused when they connect anew", "give every node the same cluster-name", run("sentinelctl nodes")},
	"raft_timing_differs": {
		Problem, nothing, "nodes with the shorter timing call elections against a leader that is well",
		"give every node the same raft-timing, and restart them one at a time", run("sentinelctl nodes"),
	},
	"bootstrap_expect_differs": {
		Warning, nothing, "nodes that differ in it refuse to form a cluster together",
		"give every node the same bootstrap-expect; it holds after a restart", nil,
	},
	"cluster_peers_differ": {
		Warning, nothing, "a node that comes back with an empty dir, or whose peers have moved, may not find the others",
		"write the same cluster-peers on every node; it holds after a restart", nil,
	},
	"node_certificate_ends": {
		Warning, nothing, "from then on neither clients nor other nodes can connect by TLS",
		"renew it where sentinelctl tls init was run, and copy the files as that says; a node that runs reads them by itself", run("sentinelctl tls init --renew"),
	},

	// A node.
	"node_silent": {
		Problem, nothing, "it counts among the voters and is missing wherever they must agree",
		"on the host of node {node}: start sentineld; if it runs, open its gRPC port. It keeps its place in the cluster for as long as it is away", run("systemctl start sentineld"),
	},
	"node_unheard": {
		Problem, nothing, "it counts among the voters and is missing wherever they must agree",
		"look at the network between the leader and the Raft port of node {node}", run("sentinelctl nodes"),
	},
	"node_lagging": {
		Problem, nothing, "it counts for no majority until its log has caught up",
		"if it stays so, look at the disk and the log of node {node}, on its host", run("journalctl -u sentineld -n 50"),
	},
	"node_joining": {Warning, nothing, "it counts for no quorum yet", "wait until it has caught up", nil},
	"node_awaited": {Warning, nothing, "fewer nodes may fail than is thought", "wait; if it stays so, look at the log of node {node}", nil},
	"foreign_node": {
		Problem, nothing, "two clusters may decide about the same masters",
		"take it out of cluster-peers; if it is meant to be a member, stop it and empty its dir, which loses the state of the other cluster there", run("sentinelctl nodes"),
	},
	"leader_unanswered": {
		Problem, nothing, "whether failovers would succeed, and what the leader has found at the instances, is missing from this list",
		"ask again; if it stays so, look at the gRPC port of node {node}", run("sentinelctl nodes"),
	},
	"node_not_examined": {Warning, nothing, "its version does not know how to look at itself", "upgrade node {node}, then ask again", nil},
	"node_unregistered": {
		Problem, nothing, "nobody knows where it serves, so it cannot be asked and counts among the voters all the same",
		"look at its log, on its host", run("journalctl -u sentineld -n 50"),
	},
	"node_no_cluster": {
		Problem, someClients, "it takes no part in anything",
		"its log says what it waits for; look at cluster-peers and bootstrap-expect", run("journalctl -u sentineld -n 50"),
	},
	"node_removed": {
		Problem, someClients, "it watches nothing and refuses look-ups",
		"on the host of node {node}: stop it; with an empty dir it would join as a new member", run("systemctl stop sentineld"),
	},
	"node_no_leader": {
		Problem, someClients, "what it answers may be old, and its verdicts are not heard",
		"look at its links to the other nodes' Raft ports", run("sentinelctl nodes"),
	},
	"node_other_leader": {
		Warning, nothing, "leadership is changing, or the node is cut off from the others",
		"ask again; if it stays so, look at its links to the other nodes' Raft ports", nil,
	},
	"node_drained": {
		Warning, nothing, "it is no candidate for leadership until it is undrained",
		"undrain it once the work on it is done", run("sentinelctl node undrain {node}"),
	},
	"node_loading": {Warning, someClients, "it answers no look-ups before it has caught up", "wait; if it stays so, look at its link to the leader's Raft port", nil},
	"verdicts_withheld": {
		Problem, nothing, "a node that doubts itself has no vote on any master",
		"look at the network of node {node}; the setting failover-brake says from when on a node doubts itself", run("sentinelctl masters"),
	},
	"node_not_probing": {
		Problem, nothing, "if one of them died it would not notice, and has no vote on it",
		"wait; if it stays so, look at the network between node {node} and the masters", run("sentinelctl masters"),
	},
	"config_fault": {
		Problem, nothing, "the node runs on with what it read before, and would not start again",
		"on the host of node {node}: repair the file, and check it", run("sentineld --check-config {value}"),
	},
	"config_warning": {Warning, nothing, "what is meant may not be what holds", "change the line, or leave it if it is meant so", nil},
	"proxy_closed": {
		Problem, someClients, "its clients reach nothing there, or another program",
		"on the host of node {node}: look who has the port, and free it, or give the proxy another one; the node tries again by itself", run("ss -ltnp"),
	},
	"proxy_unknown": {
		Problem, someClients, "its clients wait in vain",
		"put the master under watch, or remove the proxy from the cluster or from the node's file", run("sentinelctl proxy list"),
	},
	"reload_pending": {Warning, nothing, "the file says something else than what holds", "reload the node (SIGHUP), or change the file back", nil},
	"restart_pending": {
		Warning, nothing, "the file says something else than what holds, and a restart would bring it unasked",
		"restart node {node} when it suits, or change the file back", nil,
	},
	"clock_differs": {Warning, nothing, "times in events and histories do not fit together, and pauses end early or late", "look at the host's time synchronization", nil},
	"clock_wrong": {
		Problem, nothing, "pauses, cooldowns and maintenance end at the wrong time whenever this node leads",
		"on the host of node {node}: look at the time synchronization", run("timedatectl"),
	},
	"port_unreachable": {
		Problem, someClients, "the nodes, or clients beside this one, cannot use it",
		"open the port in the firewall, and look whether announce-ip is an address that this node reaches", run("sentinelctl nodes"),
	},
	"name_unresolved": {
		Problem, nothing, "what has this name cannot be reached after the next change of its address, or at all",
		"repair the name's record, or the resolver on the host of node {node}", run("getent hosts {value}"),
	},
	"misses_instance": {
		Problem, nothing, "this node sees as down what is up: its vote is wrong, and with others like it a healthy master is failed over",
		"try it from the host of node {node}; look at the network, and at bind and protected-mode of that Redis", run("{redis-cli} PING"),
	},
	"dir_memory":  {Warning, nothing, "a reboot empties it, and the node comes back as a blank one", "move dir to a disk", nil},
	"dir_none":    {Warning, nothing, "the node keeps its state in memory alone, and a restart loses it", "start it with a dir, without --dev", nil},
	"dir_unknown": {Warning, nothing, "whether there is room for the log is not known", "look at the file system of dir on node {node}", nil},
	"disk_low":    {Warning, nothing, "without room for its log a node stops", "make room, or move dir to a larger file system", nil},
	"disk_full": {
		Problem, nothing, "without room for its log a node stops",
		"on the host of node {node}: make room at once, and delete nothing in its dir; or move dir to a larger file system", run("df -h {value}"),
	},
	"inodes_low": {Warning, nothing, "a snapshot needs new files", "delete files on the file system of dir", nil},
	"inodes_out": {
		Problem, nothing, "a snapshot needs new files",
		"on the host of node {node}: delete files on that file system at once, and none in its dir", run("df -i {value}"),
	},
	"fsync_slow": {Warning, nothing, "every change and every failover waits for the disks of a majority", "give dir a disk of its own, or a faster one", nil},
	"fsync_too_slow": {
		Problem, nothing, "elections and failovers take seconds, and a leader may fall for it",
		"give the dir of node {node} a disk of its own, or a faster one", run("df -h {value}"),
	},
	"node_certificate_expired": {
		Problem, someClients, "neither clients nor other nodes can connect to it by TLS",
		"renew it where sentinelctl tls init was run, and copy the files as that says; a node that runs reads them by itself", run("sentinelctl tls init --renew"),
	},
	"lost_writes": {
		Problem, lostWrites, "clients were told that these writes succeeded, and the master lacks them",
		"on the host of node {node}: look at them, then play them, which overwrites what was written to those keys since; sentinelctl lost-writes done ends this without playing",
		run("sentinelctl lost-writes show {value}", "sentinelctl lost-writes play {value}"),
	},

	// A master.
	"quorum_unreachable": {
		Problem, noFailover, "its master never becomes objectively down, so it is never failed over",
		"add voters, or lower the quorum to a majority of them", run("sentinelctl set {master} quorum={value}"),
	},
	"quorum_unheard": {
		Problem, noFailover, "while those nodes are away its master never becomes objectively down",
		"lower the quorum to a majority of the voters", run("sentinelctl set {master} quorum={value}"),
	},
	"quorum_all": {
		Warning, nothing, "one node that is down is enough to keep this master from ever being failed over",
		"run three voters at least, and set the quorum to a bare majority of them", run("sentinelctl set {master} quorum={value}"),
	},
	"held": {
		Problem, lostWrites, "nothing is done about it automatically",
		"look at what each instance has, and save that. Then choose the master, and the others lose what only they have",
		run("sentinelctl explain {master}"),
	},
	"quarantined": {
		Problem, lostWrites, "the master is missing data that this instance has. The instance gets no client traffic and is not promoted automatically",
		"choose one of these commands: copy the missing keys to the master, make this instance the master, or discard its data. Each command shows what it destroys, and asks first",
		run("sentinelctl lost-writes copy {master} {instance}", "sentinelctl failover {master} --force --to {instance}", "sentinelctl quarantine discard {master} {instance}"),
	},
	"paused":      {Problem, noFailover, "its master is not replaced if it dies", "resume it, if nobody works on it any more", run("sentinelctl resume {master}")},
	"master_down": {Problem, noWrites, "clients cannot write", "look at what stands in the way of a failover", run("sentinelctl explain {master}")},
	"master_unseen": {
		Problem, noWrites, "clients are sent to an address where no node has found a Redis",
		"start Redis there, or look at the address, the port and the firewall", run("{redis-cli} PING"),
	},
	"failover_open":  {Warning, nothing, "until it has ended, not all replicas follow the master", "wait", nil},
	"failover_stuck": {Problem, noWrites, "there is no new master, or not all replicas follow it", "look at which step it stands", run("sentinelctl history --steps {master}")},
	"failovers_repeat": {
		Problem, lostWrites, "each one stops the writes and may lose some, and the next master has the same trouble",
		"look at what the nodes saw of each master, and at the log of Redis", run("sentinelctl history --steps {master}"),
	},
	"address_conflict": {
		Problem, afterFailover, "one Redis that belongs to two masters would be given orders for both",
		"look whom it follows, and take it out of the other group: by REPLICAOF there, which replaces its data, or by sentinelctl forget", run("{redis-cli} ROLE"),
	},
	"sentinels_active": {
		Problem, noFailover, "there are two that decide: they undo each other's failovers, and writes are lost",
		"stop them, on their hosts; that ends their watch of all other masters, too", run("systemctl disable --now redis-sentinel"),
	},
	"replica_foreign": {
		Problem, nothing, "it may be another Redis, so it gets no orders and is never promoted",
		"look what it is. If it is meant: REPLICAOF on it, which replaces its data; if another one is: set replica-announce-ip and replica-announce-port there",
		run("{redis-cli} INFO replication"),
	},
	"replica_taken": {
		Problem, nothing, "another cluster makes it follow its own master; to fight for it would have it copy all data again and again",
		"take it out of the other cluster, then bring it back, which replaces its data", run("sentinelctl maintenance end {instance}"),
	},
	"no_replica": {Warning, noFailover, "there is nothing to fail over to", "add a replica: REPLICAOF on it is enough, it is found by itself", nil},
	"no_promotable": {
		Problem, noFailover, "there is nothing to fail over to",
		"have one replica up that follows the master and has a replica-priority above 0", run("sentinelctl explain {master}"),
	},
	"failover_blocked": {Problem, noFailover, "its master would not be replaced if it died now", "look at what would happen", run("sentinelctl explain {master}")},
	"replica_syncing": {
		Warning, noFailover, "there is nothing to fail over to until a replica has all data",
		"wait; INFO replication on the replica shows how much is left", nil,
	},
	"copies_repeat": {
		Problem, noFailover, "the replica never gets the data, and each copy costs the master a fork and memory",
		"the master's log says what ends each copy", run("{redis-cli} INFO replication"),
	},
	"replication_down": {
		Problem, noFailover, "no replica has what is written now: a failover would lose it",
		"look at the log of the replica; it must reach the address that it follows, and log in there by its masterauth and masteruser", run("sentinelctl replicas {master}"),
	},
	"module_missing": {
		Problem, afterFailover, "the replica drops the writes of those modules, so that data is lost if it is promoted",
		"add the master's loadmodule lines to the replica's configuration. Then, while the master is up, restart the replica without its RDB and AOF files: " +
			"only a full resync restores the dropped writes", run("sentinelctl compare {master}"),
	},
	"replica_link_down": {
		Warning, nothing, "it lacks what is written now, so that another replica would have to take over",
		"look at the log of the replica; it must reach the address that it follows, and log in there by its masterauth and masteruser", nil,
	},
	"masterauth_wrong": {
		Problem, noFailover, "the master does not let it in, so that it gets no data",
		"set masterauth on it to the master's password, and in its file; then look at its link", run("sentinelctl replicas {master}"),
	},
	"maxmemory_smaller": {
		Problem, afterFailover, "promoted, it refuses writes or throws keys away that the master has room for",
		"give it the maxmemory of the master, if its host has the memory, and write that into its file", run("{redis-cli} CONFIG SET maxmemory {value}"),
	},
	"master_full": {
		Problem, noWrites, "it refuses every write that needs memory (OOM)",
		"raise maxmemory, here and on its replicas, if their hosts have the memory; or delete keys that are not needed", run("{redis-cli} CONFIG SET maxmemory {value}"),
	},
	"master_smaller": {
		Problem, lostWrites, "it throws keys away, or refuses writes, that the former master had room for",
		"give it the settings of the former master, if its host has the memory, and write them into its file; with noeviction it refuses writes while it is full", nil,
	},
	"maxmemory_differs": {Warning, nothing, "after a failover the present master is the smaller one", "give all instances of {master} the same maxmemory", nil},
	"eviction_worse": {
		Problem, afterFailover, "promoted, it throws keys away where the master refuses writes",
		"give it the maxmemory-policy of the master, and write that into its file", run("{redis-cli} CONFIG SET maxmemory-policy noeviction"),
	},
	"eviction_differs": {Warning, nothing, "promoted, it keeps other keys than the master does", "give all instances of {master} the same maxmemory-policy", nil},
	"persistence_missing": {
		Problem, afterFailover, "promoted, it loses everything by a restart, and its replicas with it",
		"have it save as the master does, and write that into its file", run("{redis-cli} CONFIG SET {value}"),
	},
	"persistence_differs": {
		Warning, nothing, "promoted, it may lose more by a crash than the master does, or write more to its disk",
		"give all instances of {master} the same appendonly and save", nil,
	},
	"restart_unsafe": {
		Warning, nothing, "restarted, it comes back empty, and its replicas may have copied that before one of them can take its place",
		"switch appendonly or save on; or set repl-diskless-sync yes, repl-diskless-sync-delay 5 and repl-diskless-sync-max-replicas 0", nil,
	},
	"version_older": {
		Problem, afterFailover, "promoted, it may not understand what the newer ones send, nor they be able to follow it",
		"upgrade replicas before the master, then switch over", run("{redis-cli} INFO server"),
	},
	"version_mixed": {Warning, nothing, "instances of different versions differ in what they can do", "finish the upgrade of {master}", nil},
	"replica_writable": {
		Warning, nothing, "what is written to it is lost at its next synchronization, and differs from the master until then",
		"copy the keys that only it has to the master, if there are any; then make it read-only, in its file too",
		run("sentinelctl lost-writes copy {master} {instance}", "{redis-cli} CONFIG SET replica-read-only yes"),
	},
	"replica_written": {
		Problem, lostWrites, "the master lacks these writes, and the next full copy deletes them",
		"copy the keys that only it has to the master, which overwrites nothing; then make it read-only, in its file too, and copy what came in between; send those clients to the master",
		run("sentinelctl lost-writes copy {master} {instance}", "{redis-cli} CONFIG SET replica-read-only yes", "sentinelctl lost-writes copy {master} {instance}"),
	},
	"min_replicas_unmet": {
		Problem, noWrites, "it refuses writes for want of replicas, or would as the master",
		"bring replicas back; or have it take writes without them, which a failover may then lose", run("{redis-cli} CONFIG SET min-replicas-to-write 0"),
	},
	"min_replicas_at_risk": {Warning, nothing, "it may refuse writes for want of replicas", "bring the replicas back", nil},
	"min_replicas_after_failover": {
		Warning, nothing, "after a failover, without the old master, too few replicas are left: the new one refuses writes",
		"lower min-replicas-to-write by one, or add a replica", nil,
	},
	"masterauth_missing": {
		Problem, afterFailover, "it cannot follow a master that wants a password: it does not come back after a failover",
		"set masterauth on it to the password of the others, and in its file; then have it examined again", run("sentinelctl doctor {master}"),
	},
	"master_silent": {
		Problem, noWrites, "clients may be as unable to reach it, or the asked node sees less than they do",
		"look whether Redis runs there, and what the nodes see", run("{redis-cli} PING", "sentinelctl explain {master}"),
	},
	"instance_silent": {
		Problem, nothing, "it can neither be watched nor promoted",
		"start Redis there, or mend the way to it; only one that is gone for good is dropped, by sentinelctl forget {instance}", run("{redis-cli} PING"),
	},
	"instance_silent_maintained": {
		Warning, nothing, "it is in maintenance, so that nothing is done about it",
		"end the maintenance when it is back", run("sentinelctl maintenance end {instance}"),
	},
	"instance_unvisited": {Warning, nothing, "there was no time to look at it", "ask for fewer masters, or give more time by --max-wait", run("sentinelctl doctor {master}")},
	"login_rejected": {
		Problem, noFailover, "it can be seen to live and cannot be promoted or repointed",
		"repair the user on that Redis, or give the cluster the right password on standard input", run("sentinelctl set {master} auth-pass=-"),
	},
	"tls_refused": {
		Problem, noFailover, "it can be seen to live and cannot be promoted or repointed",
		"give that Redis a certificate of the authority in tls-ca-cert-file; if it speaks no TLS: sentinelctl set {master} tls=no", run("{redis-cli} PING"),
	},
	"copied_address": {Warning, nothing, "nobody watches it, and it is never promoted", "correct its replica-announce-ip and replica-announce-port", nil},
	"former_login": {
		Warning, nothing, "once the former login is taken away there, it cannot be promoted or repointed",
		"change the login on that Redis, or give the cluster the password that it accepts on standard input", run("sentinelctl set {master} auth-pass=-"),
	},
	"not_redis": {Problem, nothing, "a Sentinel holds no data and cannot be a replica", "drop it, and monitor the Redis that it watches", run("sentinelctl forget {instance}")},
	"command_denied": {
		Problem, noFailover, "a failover, a switchover or the watching fails on it",
		"allow it to the user of sentineld on that Redis, keep that by ACL SAVE or CONFIG REWRITE, and have it examined again",
		run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"fence_denied": {
		Problem, nothing, "the option fence does not work there: a master that has it refuses writes once a replica is lost, and nobody changes that",
		"allow it to the user of sentineld on that Redis, keep that by ACL SAVE or CONFIG REWRITE, and have it examined again",
		run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"switchover_limited": {
		Warning, nothing, "a failover does without; in a switchover writes fail for a moment instead of waiting, and all clients are disconnected at once",
		"allow it to the user of sentineld on that Redis, keep that by ACL SAVE or CONFIG REWRITE, and have it examined again",
		run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"command_missing": {
		Problem, noFailover, "a failover, a switchover or the watching fails on it",
		"say what it is called there by the option rename-command, or bring it back; then have it examined again", run("sentinelctl doctor {master}"),
	},
	"saving_fails": {
		Problem, noWrites, "nobody can write to it, and a restart loses what it could not save",
		"look at its log, at its disk and at the rights of its directory", run("{redis-cli} INFO persistence"),
	},
	"rights_unknown": {Warning, nothing, "whether a failover may do what it must is not known", "ask again when the instance is not loading or busy", nil},
	"settings_unknown": {
		Warning, nothing, "what would make it a bad master could not be compared",
		"allow it to the user of sentineld on that Redis, keep that by ACL SAVE or CONFIG REWRITE, and have it examined again",
		run("{redis-cli} ACL SETUSER {value}", "sentinelctl doctor {master}"),
	},
	"certificate_expired": {
		Problem, someClients, "whoever verifies certificates cannot connect, sentineld among them",
		"renew the certificate on that Redis, and have it examined again", run("sentinelctl doctor {master}"),
	},
	"certificate_expires": {Warning, nothing, "from then on whoever verifies certificates cannot connect, sentineld among them", "renew the certificate on that Redis", nil},
}
