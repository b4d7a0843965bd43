package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// StaleContact is how long the leader must be silent for a node to report it.
const StaleContact = 3 * time.Second

// NodeStatus is a node's account of its part in Raft, at one moment.
type NodeStatus struct {
	// Role: leader, follower, candidate, none, joining, observer, removed.
	Role         string
	RaftID       string
	NodeID       string
	LeaderID     string
	Term         uint64
	CommitIndex  uint64
	AppliedIndex uint64
	// LastContact is the time since a leader was heard; 0 on the leader, negative for never.
	LastContact time.Duration
	ClusterID   string
	Peers       int
	Loading     bool
	FsyncP50    time.Duration
	// Heard are, on the leader, the Raft ids of the members that were heard lately, itself included; nil where that is not
	// known.
	Heard []string
	// Lagging are, on the leader, the Raft ids of those of them whose logs are not known to be complete but for a few entries.
	Lagging []string
	// Joining are, on the leader, the Raft ids of the members that do not vote yet and are no observers.
	Joining []string
	// Awaited are, on a leader that has just founded the cluster, the ids of the nodes that promised to follow it and are no
	// members yet.
	Awaited []string
	// ForeignNodes are, on the leader, the nodes of another cluster that answer where cluster-peers looks for members, in words.
	ForeignNodes []string
	// SkewedClocks are, on the leader, the members whose wall clocks are more than five minutes from its own, by Raft id: how far
	// each is ahead of it.
	SkewedClocks map[string]time.Duration
	// Waiting says why the node has no cluster yet; empty once it has one.
	Waiting string
}

// addForNode adds a finding about a node, whose text names it.
func (r *report) addForNode(name, code, unhealthy, format string, args ...any) {
	say := reporter{report: r, subject: Subject{Node: name}}
	say.addVerbatim(raftfsm.Addr{}, code, unhealthy, format, args...)
}

// addForCluster adds a finding about the cluster.
func (r *report) addForCluster(code, format string, args ...any) *Finding {
	say := reporter{report: r}
	return say.add(code, format, args...)
}

// JudgeMember finds what is wrong with a node's part in Raft, and on the leader with that of the others, without asking anybody.
func JudgeMember(st *raftfsm.State, status NodeStatus) []Finding {
	var r report
	self := status.NodeID
	switch {
	case status.Role == "removed":
		r.addForNode(self, "node_removed", "node_removed", "node %s was removed from its cluster", self)
	case status.Waiting != "":
		r.addForNode(self, "node_no_cluster", "node_no_cluster", "no cluster yet: %s", status.Waiting)
	case status.Loading:
		r.addForNode(self, "node_loading", "node_loading", "node %s has not caught up since it started", self)
	case status.LeaderID == "":
		r.addForNode(self, "node_no_leader", "node_no_leader", "node %s knows of no leader", self)
	case status.LastContact < 0 || status.LastContact > StaleContact:
		r.addForNode(self, "node_no_leader", "leader_unheard", "node %s has had no recent contact with the leader %s", self, st.NodeName(status.LeaderID))
	}
	if status.Role == "leader" {
		checkFollowers(&r, st, status)
	}
	return r.findings
}

func checkFollowers(r *report, st *raftfsm.State, status NodeStatus) {
	for _, name := range status.Awaited {
		r.addForNode(name, "node_awaited", "node_awaited", "node %s agreed to join the new cluster, but has not joined yet", name)
	}
	for _, who := range status.ForeignNodes {
		r.addForNode(who, "foreign_node", "foreign_node", "cluster-peers lists a node of another cluster: %s", who)
	}
	for _, v := range st.Servers() {
		name := st.NodeName(v.ID)
		switch {
		case status.Heard != nil && !slices.Contains(status.Heard, v.ID):
			r.addForNode(name, "node_unheard", "node_unheard", "node %s is unreachable", name)
		case slices.Contains(status.Joining, v.ID):
			r.addForNode(name, "node_joining", "node_joining", "node %s is not a voter yet", name)
		case slices.Contains(status.Lagging, v.ID):
			r.addForNode(name, "node_lagging", "node_lagging", "node %s has not caught up with the leader's log", name)
		}
		if ahead, skewed := status.SkewedClocks[v.ID]; skewed {
			r.addForNode(name, "clock_wrong", "clock_differs", "the clocks of node %s and the leader %s differ by %v", name, status.NodeID, ahead.Abs().Round(time.Second))
		}
	}
}

// OfOlderNode returns the finding for a problem of a node, as a version without findings reports it.
func OfOlderNode(unhealthy, node, words string) []Finding {
	var r report
	other := map[string]string{"leader_unheard": "node_no_leader", "masters_unjudged": "node_not_probing", "clock_differs": "clock_wrong"}
	r.addForNode(node, cmp.Or(other[unhealthy], unhealthy), unhealthy, "%s", words)
	return r.findings
}

// JudgeProbes reports a node that has no verdict on some of all masters, or withholds its verdicts.
func JudgeProbes(node string, unjudged, all int, withheld string) []Finding {
	var r report
	if unjudged > 0 {
		r.addForNode(node, "node_not_probing", "masters_unjudged", "node %s has no response yet from %d of %d masters, and would not detect their failure", node, unjudged, all)
	}
	if withheld != "" {
		r.addForNode(node, "verdicts_withheld", "verdicts_withheld", "node %s is withholding its down votes: %s", node, withheld)
	}
	return r.findings
}

