package lineage

import (
	"cmp"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Unsuitability returns why the replica at a may acknowledge writes without having them. The result is zero
// for a suitable replica, and outside synchronous mode. i is the replica's INFO, or nil for the last one
// that this node has read.
//
// A reading can make a replica unsuitable immediately, but only a committed record makes it suitable again.
func Unsuitability(v observed.View, a raftfsm.Addr, i *detector.Info) raftfsm.Unsuitability {
	if v.Master.Sync == nil || a == v.Master.Address {
		return raftfsm.Unsuitability{}
	}
	return cmp.Or(
		CurrentCompatibility(v, a, i).Unsuitability(CurrentCompatibility(v, v.Master.Address, nil)),
		v.Master.RecordedUnsuitability(a),
	)
}

// NeedsFullResync reports whether the replica at a is unsuitable because it has, or may have, skipped writes.
// An older release or a missing module alone is no reason, if the replica counts its errors.
// i is as in [Unsuitability].
func NeedsFullResync(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	return !Unsuitability(v, a, i).IsZero() &&
		cmp.Or(in.Compatibility.Skipped, CurrentCompatibility(v, a, i).Skipped) != raftfsm.SkippedNone
}

// CurrentCompatibility returns the record of the instance at a, updated with this node's observation. The
// group must be in synchronous mode. i is as in [Unsuitability].
func CurrentCompatibility(v observed.View, a raftfsm.Addr, i *detector.Info) raftfsm.Compatibility {
	in, _ := v.Master.Instance(a)
	o, _ := v.Observe(a)
	if i != nil && i != o.Info {
		o = new(o.WithInfo(i, v.Now))
	}
	if a == v.Master.Address {
		return masterCompatibility(v, in.Compatibility, o)
	}
	master, was := CurrentCompatibility(v, v.Master.Address, nil), in.Compatibility
	was.Exposed = was.Exposed || !was.Incompatibility(master).IsZero()
	if o.Info == nil {
		return was
	}
	now := withProcess(was, o)
	now.Skipped, now.ErrorReplies = skippedWrites(v, was, o)
	incompatible := !now.Incompatibility(master).IsZero()
	if !now.Release.CountsAllErrors() && (incompatible || mayHaveUncountedErrors(v, was, o)) {
		now.Skipped = raftfsm.SkippedByProcess
	}
	if now.RunID == was.RunID && now.Skipped == was.Skipped && now.Skipped != raftfsm.SkippedNone {
		now.ErrorReplies = was.ErrorReplies // Further errors change nothing, and each would cost a log entry.
	}
	// A reading from under the current master includes all errors from under earlier ones.
	countIsFinal := o.Info.InSync() && o.Info.ReplID == v.MasterRecord().ReplID
	now.Exposed = now.Exposed && !countIsFinal || incompatible
	return now
}

// mayHaveUncountedErrors reports whether a process that does not count all errors has had a reason to skip writes
// since its last full resync. was is its record. Only a resync from the current master is known to be later.
func mayHaveUncountedErrors(v observed.View, was raftfsm.Compatibility, o *detector.Observation) bool {
	suspect := was.RunID == o.Info.RunID && (was.Exposed || was.Skipped == raftfsm.SkippedByProcess)
	return suspect && !o.FullResync.At.After(v.Memory.Master.Since)
}

// masterCompatibility returns the updated record of the master, whose data is complete by definition. The
// record keeps describing the process that has acknowledged the writes until a new one is accepted.
func masterCompatibility(v observed.View, was raftfsm.Compatibility, o *detector.Observation) raftfsm.Compatibility {
	if o.Info == nil || o.Info.RunID != v.Master.Sync.MasterRunID || o.Info.Role != raftfsm.RoleMaster {
		return was
	}
	now := withProcess(was, o)
	now.ErrorReplies, now.Exposed, now.Skipped = o.Info.ErrorReplies, false, raftfsm.SkippedNone
	return now
}

// withProcess returns a record with the run ID, the release and the modules that o shows. Unless the
// process is new, the other fields stay, and so do modules that this node has not read.
func withProcess(c raftfsm.Compatibility, o *detector.Observation) raftfsm.Compatibility {
	if c.RunID != o.Info.RunID {
		c = raftfsm.Compatibility{RunID: o.Info.RunID}
	}
	if c.Release = o.Info.Release(); o.Modules != nil {
		c = c.WithModules(o.Modules)
	}
	return c
}

// skippedWrites returns whether a replica with the record was needs a full resync, and the count of its
// error replies that the answer covers.
func skippedWrites(v observed.View, was raftfsm.Compatibility, o *detector.Observation) (raftfsm.SkippedWrites, int64) {
	skipped, counted, count := was.Skipped, was.ErrorReplies, o.Info.ErrorReplies
	switch {
	case was.RunID != o.Info.RunID:
		if counted = 0; was.Exposed || skipped != raftfsm.SkippedNone {
			skipped = raftfsm.SkippedByEarlierProcess
		}
	case (count <= counted || skipped != raftfsm.SkippedNone) && !v.ReadUnderCurrentMaster(o.Addr):
		return skipped, counted // The reading may be older than the record.
	}
	resync := o.FullResync
	if source := resyncedFromReplica(v, o); source != nil {
		resync = detector.FullResync{} // Only the master is known to have every write.
		// Once the replica is recorded and repointed, its record decides, because the probes can miss the repair.
		unrecorded := was.RunID != o.Info.RunID || FollowsReplica(v, o.Info)
		if unrecorded && source.Compatibility.Skipped != raftfsm.SkippedNone {
			skipped = cmp.Or(skipped, raftfsm.SkippedByEarlierProcess)
		}
	}
	if skipped == raftfsm.SkippedByEarlierProcess && !resync.Done {
		resync = forcedResync(v, o)
	}
	switch {
	case resync.Done && !resync.ErrorsSince:
		return raftfsm.SkippedNone, count
	case skipped == raftfsm.SkippedByEarlierProcess && !resync.Done:
		return skipped, count // The resync is still due, and covers the errors of this process too.
	case skipped != raftfsm.SkippedNone || detector.HasNewErrorReplies(counted, count):
		return raftfsm.SkippedByProcess, count
	}
	return raftfsm.SkippedNone, count
}

// resyncedFromReplica returns the other replica from which an instance has received the master's current history
// in a full resync, or nil. A partial resync would have left a second replication ID.
func resyncedFromReplica(v observed.View, o *detector.Observation) *raftfsm.Instance {
	source := o.FullResync.Source
	if source == v.Master.Address || o.Info.SecondOffset > 0 || o.Info.ReplID != v.MasterRecord().ReplID {
		return nil
	}
	return v.Master.InstanceRef(source)
}

// forcedResync describes the full resync that this leader has forced on a replica's process, in case the probes
// have missed it.
func forcedResync(v observed.View, o *detector.Observation) detector.FullResync {
	forced := v.Memory.Sync.Resyncs[o.Addr]
	if forced.RunID != o.Info.RunID || !o.InfoAt.After(forced.At) || !o.Info.InSync() {
		return detector.FullResync{}
	}
	return detector.FullResync{
		Done: true, ErrorsSince: detector.HasNewErrorReplies(forced.ErrorReplies, o.Info.ErrorReplies),
	}
}
