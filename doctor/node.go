package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkNode adds the findings and passed checks about one sentineld node to r: its membership,
// configuration, clock, disk, ports, name resolution and, if it probes, the instances it reaches.
// If the node has not registered or does not respond, it reports only that.
func checkNode(r *report, f Facts, n Node) {
	subject := Subject{Node: n.ID}
	r.runCheck(subject, "answers", "responds to the queried node", func(rep *reporter) {
		switch {
		case n.Unregistered:
			rep.add("node_unregistered", "is a member, but has not registered yet")
		case f.isDead(n):
			adviseOnFault(rep.add("node_silent", "does not respond to node %s: %s; no node can reach any of its ports",
				f.QueriedNode, n.Fault.Text), n.Fault.Kind, false, f.QueriedNode)
		case n.Fault.Text != "":
			raftWorks := f.anyNodeReaches(func(p Port) bool { return p.Node == n.ID && p.Kind == "raft" })
			// The kernel of a frozen process still accepts connections.
			adviseOnFault(rep.add("node_silent", "does not respond to node %s: %s", f.QueriedNode, n.Fault.Text),
				n.Fault.Kind, raftWorks && n.Fault.Kind != connfault.NoReply, f.QueriedNode)
		}
	})
	if n.Unregistered || n.Fault.Text != "" {
		return
	}
	r.runCheck(subject, "membership",
		"is a cluster member with the role "+n.Role, func(rep *reporter) { checkMembership(rep, f, n) })
	r.runCheck(subject, "config", configPassedText(n.Config), func(rep *reporter) {
		checkConfig(rep, n.Config)
		checkStandaloneProxies(rep, n.StandaloneProxies)
		if n.ID == f.QueriedNode {
			checkDefaultUser(rep, f.Users)
		}
	})
	r.runCheck(subject, "clock", "its clock agrees with the clock of the queried node", func(rep *reporter) {
		rep.skipped = n.ID == f.QueriedNode
		checkClock(rep, n.Clock, f.QueriedNode)
	})
	r.runCheck(subject, "disk", diskPassedText(n.Disk), func(rep *reporter) { checkDisk(rep, n.Disk) })
	r.runCheck(subject, "ports", "can reach every port of the other nodes", func(rep *reporter) {
		checkPorts(rep, f, n)
		checkPacketLoss(rep, f, n)
	})
	r.runCheck(subject, "names", "can resolve all required host names", func(rep *reporter) {
		rep.skipIfKnown("dns_unavailable")
		for _, u := range n.Unresolved {
			whose := "in cluster-peers"
			if u.Master != "" {
				whose = "of master " + u.Master
			}
			rep.withValue(u.Host).add("name_unresolved", "cannot resolve the host name %s %s: %s", u.Host,
				whose, u.Error)
		}
	})
	if !n.Probes {
		return
	}
	r.runCheck(subject, "probes", "would detect the failure of any master", func(rep *reporter) {
		rep.skipIfKnown("node_not_probing")
	})
	r.runCheck(subject, "instances", "can reach every instance that other nodes can reach", func(rep *reporter) {
		checkInstanceReachability(rep, f, n)
	})
}

// maxListedUnreachable is how many instances that a node cannot reach are reported individually.
// More are summarized in one finding.
const maxListedUnreachable = 5

// checkInstanceReachability reports the instances that n cannot reach although another node can. It
// ignores instances that reject n's credentials. More than maxListedUnreachable instances are
// summarized in one finding.
func checkInstanceReachability(rep *reporter, f Facts, n Node) {
	var missed []Unreached
	for _, u := range n.Unreached {
		if !u.Rejected && len(f.nodesReaching(u.Addr)) > 0 {
			missed = append(missed, u)
		}
	}
	if len(missed) > maxListedUnreachable {
		u := missed[0]
		rep.addForInstance(u.Addr, "misses_instance",
			"of master %s and %d other instances are reachable from other nodes, but not from this node: %s", u.Master,
			len(missed)-1, u.Reason)
		return
	}
	for _, u := range missed {
		rep.addForInstance(u.Addr, "misses_instance",
			"of master %s is reachable from %s, but not from this node: %s", u.Master,
			strings.Join(f.nodesReaching(u.Addr), ", "), u.Reason)
	}
}

