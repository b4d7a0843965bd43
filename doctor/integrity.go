package doctor

import (
	"fmt"
	"maps"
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
	// UnverifiedFor is the time since VerifiedAt, or since the node started.
	UnverifiedFor time.Duration

	// Diverged is set if a majority of the voters has another state than this node.
	Diverged bool
	// DamagedFile is the path of the node's damaged log or snapshot, and Damage describes what is
	// wrong with it. Both are empty if the files are intact.
	DamagedFile, Damage string
	// ToleratedDamage describes damage to old log entries, with which the node keeps running.
	ToleratedDamage string
	// LostCommits is set if the node has diverged, or was repaired, because the cluster has lost committed entries.
	LostCommits bool
	// CloneOf is the gRPC address of the original, if the cluster has refused this node as a clone.
	CloneOf string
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

// IsDamaged reports whether the node's log or snapshot is damaged.
func (in Integrity) IsDamaged() bool { return in.DamagedFile != "" }

// HasStoppedRaft reports whether the node is damaged or a clone. It then knows neither the leader nor the current members.
func (in Integrity) HasStoppedRaft() bool { return in.IsDamaged() || in.CloneOf != "" }

// NeedsRepair reports whether the node is diverged, damaged or a clone. No finding about a master may be
// derived from the state of such a node.
func (in Integrity) NeedsRepair() bool { return in.Diverged || in.HasStoppedRaft() }

// These are the times after which a node that no comparison has verified is reported. The first comparison follows a
// start within seconds, and an idle cluster is compared every ten minutes.
const (
	firstVerificationDue = 3 * time.Minute
	nextVerificationDue  = 15 * time.Minute
)

// checkVerification reports a member whose state has not been shown to match the majority's, although it has a leader.
func checkVerification(r *report, st *raftfsm.State, status NodeStatus) {
	in, due := status.Integrity, nextVerificationDue
	if in.VerifiedAt.IsZero() {
		due = firstVerificationDue
	}
	hasOtherFinding := status.LeaderID == "" || in.NeedsRepair() || len(in.Disputed) > 0
	if in.UnverifiedFor > due && len(st.Servers()) > 1 && !hasOtherFinding {
		r.addForNode(status.NodeID, "node_unverified",
			"the state of node %s has not been verified against a majority for more than %d minutes",
			status.NodeID, int(due.Minutes()))
	}
}

// reportOwnClone adds the finding that the queried node is a clone. It has the name of its original, so the advice
// tells the two apart by their addresses.
func reportOwnClone(r *report, node, original string) {
	f := r.addForNode(node, "node_cloned", "this node is a clone of node %s at %s; its data directory was copied",
		node, original)
	f.setAdvice("stop this node, not the one at " + original + ". " + reuseCloneAdvice)
}

// checkClones reports the clones that the leader knows of. clones maps their addresses to the names of the originals.
func checkClones(r *report, clones map[string]string) {
	for _, address := range slices.Sorted(maps.Keys(clones)) {
		f := r.addForNode(address, "node_cloned", "a clone of node %s is running at %s; its data directory was copied",
			clones[address], address)
		f.Unhealthy = false // A refused clone takes no member's place, so it is safe to stop one.
	}
}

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

// checkRepairs reports the data that a repair has set aside, the loss of committed changes that has caused a repair,
// and damage that will cause one.
func checkRepairs(r *report, node string, in Integrity) {
	if in.ToleratedDamage != "" && !in.NeedsRepair() {
		r.addForNode(node, "node_log_damaged", "node %s cannot read its older log entries: %s",
			node, in.ToleratedDamage)
	}
	if in.LostCommits {
		r.addForNode(node, "committed_changes_lost",
			"committed changes were lost: node %s had log entries that the other nodes no longer have", node)
	}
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
