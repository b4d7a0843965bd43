package web

import (
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/raftsentinel/raftsentinel/api/access"
)

// roles lists the node roles that [api.NodeStatus] can report.
var roles = []string{"candidate", "follower", "joining", "leader", "none", "observer", "removed"}

// families lists all metrics, which docs/reference/metrics.md describes. A metric must never be
// renamed or change its meaning.
var families = slices.Concat(nodeFamilies, findingFamilies, proxyFamilies, zoneFamilies, backupFamilies)

var nodeFamilies = []*family{
	nodeMetric("sentineld_build_info", "Always 1. The labels show the running version.",
		func(s *scrape, add addSample) { add(1, "go_version", runtime.Version(), "version", s.o.Version) }),
	nodeMetric("sentineld_node_info", "Always 1. The labels identify this node.",
		func(s *scrape, add addSample) {
			add(1, "cluster_id", s.status.ClusterID, "node", s.status.NodeID, "raft_id", s.status.RaftID)
		}),
	nodeMetric("sentineld_loading",
		"1 until the node has caught up after startup. A loading node exports no master metrics.",
		func(s *scrape, add addSample) { add(boolValue(s.status.Loading)) }),
	nodeMetric("sentineld_state_verified_timestamp_seconds",
		"When this node's state last matched that of a majority, in Unix time. Absent until the first match.",
		func(s *scrape, add addSample) {
			if at := s.status.Integrity.VerifiedAt; !at.IsZero() {
				add(float64(at.Unix()))
			}
		}),
	stateMetric("sentineld_feature_level", "The feature level that all members support.",
		func(s *scrape) float64 { return float64(s.st.FeatureLevel()) }),

	nodeMetric("sentineld_raft_role", "1 for the current Raft role of this node, 0 for the other roles.",
		func(s *scrape, add addSample) {
			for _, r := range roles {
				add(boolValue(r == s.status.Role), "role", r)
			}
		}),
	nodeMetric("sentineld_raft_has_leader", "1 if this node is the leader or is in contact with a leader.",
		func(s *scrape, add addSample) { add(boolValue(CheckLeaderContact(s.status) == nil)) }),
	nodeMetric("sentineld_raft_term", "The current Raft term. It increases with each election.",
		func(s *scrape, add addSample) { add(float64(s.status.Term)) }),
	nodeMetric("sentineld_raft_commit_index", "The highest committed log index known to this node.",
		func(s *scrape, add addSample) { add(float64(s.status.CommitIndex)) }),
	nodeMetric("sentineld_raft_applied_index", "The highest log index that this node has applied to its state.",
		func(s *scrape, add addSample) { add(float64(s.status.AppliedIndex)) }),
	nodeMetric("sentineld_raft_last_contact_seconds",
		"Time since the last contact with a leader. 0 on the leader; absent if there has been no contact.",
		func(s *scrape, add addSample) {
			if s.status.LastContact >= 0 {
				add(s.status.LastContact.Seconds())
			}
		}),
	nodeMetric("sentineld_raft_log_write_p50_seconds",
		"Median duration of recent durable writes to the Raft log. Absent before the first write.",
		func(s *scrape, add addSample) {
			if s.status.FsyncP50 > 0 {
				add(s.status.FsyncP50.Seconds())
			}
		}),
	stateMetric("sentineld_raft_members", "Number of cluster members.",
		func(s *scrape) float64 { return float64(len(s.st.Servers())) }),
	stateMetric("sentineld_raft_voters", "Number of voting members.",
		func(s *scrape) float64 { return float64(s.st.Voters()) }),
	stateMetric("sentineld_raft_members_drained",
		"Number of drained members. A drained member votes but does not act as leader.",
		func(s *scrape) float64 { return float64(len(s.st.DrainedNodes())) }),
	nodeMetric("sentineld_raft_members_heard",
		"Number of members that the leader has had recent contact with, including itself. Only the leader exports it.",
		func(s *scrape, add addSample) {
			if s.status.Heard != nil {
				add(float64(len(s.status.Heard)))
			}
		}),

	stateMetric("sentineld_masters", "Number of monitored masters.",
		func(s *scrape) float64 { return float64(len(s.masters)) }),
	nodeMetric("sentineld_instances", "Number of Redis instances across all masters, by expected role.",
		func(s *scrape, add addSample) {
			if s.st != nil {
				add(float64(s.instances.masters), "role", "master")
				add(float64(s.instances.replicas), "role", "replica")
			}
		}),
	stateMetric("sentineld_instances_probed", "Number of Redis instances that this node probes.",
		func(s *scrape) float64 { return float64(s.instances.probed) }),
	stateMetric("sentineld_instances_connected",
		"Number of Redis instances that this node is connected to and does not consider down.",
		func(s *scrape) float64 { return float64(s.instances.connected) }),
	stateMetric(
		"sentineld_instances_unseen",
		"Number of Redis instances that this node cannot probe because of a local problem, such as a lack of file descriptors.",
		func(s *scrape) float64 { return float64(s.instances.unseen) },
	),

	portMetric("sentineld_connections_limit",
		"Current limit on client connections for each port of this node. It is capped by LimitNOFILE.",
		func(p *access.Limiter) float64 { return float64(p.Limit()) }),
	portMetric("sentineld_connections_refused_total",
		"Connections refused because the port had reached its connection limit.",
		func(p *access.Limiter) float64 { return float64(p.Refused()) }),
	respClientMetric("sentineld_resp_connections", "Open connections to the Sentinel port.",
		func(c Clients) float64 { return float64(c.Connections) }),
	respClientMetric("sentineld_resp_subscribers", "Connections to the Sentinel port that are subscribed to events.",
		func(c Clients) float64 { return float64(c.Subscribers) }),
	respClientMetric("sentineld_resp_connections_accepted_total",
		"Connections to the Sentinel port since it was opened, including rejected connections.",
		func(c Clients) float64 { return float64(c.Accepted) }),
	respClientMetric("sentineld_resp_connections_rejected_total",
		"Connections to the Sentinel port that were rejected.",
		func(c Clients) float64 { return float64(c.Rejected) }),
	respClientMetric("sentineld_resp_commands_total", "Commands received on the Sentinel port.",
		func(c Clients) float64 { return float64(c.Commands) }),
	respClientMetric("sentineld_resp_errors_total", "Commands on the Sentinel port that returned an error.",
		func(c Clients) float64 { return float64(c.Errors) }),
	respClientMetric("sentineld_resp_messages_total",
		"Messages sent to subscribers on the Sentinel port, counted once per subscriber.",
		func(c Clients) float64 { return float64(c.Messages) }),

	nodeMetric("sentineld_logins_refused_total", "Failed authentication attempts on all ports of this node.",
		func(s *scrape, add addSample) { add(float64(s.o.Access.FailedLogins())) }),

	nodeMetric("sentineld_certificate_end_timestamp_seconds",
		"Earliest expiry time of this node's certificates, in Unix time. Absent without TLS.",
		func(s *scrape, add addSample) {
			if s.o.CertificateExpiry == nil {
				return
			}
			if end := s.o.CertificateExpiry(); !end.IsZero() {
				add(float64(end.Unix()))
			}
		}),

	scriptMetric("sentineld_scripts_running", "Number of scripts running on this node.",
		func(c Scripts) float64 { return float64(c.Running) }),
	scriptMetric("sentineld_scripts_waiting", "Number of scripts queued on this node.",
		func(c Scripts) float64 { return float64(c.Waiting) }),
	scriptMetric("sentineld_script_runs_total", "Script runs started by this node, including retries.",
		func(c Scripts) float64 { return float64(c.Runs) }),
	scriptMetric("sentineld_script_failures_total",
		"Script runs that failed, were killed by a signal, or could not start.",
		func(c Scripts) float64 { return float64(c.Failures) }),

	labelledMasterMetric("sentineld_master_info",
		"Always 1. The labels show the recorded master's address, the address announced to clients, and the epoch.",
		func(r *masterView, add addSample) {
			add(1, "address", r.m.Address.String(), "announced", r.announced.String(), "epoch",
				strconv.FormatUint(r.m.Epoch, 10))
		}),
	masterMetric("sentineld_master_up",
		"1 if the master has been reached and neither the cluster nor this node considers it down.",
		func(r *masterView) float64 { return boolValue(r.up()) }),
	masterMetric("sentineld_master_sdown", "1 if this node considers the master down (SDOWN).",
		func(r *masterView) float64 { return boolValue(r.sdown()) }),
	masterMetric("sentineld_master_odown", "1 if the cluster considers the master down (ODOWN).",
		func(r *masterView) float64 { return boolValue(r.m.IsODown()) }),
	masterMetric("sentineld_master_down_votes", "Number of voters that consider the master down.",
		func(r *masterView) float64 { return float64(r.downVotes) }),
	masterMetric("sentineld_master_quorum", "Number of votes required to consider the master down.",
		func(r *masterView) float64 { return float64(r.m.Options.Quorum) }),
	masterMetric("sentineld_master_auth_rejected",
		"1 if the master is running but rejects the credentials of at least one node.",
		func(r *masterView) float64 { return boolValue(r.authRejected()) }),
	masterMetric(
		"sentineld_master_ping_seconds",
		"Round-trip time from this node to the master, from the last probe or, when idle, the kernel's smoothed estimate.",
		func(r *masterView) float64 {
			if r.observed.PingTime <= 0 {
				return math.NaN()
			}
			return r.observed.PingTime.Seconds()
		},
	),
	masterMetric("sentineld_master_replicas", "Number of known replicas.",
		func(r *masterView) float64 { return float64(r.replicas) }),
	masterMetric("sentineld_master_replicas_connected",
		"Number of replicas that this node is connected to and does not consider down.",
		func(r *masterView) float64 { return float64(r.connected) }),
	masterMetric(
		"sentineld_master_replicas_in_sync",
		"Number of replicas that share the master's replication history and whose replication link is up, as seen by this node.",
		func(r *masterView) float64 { return float64(r.inSync) },
	),
	masterMetric(
		"sentineld_master_replica_lag_max_bytes",
		"Largest replication lag among the connected replicas, in bytes, based on the last INFO of the master and the replica. Absent if unknown.",
		func(r *masterView) float64 { return r.maxLag },
	),
	masterMetric("sentineld_master_maintenance_instances",
		"Number of instances in maintenance mode, including the master.",
		func(r *masterView) float64 { return float64(r.maintenance) }),
	masterMetric("sentineld_master_address_conflicts",
		"Number of addresses that the master lists as replicas but that belong to another master.",
		func(r *masterView) float64 { return float64(len(r.m.Disputed())) }),
	masterMetric("sentineld_master_paused", "1 if automatic actions are paused for the master.",
		func(r *masterView) float64 { return boolValue(r.m.Pause != nil) }),
	masterMetric(
		"sentineld_master_held",
		"1 if the master is held: the cluster cannot tell which instance has the data to keep, and an operator must decide.",
		func(r *masterView) float64 { return boolValue(r.m.Hold != nil) },
	),
	masterMetric("sentineld_master_failover_in_progress",
		"1 while a failover or switchover of the master is in progress.",
		func(r *masterView) float64 { return boolValue(r.m.Failover != nil) }),
	masterMetric("sentineld_master_failover_ready", "1 if a failover is possible now, as seen by this node.",
		func(r *masterView) float64 { return readyValue(r, failoverBlockers) }),
	labelledMasterMetric("sentineld_master_failover_blocked",
		"1 for each reason that currently blocks a failover, as seen by this node.",
		func(r *masterView, add addSample) { addBlockers(r, failoverBlockers, add) }),
	masterMetric("sentineld_master_switchover_ready", "1 if a switchover could start now, as seen by this node.",
		func(r *masterView) float64 { return readyValue(r, switchoverBlockers) }),
	labelledMasterMetric("sentineld_master_switchover_blocked",
		"1 for each reason that currently blocks a switchover, as seen by this node.",
		func(r *masterView, add addSample) { addBlockers(r, switchoverBlockers, add) }),
	masterMetric("sentineld_master_predicted_loss_bytes",
		"Replication lag of the replica that a failover would promote now, as seen by this node. Absent if unknown.",
		func(r *masterView) float64 {
			if r.outlook == nil || r.outlook.LossBytes < 0 {
				return math.NaN()
			}
			return float64(r.outlook.LossBytes)
		}),
	labelledMasterMetric("sentineld_master_failovers_total",
		"Failovers and switchovers that have finished since this process started, as seen by this node.",
		func(r *masterView, add addSample) {
			for i, kind := range kindNames {
				for j, outcome := range outcomeNames {
					add(float64(r.counts.n[i][j]), "kind", kind, "outcome", outcome)
				}
			}
		}),
	lastFailoverMetric("sentineld_master_last_failover_timestamp_seconds",
		"When the last failover switched the master, in Unix time. Absent before the first failover.",
		func(r *masterView) float64 { return float64(r.lastFailover.SwitchedAtMs) / 1000 }),
	lastFailoverMetric("sentineld_master_last_failover_duration_seconds",
		"Time from the decision to the switch, for the last failover that switched the master.",
		func(r *masterView) float64 {
			return max(0,
				(time.Duration(r.lastFailover.SwitchedAtMs-r.lastFailover.BegunAtMs) * time.Millisecond).Seconds())
		}),
	lastFailoverMetric("sentineld_master_last_failover_loss_known",
		"1 if the data loss of the last failover is known exactly, 0 if it is a lower bound or unknown.",
		func(r *masterView) float64 { return boolValue(r.lossKnown()) }),
	lastFailoverMetric(
		"sentineld_master_last_failover_loss_bytes",
		"Minimum number of bytes of the old master's replication stream that the last failover lost. Absent if unknown.",
		(*masterView).lossBytes,
	),
}

