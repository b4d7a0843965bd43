package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkNode runs all checks about one node. It stops after the first check if the node could not be
// examined.
func checkNode(r *report, f Facts, n Node) {
	of := Subject{Node: n.ID}
	r.runCheck(of, "answers", "responds to the queried node", func(say *reporter) {
		switch {
		case n.Unregistered:
			say.add("node_unregistered", "is a member, but has not registered yet")
		case n.Silent != "" && f.isDead(n):
			say.add("node_silent", "does not respond to node %s: %s; no node can reach any of its ports", f.Asked, n.Silent)
		case n.Silent != "":
			say.add("node_silent", "does not respond to node %s: %s", f.Asked, n.Silent)
		case n.Unable != "":
			say.add("node_not_examined", "could not run its health checks: %s", n.Unable)
		}
	})
	if n.Unregistered || n.Silent != "" || n.Unable != "" {
		return
	}
	r.runCheck(of, "membership", "is a cluster member with the role "+n.Role, func(say *reporter) { checkMembership(say, f, n) })
	r.runCheck(of, "config", configPassedText(n.Config), func(say *reporter) { checkConfig(say, n.Config) })
	r.runCheck(of, "clock", "its clock agrees with the clock of the queried node", func(say *reporter) {
		say.skipped = n.ID == f.Asked
		checkClock(say, n.Clock, f.Asked)
	})
	r.runCheck(of, "disk", diskPassedText(n.Disk), func(say *reporter) { checkDisk(say, n.Disk) })
	r.runCheck(of, "ports", "can reach every port of the other nodes", func(say *reporter) {
		say.skipped = true
		for _, p := range n.Ports {
			switch {
			case f.isDead(f.node(p.Of)): // The dead node has a finding of its own.
			case p.Closed == "":
				say.skipped = false
			default:
				say.add("port_unreachable", "cannot reach the %s port of node %s at %s: %s", p.Kind, p.Of, p.Addr, p.Closed)
			}
		}
	})
	r.runCheck(of, "names", "can resolve all required host names", func(say *reporter) {
		for _, u := range n.Unresolved {
			whose := "in cluster-peers"
			if u.Master != "" {
				whose = "of master " + u.Master
			}
			say.withValue(u.Host).add("name_unresolved", "cannot resolve the host name %s %s: %s", u.Host, whose, u.Error)
		}
	})
	if !n.Probes {
		return
	}
	r.runCheck(of, "probes", "would detect the failure of any master", func(say *reporter) { say.skipIfKnown("node_not_probing") })
	r.runCheck(of, "instances", "can reach every instance that other nodes can reach", func(say *reporter) { checkInstanceReachability(say, f, n) })
}

// maxListedUnreachable is how many instances that a node cannot reach are reported individually.
// More are summarized in one finding.
const maxListedUnreachable = 5

// checkInstanceReachability reports the instances that n cannot reach although another node can.
func checkInstanceReachability(say *reporter, f Facts, n Node) {
	var missed []Unreached
	for _, u := range n.Unreached {
		if !u.Rejected && len(f.nodesReaching(u.Addr)) > 0 {
			missed = append(missed, u)
		}
	}
	if len(missed) > maxListedUnreachable {
		u := missed[0]
		say.addForInstance(u.Addr, "misses_instance", "of master %s and %d other instances are reachable from other nodes, but not from this node: %s", u.Master,
			len(missed)-1, u.Reason)
		return
	}
	for _, u := range missed {
		say.addForInstance(u.Addr, "misses_instance", "of master %s is reachable from %s, but not from this node: %s", u.Master,
			strings.Join(f.nodesReaching(u.Addr), ", "), u.Reason)
	}
}

// checkMembership reports a node that names a different leader, is drained, or does not support the
// cluster's feature level.
func checkMembership(say *reporter, f Facts, n Node) {
	say.skipIfKnown("node_removed", "node_no_cluster", "node_no_leader", "node_loading", "node_unheard", "node_lagging", "verdicts_withheld")
	if n.Leader != f.Leader && n.Leader != "" && f.Leader != "" {
		say.add("node_other_leader", "reports %s as the leader, but node %s reports %s", n.Leader, f.Asked, f.Leader)
	}
	if n.Drain != nil {
		say.add("node_drained", "is drained by %s: %s", cmp.Or(n.Drain.Actor, "the cluster"), cmp.Or(n.Drain.Reason, noReason))
	}
	if n.MaxLevel < f.Level {
		say.add("level_too_low", "supports feature levels up to %d, but the cluster is at level %d", n.MaxLevel, f.Level)
	}
}

// configPassedText returns the text to show if the configuration check passes.
func configPassedText(c Config) string {
	if c.File == "" {
		return "its configuration is valid (no configuration file)"
	}
	return "its configuration is valid and in effect: " + c.File
}

