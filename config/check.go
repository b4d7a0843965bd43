package config

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// unsafeDirs must not hold a node's state, because they are shared or are emptied at a reboot.
var unsafeDirs = []string{"/", "/tmp", "/var/tmp", "/run", "/dev/shm"}

// check validates the settings against each other, and records faults and warnings. It runs even
// after earlier faults, so that a single start reports every fault. A check is skipped if a
// directive that it depends on was rejected.
func (p *parser) check(in Input) {
	for _, c := range []struct {
		check func()
		of    []string
	}{
		{p.checkDefaultNodeID, nil},
		{p.checkPorts, []string{"port", "tls-port", "grpc-port", "raft-port", "http-port"}},
		{p.checkProxyPorts, []string{"port", "tls-port", "grpc-port", "raft-port", "http-port"}},
		{p.checkDir, []string{"dir"}},
		{p.checkCluster, []string{"cluster-peers", "bootstrap-expect", "node-role"}},
		{p.checkReachability, []string{"cluster-peers", "bind", "announce-ip"}},
		{p.checkWebhooks, []string{"webhook", "webhook-secret-file"}},
		{func() { p.checkScripts(in) }, []string{"scripts-dir"}},
		{p.checkCiphers, []string{"tls-ciphers", "tls-protocols"}},
		{func() {
			p.checkTLS(in)
		}, []string{"tls-port", "tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-ca-cert-dir", "tls-cluster"}},
	} {
		if !slices.ContainsFunc(c.of, func(name string) bool { return p.rejected[name] }) {
			c.check()
		}
	}
}

// locationOf returns where a directive was set, or the zero value if it was not set.
func (p *parser) locationOf(name string) Location { return p.applied[name].location }

// checkDefaultNodeID checks that the host name is a valid node name, unless node-id is set.
func (p *parser) checkDefaultNodeID() {
	if _, given := p.applied["node-id"]; given {
		return
	}
	if err := setName(&p.config.NodeID, p.config.NodeID); err != nil {
		p.addFault(Location{},
			"the host name %q is not a valid node name; add the line: node-id NAME, where NAME is %s",
			p.config.NodeID, wantName)
	}
}

// nodePort is one of the node's own ports. Its number is 0 if the port is disabled.
type nodePort struct {
	name   string
	number int
}

// nodePorts returns the node's own ports, including disabled ones, but not the proxy ports.
func (c *Config) nodePorts() []nodePort {
	return []nodePort{
		{"port", c.Port},
		{"tls-port", c.TLS.Port},
		{"grpc-port", c.GRPCPort},
		{"raft-port", c.RaftPort},
		{"http-port", c.HTTPPort},
	}
}

// checkPorts records a fault if two of the node's own ports have the same number. It does not check
// that the ports are free.
func (p *parser) checkPorts() {
	taken := map[int]string{}
	for _, port := range p.config.nodePorts() {
		if port.number == 0 {
			continue
		}
		if other, ok := taken[port.number]; ok {
			place := p.locationOf(port.name)
			if place.File == "" {
				place = p.locationOf(other)
			}
			p.addFault(place, "%s %d is already used as %s; choose a different port", port.name, port.number, other)
		}
		taken[port.number] = port.name
	}
}

// checkDir records a fault if dir is one of unsafeDirs. Their subdirectories are allowed.
func (p *parser) checkDir() {
	if slices.Contains(unsafeDirs, p.config.Dir) {
		p.addFault(
			p.locationOf("dir"),
			"dir %s is a temporary or shared directory and is not safe for the node's state; use a dedicated one, for example: dir /var/lib/sentineld",
			p.config.Dir,
		)
	}
}

// checkCluster records faults if cluster-peers, bootstrap-expect, node-role and --dev contradict
// each other, or if a line needs several nodes but there are no peers. It only warns if
// bootstrap-expect or the quorum of a configured master exceeds the number of peers.
func (p *parser) checkCluster() {
	c := &p.config
	expect, given := p.applied["bootstrap-expect"]
	switch {
	case c.NodeRole == RoleObserver && len(c.Peers) == 0:
		p.addFault(p.locationOf("node-role"),
			"an observer needs a cluster to join; add the line: cluster-peers HOST HOST HOST")
	case c.Dev && len(c.Peers) > 0:
		p.addFault(p.locationOf("cluster-peers"),
			"cluster-peers cannot be combined with --dev, which runs a single node; remove one of them")
	case len(c.Peers) > 0 && !given:
		p.addFault(
			p.locationOf("cluster-peers"),
			"cluster-peers needs bootstrap-expect; add the line: bootstrap-expect %d, or 0 for a node that only joins a running cluster",
			len(c.Peers),
		)
	case len(c.Peers) > 0 && c.BootstrapExpect != 0 && 2*c.BootstrapExpect <= len(c.Peers):
		p.addFault(
			expect.location,
			"bootstrap-expect %d is not more than half of the %d cluster-peers, so two separate clusters could form; use %d to %d, or 0 to only join an existing cluster",
			c.BootstrapExpect,
			len(c.Peers),
			len(c.Peers)/2+1,
			len(c.Peers),
		)
	case len(c.Peers) == 0 && given && c.BootstrapExpect != 1:
		p.addFault(
			expect.location,
			"bootstrap-expect %d requires cluster-peers to find the other nodes; add the line: cluster-peers HOST HOST HOST",
			c.BootstrapExpect,
		)
	}
	if p.firstClusterLine != nil && len(c.Peers) == 0 {
		p.addFault(p.firstClusterLine.location,
			"this line requires a cluster of several nodes, but cluster-peers is not set; "+
				"add the lines: cluster-peers HOST HOST HOST and bootstrap-expect 3, or use a quorum of 1")
	}
	if len(c.Peers) == 0 {
		return
	}
	if c.BootstrapExpect > len(c.Peers) && !slices.ContainsFunc(c.Peers, isHostName) {
		p.warn(
			expect.location,
			"bootstrap-expect %d is more than the %d cluster-peers, so no cluster can form; cluster-peers must list all nodes, including this one",
			c.BootstrapExpect,
			len(c.Peers),
		)
	}
	for _, s := range c.Seeds {
		// One host name may resolve to all nodes.
		if s.Options.Quorum > max(len(c.Peers), c.BootstrapExpect) {
			p.warn(s.Location,
				"sentinel monitor %s: quorum %d is more than the %d cluster-peers, so automatic failover is impossible",
				s.Name, s.Options.Quorum, len(c.Peers))
		}
	}
}

