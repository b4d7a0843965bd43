package doctor

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const nodeLogCommand = "journalctl -u sentineld -n 50"

// faultFixes replaces the advice and the commands of node_silent, by its cause. {value} is the queried node. Any
// other cause means that the node may be stopped.
var faultFixes = map[connfault.Kind]Entry{
	connfault.Unresolved: {
		Advice: "fix the DNS record of node {node}, or the resolver on the host of node {value}",
	},
	connfault.NoReply: {
		Advice: "check that the host of node {node} is up and reachable, and that sentineld is not frozen or " +
			"overloaded",
		Commands: run("systemctl status sentineld"),
	},
	connfault.Hung: {
		Advice: "the port of node {node} accepts connections, but nothing responds. Check whether sentineld is frozen " +
			"or overloaded, whether another program has the port, and whether the network drops large packets",
		Commands: run(nodeLogCommand),
	},
	connfault.OtherProgram: {
		Advice: "find the program that listens on the gRPC port of node {node}. If it is sentineld, check that " +
			"tls-cluster matches on nodes {node} and {value}, and check its log for rejected connections",
		Commands: run("ss -ltnp"),
	},
	connfault.CertificateInvalid: {
		Advice: "give node {node} a certificate that is valid for its address, from a CA that node {value} trusts. " +
			"Running nodes reload the files automatically",
	},
	connfault.CertificateExpired: Catalogue["node_certificate_expired"],
	connfault.TLSRejected: {
		Advice: "give node {value} a valid certificate from a CA that node {node} trusts, and check that their TLS " +
			"settings match. Running nodes reload the files automatically",
	},
	connfault.SecretsDiffer: Catalogue["cluster_secret_differs"],
	connfault.Rejected: {
		Advice:   "a node is running at that address. Fix the reported cause on node {node} or on node {value}",
		Commands: run(nodeLogCommand),
	},
	connfault.OtherNode: {
		Advice: "give the two nodes different addresses. If node {node} is permanently gone, remove it from the " +
			"cluster instead",
		Commands: run("sentinelctl nodes"),
	},
	connfault.OtherIdentity: {
		Advice: "stop node {node}, empty its data directory, and restart it. It then joins as a new member. " +
			"Emptying the directory deletes the node's lost-writes files, so copy them first",
	},
	connfault.Replacement: {
		Advice:   "wait for the leader to admit the new node. If this persists, check the log of node {node}",
		Commands: run(nodeLogCommand),
	},
	connfault.OnlyThisPort: {
		Advice: "node {node} is reachable on its Raft port, so check its load, its bind and grpc-port settings, and " +
			"the firewall rules for its gRPC port",
		Commands: run(nodeLogCommand),
	},
}

// adviseOnFault gives node_silent the advice for its cause. raftWorks is set if the node is reachable on its Raft
// port, and asker is the node whose call has failed.
func adviseOnFault(f *Finding, kind connfault.Kind, raftWorks bool, asker string) {
	if raftWorks && !kind.ShowsRunning() && kind != connfault.Unresolved {
		kind = connfault.OnlyThisPort
	}
	f.Fault = kind
	if fix, known := faultFixes[kind]; known {
		rep := reporter{subject: f.Subject, value: []string{asker}}
		f.setAdvice(rep.expand(f.Instance, fix.Advice), fix.Commands...)
	}
}

// reportSilentNode reports a member that did not respond to a status request from asker. heard is set if the
// leader has contact with the member.
func reportSilentNode(r *report, n *raftfsm.Node, fault connfault.Fault, heard bool, asker string) {
	var f *Finding
	switch {
	case !heard:
		f = r.addForNode(n.NodeID, "node_silent", "node %s is unreachable at %s: %s", n.NodeID, n.GRPC, fault.Text)
		// The leader's node_unheard finding, or the lack of a leader, makes the cluster unhealthy.
		f.Unhealthy = false
	case fault.Kind.ShowsRunning():
		f = r.addForNode(n.NodeID, "node_silent", "node %s does not respond at %s: %s", n.NodeID, n.GRPC, fault.Text)
	default:
		f = r.addForNode(n.NodeID, "node_silent", "node %s does not respond at %s", n.NodeID, n.GRPC)
	}
	adviseOnFault(f, fault.Kind, heard, asker)
	if fault.Kind == connfault.SecretsDiffer {
		r.addForNode(n.NodeID, "cluster_secret_differs", "nodes %s and %s have different cluster secrets",
			n.NodeID, asker)
	}
	if fault.Kind == connfault.CertificateExpired {
		r.addForNode(n.NodeID, "node_certificate_expired", "node %s: its certificate expired on %s", n.NodeID,
			formatDate(fault.Expiry))
	}
}

// restoreMajorityAdvice is part of the advice for the findings that a missing leader causes.
const restoreMajorityAdvice = "restart or reconnect nodes until a majority of the voters can reach each other"

// correctMajorityAdvice replaces [restoreMajorityAdvice] if something is running at the address of every member
// that does not respond.
func (l *List) correctMajorityAdvice() {
	mayBeStopped := func(f Finding) bool { return f.Code == "node_silent" && !f.Fault.ShowsRunning() }
	if !l.hasAny("node_silent") || slices.ContainsFunc(l.Findings, mayBeStopped) {
		return
	}
	correct := strings.NewReplacer(restoreMajorityAdvice,
		"fix the connection errors that are reported for the nodes, so that a majority can reach each other")
	for i := range l.Findings {
		f := &l.Findings[i]
		f.Advice, f.Brief = correct.Replace(f.Advice), correct.Replace(f.Brief)
	}
}