// checkMembership reports a node that names a different leader, is drained, or does not support the
// cluster's feature level.
func checkMembership(rep *reporter, f Facts, n Node) {
	rep.skipIfKnown("node_removed", "node_no_cluster", "node_no_leader", "node_loading", "node_unheard", "node_lagging",
		"verdicts_withheld", "node_diverged", "node_damaged", "node_not_repaired", "node_cloned")
	if n.Leader != f.Leader && n.Leader != "" && f.Leader != "" {
		rep.add("node_other_leader", "reports %s as the leader, but node %s reports %s", n.Leader,
			f.QueriedNode, f.Leader)
	}
	if n.Drain != nil {
		rep.add("node_drained", "is drained by %s: %s", cmp.Or(n.Drain.Actor, "the cluster"),
			cmp.Or(n.Drain.Reason, noReason))
	}
	if n.MaxLevel < f.Level {
		rep.add("level_too_low", "supports feature levels up to %d, but the cluster is at level %d",
			n.MaxLevel, f.Level)
	}
}

// configPassedText returns the text to show if the check of a sentineld node's configuration
// passes. It names the configuration file, if there is one.
func configPassedText(c Config) string {
	if c.File == "" {
		return "its configuration is valid (no configuration file)"
	}
	return "its configuration is valid and in effect: " + c.File
}

// checkStandaloneProxies reports the faults of the standalone proxies that are connected to a node.
func checkStandaloneProxies(rep *reporter, proxies []StandaloneProxy) {
	for _, p := range proxies {
		if p.Exposes != "" {
			rep.add("proxy_exposes_redis", "is used by standalone proxy %s (%s), which lets remote clients into %s, "+
				"although that instance has no password and accepts only local clients",
				p.Name, p.Address, p.Exposes).Masters = []string{p.Master}
		}
		if len(p.HiddenCommands) > 0 {
			rep.add("proxy_names_hidden", "is used by standalone proxy %s (%s), which may not get the names of these "+
				"renamed commands of %s: %s",
				p.Name, p.Address, p.Master, strings.Join(p.HiddenCommands, ", ")).Masters = []string{p.Master}
		}
	}
}

// checkConfig reports errors and warnings in a node's configuration, proxies that do not work, and
// changes that are not in effect yet.
func checkConfig(rep *reporter, c Config) {
	rep.skipped = c.ClusterName == "" || len(c.EditedOptions) > 0
	for _, f := range c.Faults {
		rep.withValue(c.File).add("config_fault", "%s", f)
	}
	for _, w := range c.Warnings {
		rep.add("config_warning", "%s", w)
	}
	for _, s := range c.ScriptFaults {
		rep.add("script_cannot_run", "%s", s)
	}
	for _, p := range c.Proxies {
		if p.ListenError != "" {
			rep.add("proxy_closed", "cannot serve the proxy for %s on port %s: %s", p.Master, p.Port, p.ListenError).
				Masters = []string{p.Master}
		}
		if p.Exposes != "" {
			rep.add("proxy_exposes_redis", "has a proxy on port %s that lets remote clients into %s, which has no "+
				"password and accepts only local clients", p.Port, p.Exposes).Masters = []string{p.Master}
		}
		if p.Unknown {
			rep.add("proxy_unknown", "has a proxy on port %s for %s, but no master has that name", p.Port, p.Master)
		}
	}
	if len(c.ReloadPending) > 0 {
		rep.add("reload_pending", "configuration changes are waiting for a reload: %s",
			strings.Join(c.ReloadPending, ", "))
	}
	if len(c.RestartPending) > 0 {
		rep.add("restart_pending", "configuration changes are waiting for a restart: %s",
			strings.Join(c.RestartPending, ", "))
	}
}

