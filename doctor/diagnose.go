package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// These are the thresholds at which a measurement becomes a warning or a problem.
const (
	// A skew of clockWarn is noticeable in histories. A skew of clockProblem shifts pauses and
	// cooldowns by as much as they last.
	clockWarn    = time.Second
	clockProblem = time.Minute
	// The log and its snapshots take some tens of MiB.
	diskWarn, diskProblem = 512 << 20, 64 << 20
	inodeWarn             = 1000
	inodeProblem          = 50
	// These apply to the duration of a log write, which is reported as the fsync time. A write takes a little longer
	// than its fsyncs.
	fsyncWarn, fsyncProblem = 20 * time.Millisecond, timing.Write + 100*time.Millisecond
	// certificateWarn is how long before its expiry a certificate is reported.
	certificateWarn = 30 * 24 * time.Hour
)

// Diagnose returns the findings of an examination of the nodes and groups, including passed checks
// and f.Known: first for the cluster, then for each node, and then for each master. It keeps a
// finding that the leader remembers only if there was no time to inspect the group, or if a single
// inspection cannot detect that finding.
func Diagnose(f Facts) *List {
	groups := map[string]Group{}
	for _, g := range f.Groups {
		groups[g.Master.Name] = g
	}
	f.Known = slices.DeleteFunc(slices.Clone(f.Known), func(x Finding) bool {
		return x.Remembered && !groups[x.Subject.Master].keepsRemembered(x)
	})
	l := &List{}
	l.Add(CheckNodes(f))
	l.Add(f.Known)
	l.Add(CheckGroups(f))
	l.Judge(f.Evidence)
	slices.SortStableFunc(l.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Subject.Master, b.Subject.Master), cmp.Compare(a.Subject.Node, b.Subject.Node))
	})
	return l
}

// keepsRemembered reports whether a finding from the leader's earlier inspections should be kept,
// because this one inspection of the group cannot replace it. That is the case if an instance was
// not visited, or if the finding takes several readings to detect and this inspection does not rule
// it out.
func (g Group) keepsRemembered(f Finding) bool {
	if slices.ContainsFunc(g.Instances, func(in Instance) bool { return in.Unvisited }) {
		return true
	}
	switch f.Code {
	case "copies_repeat", "readonly_errors", "master_stalls":
		return true
	case "master_smaller":
		return slices.ContainsFunc(g.Instances, func(in Instance) bool { return !in.inspected() })
	case "max_clients", "replica_max_clients":
		return g.instanceAt(f.Instance).AtMaxClients
	case "writes_blocked":
		return g.instanceAt(f.Instance).Paused()
	}
	return false
}

// CheckNodes returns the findings about the cluster, followed by those about each node in the order
// of f.Nodes. A check that passes is included with the severity OK.
func CheckNodes(f Facts) []Finding {
	r := f.newReport()
	checkCluster(r, f)
	checkSentinelPort(r, f)
	checkEditedOptions(r, f)
	for _, n := range f.Nodes {
		checkNode(r, f, n)
	}
	return r.findings
}

// CheckGroups returns the findings from the inspection of the instances, in the order of f.Groups.
// A check that passes is included with the severity OK.
func CheckGroups(f Facts) []Finding {
	r := f.newReport()
	for _, g := range f.Groups {
		checkGroup(r, f, g)
	}
	return r.findings
}

// newReport computes the derived fields of f, and returns an empty report that knows the findings
// in f.Known.
func (f *Facts) newReport() *report {
	f.unreachedByNode = indexUnreached(f.Nodes)
	f.failoverUnconfirmed = slices.ContainsFunc(f.Known, func(x Finding) bool {
		return x.Code == "leader_unanswered" || x.Code == "no_majority" || x.Code == "verdicts_withheld"
	})
	return &report{known: indexFindings(f.Known), examination: true}
}

