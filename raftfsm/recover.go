package raftfsm

import (
	"fmt"
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// maxFormerClusters limits how many IDs of lost clusters the state remembers.
const maxFormerClusters = 16

// Recover returns the state, at the given index, of a new cluster that continues from the state of
// one member of a lost cluster. Anything that only the other members knew is lost.
//
// The given servers, which must be sorted by ID, are the only members. The feature level rises to
// this build's, and the epoch jumps above any epoch that the other members may have assigned. Votes
// are discarded and open failovers are closed, because their nodes are gone. Each group is marked
// as Restored, so that it is compared with its instances before they are reconfigured.
func Recover(old *State, index uint64, clusterID string, servers []Server, atMs int64) *State {
	d := newDraft(old, index, &raftlogv1.Header{ProposedAtMs: atMs})
	lost := d.s.cluster
	d.s.cluster = Cluster{ID: clusterID, Name: lost.Name, PublicID: clusterID}
	d.s.formerClusterIDs = append(slices.Clone(d.s.formerClusterIDs), lost.ID)
	d.s.formerClusterIDs = d.s.formerClusterIDs[max(0, len(d.s.formerClusterIDs)-maxFormerClusters):]
	d.s.servers = slices.Clone(servers)
	d.dropNonMembers(servers)
	// No older node is left, and no older build would understand the recovered state.
	d.raiseLevel(Level)
	d.s.epoch = leapEpoch(d.s.epoch)
	d.emit(
		Event{
			Kind:  EventRecovered,
			Epoch: d.s.epoch,
			Detail: fmt.Sprintf("cluster %s was lost and has been recovered as cluster %s from revision %d",
				lost.PublicID, clusterID, old.Index()),
		},
	)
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
		e.RedisUsers = nil // The lost majority may have committed later revocations.
		e.Sync = nil       // The other nodes may have removed members since.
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
