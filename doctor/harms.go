package doctor

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// harmExplainedBy lists, by the code of a harm, the findings about a replica that report the same cause.
var harmExplainedBy = map[string][]string{
	candidates.HarmMemory:      {"maxmemory_smaller"},
	candidates.HarmEviction:    {"eviction_worse", "eviction_differs"},
	candidates.HarmPersistence: {"saving_fails"},
	candidates.HarmMinReplicas: {"min_replicas_unmet", "min_replicas_after_failover"},
	candidates.HarmMaxClients:  {"replica_max_clients"},
}

// checkHarms reports the problems that clients would have after the promotion of a replica, unless an earlier check
// of the group has reported their cause. A harm without a finding of its own is reported as promotion_harmful, so that
// none is overlooked.
func checkHarms(rep *reporter, g Group) {
	master := g.master().Profile
	for _, in := range g.Instances {
		// During a full resync, the replica may have two copies of the data in memory.
		if master == nil || in.Profile == nil || in.Addr == g.Master.Address || !g.mayBePromoted(in) || in.Resyncing {
			continue
		}
		var others []candidates.Harm
		for _, h := range candidates.CompareProfiles(g.Master.Options, master, in.Profile) {
			switch {
			case rep.hasReported(in.Addr, harmExplainedBy[h.Code]):
			// The probes report the next two as well, but may notice them much later. The same code and instance
			// make a list merge both reports.
			case h.Code == candidates.HarmModules:
				rep.add("module_missing", "replica %s "+harmFormat, in.Addr, h.Detail)
			case h.Code == candidates.HarmPersistence:
				rep.addForInstance(in.Addr, "saving_fails", harmFormat, h.Detail).setEffect(effectAfterFailover, false)
			default:
				others = append(others, h)
			}
		}
		if len(others) > 0 {
			rep.addForInstance(in.Addr, "promotion_harmful", harmFormat, candidates.DescribeHarms(others))
		}
	}
}

const harmFormat = "would harm clients if it were promoted: %s"

// hasReported reports whether the report has a finding about the instance at a with one of the codes.
func (rep *reporter) hasReported(a raftfsm.Addr, codes []string) bool {
	return len(codes) > 0 && slices.ContainsFunc(rep.report.findings, func(f Finding) bool {
		return f.Subject == rep.subject && f.Instance == a && slices.Contains(codes, f.Code)
	})
}

// checkRejectedCommands reports each replica that has rejected replicated commands outside synchronous mode, in
// which [checkUnsuitableReplicas] does. The advice needs a resync, so the replica must be in sync with a master
// that is up and not held.
func checkRejectedCommands(rep *reporter, w MasterView) {
	m := w.Master
	if w.Ready == nil || m.Hold != nil {
		return
	}
	for _, in := range m.Instances {
		o := w.Seen(in.Addr)
		inService := in.Addr != m.Address && in.Maintenance == nil && in.Quarantine == nil && !o.Down
		if !inService || o.Info == nil || !o.Info.InSync() || !candidates.HasRejectedCommands(w.observed(), &o) {
			continue
		}
		f := rep.addVerbatim(in.Addr, "replica_rejected_commands",
			"replica %s of %s may be missing writes, because it has rejected replicated commands "+
				"(unexpected_error_replies)", in.Addr, m.Name)
		// A resync keeps the counter, which a node that starts later would take for new errors.
		resync, password := resyncCommand(m, in.Addr)
		f.setAdvice(f.Advice+password, rep.expand(in.Addr, "{redis-cli} CONFIG RESETSTAT"), resync)
	}
}