// checkCluster adds the findings and passed checks about the sentineld cluster as a whole to r: the
// leader, the numbers of voters and members, differing versions or directives, and node
// certificates that expire soon.
func checkCluster(r *report, f Facts) {
	var subject Subject
	r.runCheck(subject, "leader",
		"node "+f.Leader+" is the leader", func(rep *reporter) { rep.skipped = f.Leader == "" })
	r.runCheck(subject, "voters",
		fmt.Sprintf("the cluster has %s and tolerates %s", text.Count(f.Voters, "voter"),
			text.Count((f.Voters-1)/2, "node failure")), func(rep *reporter) {
			rep.skipped = f.Voters == 0 || f.Voters == 2 // Every status reports two voters.
			switch {
			case f.Voters == 1:
				rep.add("voters_one", "the cluster has only one voter")
			case f.Voters > 2 && f.Voters%2 == 0:
				rep.add("voters_even", "the cluster has an even number of voters (%d)", f.Voters)
			}
		})
	r.runCheck(subject, "members",
		fmt.Sprintf("the cluster has %d members, at least as many as cluster-peers lists", len(f.Nodes)),
		func(rep *reporter) {
			peers := f.node(f.QueriedNode).Config.Peers
			rep.skipped = len(peers) == 0 || f.Leader == ""
			rep.skipIfKnown("member_missing")
			if !rep.skipped && len(peers) > len(f.Nodes) {
				rep.add("member_missing", "cluster-peers lists %d nodes, but the member count is %d",
					len(peers), len(f.Nodes))
			}
		})
	r.runCheck(subject, "versions", "all nodes run the same version", func(rep *reporter) {
		if by := groupNodesBy(f.Nodes, func(n Node) string { return n.Version }); len(by) > 1 {
			rep.add("versions_differ", "nodes run different versions: %s", describeValueGroups(by))
		}
	})
	r.runCheck(subject, "configurations", "the settings that must match are the same on all nodes",
		func(rep *reporter) { checkSharedSettings(rep, f.Nodes) })
	r.runCheck(subject, "certificates", "no node certificate expires soon", func(rep *reporter) {
		for _, n := range f.Nodes {
			switch end := n.Config.CertificateExpiry; {
			case end.IsZero():
			case !end.After(f.Now):
				rep.skipped = true // The node reports an expired certificate itself.
			case end.Sub(f.Now) < certificateWarn:
				x := rep.add("node_certificate_ends", "the certificate of node %s expires on %s", n.ID, formatDate(end))
				if n.Config.File != "" {
					x.Advice += ". The certificate paths of node " + n.ID + " are set in " + n.Config.File
				}
			}
		}
	})
}

// checkSharedSettings reports directives that must be the same on all nodes, but differ.
func checkSharedSettings(rep *reporter, nodes []Node) {
	for _, c := range []struct {
		code, directive string
		value           func(Config) string
	}{
		{"cluster_name_differs", "cluster-name", func(c Config) string { return c.ClusterName }},
		{"raft_timing_differs", "raft-timing", func(c Config) string { return c.RaftTiming }},
		{"bootstrap_expect_differs", "bootstrap-expect", func(c Config) string {
			if c.BootstrapExpect == 0 {
				return "" // the node only joins, so it cannot conflict with the others
			}
			return fmt.Sprint(c.BootstrapExpect)
		}},
		{"cluster_peers_differ", "cluster-peers", func(c Config) string {
			return cmp.Or(strings.Join(slices.Sorted(slices.Values(c.Peers)), " "), "none")
		}},
	} {
		by := groupNodesBy(nodes, func(n Node) string {
			if n.Config.ClusterName == "" {
				return "" // The node's configuration is unknown.
			}
			return c.value(n.Config)
		})
		if len(by) > 1 {
			rep.add(c.code, "%s differs between nodes: %s", c.directive, describeValueGroups(by))
		}
	}
}

// groupNodesBy groups the names of the nodes by a value, in the order in which the values first
// occur. It omits nodes whose value is empty.
func groupNodesBy(nodes []Node, value func(Node) string) (by []valueGroup) {
	for _, n := range nodes {
		v := value(n)
		if v == "" {
			continue
		}
		i := slices.IndexFunc(by, func(h valueGroup) bool { return h.value == v })
		if i < 0 {
			i, by = len(by), append(by, valueGroup{value: v})
		}
		by[i].nodes = append(by[i].nodes, n.ID)
	}
	return by
}

// valueGroup is a value and the names of the nodes that have it.
type valueGroup struct {
	value string
	nodes []string
}

// describeValueGroups returns a text such as "1.0 on n1, n2; 1.1 on n3".
func describeValueGroups(by []valueGroup) string {
	out := make([]string, len(by))
	for i, h := range by {
		out[i] = h.value + " on " + strings.Join(h.nodes, ", ")
	}
	return strings.Join(out, "; ")
}

// FindingsToRemember returns the findings of an examination that the leader should remember. It
// omits passed checks, instances that were not visited, and the findings that every status request
// determines again. It also omits safe_restarts_missing, which reports a lack of evidence instead of a
// fault, and should therefore not raise an alert.
func FindingsToRemember(found []Finding) (out []Finding) {
	for _, f := range found {
		if f.Severity != OK &&
			!slices.Contains([]string{
				"node_silent", "node_unregistered", "node_other_leader", "disk_full", "disk_low", "instance_unvisited",
				"safe_restarts_missing",
			}, f.Code) {
			out = append(out, f)
		}
	}
	return out
}

// NeedsEarlyRecheck reports whether the examination should be repeated soon, because an operator
// may be fixing a problem, or a warning may become a problem at any moment.
func NeedsEarlyRecheck(found []Finding) bool {
	return slices.ContainsFunc(found, func(f Finding) bool {
		return f.Severity == Problem || slices.Contains([]string{
			"replica_writable", "maxmemory_differs", "eviction_differs", "rights_unknown", "readonly_errors",
			"replica_max_clients", "sync_direct_clients", "config_not_applied",
		}, f.Code)
	})
}
