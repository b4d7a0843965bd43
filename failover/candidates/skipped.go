package candidates

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// HasRejectedCommands reports whether a replica has rejected a replicated command since the last full resync that
// this node has seen. Its offset then overstates its data. The result is false in synchronous mode, in which
// committed records make such a replica ineligible.
func HasRejectedCommands(v observed.View, o *detector.Observation) bool {
	return v.Master.Sync == nil && (o.FullResync.ErrorsSince || !o.FullResync.Done && o.Info.ErrorReplies > 0)
}

// olderReleaseReason returns an explanation if the release of a replica may not have all of the master's commands,
// and "" otherwise. A release that is newer than the master's is no advantage, because the other replicas might
// reject its commands.
func olderReleaseReason(v observed.View, o *detector.Observation) string {
	master, _ := v.Observe(v.Master.Address)
	if master.Info == nil {
		return ""
	}
	replica := raftfsm.Compatibility{Release: o.Info.Release()}
	return replica.Incompatibility(raftfsm.Compatibility{Release: master.Info.Release()}).Detail
}
