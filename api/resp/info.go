package resp

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// redisVersion is the Redis version whose Sentinel protocol is served. Clients select features by
// it.
const redisVersion = "7.2.0"

// infoSections lists the sections in the order in which INFO returns them.
var infoSections = []struct {
	name string
	text func(s *Server, c *conn) string
}{
	{"server", (*Server).infoServer},
	{"clients", (*Server).infoClients},
	{"stats", (*Server).infoStats},
	{"cpu", (*Server).infoCPU},
	{"sentinel", (*Server).infoSentinel},
	{"raft", (*Server).infoRaft},
}

// info returns the requested sections, and ignores unknown ones as Redis does. It also works on a
// node that is loading or was removed, but such a node omits the Sentinel section.
func (s *Server) info(_ context.Context, c *conn, args []string) reply {
	wanted := func(section string) bool {
		return len(args) == 0 || slices.ContainsFunc(args, func(a string) bool {
			a = strings.ToLower(a)
			return a == section || a == "all" || a == "default" || a == "everything"
		})
	}
	var out []string
	for _, section := range infoSections {
		if !wanted(section.name) {
			continue
		}
		if text := section.text(s, c); text != "" {
			out = append(out, text)
		}
	}
	return bulk(strings.Join(out, "\r\n"))
}

func infoSection(title string, lines ...string) string {
	return "# " + title + "\r\n" + strings.Join(lines, "\r\n") + "\r\n"
}

// infoLine formats one field of INFO.
func infoLine(name string, value any) string { return fmt.Sprintf("%s:%v", name, value) }

// infoServer returns the Server section, with Redis Sentinel's fields and sentineld_version. hz is
// 0, because there is no periodic timer.
func (s *Server) infoServer(*conn) string {
	now, up := time.Now(), time.Since(s.started)
	program, _ := os.Executable()
	lines := []string{
		infoLine("redis_version", redisVersion),
		infoLine("redis_git_sha1", "00000000"),
		infoLine("redis_git_dirty", 0),
		infoLine("redis_build_id", s.o.Version),
		infoLine("redis_mode", "sentinel"),
		infoLine("os", runtime.GOOS),
		infoLine("arch_bits", strconv.IntSize),
		infoLine("monotonic_clock", "POSIX clock_gettime"),
		infoLine("multiplexing_api", choose(runtime.GOOS == "linux", "epoll", "kqueue")),
		infoLine("atomicvar_api", "sync/atomic"),
		infoLine("gcc_version", "0.0.0"),
		infoLine("process_id", os.Getpid()),
		infoLine("process_supervised", "no"),
		infoLine("run_id", s.runID),
	}
	tcp := 0
	if a, err := raftfsm.ParseAddr(s.o.Listener.Addr().String()); err == nil {
		tcp = int(a.Port)
	}
	return infoSection("Server", append(lines,
		infoLine("tcp_port", tcp),
		infoLine("server_time_usec", now.UnixMicro()),
		infoLine("uptime_in_seconds", int64(up.Seconds())),
		infoLine("uptime_in_days", int64(up.Hours()/24)),
		infoLine("hz", 0),
		infoLine("configured_hz", 0),
		infoLine("lru_clock", now.Unix()&(1<<24-1)),
		infoLine("executable", program),
		infoLine("config_file", s.o.ConfigFile),
		infoLine("io_threads_active", 0),
		infoLine("sentineld_version", s.o.Version),
	)...)
}

// infoClients returns the Clients section of INFO, for this node's Sentinel port. blocked_clients
// counts the clients that CLIENT PAUSE delays. The buffer maximums are current values, not recent
// peaks.
func (s *Server) infoClients(*conn) string {
	var unread, queued, tracking, connected int
	for _, c := range s.clients() {
		v := snapshotOf(c)
		connected++
		unread, queued = max(unread, v.info.unread), max(queued, v.queuedBytes)
		if v.info.tracking {
			tracking++
		}
	}
	return infoSection("Clients",
		infoLine("connected_clients", connected),
		infoLine("cluster_connections", 0),
		infoLine("maxclients", s.o.Limiter.Limit()),
		infoLine("client_recent_max_input_buffer", unread),
		infoLine("client_recent_max_output_buffer", queued),
		infoLine("blocked_clients", s.pause.waiting.Load()),
		infoLine("tracking_clients", tracking),
		infoLine("clients_in_timeout_table", 0),
	)
}

// These fields concern data or replication links, and are 0 on every Sentinel.
var (
	noReplication = zeroFields("total_net_repl_input_bytes", "total_net_repl_output_bytes")
	noReplicas    = zeroFields("instantaneous_input_repl_kbps", "instantaneous_output_repl_kbps")
	noKeys        = zeroFields("sync_full", "sync_partial_ok", "sync_partial_err", "expired_keys", "expired_stale_perc",
		"expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds", "evicted_keys", "evicted_clients",
		"total_eviction_exceeded_time", "current_eviction_exceeded_time", "keyspace_hits", "keyspace_misses")
	noForks = zeroFields("pubsubshard_channels", "latest_fork_usec", "total_forks", "migrate_cached_sockets",
		"slave_expires_tracked_keys",
		"active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "active_defrag_key_misses",
		"total_active_defrag_time",
		"current_active_defrag_time", "tracking_total_keys", "tracking_total_items", "tracking_total_prefixes",
		"unexpected_error_replies")
	noThreads = zeroFields("io_threaded_reads_processed", "io_threaded_writes_processed", "reply_buffer_shrinks",
		"reply_buffer_expands")
)