// nodeMetric defines a metric with any number of samples per node. It is a counter if its name ends
// in _total, and a gauge otherwise.
func nodeMetric(name, help string, values func(*scrape, addSample)) *family {
	kind := dto.MetricType_GAUGE
	if strings.HasSuffix(name, "_total") {
		kind = dto.MetricType_COUNTER
	}
	return &family{name: name, kind: kind, help: help, node: values}
}

// masterMetric defines a metric with one sample per master. A NaN value omits the sample.
func masterMetric(name, help string, value func(r *masterView) float64) *family {
	f := nodeMetric(name, help, nil)
	f.master = value
	return f
}

// labelledMasterMetric defines a metric with any number of samples per master.
func labelledMasterMetric(name, help string, values func(r *masterView, add addSample)) *family {
	f := nodeMetric(name, help, nil)
	f.masters = values
	return f
}

// stateMetric defines a metric with one sample from the replicated state. It is absent while the
// node cannot serve from its state.
func stateMetric(name, help string, value func(s *scrape) float64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		if s.st != nil {
			add(value(s))
		}
	})
}

// portMetric defines a metric with one sample for each port's connection limiter.
func portMetric(name, help string, value func(*access.Limiter) float64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		for _, p := range s.o.AllLimiters {
			add(value(p), "port", p.Port())
		}
	})
}

