package provision

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/redisargs"
)

const migrationSection = `
# The ports for Sentinel clients.
include /etc/sentineld/ports.conf

# SENTINEL CKQUORUM checks only the nodes, as in Redis Sentinel, so that existing probes keep working.
ckquorum-nodes-only yes
`

const requiredTLSSection = `
# gRPC and Raft need TLS, with the Sentinel's certificates.
tls-cluster yes
`

const optionalTLSSection = `
# gRPC and Raft use the Sentinel's certificates. Like the Sentinel, they also accept clients without TLS.
tls-cluster optional
`

const httpTLSSection = `
# The Sentinel accepted only TLS, and so does the HTTP port.
http-tls yes
`

const proxyTLSSection = `
# If you add a proxy, its clients need a certificate, like those of the Sentinel.
tls-proxy yes
`

const closedHTTPLines = `# The HTTP port shows the masters to clients without credentials, which the Sentinel refused.
# To enable it, set it to 26679, and restart the node.
http-port 0`

const ctlNodeTLSSection = `
# sentinelctl connects with the node's CA and certificate, and verifies the nodes as they verify each other.
tls-from /etc/sentineld/sentineld.conf
`

const disabledPorts = `# Redis Sentinel still uses the ports. After you have stopped it and masked its unit,
# copy ports.conf.next over this file.
port 0
`

// scriptsNotice has the drop-in with which ip and arping work in the sandbox of the packaged unit.
const scriptsNotice = `warning: the nodes take over the Sentinel's scripts: %s
They run as the user sentineld, without sudo and without capabilities. If a script moves a floating
address, it must call ip and arping without sudo, and every host needs this drop-in, which you can
add with "sudo systemctl edit sentineld":

[Service]
AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW
CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW
RestrictAddressFamilies=AF_PACKET
SystemCallFilter=capset setuid

For other needs, see docs/guides/systemd.md.`

// localEndpoint is the only endpoint of sentinelctl if protected mode refuses all other addresses.
const localEndpoint = "127.0.0.1:26479"

// readSentinel reads a sentinel.conf, and prints the parser's warnings.
func readSentinel(out *console.Console, path string) (*config.SentinelAccess, error) {
	in, err := files.Input(path)
	if err != nil {
		return nil, err
	}
	s, warnings, err := config.ParseSentinelAccess(in)
	if incomplete := config.CheckComplete(warnings); incomplete != nil { // The password may be in that part.
		return nil, incomplete
	}
	for _, w := range warnings {
		out.Noticef("warning: %s", render.Printable(w.String()))
	}
	switch {
	case err != nil:
		return nil, err
	case s.Users.Defines(adminUser):
		return nil, fmt.Errorf("%s defines the user %s, which init creates; rename that user first", path, adminUser)
	case s.Port == 0 && s.TLS.Port == 0:
		return nil, fmt.Errorf("%s disables both port and tls-port, so the Sentinel refuses all TCP clients; "+
			"to admit them, set a port in a copy of the file, and use that copy", path)
	case !slices.ContainsFunc(s.Bind, func(b config.Bind) bool { return !isLocalhost(b) }):
		return nil, fmt.Errorf("%s binds only localhost, but the nodes must accept connections from other "+
			"hosts; to allow that, add this host's address to bind in a copy of the file, and use that copy", path)
	}
	return s, nil
}

// migrationFileSet is like [newFileSet] for a cluster that replaces a Redis Sentinel. No port of the nodes admits a
// client that the Sentinel refused.
func migrationFileSet(sentinel *config.SentinelAccess, host string) fileSet {
	access := []string{
		"# The users of the Redis Sentinel that this cluster replaces. Their last rules deny them the stored secrets.",
	}
	for _, user := range sentinel.Users.Lines() {
		access = append(access, redisargs.Join(strings.Split(user, " ")...)+" "+acl.WithoutSecrets)
	}
	if len(sentinel.Lines) > 0 {
		access = append(append(access, "", "# The other settings of the Sentinel."), sentinel.Lines...)
	}
	s := baseFileSet(strings.Join(access, "\n"))

	// For the other hosts, forHost replaces the address in both lines.
	conf := setDirective(s[nodeConf], "announce-ip", host)
	conf = setDirective(conf, "bind", strings.Join(bindsFor(sentinel, host), " "))
	if needsCredentials(sentinel) {
		conf = directiveLine("http-port").ReplaceAllLiteralString(conf, closedHTTPLines)
	}
	s[nodeConf] = conf + migrationSection + tlsSectionsFor(sentinel)
	if requiresClusterTLS(sentinel) {
		s[ctlConf] += ctlNodeTLSSection
	}
	if sentinel.Protected {
		s[ctlConf] = setDirective(s[ctlConf], "endpoints", localEndpoint)
	}
	s[portsConf] = disabledPorts
	s[nextPortsConf] = fmt.Sprintf("# The ports for Sentinel clients. 0 disables a port.\nport %d\ntls-port %d\n",
		sentinel.Port, sentinel.TLS.Port)
	return s
}

