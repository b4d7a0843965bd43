package config

import (
	"errors"
	"slices"
	"strings"
)

var errStateKey = errors.New(
	"this version does not encrypt its state; remove the line and keep dir on an encrypted disk",
)

// ignoredByReason lists the directives that redis-sentinel and valkey-sentinel accept only because
// a Redis server does, and that have no effect here. It covers Redis 8.8 and Valkey 9.1. Each key
// is the reason that the warning shows.
//
// A directive that limits which clients may connect, or what they may do, does not belong here: apply
// it, or report it with addTolerable. The entries that resemble one restrict something that sentineld
// lacks (unixsocketperm, enable-debug-command, tls-dh-params-file), cannot be stricter than its behavior
// (acl-pubsub-default), or limit resources (maxclients, timeout).
var ignoredByReason = map[string]string{
	"run sentineld in the foreground, under a service manager": `
		daemonize pidfile supervised shutdown-on-sigint shutdown-on-sigterm shutdown-timeout`,
	"logs go to stderr or to logfile": `
		syslog-enabled syslog-ident syslog-facility always-show-logo crash-log-enabled crash-memcheck-enabled acllog-max-len
		hide-user-data-from-log log-timestamp-format`,
	"sentineld manages its own connection limits": `
		maxclients timeout tcp-keepalive tcp-backlog maxmemory-clients client-query-buffer-limit proto-max-bulk-len
		client-output-buffer-limit max-new-connections-per-cycle max-new-tls-connections-per-cycle tracking-table-max-keys`,
	"only TCP is supported": `
		unixsocket unixsocketperm unixsocketgroup bind-source-addr socket-mark-id mptcp
		rdma-bind rdma-port rdma-rx-size rdma-completion-vector`,
	"Go's TLS library handles this automatically": `
		tls-prefer-server-ciphers tls-dh-params-file tls-session-caching
		tls-session-cache-size tls-session-cache-timeout tls-auto-reload-interval`,
	"sentineld never rewrites its configuration file; the state is stored in dir": `
		state-config-file`,
	"sentineld is not a Redis server": `
		acl-pubsub-default enable-debug-command enable-protected-configs enable-module-command enable-debug-assert loadmodule ignore-warnings
		debug-context use-exit-on-panic watchdog-period key-load-delay rdb-key-save-delay loading-process-events-interval-bytes
		set-proc-title proc-title-template locale-collate oom-score-adj oom-score-adj-values disable-thp jemalloc-bg-thread
		server_cpulist server-cpulist bio_cpulist bio-cpulist aof_rewrite_cpulist aof-rewrite-cpulist bgsave_cpulist bgsave-cpulist
		io-threads io-threads-do-reads io-threads-always-active events-per-io-thread prefetch-batch-max-size
		min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply-threaded
		min-string-size-avoid-copy-reply hz dynamic-hz databases latency-tracking latency-tracking-info-percentiles
		latency-monitor-threshold slowlog-log-slower-than slowlog-max-len slowlog-entry-max-argc slowlog-entry-max-string-len
		commandlog-execution-slower-than
		commandlog-slow-execution-max-len commandlog-request-larger-than commandlog-large-request-max-len
		commandlog-reply-larger-than commandlog-large-reply-max-len lua-time-limit busy-reply-threshold lua-enable-deprecated-api
		lua-enable-insecure-api extended-redis-compatibility hash-seed availability-zone import-mode
		replicaof slaveof masterauth masteruser primaryauth primaryuser replica-serve-stale-data slave-serve-stale-data
		replica-read-only slave-read-only replica-priority slave-priority replica-announced replica-announce-ip slave-announce-ip
		replica-announce-port slave-announce-port replica-ignore-maxmemory slave-ignore-maxmemory replica-lazy-flush slave-lazy-flush
		replica-ignore-disk-write-errors repl-diskless-sync repl-diskless-sync-delay repl-diskless-sync-max-replicas
		repl-diskless-load repl-ping-replica-period repl-ping-slave-period repl-timeout repl-disable-tcp-nodelay repl-backlog-size
		repl-backlog-ttl repl-mptcp replica-full-sync-buffer-limit dual-channel-replication-enabled min-replicas-to-write min-slaves-to-write min-replicas-max-lag
		min-slaves-max-lag repl-rdb-channel propagation-error-behavior
		save stop-writes-on-bgsave-error rdbcompression rdbchecksum rdb-version-check dbfilename rdb-del-sync-files
		rdb-save-incremental-fsync sanitize-dump-payload appendonly appendfilename appenddirname appendfsync
		no-appendfsync-on-rewrite auto-aof-rewrite-percentage auto-aof-rewrite-min-size aof-load-truncated
		aof-load-corrupt-tail-max-size aof-use-rdb-preamble aof-timestamp-enabled aof-rewrite-incremental-fsync aof-disable-auto-gc
		maxmemory maxmemory-policy maxmemory-samples maxmemory-eviction-tenacity active-expire-effort lazyfree-lazy-eviction
		lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush lfu-log-factor lfu-decay-time
		activerehashing activedefrag active-defrag-ignore-bytes active-defrag-threshold-lower active-defrag-threshold-upper
		active-defrag-cycle-min active-defrag-cycle-max active-defrag-cycle-us active-defrag-max-scan-fields notify-keyspace-events
		hash-max-listpack-entries hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value list-max-listpack-size
		list-max-ziplist-size list-compress-depth set-max-intset-entries set-max-listpack-entries set-max-listpack-value
		zset-max-listpack-entries zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value hll-sparse-max-bytes
		stream-node-max-bytes stream-node-max-entries stream-idmp-duration stream-idmp-maxsize
		array-slice-size array-sparse-kmax array-sparse-kmin vset-force-single-threaded-execution key-memory-histograms lookahead
		cluster-enabled cluster-config-file cluster-node-timeout cluster-port cluster-announce-ip cluster-announce-hostname
		cluster-announce-human-nodename cluster-announce-port cluster-announce-tls-port cluster-announce-bus-port
		cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port cluster-announce-client-tls-port
		cluster-preferred-endpoint-type cluster-require-full-coverage cluster-allow-reads-when-down
		cluster-allow-pubsubshard-when-down cluster-allow-replica-migration cluster-migration-barrier cluster-link-sendbuf-limit
		cluster-replica-validity-factor cluster-slave-validity-factor cluster-replica-no-failover cluster-slave-no-failover
		cluster-ping-interval cluster-message-gossip-perc cluster-blacklist-ttl cluster-manual-failover-timeout cluster-slot-stats-enabled
		cluster-databases slot-migration-max-failover-repl-bytes cluster-slot-migration-log-max-len cluster-config-save-behavior
		cluster-compatibility-sample-ratio cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-write-pause-timeout`,
}

