package doctor

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// startsSafely reports whether the instance is known to restart as a replica of the unused address
// after it has been the master. Either sentinelctl has set that up, or the nodes have seen it start
// that way, or it is a pod of the Helm chart, which may have started before the nodes recorded starts.
//
// With config-rewrite no, a promotion does not delete a replicaof line, so an observed start must be
// about the present file. The argument that sentinelctl adds overrides any such line.
func (g Group) startsSafely(in Instance) bool {
	record, _ := g.Master.Instance(in.Addr)
	switch {
	case in.isChartPod(), record.SafeRestartSetup == raftfsm.SafeRestartEnabled:
		return true
	case record.SafeRestartSetup == raftfsm.SafeRestartDisabled:
		return false
	case !g.Master.Options.ConfigRewrite:
		return record.StartedSafelySinceRewrite()
	}
	return record.SafeStartRunID != ""
}

// hasDataToProtect reports whether an unsafe restart of the master could erase data on a replica. The data of
// a cache (quarantine no) may be discarded.
func (g Group) hasDataToProtect() bool {
	return g.Master.Options.Quarantine && len(g.Instances) > 1 &&
		slices.ContainsFunc(g.instancesToConfigure(), func(in Instance) bool { return in.Keys > 0 })
}

// isChartPod reports whether the instance has the address and the configuration file of a pod of the
// Helm chart.
func (in Instance) isChartPod() bool { return IsChartPod(in.Addr, in.ChartConfigFile) }

// checkSafeStarts passes if every instance starts safely. It reports the other instances if the
// group relies on safe restarts: with config-rewrite no, in synchronous mode, and if it has data.
func checkSafeStarts(rep *reporter, g Group) {
	var unsafe []string
	for _, in := range g.Instances {
		if g.startsSafely(in) {
			continue
		}
		rep.skipped = true
		if in.inspected() && !g.Master.Quarantined(in.Addr) {
			unsafe = append(unsafe, in.Addr.String())
		}
	}
	switch {
	case len(unsafe) == 0:
	case !g.Master.Options.ConfigRewrite:
		rep.add("start_role_unsafe",
			"config-rewrite is no, but %s may restart with an outdated role instead of as a replica of the "+
				"unused address", text.JoinFirstFew(unsafe, ", "))
	case g.Master.Sync != nil:
		rep.add("sync_restart_unsafe",
			"synchronous mode may not cover a restart of the master, because the nodes have not seen %s "+
				"start as a replica of the unused address", text.JoinFirstFew(unsafe, ", "))
	case g.hasDataToProtect():
		rep.add("safe_restarts_missing", "the group has data, but nothing shows that safe restarts are set up on %s",
			text.JoinFirstFew(unsafe, ", "))
	}
}

// describeSafeStarts returns the text of a passed [checkSafeStarts]. It names the instances whose
// evidence comes from an earlier process.
func describeSafeStarts(g Group) string {
	var restarted []string
	verb := "has started"
	for _, in := range g.Instances {
		switch record, _ := g.Master.Instance(in.Addr); {
		case in.isChartPod(), record.SafeStartRunID == record.RunID:
		case record.SafeRestartSetup == raftfsm.SafeRestartEnabled:
			verb = "is set up to start"
		default:
			restarted = append(restarted, in.Addr.String())
		}
	}
	passed := "every instance " + verb + " as a replica of the unused address " + raftfsm.QuarantineAddr.String()
	if len(restarted) > 0 {
		passed += "; later starts as an ordinary replica do not show whether that still applies to " +
			text.JoinFirstFew(restarted, ", ")
	}
	return passed
}
