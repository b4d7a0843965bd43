package doctor

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// startsSafely reports whether the instance is known to restart as a replica of the unused address
// after it has been the master. Either the nodes have seen it start that way, or it is a pod of the
// Helm chart, which may have started before the nodes recorded starts.
//
// With config-rewrite no, a promotion does not delete a replicaof line, so the evidence must be about
// the present file.
func (g Group) startsSafely(in Instance) bool {
	record, _ := g.Master.Instance(in.Addr)
	if !g.Master.Options.ConfigRewrite {
		return record.StartedSafelySinceRewrite() || in.isChartPod()
	}
	return record.SafeStartRunID != "" || in.isChartPod()
}

// isChartPod reports whether the instance has the address and the configuration file of a pod of the
// Helm chart.
func (in Instance) isChartPod() bool { return IsChartPod(in.Addr, in.ChartConfigFile) }

// checkSafeStarts passes if every instance starts safely. It reports the other instances if the
// group relies on safe restarts: with config-rewrite no, and in synchronous mode.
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
	}
}

// describeSafeStarts returns the text of a passed [checkSafeStarts]. It names the instances whose
// evidence comes from an earlier process.
func describeSafeStarts(g Group) string {
	var restarted []string
	for _, in := range g.Instances {
		if record, _ := g.Master.Instance(in.Addr); record.SafeStartRunID != record.RunID && !in.isChartPod() {
			restarted = append(restarted, in.Addr.String())
		}
	}
	passed := "every instance has started as a replica of the unused address " + raftfsm.QuarantineAddr.String()
	if len(restarted) > 0 {
		passed += "; later starts as an ordinary replica do not show whether that still applies to " +
			text.JoinFirstFew(restarted, ", ")
	}
	return passed
}
