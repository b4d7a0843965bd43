package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// StaleContact is how long a node must be without contact to the leader before it reports a
// finding.
const StaleContact = 3 * time.Second

// NodeStatus is a node's own report of its current Raft status.
type NodeStatus struct {
	// Role is leader, follower, candidate, none, joining, observer or removed.
	Role         string
	RaftID       string
	NodeID       string
	LeaderID     string
	Term         uint64
	CommitIndex  uint64
	AppliedIndex uint64
	// LastContact is the time since the last contact with a leader. It is 0 on the leader, and
	// negative if there has been no contact.
	LastContact time.Duration
	ClusterID   string
	Peers       int
	Loading     bool
	FsyncP50    time.Duration
	// FsyncSamples is the number of log writes that FsyncP50 covers.
	FsyncSamples int
	// Heard lists, on the leader, the Raft IDs of the members with recent contact, including the
	// leader. It is nil if that is unknown.
	Heard []string
	// Lagging lists, on the leader, the members in Heard whose logs are not known to be within a
	// few entries of the leader's.
	Lagging []string
	// Joining lists, on the leader, the Raft IDs of the members that are not voters yet, excluding
	// observers.
	Joining []string
	// Awaited lists, on a leader that has just founded the cluster, the IDs of the nodes that
	// agreed to join but are not members yet.
	Awaited []string
	// Planned is the number of nodes that cluster-peers and bootstrap-expect name. Forming is set on a node that
	// has just founded the cluster, until that many nodes have joined.
	Planned int
	Forming bool
	// ForeignNodes describes, on the leader, the nodes of another cluster that respond at addresses
	// in cluster-peers.
	ForeignNodes []string
	// Clones maps, on the leader, the address of each refused clone to the name of its original.
	Clones map[string]string
	// SkewedClocks holds, on the leader, the members whose wall clocks differ from the leader's by
	// more than five minutes. It maps each Raft ID to how far that clock is ahead.
	SkewedClocks map[string]time.Duration
	// Distant holds, on the leader, the members whose round trip is longer than SupportedRoundTrip, which raft-timing
	// determines. It maps each Raft ID to that round trip.
	Distant            map[string]time.Duration
	SupportedRoundTrip time.Duration
	// Delays extend the time limits of requests that involve other nodes.
	Delays timing.Delays
	// Waiting is the reason why the node has no cluster yet. It is empty once the node has one.
	Waiting   string
	Integrity Integrity
}

// addForNode adds a finding about the named node. The message must name the node itself.
func (r *report) addForNode(name, code, format string, args ...any) *Finding {
	rep := reporter{report: r, subject: Subject{Node: name}}
	return rep.addVerbatim(raftfsm.Addr{}, code, format, args...)
}

// addForCluster adds a finding about the cluster.
func (r *report) addForCluster(code, format string, args ...any) *Finding {
	rep := reporter{report: r}
	return rep.add(code, format, args...)
}

// CheckRaftStatus returns the findings about a node's Raft status, and on the leader also those
// about the other members. It contacts no other node.
func CheckRaftStatus(st *raftfsm.State, status NodeStatus) []Finding {
	var r report
	self := status.NodeID
	switch {
	case status.Role == "removed":
		r.addForNode(self, "node_removed", "node %s was removed from its cluster", self)
	case status.Integrity.CloneOf != "":
		reportOwnClone(&r, self, status.Integrity.CloneOf)
	case status.Integrity.NeedsRepair():
		reportPendingRepair(&r, self, status.Integrity)
	case status.Waiting != "":
		r.addForNode(self, "node_no_cluster", "no cluster yet: %s", status.Waiting)
	case status.Loading:
		r.addForNode(self, "node_loading", "node %s has not caught up since it started", self)
	case status.LeaderID == "":
		r.addForNode(self, "node_no_leader", "node %s knows of no leader", self)
	case status.LastContact < 0 || status.LastContact > StaleContact:
		r.addForNode(self, "node_no_leader", "node %s has had no recent contact with the leader %s",
			self, st.NodeName(status.LeaderID))
	}
	checkDispute(&r, status.Integrity.Disputed)
	checkRepairs(&r, self, status.Integrity)
	checkVerification(&r, st, status)
	if status.Role == "leader" {
		checkMinLevel(&r, st)
		checkFollowers(&r, st, status)
		checkClones(&r, status.Clones)
		checkPlannedMembers(&r, st, status)
	}
	// A node without a leader may not know the current voters.
	if status.LeaderID != "" && !status.Loading {
		checkTwoVoters(&r, st)
	}
	return r.findings
}

