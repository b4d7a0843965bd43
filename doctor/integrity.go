package doctor

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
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

// IsDamaged reports whether the node's log or snapshot is damaged. Such a node does not run Raft.
func (in Integrity) IsDamaged() bool { return in.DamagedFile != "" }

// NeedsRepair reports whether the node is diverged or damaged. No finding about a master may be
// derived from the state of such a node.
func (in Integrity) NeedsRepair() bool { return in.Diverged || in.IsDamaged() }

// reportPendingRepair adds the one finding about a node that is diverged or damaged.
func reportPendingRepair(r *report, node string, in Integrity) {
	code, fact := "node_diverged", fmt.Sprintf("the state of node %s differs from that of the majority", node)
	if in.IsDamaged() {
		code, fact = "node_damaged", fmt.Sprintf("node %s has a damaged file, %s", node, in.DamagedFile)
		if in.Damage != "" {
			fact += " (" + in.Damage + ")"
		}
	}
	switch {
	case in.RepairNeedsOperator:
		fact += "; the node will not repair itself"
		if in.RepairObstacle != "" {
			fact += ": " + in.RepairObstacle
		}
		f := r.addForNode(node, "node_not_repaired", "%s", fact)
		if in.Dir == "" {
			f.setAdvice(fmt.Sprintf("restart node %s. It has no data directory, so it discards its copy of the "+
				"cluster state and joins as a new member", node))
		}
	case in.RepairObstacle != "":
		r.addForNode(node, code, "%s; the node cannot repair itself yet: %s", fact, in.RepairObstacle)
	default:
		r.addForNode(node, code, "%s", fact).Settling = true
	}
}

// checkDispute reports that no state has a majority. The names are sorted, so that all nodes report
// the same text.
func checkDispute(r *report, disputed [][]string) {
	if len(disputed) == 0 {
		return
	}
	var groups []string
	for _, nodes := range disputed {
		groups = append(groups, strings.Join(slices.Sorted(slices.Values(nodes)), ", "))
	}
	slices.Sort(groups)
	r.addForCluster("state_disputed", "the nodes have different states, and no state has a majority: one state on %s",
		strings.Join(groups, "; another on "))
}

// checkSetAside reports the data that a repair has set aside.
func checkSetAside(r *report, node string, in Integrity) {
	if in.SetAside == "" {
		return
	}
	when := ""
	if !in.RepairedAt.IsZero() {
		when = " at " + in.RepairedAt.UTC().Format(time.RFC3339)
	}
	rep := reporter{report: r, subject: Subject{Node: node}, value: []string{in.SetAside}}
	f := rep.addVerbatim(raftfsm.Addr{}, "node_repaired", "node %s repaired itself%s; its previous data is in %s",
		node, when, in.SetAside)
	if !path.IsAbs(in.SetAside) { // The operator's shell has another working directory.
		f.Commands = nil
	}
}

// IsDamage reports whether findings with the code explain why a node may take no part in Raft.
func IsDamage(code string) bool { return code == "node_damaged" || code == "node_not_repaired" }
