package candidates

import (
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The reasons why a replica cannot be chosen, or was not chosen.
const (
	RejectMaintenance  = "maintenance"   // it is in maintenance mode
	RejectQuarantined  = "quarantined"   // it keeps data that the master never had
	RejectDuplicate    = "duplicate"     // it is a second address of another instance
	RejectDown         = "down"          // this node considers it down, or cannot wait for it
	RejectVotedDown    = "voted-down"    // a quorum of nodes considers it down
	RejectAuth         = "auth"          // it rejects sentineld's credentials, permissions or new connections
	RejectUnseen       = "unseen"        // this node has not read its INFO
	RejectStale        = "stale-info"    // its INFO is too old to act on
	RejectRole         = "role"          // it does not report the replica role
	RejectLoading      = "loading"       // it is loading its data
	RejectSyncing      = "syncing"       // a full resync is replacing its data
	RejectNeverSynced  = "never-synced"  // it never had a complete copy of the master's data
	RejectOtherMaster  = "other-master"  // it replicates from an instance outside the group
	RejectHistory      = "lineage"       // its data belongs to another replication history
	RejectFence        = "fence"         // the master may accept writes without it
	RejectNotInSync    = "not-in-sync"   // it may be missing acknowledged writes (synchronous mode)
	RejectUnsuitable   = "unsuitable"    // it may have skipped writes that it acknowledged (synchronous mode)
	RejectZone         = "zone"          // its zone rules it out
	RejectBehindRemote = "behind-remote" // a replica in another zone has significantly more data
	RejectNotAsked     = "not-asked"     // the operator named another replica
	RejectOutranked    = "outranked"     // it could be promoted, but another one is better
	RejectLink         = "link-down"     // switchover only: its link to the master is down
	RejectOffline      = "not-online"    // switchover only: the master does not stream to it
	RejectLag          = "lag"           // switchover only: its replication lag is too high
	RejectTooFar       = "too-far"       // switchover only: the write pause would be too long
	RejectNoMember     = "no-member"     // switchover only: its in-sync set could keep no (suitable) member
	RejectSaving       = "saving"        // failback only: it is writing its data to disk
	RejectHarmful      = "harmful"       // failback and harmless switchover only: it has [Harms]
)

// The reasons why a replica is never chosen. See [raftfsm.ExclusionOf].
const (
	RejectLoopback = string(raftfsm.ExcludedByLoopback) // it or the master, but not both, is on loopback
	RejectWildcard = string(raftfsm.ExcludedByWildcard) // its address is 0.0.0.0 or ::
	RejectPriority = string(raftfsm.ExcludedByPriority) // its replica-priority is 0
)

// rejectNotRequested returns the rejection of a replica other than the one at address to, which the
// operator asked for. The argument detail is any other objection to the rejected replica.
func rejectNotRequested(to raftfsm.Addr, detail string) (code, _ string) {
	if detail != "" {
		detail = "; also, " + detail
	}
	return RejectNotAsked, "the operator asked for " + to.String() + detail
}