// zeroFields returns INFO lines with the value 0. Rates and percentages are 0.00, as in Redis.
func zeroFields(names ...string) []string {
	out := make([]string, 0, len(names))
	for _, n := range names {
		fraction := strings.HasSuffix(n, "_kbps") || strings.HasSuffix(n, "_perc")
		out = append(out, infoLine(n, choose(fraction, "0.00", "0")))
	}
	return out
}

// infoStats returns the Stats section. The instantaneous rates are averages since an earlier INFO;
// see rateMeter.measure.
func (s *Server) infoStats(*conn) string {
	t, accepted, rejected := s.totalTraffic()
	rate := s.rates.measure(time.Now(), t)
	channels, patterns := s.subscribers.count()
	return infoSection("Stats", slices.Concat(
		[]string{
			infoLine("total_connections_received", accepted),
			infoLine("total_commands_processed", t.commands.Load()),
			infoLine("instantaneous_ops_per_sec", int64(rate.commands)),
			infoLine("total_net_input_bytes", t.in.Load()),
			infoLine("total_net_output_bytes", t.out.Load()),
		},
		noReplication,
		[]string{
			infoLine("instantaneous_input_kbps", fmt.Sprintf("%.2f", rate.in/1024)),
			infoLine("instantaneous_output_kbps", fmt.Sprintf("%.2f", rate.out/1024)),
		},
		noReplicas,
		[]string{infoLine("rejected_connections", rejected)},
		noKeys,
		[]string{infoLine("pubsub_channels", channels), infoLine("pubsub_patterns", patterns)},
		noForks,
		[]string{
			infoLine("total_error_replies", t.errors.Load()),
			infoLine("dump_payload_sanitizations", 0),
			infoLine("total_reads_processed", t.reads.Load()),
			infoLine("total_writes_processed", t.writes.Load()),
		},
		noThreads,
	)...)
}

// infoCPU returns the CPU section, or "" if getrusage fails. Redis's fields for the main thread are
// omitted, because sentineld has no such thread.
func (s *Server) infoCPU(*conn) string {
	var self, children syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &self) != nil ||
		syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children) != nil {
		return ""
	}
	seconds := func(t syscall.Timeval) string { return fmt.Sprintf("%.6f", time.Duration(t.Nano()).Seconds()) }
	return infoSection("CPU",
		infoLine("used_cpu_sys", seconds(self.Stime)),
		infoLine("used_cpu_user", seconds(self.Utime)),
		infoLine("used_cpu_sys_children", seconds(children.Stime)),
		infoLine("used_cpu_user_children", seconds(children.Utime)),
	)
}

// infoSentinel returns the Sentinel section, with one line per master, or "" if this node cannot
// serve lookups.
func (s *Server) infoSentinel(c *conn) string {
	st, errReply := s.localState(c)
	if errReply != nil {
		return ""
	}
	running, queued := s.o.Scripts.Counts()
	lines := []string{
		infoLine("sentinel_masters", st.MasterCount()),
		infoLine("sentinel_tilt", 0),
		infoLine("sentinel_tilt_since_seconds", -1),
		infoLine("sentinel_total_tilt", 0),
		infoLine("sentinel_running_scripts", running),
		infoLine("sentinel_scripts_queue_length", queued),
		infoLine("sentinel_simulate_failure_flags", s.simulatedFailures.Load()),
	}
	n, sentinels := 0, s.countOtherNodes(st)+1
	for m := range st.Masters() {
		l := s.viewMaster(st, m)
		status := "ok"
		switch {
		case l.odown():
			status = "odown"
		case l.sdown():
			status = "sdown"
		}
		address, _ := s.announcedAddrs(st, m)
		if address.IsZero() {
			address.Host = "?" // This node has no proxy to announce.
		}
		lines = append(lines, fmt.Sprintf("master%d:name=%s,status=%s,address=%s:%d,slaves=%d,sentinels=%d",
			n, m.Name, status, address.Host, address.Port, len(m.Replicas()), sentinels))
		n++
	}
	return infoSection("Sentinel", lines...)
}

// infoRaft returns the Raft section of INFO, which Redis Sentinel does not have. It describes this
// node's own view of the cluster, and needs no leader.
func (s *Server) infoRaft(*conn) string {
	status, lookupError := s.o.Node.Status(), ""
	if _, _, err := s.o.Node.Local(); err != nil {
		lookupError = err.Error()
	}
	return infoSection("Raft",
		infoLine("raft_state", status.Role),
		infoLine("raft_leader", leaderName(s.o.Node.State(), status)),
		infoLine("raft_term", status.Term),
		infoLine("raft_commit_index", status.CommitIndex),
		infoLine("raft_applied_index", status.AppliedIndex),
		infoLine("raft_last_contact_ms", contactMs(status.LastContact)),
		infoLine("raft_peers", status.Peers),
		infoLine("raft_cluster_id", status.ClusterID),
		infoLine("raft_lookup_error", lookupError),
	)
}

// leaderName returns the node ID of the Raft leader, or its Raft ID if it is not registered. It
// returns "" if this node knows of no leader.
func leaderName(st *raftfsm.State, status api.NodeStatus) string {
	if status.LeaderID == "" {
		return ""
	}
	return st.NodeName(status.LeaderID)
}

// contactMs returns d in milliseconds, or -1 if d is negative, which means no contact.
func contactMs(d time.Duration) int64 {
	if d < 0 {
		return -1
	}
	return d.Milliseconds()
}
