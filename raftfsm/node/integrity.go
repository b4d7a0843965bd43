package node

import (
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// Integrity is what a node knows about the correctness of its own copy of the replicated state.
type Integrity struct {
	// VerifiedAt is when a comparison last showed that the node has the majority's state, and
	// VerifiedIndex is the log index of that state. Both are zero until the first such comparison
	// since the node started.
	VerifiedAt    time.Time
	VerifiedIndex uint64

	// Diverged is set if a majority of the voters has another state than this node.
	Diverged bool
	// DamagedFile is the path of a damaged log or snapshot, and Damage describes the damage.
	DamagedFile, Damage string
	// RepairObstacle explains why a diverged or damaged node has not repaired itself yet.
	// RepairNeedsOperator is set if it never will.
	RepairObstacle      string
	RepairNeedsOperator bool

	// Dir is the data directory.
	Dir string
	// RepairedAt is when the node last repaired itself, or zero. SetAside is the directory with the
	// data from before that repair, as long as it exists.
	RepairedAt time.Time
	SetAside   string

	// Disputed has the names of the nodes with each state, if none of the states has a majority.
	Disputed [][]string
}

// integrity tracks whether this node's state can be trusted. It cannot if the node has diverged, or
// if its files are damaged.
type integrity struct {
	o    *Options
	log  *slog.Logger
	file *integrityFile
	// changed is signaled, and onChange is called, after the state has become trusted or untrusted.
	changed  broadcast
	onChange func()

	// diverged mirrors the record, because every lookup reads it.
	diverged atomic.Bool
	// damage is the first damage that was found. damaged is closed once it is set.
	damage  atomic.Pointer[checksum.DamageError]
	damaged chan struct{}
	// obstacle is the result of the last attempt to begin a repair, or nil.
	obstacle atomic.Pointer[repairObstacle]
	// divergedMembers lists the members that had diverged when this node last led a comparison.
	divergedMembers atomic.Pointer[[]string]

	// mu guards the results of the comparisons.
	mu            sync.Mutex
	comparedIndex uint64
	verifiedIndex uint64
	verifiedAt    time.Time
	disputed      [][]string
}

func newIntegrity(o *Options, log *slog.Logger, file *integrityFile, onChange func()) *integrity {
	in := &integrity{o: o, log: log, file: file, onChange: onChange, damaged: make(chan struct{})}
	in.diverged.Store(file.get().Diverged)
	return in
}

// isTrusted reports whether the node may serve its state, send it to other nodes, and act on it as
// the leader.
func (in *integrity) isTrusted() bool { return !in.diverged.Load() && in.damage.Load() == nil }

// isRepairPending reports whether the node repairs itself when it learns of its removal.
func (in *integrity) isRepairPending() bool { return in.file.get().Pending != nil }

// hasMemberDiverged reports whether this node, as the leader, has found that a member has diverged.
func (in *integrity) hasMemberDiverged(id raft.ServerID) bool {
	members := in.divergedMembers.Load()
	return members != nil && slices.Contains(*members, string(id))
}

// reportDamage reports whether err was caused by a damaged file, and records the first such error.
func (in *integrity) reportDamage(err error) bool {
	damage, ok := errors.AsType[*checksum.DamageError](err)
	if ok && in.damage.CompareAndSwap(nil, damage) {
		in.log.Error("a file is damaged; this node serves nothing and does not vote until it is repaired",
			"path", damage.Path, "reason", damage.Detail)
		close(in.damaged)
		in.changed.signal()
		in.onChange()
	}
	return ok
}

// recordSource records that this node is about to receive another node's state at the given index.
func (in *integrity) recordSource(node string, index uint64) {
	in.file.update(func(r *integrityRecord) {
		sources := map[string]uint64{node: max(index, r.Sources[node])}
		for other, at := range r.Sources {
			sources[other] = max(sources[other], at)
		}
		r.Sources = sources
	})
}

// recordComparison applies the result of a comparison, unless that of a later one has been applied.
func (in *integrity) recordComparison(result *peerv1.ReportComparisonRequest) {
	in.applyComparison(result)
	// If this fails, a restart forgets the result until the next comparison.
	if err := in.file.flush(); err != nil {
		in.log.Warn("the result of a comparison was not written to disk", "error", err)
	}
}

// applyComparison is recordComparison without the write to disk.
func (in *integrity) applyComparison(result *peerv1.ReportComparisonRequest) {
	in.mu.Lock()
	defer in.mu.Unlock()
	index := result.GetIndex()
	if index < in.comparedIndex {
		return
	}
	in.comparedIndex, in.disputed = index, nil
	for _, group := range result.GetDisputed() {
		in.disputed = append(in.disputed, group.GetNodeIds())
	}
	switch result.GetOutcome() {
	case peerv1.ReportComparisonRequest_OUTCOME_VERIFIED:
		in.verifiedIndex, in.verifiedAt = index, time.Now()
		in.file.update(func(r *integrityRecord) {
			r.HeldOff, r.Sources = false, maps.Clone(r.Sources)
			maps.DeleteFunc(r.Sources, func(_ string, received uint64) bool { return received <= index })
		})
		if in.setDiverged(false) {
			in.log.Info("this node has the majority's state again", "index", index)
		}
	case peerv1.ReportComparisonRequest_OUTCOME_DIVERGED:
		if in.setDiverged(true) {
			in.log.Error("this node's state differs from the majority's; it serves nothing until it is repaired",
				"index", index)
		}
	case peerv1.ReportComparisonRequest_OUTCOME_UNSPECIFIED:
	}
}

// setDiverged records whether the node has diverged, and reports whether that is a change.
func (in *integrity) setDiverged(diverged bool) bool {
	if in.diverged.Swap(diverged) == diverged {
		return false
	}
	in.file.update(func(r *integrityRecord) { r.Diverged = diverged })
	in.obstacle.Store(nil)
	in.changed.signal()
	in.onChange()
	return true
}

// status returns the current facts.
func (in *integrity) status() Integrity {
	in.mu.Lock()
	out := Integrity{
		VerifiedAt: in.verifiedAt, VerifiedIndex: in.verifiedIndex, Diverged: in.diverged.Load(), Dir: in.o.Dir,
		Disputed: in.disputed,
	}
	in.mu.Unlock()
	if d := in.damage.Load(); d != nil {
		out.DamagedFile, out.Damage = d.Path, d.Detail
	}
	if o := in.obstacle.Load(); o != nil && !in.isTrusted() {
		out.RepairObstacle, out.RepairNeedsOperator = o.reason, o.needsOperator
	}
	if r := in.file.get().Repair; r != nil {
		out.RepairedAt = r.At
		if _, err := os.Stat(in.setAsidePath(r)); err == nil {
			out.SetAside = in.setAsidePath(r)
		}
	}
	return out
}

// setAsidePath returns the directory with the data from before a repair.
func (in *integrity) setAsidePath(r *repairRecord) string { return filepath.Join(in.o.Dir, r.SetAside) }

// integrityTransport keeps a leader from sending a state that cannot be trusted.
type integrityTransport struct {
	raftTransport
	integrity *integrity
}

// InstallSnapshot implements raft.Transport.
func (t integrityTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if !t.integrity.isTrusted() {
		return ErrUntrusted
	}
	return t.raftTransport.InstallSnapshot(id, target, req, resp, data)
}
