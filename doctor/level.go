package doctor

import (
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkMinLevel reports the members that keep the cluster below [raftfsm.MinLevel].
func checkMinLevel(r *report, st *raftfsm.State) {
	if !st.BelowMinLevel() {
		return
	}
	names := append(st.NodesBelow(raftfsm.MinLevel), st.UnregisteredVoters()...)
	if len(names) == 0 {
		return // The leader is about to raise the level.
	}
	f := r.addForCluster("feature_level_blocked",
		"is at feature level %d, and makes no failovers until every node supports level %d; waiting for %s",
		st.FeatureLevel(), raftfsm.MinLevel, strings.Join(names, ", "))
	for _, name := range names {
		f.Commands = append(f.Commands, "sentinelctl node remove "+text.Args(name))
	}
}
