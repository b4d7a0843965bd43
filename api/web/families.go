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

// roles are the roles of a node, as [api.NodeStatus] has them.
var roles = []string{"candidate", "follower", "joining", "leader", "none", "observer", "removed"}

// families are the metrics. None is ever renamed or changes its meaning. docs/reference/metrics.md describes them.
var families = slices.Concat(nodeFamilies, findingFamilies, proxyFamilies)

var nodeFamilies = []*family{
	ofNode("sentineld_build_info", "Always 1; the version that runs.",
		func(s *scrape, add adder) { add(1, "go_version", runtime.Version(), "version", s.o.Version) }),
	ofNode("sentineld_node_info", "Always 1; who this node is.",
		func(s *scrape, add adder) {
			add(1, "cluster_id", s.status.ClusterID, "node", s.status.NodeID, "raft_id", s.status.RaftID)
		}),
	ofNode("sentineld_loading", "1 while the node has not caught up since it started; it then shows no master.",
		func(s *scrape, add adder) { add(truth(s.status.Loading)) }),
	ofState("sentineld_feature_level", "The level of features that every member knows.",
		func(s *scrape) float64 { return float64(s.st.FeatureLevel()) }),

	ofNode("sentineld_raft_role", "1 for the role that this node has in Raft, 0 for the others.",
		func(s *scrape, add adder) {
			for _, r := range roles {
				add(truth(r == s.status.Role), "role", r)
			}
		}),
	ofNode("sentineld_raft_has_leader", "1 while this node leads or hears a leader.",
		func(s *scrape, add adder) { add(truth(HearsLeader(s.status) == nil)) }),
	ofNode("sentineld_raft_term", "Raft's term; it grows with each election.",
		func(s *scrape, add adder) { add(float64(s.status.Term)) }),
	ofNode("sentineld_raft_commit_index", "The index up to which the log is committed, as this node knows.",
		func(s *scrape, add adder) { add(float64(s.status.CommitIndex)) }),
	ofNode("sentineld_raft_applied_index", "The index up to which this node's state has applied the log.",
		func(s *scrape, add adder) { add(float64(s.status.AppliedIndex)) }),
	ofNode("sentineld_raft_last_contact_seconds", "Time since a leader was heard; 0 on the leader, absent for never.",
		func(s *scrape, add adder) {
			if s.status.LastContact >= 0 {
				add(s.status.LastContact.Seconds())
			}
		}),
	ofNode("sentineld_raft_log_write_p50_seconds", "Median time of the latest durable writes of the log; absent before any.",
		func(s *scrape, add adder) {
			if s.status.FsyncP50 > 0 {
				add(s.status.FsyncP50.Seconds())
			}
		}),
	ofState("sentineld_raft_members", "Members of the cluster.",
		func(s *scrape) float64 { return float64(len(s.st.Servers())) }),
	ofState("sentineld_raft_voters", "Members that vote.",
		func(s *scrape) float64 { return float64(s.st.Voters()) }),
	ofState("sentineld_raft_members_drained", "Members that are drained: they vote and do not lead.",
		func(s *scrape) float64 { return float64(len(s.st.DrainedNodes())) }),
	ofNode("sentineld_raft_members_heard", "On the leader: members heard lately, itself included.",
		func(s *scrape, add adder) {
			if s.status.Heard != nil {
				add(float64(len(s.status.Heard)))
			}
		}),

	ofState("sentineld_masters", "Masters under watch.",
		func(s *scrape) float64 { return float64(len(s.masters)) }),
	ofNode("sentineld_instances", "Redis instances of all masters, by the role that they are to have.",
		func(s *scrape, add adder) {
			if s.st != nil {
				add(float64(s.instances.masters), "role", "master")
				add(float64(s.instances.replicas), "role", "replica")
			}
		}),
	ofState("sentineld_instances_probed", "Redis instances that this node probes.",
		func(s *scrape) float64 { return float64(s.instances.probed) }),
	ofState("sentineld_instances_connected", "Redis instances that this node is connected to and does not see as down.",
		func(s *scrape) float64 { return float64(s.instances.connected) }),
	ofState("sentineld_instances_unseen", "Redis instances that this node cannot look at for a reason of its own, such as a want of descriptors.",
		func(s *scrape) float64 { return float64(s.instances.unseen) }),

	places("sentineld_connections_limit", "Connections of clients that a port of this node takes now; LimitNOFILE bounds them.",
		func(p *access.Places) float64 { return float64(p.Most()) }),
	places("sentineld_connections_refused_total", "Connections that were turned away because the port had as many as it takes.",
		func(p *access.Places) float64 { return float64(p.Refused()) }),
	served("sentineld_resp_connections", "Connections to the Sentinel port.",
		func(c Clients) float64 { return float64(c.Connections) }),
	served("sentineld_resp_subscribers", "Connections to the Sentinel port that subscribe to events.",
		func(c Clients) float64 { return float64(c.Subscribers) }),
	served("sentineld_resp_connections_accepted_total", "Connections to the Sentinel port since it was opened, rejected ones included.",
		func(c Clients) float64 { return float64(c.Accepted) }),
	served("sentineld_resp_connections_rejected_total", "Connections to the Sentinel port that were turned away.",
		func(c Clients) float64 { return float64(c.Rejected) }),
	served("sentineld_resp_commands_total", "Commands on the Sentinel port.",
		func(c Clients) float64 { return float64(c.Commands) }),
	served("sentineld_resp_errors_total", "Commands on the Sentinel port that were answered by an error.",
		func(c Clients) float64 { return float64(c.Errors) }),
	served("sentineld_resp_messages_total", "Messages sent to subscribers of the Sentinel port, each subscriber's counted.",
		func(c Clients) float64 { return float64(c.Messages) }),

	ofNode("sentineld_logins_refused_total", "Logins on any port of this node that were refused.",
		func(s *scrape, add adder) { add(float64(s.o.Access.Failed())) }),

	ofNode("sentineld_certificate_end_timestamp_seconds", "When the first of this node's certificates ends, in Unix time; absent without TLS.",
		func(s *scrape, add adder) {
			if s.o.CertificateEnds == nil {
				return
			}
			if end := s.o.CertificateEnds(); !end.IsZero() {
				add(float64(end.Unix()))
			}
		}),

	scripts("sentineld_scripts_running", "Scripts that run on this node.",
		func(c Scripts) float64 { return float64(c.Running) }),
	scripts("sentineld_scripts_waiting", "Scripts that wait on this node.",
		func(c Scripts) float64 { return float64(c.Waiting) }),
	scripts("sentineld_script_runs_total", "Runs of scripts that this node began, repeats included.",
		func(c Scripts) float64 { return float64(c.Runs) }),
	scripts("sentineld_script_failures_total", "Runs of scripts that ended by a failure or a signal, or could not begin.",
		func(c Scripts) float64 { return float64(c.Failures) }),

	ofMasters("sentineld_master_info", "Always 1; the committed master's address, the one that clients get, and its epoch.",
		func(r *masterView, add adder) {
			add(1, "address", r.m.Address.String(), "announced", r.announced.String(), "epoch", strconv.FormatUint(r.m.Epoch, 10))
		}),
	ofMaster("sentineld_master_up", "1 where the master was reached and neither the cluster nor this node sees it as down.",
		func(r *masterView) float64 { return truth(r.up()) }),
	ofMaster("sentineld_master_sdown", "1 where this node sees the master as down.",
		func(r *masterView) float64 { return truth(r.sdown()) }),
	ofMaster("sentineld_master_odown", "1 where the cluster sees the master as down.",
		func(r *masterView) float64 { return truth(r.m.IsODown()) }),
	ofMaster("sentineld_master_down_votes", "Voters that see the master as down.",
		func(r *masterView) float64 { return float64(r.downVotes) }),
	ofMaster("sentineld_master_quorum", "Votes that it takes to see the master as down.",
		func(r *masterView) float64 { return float64(r.m.Options.Quorum) }),
	ofMaster("sentineld_master_auth_rejected", "1 where the master lives and rejects the password of at least one node.",
		func(r *masterView) float64 { return truth(r.rejected()) }),
	ofMaster("sentineld_master_ping_seconds", "Round trip to the master by this node: of the last probe or, at rest, as the kernel smooths it.",
		func(r *masterView) float64 {
			if r.seen.PingTime <= 0 {
				return math.NaN()
			}
			return r.seen.PingTime.Seconds()
		}),
	ofMaster("sentineld_master_replicas", "Replicas that are known.",
		func(r *masterView) float64 { return float64(r.replicas) }),
	ofMaster("sentineld_master_replicas_connected", "Replicas that this node is connected to and does not see as down.",
		func(r *masterView) float64 { return float64(r.connected) }),
	ofMaster("sentineld_master_replicas_in_sync", "Replicas with the master's history whose link to it is up, as this node sees it.",
		func(r *masterView) float64 { return float64(r.inSync) }),
	ofMaster("sentineld_master_replica_lag_max_bytes", "Bytes of the master's stream that the connected replica farthest behind lacks, by the last INFO of both; absent where not known.",
		func(r *masterView) float64 { return r.lag }),
	ofMaster("sentineld_master_maintenance_instances", "Instances in maintenance, the master included.",
		func(r *masterView) float64 { return float64(r.maintenance) }),
	ofMaster("sentineld_master_address_conflicts", "Addresses that the master lists as replicas and that belong to another master.",
		func(r *masterView) float64 { return float64(len(r.m.Disputed())) }),
	ofMaster("sentineld_master_paused", "1 where automatic action is paused.",
		func(r *masterView) float64 { return truth(r.m.Pause != nil) }),
	ofMaster("sentineld_master_held", "1 where the instances contradict the committed state and wait for an operator.",
		func(r *masterView) float64 { return truth(r.m.Hold != nil) }),
	ofMaster("sentineld_master_failover_in_progress", "1 while a failover or switchover of the master is open.",
		func(r *masterView) float64 { return truth(r.m.Failover != nil) }),
	ofMaster("sentineld_master_failover_ready", "1 where a failover could happen now, as this node sees it.",
		func(r *masterView) float64 { return ready(r, failoverBlockers) }),
	ofMasters("sentineld_master_failover_blocked", "1 for each reason that stands in the way of a failover now, as this node sees it.",
		func(r *masterView, add adder) { blocked(r, failoverBlockers, add) }),
	ofMaster("sentineld_master_switchover_ready", "1 where a switchover could begin now, as this node sees it.",
		func(r *masterView) float64 { return ready(r, switchoverBlockers) }),
	ofMasters("sentineld_master_switchover_blocked", "1 for each reason that stands in the way of a switchover now, as this node sees it.",
		func(r *masterView, add adder) { blocked(r, switchoverBlockers, add) }),
	ofMaster("sentineld_master_predicted_loss_bytes", "How far the replica that would win a failover now is behind, as this node sees it; absent where not known.",
		func(r *masterView) float64 {
			if r.outlook == nil || r.outlook.LossBytes < 0 {
				return math.NaN()
			}
			return float64(r.outlook.LossBytes)
		}),
	ofMasters("sentineld_master_failovers_total", "Failovers and switchovers that ended since this process began, as this node saw them.",
		func(r *masterView, add adder) {
			for i, kind := range kindNames {
				for j, outcome := range outcomeNames {
					add(float64(r.counts.n[i][j]), "kind", kind, "outcome", outcome)
				}
			}
		}),
	ofLast("sentineld_master_last_failover_timestamp_seconds", "When the last failover switched the master, Unix time; absent before the first.",
		func(r *masterView) float64 { return float64(r.last.SwitchedAtMs) / 1000 }),
	ofLast("sentineld_master_last_failover_duration_seconds", "The last failover that switched the master: from its decision to the switch.",
		func(r *masterView) float64 {
			return max(0, (time.Duration(r.last.SwitchedAtMs-r.last.BegunAtMs) * time.Millisecond).Seconds())
		}),
	ofLast("sentineld_master_last_failover_loss_known", "1 where the loss of the last failover is known to the byte, 0 where it is a lower bound or not known.",
		func(r *masterView) float64 { return truth(r.lossKnown()) }),
	ofLast("sentineld_master_last_failover_loss_bytes", "What the last failover lost of the old master's stream, at least; absent where not known.",
		(*masterView).loss),
}