// checkConfig reports errors and warnings in a node's configuration, proxies that do not work, and
// changes that are not in effect yet.
func checkConfig(say *reporter, c Config) {
	say.skipped = c.ClusterName == ""
	for _, f := range c.Faults {
		say.withValue(c.File).add("config_fault", "%s", f)
	}
	for _, w := range c.Warnings {
		say.add("config_warning", "%s", w)
	}
	for _, p := range c.Proxies {
		if p.Closed != "" {
			say.add("proxy_closed", "cannot serve the proxy for %s on port %s: %s", p.Master, p.Port, p.Closed)
		}
		if p.Unknown {
			say.add("proxy_unknown", "has a proxy on port %s for %s, but no master has that name", p.Port, p.Master)
		}
	}
	if len(c.ReloadPending) > 0 {
		say.add("reload_pending", "configuration changes are waiting for a reload: %s", strings.Join(c.ReloadPending, ", "))
	}
	if len(c.RestartPending) > 0 {
		say.add("restart_pending", "configuration changes are waiting for a restart: %s", strings.Join(c.RestartPending, ", "))
	}
}

// checkClock reports a clock that differs from the queried node's clock. Only the part of the
// difference that exceeds the margin of error counts.
func checkClock(say *reporter, c Clock, asked string) {
	apart := max(c.Ahead, -c.Ahead) - c.Within
	code := ""
	switch {
	case apart >= clockProblem:
		code = "clock_wrong"
	case apart >= clockWarn:
		code = "clock_differs"
	default:
		return
	}
	side := "ahead of"
	if c.Ahead < 0 {
		side = "behind"
	}
	say.add(code, "its clock is %v %s the clock of node %s (margin of error %v)", max(c.Ahead, -c.Ahead).Round(time.Millisecond), side, asked,
		c.Within.Round(time.Millisecond))
}

// diskPassedText returns the text to show if the disk check passes.
func diskPassedText(d Disk) string {
	text := fmt.Sprintf("%s has %s free of %s", d.Dir, formatBytes(d.Free), formatBytes(d.Size))
	if d.FsyncP50 == 0 {
		return text + "; fsync has not been measured yet"
	}
	return fmt.Sprintf("%s, fsync takes %v", text, d.FsyncP50.Round(10*time.Microsecond))
}

// checkDisk reports a data directory that is missing, cannot be checked, is short of space, or has
// slow fsync.
func checkDisk(say *reporter, d Disk) {
	if d.Dir == "" {
		say.add("dir_none", "has no data directory (dir)")
		return
	}
	say = say.withValue(d.Dir)
	if d.Unknown != "" {
		say.add("dir_unknown", "the file system of %s could not be checked: %s", d.Dir, d.Unknown)
	} else {
		checkDiskSpace(say, d)
	}
	switch {
	case d.FsyncP50 >= fsyncProblem:
		say.add("fsync_too_slow", "fsync in %s takes %v (median)", d.Dir, d.FsyncP50.Round(time.Millisecond))
	case d.FsyncP50 >= fsyncWarn:
		say.add("fsync_slow", "fsync in %s takes %v (median)", d.Dir, d.FsyncP50.Round(time.Millisecond))
	}
}

// checkDiskSpace reports a file system that is in memory, or that is short of space or inodes.
func checkDiskSpace(say *reporter, d Disk) {
	if d.Memory {
		say.add("dir_memory", "%s is on an in-memory file system", d.Dir)
	}
	switch {
	case d.Free < diskProblem:
		say.add("disk_full", "%s has %s free of %s", d.Dir, formatBytes(d.Free), formatBytes(d.Size))
	case d.Free < diskWarn:
		say.add("disk_low", "%s has %s free of %s", d.Dir, formatBytes(d.Free), formatBytes(d.Size))
	}
	switch {
	case d.Inodes == 0:
	case d.FreeInodes < inodeProblem:
		say.add("inodes_out", "%s has %d inodes free of %d", d.Dir, d.FreeInodes, d.Inodes)
	case d.FreeInodes < inodeWarn:
		say.add("inodes_low", "%s has %d inodes free of %d", d.Dir, d.FreeInodes, d.Inodes)
	}
}

func formatBytes(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%d bytes", n)
}

// node returns the node with the given name, or the zero Node.
func (f Facts) node(id string) Node {
	for _, n := range f.Nodes {
		if n.ID == id {
			return n
		}
	}
	return Node{}
}

// isDead reports whether a node does not respond, and other nodes have tried its ports without
// reaching any.
func (f Facts) isDead(n Node) bool {
	if n.Silent == "" {
		return false
	}
	tried := false
	for _, other := range f.Nodes {
		for _, p := range other.Ports {
			if p.Of == n.ID && p.Closed == "" {
				return false
			}
			tried = tried || p.Of == n.ID
		}
	}
	return tried
}

// unreachedSets holds the set of instances that each node cannot reach, in the order of
// Facts.Nodes.
type unreachedSets []map[raftfsm.Addr]bool

func indexUnreached(nodes []Node) unreachedSets {
	out := make(unreachedSets, len(nodes))
	for i, n := range nodes {
		out[i] = make(map[raftfsm.Addr]bool, len(n.Unreached))
		for _, u := range n.Unreached {
			out[i][u.Addr] = true
		}
	}
	return out
}

// nodesReaching returns the names of the probing nodes that are known to reach the instance at a.
func (f Facts) nodesReaching(a raftfsm.Addr) []string {
	var out []string
	for i, n := range f.Nodes {
		if n.Probes && !n.MoreUnreached && !f.unreachedByNode[i][a] {
			out = append(out, n.ID)
		}
	}
	return out
}
