package provision

import (
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// nodeTemplate is the common part of sentineld.conf. [fileSet.forHost] adds the missing values.
const nodeTemplate = `# The configuration of a sentineld node. "man sentineld.conf" describes all directives.

# The address at which other nodes and clients reach this host. Only this line differs between the initial hosts.
announce-ip

# The gRPC addresses of the nodes, including this one.
cluster-peers

# The number of new nodes that form the cluster together. With 0, the node only joins an existing cluster.
bootstrap-expect

# The nodes authenticate each other with this secret.
cluster-secret-file /etc/sentineld/secret

# The passwords and users of clients.
include /etc/sentineld/access.conf

# The node's Raft log and snapshots. The directory must be on persistent storage.
dir /var/lib/sentineld

# All ports listen on these addresses.
bind * -::*

# The ports for the gRPC API, for Raft, and for the dashboard, metrics and health checks.
grpc-port 26479
raft-port 26579
http-port 26679
`

const plainSection = `
# The port for Sentinel clients.
port 26379
`

const tlsSection = `
# The port for Sentinel clients. It needs TLS and a client certificate, and the plaintext port is disabled.
tls-port 26380
port 0

# The certificates, which also protect gRPC, Raft and HTTP.
tls-cert-file /etc/sentineld/tls/node.crt
tls-key-file /etc/sentineld/tls/node.key
tls-ca-cert-file /etc/sentineld/tls/ca.crt
tls-cluster yes
http-tls yes

# If Redis uses TLS, add its CA to ca.crt, let Redis trust this CA, and enable the next line.
# tls-replication yes
`

const migrationSection = `
# The ports for Sentinel clients.
include /etc/sentineld/ports.conf

# SENTINEL CKQUORUM checks only the nodes, as in Redis Sentinel, so that existing probes keep working.
ckquorum-nodes-only yes
`

const migrationTLSSection = `
# The nodes use the Sentinel's certificates for gRPC and Raft too. sentinelctl connects without TLS until you add
# cacert, cert and key to sentinelctl.conf. Then change the value to yes.
tls-cluster optional
`

const disabledPorts = `# Redis Sentinel still uses the ports. After you have stopped it, copy ports.conf.next over this file.
port 0
`

const ctlTemplate = `# The defaults for the global flags of sentinelctl.

# The nodes' gRPC addresses. sentinelctl uses the first one that responds.
endpoints

password-file /etc/sentineld/password
`

const ctlTLSSection = `
# sentinelctl presents the node's certificate.
cacert /etc/sentineld/tls/ca.crt
cert /etc/sentineld/tls/node.crt
key /etc/sentineld/tls/node.key
`

const safeRestartTemplate = `# Safe restarts. If the first line of redis.conf includes this file, a master restarts as a replica of an unused
# address, and waits for sentineld to assign its role. Do not include it while Redis Sentinel monitors the instance.
replicaof 127.0.0.1 1
`

// adminUser is the user of sentinelctl in a migration. A Sentinel's file may have only hashes of its own passwords.
const adminUser = "sentinelctl"

// newFileSet returns the files that all hosts of a new cluster share, with new secrets.
func newFileSet(useTLS bool) fileSet {
	password := rand.Text()
	s := baseFileSet(password)
	s[accessConf] = "# The password of the default user, which may run all commands.\nrequirepass " + password + "\n"
	if useTLS {
		s[nodeConf] += tlsSection
		s[ctlConf] += ctlTLSSection
	} else {
		s[nodeConf] += plainSection
	}
	return s
}

// migrationFileSet is like [newFileSet] for a cluster that replaces a Redis Sentinel.
func migrationFileSet(sentinel *config.SentinelAccess) fileSet {
	password := rand.Text()
	s := baseFileSet(password)
	s[accessConf] = fmt.Sprintf("# The settings of the Redis Sentinel that this cluster replaces.\n%s\n\n"+
		"# The user of sentinelctl. Its password is in the file %q.\nuser %s on #%s &* +@all\n",
		strings.Join(sentinel.Lines, "\n"), passwordFile, adminUser, acl.Hash(password))
	s[ctlConf] += "user " + adminUser + "\n"
	s[nodeConf] += migrationSection
	s[portsConf] = disabledPorts
	s[nextPortsConf] = fmt.Sprintf("# The ports for Sentinel clients. 0 disables a port.\nport %d\ntls-port %d\n",
		sentinel.Port, sentinel.TLS.Port)
	if sentinel.TLS.Port != 0 {
		s[nodeConf] += migrationTLSSection
	}
	return s
}

func baseFileSet(password string) fileSet {
	return fileSet{
		nodeConf: nodeTemplate, ctlConf: ctlTemplate, safeRestartConf: safeRestartTemplate,
		secretFile: rand.Text() + rand.Text() + "\n", passwordFile: password + "\n",
	}
}

// afterMigration returns the files as they are once the nodes have taken over the Sentinel ports.
func (s fileSet) afterMigration() fileSet {
	if !s.isMigration() {
		return s
	}
	after := maps.Clone(s)
	after[portsConf] = s[nextPortsConf]
	delete(after, nextPortsConf)
	return after
}

// nodeIdentityLines match the directives that an operator may have added for one particular node.
var nodeIdentityLines = regexp.MustCompile(`(?im)^[ \t]*(node-id|node-role|zone)[ \t]`)

// forHost returns a copy of the files for the host at address, without certificates. peers are HOST:GRPCPORT.
func (s fileSet) forHost(address string, peers []string, bootstrapExpect int) fileSet {
	own := maps.Clone(s)
	for _, f := range hostFiles {
		if f.certificate {
			delete(own, f.name)
		}
	}
	conf := nodeIdentityLines.ReplaceAllString(s[nodeConf], "# $0")
	conf = setDirective(conf, "announce-ip", address)
	conf = setDirective(conf, "cluster-peers", strings.Join(peers, " "))
	own[nodeConf] = setDirective(conf, "bootstrap-expect", fmt.Sprint(bootstrapExpect))

	// Each host asks its own node first, so that the first peer's failure does not slow down every command.
	first := max(0, slices.Index(hostsOf(peers), address))
	own[ctlConf] = setDirective(s[ctlConf], "endpoints", strings.Join(slices.Concat(peers[first:], peers[:first]), ","))
	return own
}

// setDirective replaces the value of a directive in the text of a file, or else appends the directive.
func setDirective(conf, name, value string) string {
	line := regexp.MustCompile(`(?im)^[ \t]*` + name + `([ \t].*)?$`)
	if !line.MatchString(conf) {
		return conf + "\n" + name + " " + value + "\n"
	}
	return line.ReplaceAllLiteralString(conf, name+" "+value)
}
