package fakeredis

import "strings"

// The clients and stats sections have every field of Redis 7.0, so that benchmarks include the cost
// of parsing them. All values are 0, so they never indicate a problem. Only pubsub_channels is
// simulated.
var (
	idleClients = zeroFields(`
		connected_clients cluster_connections maxclients client_recent_max_input_buffer
		client_recent_max_output_buffer blocked_clients tracking_clients clients_in_timeout_table`)
	idleStats = zeroFields(`
		total_connections_received total_commands_processed instantaneous_ops_per_sec total_net_input_bytes
		total_net_output_bytes total_net_repl_input_bytes total_net_repl_output_bytes instantaneous_input_kbps
		instantaneous_output_kbps instantaneous_input_repl_kbps instantaneous_output_repl_kbps rejected_connections
		sync_full sync_partial_ok sync_partial_err expired_keys expired_stale_perc expired_time_cap_reached_count
		expire_cycle_cpu_milliseconds evicted_keys evicted_clients total_eviction_exceeded_time
		current_eviction_exceeded_time keyspace_hits keyspace_misses pubsub_patterns
		pubsubshard_channels latest_fork_usec total_forks migrate_cached_sockets slave_expires_tracked_keys
		active_defrag_hits active_defrag_misses active_defrag_key_hits active_defrag_key_misses
		total_active_defrag_time current_active_defrag_time tracking_total_keys tracking_total_items
		tracking_total_prefixes unexpected_error_replies total_error_replies dump_payload_sanitizations
		total_reads_processed total_writes_processed io_threaded_reads_processed io_threaded_writes_processed
		reply_buffer_shrinks reply_buffer_expands`)
)

func zeroFields(names string) string { return strings.Join(strings.Fields(names), ":0\r\n") + ":0\r\n" }