// ignoredDirectives returns the table rows for ignoredByReason, sorted by name.
func ignoredDirectives() []directive {
	var all []directive
	for reason, names := range ignoredByReason {
		for name := range strings.FieldsSeq(names) {
			all = append(all, directive{name: name, ignoreReason: reason})
		}
	}
	slices.SortFunc(all, func(a, b directive) int { return strings.Compare(a.name, b.name) })
	return all
}

// ignoredSentinelLines maps "sentinel" directives to the reason why they are ignored. Most are
// lines that redis-sentinel writes for itself. known-replica and known-slave are ignored only if
// addKnownReplica does not accept them.
var ignoredSentinelLines = map[string]string{
	"myid":              "the ID is derived from node-id",
	"current-epoch":     "epochs are stored in the replicated state",
	"config-epoch":      "epochs are stored in the replicated state",
	"leader-epoch":      "epochs are stored in the replicated state",
	"known-replica":     "expected NAME HOST PORT for a monitored master, with at most 200 replicas per master",
	"known-slave":       "expected NAME HOST PORT for a monitored master, with at most 200 replicas per master",
	"known-sentinel":    "nodes are discovered through cluster-peers",
	"sentinel-user":     "nodes authenticate each other with cluster-secret-file",
	"sentinel-pass":     "nodes authenticate each other with cluster-secret-file",
	"state-config-file": "sentineld never rewrites its configuration file; the state is stored in dir",
}