// isHostName reports whether a peer, as HOST:PORT, has a host name rather than an IP address. A
// host name may resolve to several nodes.
func isHostName(peer string) bool {
	_, err := netip.ParseAddrPort(peer)
	return err != nil
}

// checkReachability records faults for settings that would not work across machines, such as
// loopback addresses or a missing cluster secret. It also warns if protected-mode would refuse
// remote clients. It does not use the network.
func (p *parser) checkReachability() {
	c := &p.config
	remote := p.firstRemotePeer()
	if remote != "" && !c.BindsBeyondLoopback() {
		p.addFault(
			p.locationOf("cluster-peers"),
			"cluster-peers includes %s on another machine, but this node listens only on loopback; add the line: bind * -::*",
			remote,
		)
	}
	if len(c.Peers) > 0 && (remote != "" || c.BindsBeyondLoopback()) && c.ClusterSecretFile == "" {
		p.addFault(
			p.locationOf("cluster-peers"),
			"nodes that communicate over non-loopback addresses need a shared secret; add the line: cluster-secret-file PATH, with the same file on every node",
		)
	}
	if c.BindsBeyondLoopback() && c.ProtectedMode && c.Users.Default().Open() {
		p.warn(p.locationOf("bind"),
			"clients on other hosts are refused because protected-mode is yes and the default user has no password; "+
				"configure users, or add the line: requirepass PASSWORD")
	}
	if remote == "" {
		return
	}
	if c.AnnounceIP != "" && (raftfsm.Addr{Host: c.AnnounceIP, Port: 1}).IsLoopback() {
		p.addFault(p.locationOf("announce-ip"),
			"announce-ip %s is not reachable from %s; use an address that the other nodes can reach",
			c.AnnounceIP, remote)
	}
	for _, s := range c.Seeds {
		if s.Address.IsLoopback() {
			p.addFault(
				s.Location,
				"sentinel monitor %s: %s is a loopback address, so each node would monitor a different instance; use an address that every node can reach",
				s.Name,
				s.Address,
			)
		}
	}
}

// checkWebhooks records a fault if webhooks have no secret file, or if there are templates but not
// one per webhook.
func (p *parser) checkWebhooks() {
	if c := &p.config; len(c.Webhooks) > 0 && c.WebhookSecretFile == "" {
		p.addFault(p.locationOf("webhook"),
			"webhook requires a secret to sign its requests; add the line: webhook-secret-file PATH")
	}
	if c := &p.config; len(c.WebhookTemplates) > 0 && len(c.WebhookTemplates) != len(c.Webhooks) {
		p.addFault(
			p.locationOf("webhook-template"),
			"webhook-template lists %d files, but webhook lists %d URLs; list one file per URL in the same order, with \"\" for no template",
			len(c.WebhookTemplates),
			len(c.Webhooks),
		)
	}
}

// checkScripts records a fault for each notification-script or client-reconfig-script of a
// configured master that is outside scripts-dir or fails [Input.CheckScript]. With
// [Input.TolerateScriptFaults], it records a warning instead. No script is run.
func (p *parser) checkScripts(in Input) {
	for _, s := range p.config.Seeds {
		for _, named := range s.ExplicitOptions {
			script := map[string]string{
				"notification-script":    s.Options.NotificationScript,
				"client-reconfig-script": s.Options.ClientReconfigScript,
			}[named.Name]
			if script == "" {
				continue
			}
			script = absolutePath(in.WorkDir, p.config.Path(script))
			var err error
			if !slices.Contains(p.config.AllowedScripts, script) {
				err = CheckScriptInDir(p.config.ScriptsDir, script)
			}
			if err == nil && in.CheckScript != nil {
				err = in.CheckScript(script)
			}
			if err != nil && in.TolerateScriptFaults {
				p.warn(named.Location, "sentinel %s %s: the script cannot run: %v", named.Name, s.Name, err)
			} else if err != nil {
				p.addFault(named.Location, "sentinel %s %s: %v", named.Name, s.Name, err)
			}
		}
	}
}

// CheckScriptInDir returns an error if script is not inside dir, the value of scripts-dir. Both
// paths must be absolute. An empty dir allows every script. Only the paths are compared, so
// symbolic links are not resolved.
func CheckScriptInDir(dir, script string) error {
	if dir == "" || strings.HasPrefix(path.Clean(script), strings.TrimSuffix(dir, "/")+"/") {
		return nil
	}
	return fmt.Errorf("%s is not inside scripts-dir %s", script, dir)
}

// firstRemotePeer returns the first peer with a non-loopback address, or "" if there is none.
func (p *parser) firstRemotePeer() string {
	for _, peer := range p.config.Peers {
		if addr, err := raftfsm.ParseAddr(peer); err == nil && !addr.IsLoopback() {
			return peer
		}
	}
	return ""
}