// respClientMetric defines a metric about the Sentinel port. It is absent if that port is disabled.
func respClientMetric(name, help string, value func(Clients) float64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		if s.hasClients {
			add(value(s.clients))
		}
	})
}

// scriptMetric defines a metric with one sample from this node's statistics of notification and
// reconfiguration scripts. It is absent if Options.Scripts is nil.
func scriptMetric(name, help string, value func(Scripts) float64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		if s.o.Scripts != nil {
			add(value(s.scripts))
		}
	})
}

// lastFailoverMetric defines a metric about the last failover that switched each master. It is
// absent for a master that has had none.
func lastFailoverMetric(name, help string, value func(r *masterView) float64) *family {
	return masterMetric(name, help, func(r *masterView) float64 {
		if r.lastFailover == nil {
			return math.NaN()
		}
		return value(r)
	})
}

func failoverBlockers(o *Outlook) []string { return o.FailoverBlockers }

func switchoverBlockers(o *Outlook) []string { return o.SwitchoverBlockers }

// readyValue returns 1 if there are no blockers and 0 if there are. It returns NaN, which omits the
// sample, if this node cannot determine the blockers.
func readyValue(r *masterView, blockers func(*Outlook) []string) float64 {
	if r.outlook == nil {
		return math.NaN()
	}
	return boolValue(len(blockers(r.outlook)) == 0)
}

// addBlockers adds a sample of 1 for each blocker, with the blocker as the reason label.
func addBlockers(r *masterView, blockers func(*Outlook) []string, add addSample) {
	if r.outlook == nil {
		return
	}
	for _, reason := range blockers(r.outlook) {
		add(1, "reason", reason)
	}
}
