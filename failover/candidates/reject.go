package candidates

import (
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Why a replica cannot be, or was not, chosen.
const (
	RejectMaintenance = "maintenance"  // somebody is at work on it
	RejectQuarantined = "quarantined"  // it keeps data that the master never had, and is promoted only by command
	RejectDown        = "down"         // this node holds it down, or cannot wait for its reply
	RejectVotedDown   = "voted-down"   // as many nodes as the quorum hold it down
	RejectAuth        = "auth"         // it rejects our password or rights
	RejectUnseen      = "unseen"       // this node has read no INFO of it
	RejectStale       = "stale-info"   // its INFO is too old to decide by
	RejectRole        = "role"         // it says that it is no replica
	RejectLoading     = "loading"      // it loads its data
	RejectSyncing     = "syncing"      // its data is being replaced by a full copy
	RejectNeverSynced = "never-synced" // it never had a whole copy of the master's data
	RejectOtherMaster = "other-master" // it follows an instance that is not of this group
	RejectHistory     = "lineage"      // its data is of another replication history
	RejectLoopback    = "loopback"     // a loopback address among addresses of other machines
	RejectPriority    = "priority"     // replica-priority 0: never
	RejectFence       = "fence"        // the master may take writes without it
	RejectNotAsked    = "not-asked"    // the operator named another
	RejectOutranked   = "outranked"    // it could be promoted; another is better
	RejectLink        = "link-down"    // of a switchover: it does not follow the master at this moment
	RejectOffline     = "not-online"   // of a switchover: the master does not send it its stream
	RejectLag         = "lag"          // of a switchover: it lacks too much
	RejectSaving      = "saving"       // of a switchover: it writes its data to disk; wait
)

// rejectNotRequested returns why a replica is not chosen where the operator asked for another, with what else is against it.
func rejectNotRequested(to raftfsm.Addr, detail string) (code, _ string) {
	if detail != "" {
		detail = "; also, " + detail
	}
	return RejectNotAsked, "the operator asked for " + to.String() + detail
}