// Files is what a node finds on its own disk. It looks at them all the time, for they matter most where no node leads.
type Files struct {
	Disk Disk
	// CertificateEnds is when the first of its certificates does; zero without TLS.
	CertificateEnds time.Time
	// Certificates are the paths of the certificate files in its configuration.
	Certificates []string
	// LostWrites are the paths of the files of lost writes that nobody has dealt with.
	LostWrites []string
}

// JudgeFiles finds what is wrong with the files of a node.
func JudgeFiles(node string, f Files, now time.Time) []Finding {
	say := &reporter{report: &report{}, subject: Subject{Node: node}}
	checkDisk(say, f.Disk)
	if end := f.CertificateEnds; !end.IsZero() && !end.After(now) {
		x := say.add("node_certificate_expired", "its certificate expired on %s", formatDate(end))
		if len(f.Certificates) > 0 {
			x.Advice += ". Node " + node + " reads " + text.Few(f.Certificates, ", ")
		}
	}
	for _, path := range f.LostWrites {
		say.withValue(path).add("lost_writes", "writes lost in a failover are saved in %s", path)
	}
	return say.report.findings
}

// NotExamined is the finding that the leader has yet to visit the instances of so many masters.
func NotExamined(masters int) Finding {
	f := new(report).addForCluster("not_examined", "the leader has not yet checked the Redis settings, ACL permissions and client errors of %s", text.Count(masters, "master"))
	f.Settling = true
	return *f
}

// Answers is what came of it when a node asked the others for their findings.
type Answers struct {
	State *raftfsm.State
	Asker NodeStatus
	// Leader: the leader has answered. Heard are the Raft ids of the members that it hears.
	Leader bool
	Heard  []string
	// Silent is why a member has not answered, by Raft id.
	Silent map[string]string
	// Findings are those of all that have answered.
	Findings []Finding
}

// JudgeLeader reports that a node hears no leader. To bring back others does not help one that has no cluster.
func JudgeLeader(status NodeStatus) []Finding {
	var r report
	if status.LeaderID == "" && status.Role != "removed" && status.Waiting == "" {
		r.addForCluster("no_leader", "node %s cannot reach a leader", status.NodeID)
	}
	return r.findings
}

// JudgeAnswers reports the members that have not answered, and that too few are left to commit anything.
func JudgeAnswers(a Answers) []Finding {
	var r report
	st := a.State
	if !a.Leader && a.Asker.LeaderID != "" {
		leader := st.NodeName(a.Asker.LeaderID)
		r.addForNode(leader, "leader_unanswered", "leader_unanswered", "the leader %s did not respond to a status request from node %s", leader, a.Asker.NodeID)
	}
	for _, v := range st.Servers() {
		n, registered := st.Node(v.ID)
		why, silent := a.Silent[v.ID]
		switch {
		case !registered:
			r.addForNode(v.ID, "node_unregistered", "node_unregistered", "node %s has not registered yet; if it is running, check that no firewall blocks its raft-port, %s", v.ID, v.Address)
		case silent && slices.Contains(a.Heard, v.ID):
			r.addForNode(n.NodeID, "node_silent", "node_silent", "node %s does not respond at %s", n.NodeID, n.GRPC)
		case silent:
			r.addForNode(n.NodeID, "node_silent", "", "node %s is unreachable at %s: %s", n.NodeID, n.GRPC, why)
		}
		if end, expired := parseCertificateExpiry(why); expired {
			r.addForNode(n.NodeID, "node_certificate_expired", "", "node %s: its certificate expired on %s", n.NodeID, formatDate(end))
		}
	}
	checkWritableMajority(&r, a)
	return r.findings
}

// parseCertificateExpiry reads the end of a certificate from crypto/x509's error, of which gRPC keeps the words alone.
func parseCertificateExpiry(fault string) (time.Time, bool) {
	_, rest, _ := strings.Cut(fault, "certificate has expired")
	_, rest, _ = strings.Cut(rest, " is after ")
	end, err := time.Parse(time.RFC3339, text.Cut(rest, len("2006-01-02T15:04:05Z")))
	return end, err == nil
}

// checkWritableMajority reports that a full disk is among the reasons why no majority can write. A node whose disk is nearly full still counts while its log keeps up.
func checkWritableMajority(r *report, a Answers) {
	known := indexFindings(a.Findings)
	var full, away []string
	for _, v := range a.State.Servers() {
		of := Subject{Node: a.State.NodeName(v.ID)}
		_, silent := a.Silent[v.ID]
		switch heard := slices.Contains(a.Heard, v.ID); {
		case !v.Voter:
		case silent && !heard:
			away = append(away, of.Node)
		case known[findingKey{"disk_full", of}] && (!heard || known[findingKey{"node_lagging", of}]):
			full = append(full, of.Node)
		}
	}
	if voters := a.State.Voters(); len(full) == 0 || voters-len(full)-len(away) > voters/2 {
		return
	}
	what := fmt.Sprintf("no majority can write to the Raft log: the disk is full on %s", text.Few(full, ", "))
	if len(away) == 0 {
		r.addForCluster("no_majority", "%s", what)
		return
	}
	r.addForCluster("no_majority", "%s; down or unreachable: %s", what, text.Few(away, ", ")).setAdvice(
		fmt.Sprintf("start sentineld on %s, and free disk space on %s. The cluster then resumes with its state intact", text.Few(away, ", "), text.Few(full, ", ")),
		Catalogue["node_silent"].Commands...)
}
