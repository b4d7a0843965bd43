package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Move is evidence that a master outside the group has taken over, as after a failover that the cluster has no record
// of. Applications may write to that master, so any promotion could cause a split-brain.
type Move struct {
	// Member replicates from Master.
	Member, Master raftfsm.Addr
	// Proven is set if the member has followed Master from the group's own history, without a full resync.
	Proven bool
}

// MasterMoved returns the move of a committed master that has become a replica. An operator who only imports data by
// making the master a replica for a while causes a full resync, restarts nothing, and moves no other member.
func MasterMoved(v observed.View) (Move, bool) {
	master, _ := v.Info(v.Master.Address)
	outside, is := OutsideMaster(v, v.Master.Address, master)
	if !is {
		return Move{}, false
	}
	movedToo := func(in raftfsm.Instance) bool {
		i, _ := v.Info(in.Addr)
		return i != nil && i.InSync() && v.Master.IsMember(in.Addr) && i.ReplID == master.ReplID &&
			i.MasterHost == master.MasterHost && i.MasterPort == master.MasterPort
	}
	move := Move{Member: v.Master.Address, Master: outside, Proven: observed.IsKnownID(master.ReplID2)}
	restarted := v.MasterRecord().RoleBefore == raftfsm.RoleMaster
	return move, move.Proven || restarted || slices.ContainsFunc(v.Replicas(), movedToo)
}

// ReplicaMoved returns the move of a replica. If the move is not proven, the committed master must be down, or must
// have lost the history that the replica had. Otherwise another cluster has merely taken the replica.
func ReplicaMoved(v observed.View) (Move, bool) {
	master, _ := v.Info(v.Master.Address)
	for _, in := range v.Replicas() {
		i, _ := v.Info(in.Addr)
		outside, is := OutsideMaster(v, in.Addr, i)
		if !is || !i.InSync() || in.SyncedReplID == "" || in.Maintenance != nil || AddressReused(v, in, i) {
			continue
		}
		_, otherGroup := v.State.Owner(outside)
		hasMastersData := master != nil && master.ReplID == i.ReplID || i.ReplID == in.SyncedReplID
		// A waiver shows that an operator has decided against the outside master.
		if otherGroup || hasMastersData || in.Waiver != raftfsm.WaiverNone {
			continue
		}
		move := Move{Member: in.Addr, Master: outside, Proven: i.ReplID2 == in.SyncedReplID}
		if move.Proven || v.Master.IsODown() || master != nil && master.ReplID != in.SyncedReplID {
			return move, true
		}
	}
	return Move{}, false
}