// isLocalhost reports whether b is the loopback address that every host has. Another address in 127.0.0.0/8
// tells apart several Sentinels on one machine, so it is a particular address of its Sentinel.
func isLocalhost(b config.Bind) bool {
	return b.Loopback() && (b.Host == "127.0.0.1" || !strings.HasPrefix(b.Host, "127."))
}

// bindsFor returns the bind addresses of a host. The host's address replaces the Sentinel's particular ones.
func bindsFor(sentinel *config.SentinelAccess, host string) []string {
	var ipv4, ipv6 bool // The Sentinel listens on all addresses of the family.
	var loopbacks []config.Bind
	for _, b := range sentinel.Bind {
		switch {
		case b.IsWildcard():
			ipv4, ipv6 = ipv4 || b.Host != "::", ipv6 || b.Host != "0.0.0.0"
		case isLocalhost(b):
			loopbacks = append(loopbacks, b)
		}
	}
	if ipv4 && ipv6 {
		return []string{"*", "-::*"}
	}
	// A wildcard covers the loopback address of its family, and an address cannot be bound twice.
	isCovered := func(address string) bool {
		ip, err := netip.ParseAddr(address)
		return ipv4 && !ip.Is6() || ipv6 && (err != nil || ip.Is6())
	}
	var binds []string
	if !isCovered(host) {
		binds = append(binds, host)
	}
	switch {
	case ipv4:
		binds = append(binds, config.AllIPv4)
	case ipv6:
		binds = append(binds, config.AllIPv6)
	}
	local := config.Bind{Host: "127.0.0.1"}
	if sentinel.Protected && !slices.ContainsFunc(loopbacks, func(b config.Bind) bool {
		return b.Host == local.Host || b.Host == "localhost"
	}) {
		loopbacks = append(loopbacks, local)
	}
	for _, b := range loopbacks {
		if !isCovered(b.Host) {
			binds = append(binds, b.String())
		}
	}
	return binds
}

// needsCertificate reports whether the Sentinel admits only clients with a certificate.
func needsCertificate(sentinel *config.SentinelAccess) bool {
	return sentinel.Port == 0 && sentinel.TLS.AuthClients == config.AuthYes
}

// needsCredentials reports whether a client needs a password or a certificate to read what the HTTP port shows.
func needsCredentials(sentinel *config.SentinelAccess) bool {
	u := sentinel.Users.Default()
	return needsCertificate(sentinel) || !u.Open() || !u.May("info") || !u.May("sentinel|get-master-addr-by-name")
}

// requiresClusterTLS reports whether the Sentinel uses only TLS for its clients, or for Redis and the other Sentinels.
func requiresClusterTLS(sentinel *config.SentinelAccess) bool {
	return sentinel.Port == 0 || sentinel.TLS.Replication
}

// tlsSectionsFor returns the TLS directives for the ports that a Sentinel does not have.
func tlsSectionsFor(sentinel *config.SentinelAccess) (conf string) {
	switch {
	case requiresClusterTLS(sentinel):
		conf = requiredTLSSection
	case sentinel.TLS.Port != 0:
		conf = optionalTLSSection
	}
	if sentinel.Port == 0 {
		conf += httpTLSSection
	}
	if needsCertificate(sentinel) {
		conf += proxyTLSSection
	}
	return conf
}

// migrationNotices returns the differences between the Sentinel and the nodes that need the operator's attention.
func migrationNotices(sentinel *config.SentinelAccess) (notices []string) {
	if len(sentinel.HostSpecific) > 0 {
		notices = append(notices, fmt.Sprintf("warning: these settings differ between hosts, and were not taken over: "+
			"%s. Each node announces its HOST. To change that, edit its %s",
			strings.Join(sentinel.HostSpecific, ", "), nodeConf))
	}
	if slices.ContainsFunc(sentinel.Bind, func(b config.Bind) bool { return !b.IsWildcard() && !isLocalhost(b) }) {
		notices = append(notices, "The Sentinel listens on particular addresses, so each node listens on its HOST. "+
			"A host name must not resolve to a loopback address on its own host.")
	}
	switch {
	case sentinel.Protected:
		notices = append(notices, "warning: the Sentinel is in protected mode and has no password, so the nodes "+
			"accept only local clients")
	case sentinel.Users.Default().Open() && !needsCertificate(sentinel):
		notices = append(notices, "warning: the Sentinel has no password, so the nodes accept its commands without "+
			"one too; restrict their ports with a firewall")
	}
	if len(sentinel.Scripts) > 0 {
		notices = append(notices, fmt.Sprintf(scriptsNotice, render.Printable(strings.Join(sentinel.Scripts, ", "))))
	}
	if needsCredentials(sentinel) {
		notices = append(notices, "The HTTP port is disabled, because it serves clients without credentials. For the "+
			"dashboard and metrics, see docs/guides/migrate-from-sentinel.md.")
	}
	return notices
}
