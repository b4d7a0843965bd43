package node

import (
	"cmp"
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
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// Integrity is what a node knows about the correctness of its own copy of the replicated state.
type Integrity struct {
	// VerifiedAt is when a comparison last showed that the node has the majority's state, and
	// VerifiedIndex is the log index of that state. Both are zero until the first such comparison
	// since the node started.
	VerifiedAt    time.Time
	VerifiedIndex uint64
	// UnverifiedFor is the time since VerifiedAt, or since the node started.
	UnverifiedFor time.Duration

	// Diverged is set if a majority of the voters has another state than this node.
	Diverged bool
	// DamagedFile is the path of a damaged log or snapshot, and Damage describes the damage.
	DamagedFile, Damage string
	// ToleratedDamage describes damage to old log entries. The node keeps running until the cluster can do
	// without it.
	ToleratedDamage string
	// LostCommits is set if the node has diverged, or was repaired, because the cluster has lost committed entries.
	LostCommits bool
	// CloneOf is the gRPC address of the original, if the cluster has refused this node as a clone.
	CloneOf string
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

// integrity tracks whether this node's state can be trusted. It cannot if the node has diverged, is a
// clone, or has damaged files.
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
	// toleratedDamage is the first damage with which Raft could continue. See [storeGuard].
	toleratedDamage atomic.Pointer[checksum.DamageError]
	// original is the address of the node of which this node is a clone. refused is closed once it is set.
	original atomic.Pointer[raftfsm.Addr]
	refused  chan struct{}
	// obstacle is the result of the last attempt to begin a repair, or nil.
	obstacle atomic.Pointer[repairObstacle]
	// divergedMembers lists the members that had diverged when this node last led a comparison.
	divergedMembers atomic.Pointer[[]string]

	started time.Time
	// mu guards the results of the comparisons.
	mu            sync.Mutex
	comparedIndex uint64
	verifiedIndex uint64
	verifiedAt    time.Time
	disputed      [][]string
}

func newIntegrity(o *Options, log *slog.Logger, file *integrityFile, onChange func()) *integrity {
	in := &integrity{
		o: o, log: log, file: file, onChange: onChange, damaged: make(chan struct{}), refused: make(chan struct{}),
		started: time.Now(),
	}
	in.diverged.Store(file.get().Diverged)
	return in
}

// isTrusted reports whether the node may serve its state, send it to other nodes, and act on it as
// the leader.
func (in *integrity) isTrusted() bool { return in.check() == nil }

// check returns the reason why the state cannot be trusted, or nil if it can.
func (in *integrity) check() error {
	switch {
	case in.isClone():
		return ErrClone
	case in.diverged.Load(), in.damage.Load() != nil:
		return ErrUntrusted
	}
	return nil
}

// isClone reports whether the cluster has refused this node as a clone.
func (in *integrity) isClone() bool { return in.original.Load() != nil }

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

// reportClone records that this node is a clone of the node at a gRPC address. That applies until the process exits.
// Otherwise the clone would take the place of the original as soon as the original restarts.
func (in *integrity) reportClone(original raftfsm.Addr) {
	if in.original.CompareAndSwap(nil, &original) {
		in.log.Error("another node is running with this node's identity, so its data directory was copied; "+
			"this node serves nothing and does not vote", "original", original)
		close(in.refused)
		in.changed.signal()
		in.onChange()
	}
}

// reportLostCommits records that the leader's log is missing an entry that this node knows to be committed. The node
// then counts as diverged until it is repaired.
func (in *integrity) reportLostCommits(index uint64) {
	in.mu.Lock()
	known := in.file.get().LostCommits
	in.file.update(func(r *integrityRecord) { r.LostCommits = true })
	in.setDiverged(true)
	in.mu.Unlock()
	if known {
		return
	}
	in.log.Error("the cluster has lost committed changes, probably because other nodes were restored to an earlier "+
		"state; this node serves nothing until it is repaired", "index", index)
	if err := in.file.flush(); err != nil {
		in.log.Warn("the loss of committed changes was not written to disk", "error", err)
	}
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
	if index < in.comparedIndex || in.file.get().LostCommits {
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
		Disputed: in.disputed, UnverifiedFor: time.Since(cmp.Or(in.verifiedAt, in.started)),
	}
	in.mu.Unlock()
	if d := in.toleratedDamage.Load(); d != nil {
		out.ToleratedDamage = d.Error()
	}
	if original := in.original.Load(); original != nil {
		out.CloneOf = original.String()
	}
	if d := in.damage.Load(); d != nil {
		out.DamagedFile, out.Damage = d.Path, d.Detail
	}
	if o := in.obstacle.Load(); o != nil && !in.isTrusted() {
		out.RepairObstacle, out.RepairNeedsOperator = o.reason, o.needsOperator
	}
	record := in.file.get()
	out.LostCommits = record.LostCommits
	if r := record.Repair; r != nil {
		out.RepairedAt = r.At
		if _, err := os.Stat(in.setAsidePath(r)); err == nil {
			out.SetAside, out.LostCommits = in.setAsidePath(r), out.LostCommits || r.LostCommits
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