// checkFollowers reports the problems that only the leader can see: nodes that are missing,
// foreign, unreachable, joining or lagging, or whose clocks are wrong.
func checkFollowers(r *report, st *raftfsm.State, status NodeStatus) {
	for _, name := range status.Awaited {
		r.addForNode(name, "node_awaited",
			"node %s agreed to join the new cluster, but has not joined yet", name)
	}
	for _, who := range status.ForeignNodes {
		r.addForNode(who, "foreign_node", "cluster-peers lists a node of another cluster: %s", who)
	}
	for _, v := range st.Servers() {
		name := st.NodeName(v.ID)
		switch {
		case status.Heard != nil && !slices.Contains(status.Heard, v.ID):
			r.addForNode(name, "node_unheard", "node %s is unreachable", name)
		case slices.Contains(status.Joining, v.ID):
			r.addForNode(name, "node_joining", "node %s is not a voter yet", name)
		case slices.Contains(status.Lagging, v.ID):
			r.addForNode(name, "node_lagging", "node %s has not caught up with the leader's log", name)
		}
		if ahead, skewed := status.SkewedClocks[v.ID]; skewed {
			r.addForNode(name, "clock_wrong", "the clocks of node %s and the leader %s differ by %v",
				name, status.NodeID, ahead.Abs().Round(time.Second))
		}
		if roundTrip, distant := status.Distant[v.ID]; distant {
			r.addForNode(name, "node_too_far",
				"the round trip between node %s and the leader %s is %v, but raft-timing supports at most %v",
				name, status.NodeID, roundTrip, status.SupportedRoundTrip)
		}
	}
}

// CheckProbes returns the findings for a node that has had no response yet from some masters
// (unjudged out of all), or that withholds its down votes for the reason given in withheld. It
// returns nil if unjudged is 0 and withheld is empty.
func CheckProbes(node string, unjudged, all int, withheld string) []Finding {
	var r report
	if unjudged > 0 {
		r.addForNode(node, "node_not_probing",
			"node %s has no response yet from %d of %d masters, and would not detect their failure", node,
			unjudged, all)
	}
	if withheld != "" {
		r.addForNode(node, "verdicts_withheld", "node %s is withholding its down votes: %s",
			node, withheld)
	}
	return r.findings
}

// Files holds the facts about a node's own disk. Each node checks them continuously, because they
// matter most when there is no leader.
type Files struct {
	Disk Disk
	// CertificateExpiry is the earliest expiry time of the node's certificates. It is zero without
	// TLS.
	CertificateExpiry time.Time
	// Certificates are the paths of the certificate files in the node's configuration.
	Certificates []string
	// LostWrites lists the paths of the lost-writes files that no operator has handled yet.
	LostWrites []string
	// OverwrittenSecrets lists the keys of the Kubernetes Secret that changed without a rotation.
	OverwrittenSecrets []string
}

// CheckFiles returns the findings about a node's data directory, its expired certificate, its
// Secret and its lost-writes files. It evaluates only f, and reads no files.
func CheckFiles(node string, f Files, now time.Time) []Finding {
	rep := &reporter{report: &report{examination: true}, subject: Subject{Node: node}}
	checkDisk(rep, f.Disk)
	if end := f.CertificateExpiry; !end.IsZero() && !end.After(now) {
		x := rep.add("node_certificate_expired", "its certificate expired on %s", formatDate(end))
		if len(f.Certificates) > 0 {
			x.Advice += ". Node " + node + " reads " + text.JoinFirstFew(f.Certificates, ", ")
		}
	}
	if len(f.OverwrittenSecrets) > 0 {
		rep.add("secret_overwritten", "the Kubernetes Secret was overwritten without a rotation: %s",
			text.JoinFirstFew(f.OverwrittenSecrets, ", "))
	}
	for _, path := range f.LostWrites {
		rep.withValue(path).add("lost_writes", "writes lost in a failover are saved in %s", path)
	}
	return rep.report.findings
}

// CheckDNS returns one finding if a node has failing lookups. failures holds their errors by host
// name.
func CheckDNS(node string, failures map[string]error) []Finding {
	rep := &reporter{report: &report{examination: true}, subject: Subject{Node: node}}
	if hosts := slices.Sorted(maps.Keys(failures)); len(hosts) > 0 {
		rep.withValue(hosts[0]).add("dns_unavailable", "DNS is failing for %s: %v",
			text.Count(len(hosts), "host name"), failures[hosts[0]])
	}
	return rep.report.findings
}

