package doctor

import "slices"

// Relation describes how a finding belongs to the incident of another finding, its cause.
type Relation uint8

// The relations between a finding and a cause.
const (
	// Unrelated findings are separate incidents.
	Unrelated Relation = iota
	// Related means that the finding is part of the incident, but has its own facts and its own
	// fix.
	Related
	// Quoted is like Related, but the cause may quote the finding. In that case, the cause's advice
	// also covers the fix.
	Quoted
	// Restated means that the cause reports the same fact in other words.
	Restated
	// Deferred means that the finding's own fix must wait until the cause is resolved. For example,
	// reconnecting a replica of a held group starts the resync that the hold prevents.
	Deferred
)

// incidents lists, by the code of a cause, the findings about the same subject that belong to its
// incident. Unlike [supersededBy], it removes nothing from a [List]: only text output uses it. A
// code must not be both a cause and a consequence.
var incidents = map[string]map[string]Relation{
	"master_down": {
		"no_promotable":      Quoted,
		"no_replica":         Restated,
		"paused":             Restated,
		"quorum_unreachable": Restated,
		"failover_open":      Related,
		"failover_stuck":     Related,
	},
	"held": {
		"no_promotable":    Deferred,
		"replication_down": Deferred,
	},
	"master_loading":        {"min_replicas_unmet": Deferred, "no_promotable": Deferred, "replica_syncing": Related},
	"sync_master_restarted": {"failover_open": Related, "failover_stuck": Related},
	"failovers_repeat":      {"recent_failover": Related},
	"max_clients":           {"master_silent": Related},
	"saving_fails":          {"master_silent": Deferred},
	"writes_blocked":        {"failover_blocked": Deferred},
	"masterauth_wrong":      {"replication_down": Deferred},
	"replica_behind_proxy":  {"instance_silent": Deferred, "copied_address": Related},
	"node_silent":           {"leader_unanswered": Related},
}

// A replica with one of skippedWritesCauses rejects replicated commands, which skippedWritesCodes report.
var (
	skippedWritesCauses = []string{"module_missing", "version_older", "replica_written"}
	skippedWritesCodes  = []string{"replica_rejected_commands", "sync_resync_needed", "sync_replica_unsuitable"}
)

// Relate returns how f belongs to the incident of a possible cause, so that text output can show
// them together, or Unrelated if it does not. It reads only their codes, subjects and instances,
// and whether clients are failing.
func Relate(cause, f Finding) Relation {
	switch {
	case f.Code == "quorum_unheard" && (cause.Code == "node_silent" || cause.Code == "node_unheard"):
		return Related // an unreachable node affects the quorum of every master
	case f.Code == "quorum_unheard" && (IsDamage(cause.Code) || cause.Code == "node_port_taken"):
		return Related
	case f.Subject != cause.Subject:
		return Unrelated
	case cause.Code == "sync_strict_no_member" && f.Code == "instance_silent":
		return Related
	case cause.Code == "saving_fails" && !cause.ClientsFailing && f.Code == "no_promotable":
		return Deferred // The replica is eligible again once it can save.
	case cause.Code == "failovers_repeat" && f.Code == "master_stalls":
		return Related
	case slices.Contains(skippedWritesCauses, cause.Code) && slices.Contains(skippedWritesCodes, f.Code) &&
		(cause.Instance.IsZero() || cause.Instance == f.Instance):
		return Related
	case !f.Instance.IsZero() && f.Instance != cause.Instance:
		return Unrelated
	}
	return incidents[cause.Code][f.Code]
}
