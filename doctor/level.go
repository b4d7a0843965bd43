package doctor

import (
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const minLevelAdvice = "upgrade and start the nodes that keep the feature level down. If a node is permanently gone, " +
	"remove it. A removed node can join again only with an empty data directory"

// minLevelBlockers returns the names of the members that keep the cluster below [raftfsm.MinLevel]. It
// returns nil if the cluster has reached that level, or the leader is about to raise it.
func minLevelBlockers(st *raftfsm.State) []string {
	if !st.BelowMinLevel() {
		return nil
	}
	return append(st.NodesBelow(raftfsm.MinLevel), st.UnregisteredVoters()...)
}

// checkMinLevel reports the members that keep the cluster below [raftfsm.MinLevel].
func checkMinLevel(r *report, st *raftfsm.State) {
	names := minLevelBlockers(st)
	if len(names) == 0 {
		return
	}
	f := r.addForCluster("feature_level_blocked",
		"the cluster is at feature level %d, and makes no failovers until every node supports level %d; waiting for %s",
		st.FeatureLevel(), raftfsm.MinLevel, strings.Join(names, ", "))
	for m := range st.Masters() {
		// The leader cannot take a failed replica out of the fence or the in-sync set either.
		if m.Fence != nil || m.Sync != nil {
			f.setEffect(
				"clients cannot write while a master, or a replica of a fenced or synchronous master, is down",
				false,
			)
			break
		}
	}
	adviseOnMinLevel(f, names)
}

// blameMinLevel corrects the findings that the cluster would resolve automatically at a higher feature level.
func blameMinLevel(found []Finding, st *raftfsm.State) {
	names := minLevelBlockers(st)
	if len(names) == 0 {
		return
	}
	for i := range found {
		if f := &found[i]; f.Settling {
			f.Settling = false
			adviseOnMinLevel(f, names)
		}
	}
}

// adviseOnMinLevel replaces the advice of f with the steps that let the feature level rise.
func adviseOnMinLevel(f *Finding, blockers []string) {
	commands := []string{"sentinelctl nodes"}
	for _, name := range blockers {
		commands = append(commands, "sentinelctl node remove "+text.Args(name))
	}
	f.setAdvice(minLevelAdvice, commands...)
}
