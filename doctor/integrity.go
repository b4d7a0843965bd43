package doctor

import "time"

// Integrity is what a node knows about the correctness of its own copy of the replicated state.
type Integrity struct {
	// VerifiedAt is when a comparison last showed that the node has the majority's state, and
	// VerifiedIndex is the log index of that state. Both are zero until the first such comparison
	// since the node started.
	VerifiedAt    time.Time
	VerifiedIndex uint64

	// Diverged is set if a majority of the voters has another state than this node.
	Diverged bool
	// DamagedFile is the path of the node's damaged log or snapshot, and Damage describes what is
	// wrong with it. Both are empty if the files are intact.
	DamagedFile, Damage string
	// RepairObstacle explains why a diverged or damaged node has not repaired itself yet. It may be
	// empty during the first seconds.
	RepairObstacle string
	// RepairNeedsOperator is set if the node will not repair itself, because it was repaired within
	// the hour before, has no data directory, or is the only voter.
	RepairNeedsOperator bool

	// Dir is the node's data directory.
	Dir string
	// RepairedAt is when the node last repaired itself, or zero. SetAside is the directory with the
	// data from before that repair. It is empty once an operator has deleted that directory.
	RepairedAt time.Time
	SetAside   string

	// Disputed is set if the nodes have different states and none of them has a majority. It has the
	// names of the nodes with each state.
	Disputed [][]string
}