// NotExamined returns the finding that the leader has not yet inspected the instances of the given
// number of masters.
func NotExamined(masters int) Finding {
	f := new(report).addForCluster("not_examined",
		"the leader has not yet checked the Redis settings, ACL permissions and client errors of %s",
		text.Count(masters, "master"))
	f.Settling = true
	return *f
}

// Responses holds the results of a node's request for the findings of the other nodes.
type Responses struct {
	State *raftfsm.State
	Asker NodeStatus
	// Leader is set if the leader responded. Heard lists the Raft IDs of the members that the
	// leader can reach.
	Leader bool
	Heard  []string
	// Silent holds the cause for each member that did not respond, by Raft ID.
	Silent map[string]connfault.Fault
	// Findings holds the findings of all nodes that responded.
	Findings []Finding
}

// CheckLeader returns a finding about the cluster if the node knows of no leader. It returns nil
// for a node that was removed or has no cluster yet, because restarting other nodes would not help
// that node. It also returns nil for a damaged node or a clone, which cannot know whether there is a leader.
func CheckLeader(status NodeStatus) []Finding {
	var r report
	if status.LeaderID == "" && status.Role != "removed" && status.Waiting == "" && !status.Integrity.HasStoppedRaft() {
		r.addForCluster("no_leader", "node %s cannot reach a leader", status.NodeID)
	}
	return r.findings
}

// CheckResponses reports the members that did not respond, have not registered or have an expired
// certificate or another cluster secret, and full disks that leave too few voters to commit.
func CheckResponses(a Responses) []Finding {
	var r report
	st := a.State
	if !a.Leader && a.Asker.LeaderID != "" {
		leader := st.NodeName(a.Asker.LeaderID)
		r.addForNode(leader, "leader_unanswered",
			"the leader %s did not respond to a status request from node %s", leader, a.Asker.NodeID)
	}
	for _, v := range st.Servers() {
		n, registered := st.Node(v.ID)
		fault, silent := a.Silent[v.ID]
		switch heard := slices.Contains(a.Heard, v.ID); {
		case !registered && heard:
			r.addForNode(v.ID, "node_unregistered",
				"node %s has not registered yet, although the leader can reach it", v.ID)
		case !registered:
			r.addForNode(v.ID, "node_unregistered",
				"node %s has not registered yet; if it is running, check that no firewall blocks its raft-port, %s",
				v.ID, v.Address)
		case silent:
			reportSilentNode(&r, n, fault, heard, a.Asker.NodeID)
		}
	}
	checkWritableMajority(&r, a)
	return r.findings
}

// checkWritableMajority reports that no majority can write to the Raft log, if a full disk is among
// the reasons. A node whose disk is nearly full still counts as long as its log keeps up.
func checkWritableMajority(r *report, a Responses) {
	known := indexFindings(a.Findings)
	var full, away, stopped []string
	for _, v := range a.State.Servers() {
		subject := Subject{Node: a.State.NodeName(v.ID)}
		fault, silent := a.Silent[v.ID]
		switch heard := slices.Contains(a.Heard, v.ID); {
		case !v.Voter:
		case silent && !heard:
			away = append(away, subject.Node)
			if !fault.Kind.ShowsRunning() {
				stopped = append(stopped, subject.Node)
			}
		case known[findingKey{"disk_full", subject}] && (!heard || known[findingKey{"node_lagging", subject}]):
			full = append(full, subject.Node)
		}
	}
	if voters := a.State.Voters(); len(full) == 0 || voters-len(full)-len(away) > voters/2 {
		return
	}
	what := fmt.Sprintf("no majority can write to the Raft log: the disk is full on %s", text.JoinFirstFew(full, ", "))
	if len(away) == 0 {
		r.addForCluster("no_majority", "%s", what)
		return
	}
	fix, commands := "start sentineld on "+text.JoinFirstFew(stopped, ", "), Catalogue["node_silent"].Commands
	if len(stopped) == 0 {
		fix, commands = "fix the connection to "+text.JoinFirstFew(away, ", "), nil
	}
	r.addForCluster("no_majority", "%s; down or unreachable: %s", what, text.JoinFirstFew(away, ", ")).setAdvice(
		fmt.Sprintf("%s, and free disk space on %s. The cluster then resumes with its state intact",
			fix, text.JoinFirstFew(full, ", ")), commands...)
}