// ofNode has any values of the node. A name that ends with _total is a counter's.
func ofNode(name, help string, values func(*scrape, adder)) *family {
	kind := dto.MetricType_GAUGE
	if strings.HasSuffix(name, "_total") {
		kind = dto.MetricType_COUNTER
	}
	return &family{name: name, kind: kind, help: help, node: values}
}

// ofMaster has one value of each master.
func ofMaster(name, help string, value func(r *masterView) float64) *family {
	f := ofNode(name, help, nil)
	f.master = value
	return f
}

// ofMasters has any values of each master.
func ofMasters(name, help string, values func(r *masterView, add adder)) *family {
	f := ofNode(name, help, nil)
	f.masters = values
	return f
}

// ofState has one value of the replicated state, which is absent while the node may not answer from it.
func ofState(name, help string, value func(s *scrape) float64) *family {
	return ofNode(name, help, func(s *scrape, add adder) {
		if s.st != nil {
			add(value(s))
		}
	})
}

// places has a value of each port.
func places(name, help string, value func(*access.Places) float64) *family {
	return ofNode(name, help, func(s *scrape, add adder) {
		for _, p := range s.o.AllPlaces {
			add(value(p), "port", p.Port())
		}
	})
}

func served(name, help string, value func(Clients) float64) *family {
	return ofNode(name, help, func(s *scrape, add adder) {
		if s.served {
			add(value(s.clients))
		}
	})
}

func scripts(name, help string, value func(Scripts) float64) *family {
	return ofNode(name, help, func(s *scrape, add adder) {
		if s.o.Scripts != nil {
			add(value(s.scripts))
		}
	})
}

// ofLast has a value of the last failover that switched the master.
func ofLast(name, help string, value func(r *masterView) float64) *family {
	return ofMaster(name, help, func(r *masterView) float64 {
		if r.last == nil {
			return math.NaN()
		}
		return value(r)
	})
}

func failoverBlockers(o *Outlook) []string { return o.FailoverBlockers }

func switchoverBlockers(o *Outlook) []string { return o.SwitchoverBlockers }

// ready is not known on a node that probes nothing.
func ready(r *masterView, blockers func(*Outlook) []string) float64 {
	if r.outlook == nil {
		return math.NaN()
	}
	return truth(len(blockers(r.outlook)) == 0)
}

func blocked(r *masterView, blockers func(*Outlook) []string, add adder) {
	if r.outlook == nil {
		return
	}
	for _, reason := range blockers(r.outlook) {
		add(1, "reason", reason)
	}
}
