package raftfsm

import (
	"fmt"
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// maxFormerClusters bounds how many lost clusters a cluster remembers.
const maxFormerClusters = 16

// Recover gives the state at index of a new cluster that goes on from what one member of a lost one knew. Only the given
// servers are members; epochs go on above whatever the others may have given; verdicts and open failovers, which nobody can
// stand by any more, are over; and each group is compared with its instances before anything is done about them. What the
// others knew and this member did not is lost.
func Recover(old *State, index uint64, clusterID string, servers []Server, atMs int64) *State {
	d := newDraft(old, index, &raftlogv1.Header{ProposedAtMs: atMs})
	lost := d.s.cluster
	d.s.cluster = Cluster{ID: clusterID, Name: lost.Name, PublicID: clusterID}
	d.s.formerClusterIDs = append(slices.Clone(d.s.formerClusterIDs), lost.ID)
	d.s.formerClusterIDs = d.s.formerClusterIDs[max(0, len(d.s.formerClusterIDs)-maxFormerClusters):]
	d.s.servers = slices.Clone(servers)
	d.dropNonMembers(servers)
	// Nobody is left who knows less, and what is new in this state no older build understands.
	d.s.level = max(d.s.level, Level)
	d.s.rebuildArchive()
	d.s.epoch = leapEpoch(d.s.epoch)
	d.emit(Event{Kind: EventRecovered, Epoch: d.s.epoch, Detail: fmt.Sprintf("cluster %s was lost and has been recovered as cluster %s from revision %d",
		lost.ID, clusterID, old.Index())})
	d.emit(Event{Kind: EventNewEpoch, Epoch: d.s.epoch})
	for m := range old.Masters() {
		e := d.edit(m.Name)
		if e.Failover != nil {
			outcome := OutcomeAborted
			if e.Failover.Switched {
				outcome = OutcomeTimedOut
			}
			d.closeFailover(e, outcome, "the cluster was lost during the failover", Loss{})
		}
		d.newGeneration(e)
		e.Epoch, e.Enforce, e.Restored = d.s.epoch, false, true
		e.Instances = slices.Clone(e.Instances)
		for i := range e.Instances {
			e.Instances[i].Unconfirmed = e.Instances[i].Addr != e.Address
		}
		d.updateODown(e)
	}
	b := NewBatch(old)
	b.commitDraft(d)
	return b.State()
}