// checkClock reports a clock that differs from the queried node's clock. Only the part of the
// difference that exceeds the margin of error counts.
func checkClock(rep *reporter, c Clock, asked string) {
	apart := max(c.Ahead, -c.Ahead) - c.Margin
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
	rep.add(code, "its clock is %v %s the clock of node %s (margin of error %v)",
		max(c.Ahead, -c.Ahead).Round(time.Millisecond), side, asked,
		c.Margin.Round(time.Millisecond))
}

// diskPassedText returns the text to show if a node's disk check passes: the free space of its data
// directory and the median fsync time.
func diskPassedText(d Disk) string {
	text := fmt.Sprintf("%s has %s free of %s", d.Dir, text.Bytes(d.Free), text.Bytes(d.Size))
	if d.FsyncP50 == 0 {
		return text + "; fsync has not been measured yet"
	}
	return fmt.Sprintf("%s, fsync takes %v", text, d.FsyncP50.Round(10*time.Microsecond))
}

// checkDisk reports a data directory that is missing, cannot be checked, is short of space, or has
// slow fsync.
func checkDisk(rep *reporter, d Disk) {
	if d.Dir == "" {
		rep.add("dir_none", "has no data directory (dir)")
		return
	}
	rep = rep.withValue(d.Dir)
	if d.Unknown != "" {
		rep.add("dir_unknown", "the file system of %s could not be checked: %s", d.Dir, d.Unknown)
	} else {
		checkDiskSpace(rep, d)
	}
	const slow = "a write of the Raft log in %s takes %v (median), including two fsyncs"
	switch took := d.FsyncP50.Round(time.Millisecond); {
	case d.FsyncP50 >= fsyncProblem:
		rep.add("fsync_too_slow", slow, d.Dir, took)
	case d.FsyncP50 >= fsyncWarn && d.FsyncSamples >= minFsyncSamples:
		rep.add("fsync_slow", slow, d.Dir, took)
	}
}

// minFsyncSamples is the number of log writes from which a median describes the disk. A node's first
// writes often compete with other programs that are starting, and an idle node makes no further writes
// that would correct the median.
const minFsyncSamples = 32

// checkDiskSpace reports a file system that is in memory, or that is short of space or inodes.
func checkDiskSpace(rep *reporter, d Disk) {
	if d.Memory {
		rep.add("dir_memory", "%s is on an in-memory file system", d.Dir)
	}
	switch {
	case d.Free < diskProblem:
		rep.add("disk_full", "%s has %s free of %s", d.Dir, text.Bytes(d.Free), text.Bytes(d.Size))
	case d.Free < diskWarn:
		rep.add("disk_low", "%s has %s free of %s", d.Dir, text.Bytes(d.Free), text.Bytes(d.Size))
	}
	switch {
	case d.Inodes == 0:
	case d.FreeInodes < inodeProblem:
		rep.add("inodes_out", "%s has %d inodes free of %d", d.Dir, d.FreeInodes, d.Inodes)
	case d.FreeInodes < inodeWarn:
		rep.add("inodes_low", "%s has %d inodes free of %d", d.Dir, d.FreeInodes, d.Inodes)
	}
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
	if n.Fault.Text == "" {
		return false
	}
	tried := false
	for _, other := range f.Nodes {
		for _, p := range other.Ports {
			if p.Node == n.ID && p.DialError == "" {
				return false
			}
			tried = tried || p.Node == n.ID
		}
	}
	return tried
}

// unreachedSets holds the set of instances that each node cannot reach, in the order of
// Facts.Nodes.
type unreachedSets []map[raftfsm.Addr]bool

// indexUnreached returns the set of Unreached addresses of each node, in the order of nodes.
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

// nodesReaching returns the names of the nodes that are known to reach the Redis instance at a:
// they probe, and their Unreached list is complete and does not include a. newReport must have been
// called on f.
func (f Facts) nodesReaching(a raftfsm.Addr) []string {
	var out []string
	for i, n := range f.Nodes {
		if n.Probes && !n.MoreUnreached && !f.unreachedByNode[i][a] {
			out = append(out, n.ID)
		}
	}
	return out
}
