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

# The address at which other nodes and clients reach this host.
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

const ctlTemplate = `# The defaults for the global flags of sentinelctl.

# The nodes' gRPC addresses. sentinelctl uses the first one that responds.
endpoints

user ` + adminUser + `
password-file /etc/sentineld/password
`

const ctlTLSSection = `
# sentinelctl presents the node's certificate.
cacert /etc/sentineld/tls/ca.crt
cert /etc/sentineld/tls/node.crt
key /etc/sentineld/tls/node.key
`

// adminUser is the administrator, as which sentinelctl authenticates.
const adminUser = "sentinelctl"

// newFileSet returns the files that all hosts of a new cluster share, with new secrets.
func newFileSet(useTLS bool) fileSet {
	password := rand.Text()
	s := baseFileSet(fmt.Sprintf("# Applications may only look up and subscribe. Their password is in the file %q.\n"+
		"user %s on #%s %s", appPasswordFile, acl.DefaultUser, acl.Hash(password), acl.ApplicationRules))
	s[appPasswordFile] = password + "\n"
	if useTLS {
		s[nodeConf] += tlsSection
		s[ctlConf] += ctlTLSSection
	} else {
		s[nodeConf] += plainSection
	}
	return s
}

// baseFileSet returns the files of every new cluster. access is the part of access.conf that is about applications.
func baseFileSet(access string) fileSet {
	password := rand.Text()
	return fileSet{
		nodeConf: nodeTemplate, ctlConf: ctlTemplate,
		secretFile: rand.Text() + rand.Text() + "\n", passwordFile: password + "\n",
		accessConf: fmt.Sprintf("%s\n\n# The administrator. Its password is in the file %q.\nuser %s on #%s &* +@all\n",
			access, passwordFile, adminUser, acl.Hash(password)),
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
	conf = setDirective(moveBind(conf, address), "announce-ip", address)
	own[nodeConf] = setDirective(conf, "bootstrap-expect", fmt.Sprint(bootstrapExpect))
	own.setPeers(address, peers)
	return own
}

// setPeers sets cluster-peers and the endpoints in the files of the host at address.
func (s fileSet) setPeers(address string, peers []string) {
	s[nodeConf] = setDirective(s[nodeConf], "cluster-peers", strings.Join(peers, " "))
	if slices.Equal(directiveValues(s[ctlConf], "endpoints"), []string{localEndpoint}) {
		return
	}
	// Each host asks its own node first, so that the first peer's failure does not slow down every command.
	first := max(0, slices.Index(hostsOf(peers), address))
	s[ctlConf] = setDirective(s[ctlConf], "endpoints", strings.Join(slices.Concat(peers[first:], peers[:first]), ","))
}

// moveBind makes the configuration of one host listen on address, instead of that host's particular addresses.
func moveBind(conf, address string) string {
	isParticular := func(word string) bool {
		b := config.Bind{Host: strings.TrimSuffix(strings.TrimPrefix(word, "-"), "/0")}
		return b.Host != "::*" && !b.IsWildcard() && !isLocalhost(b)
	}
	binds := directiveValues(conf, "bind")
	i := slices.IndexFunc(binds, isParticular)
	if i < 0 {
		return conf
	}
	binds = slices.Insert(slices.DeleteFunc(binds, isParticular), i, address)
	return setDirective(conf, "bind", strings.Join(binds, " "))
}

func directiveLine(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?im)^[ \t]*` + name + `([ \t].*)?$`)
}

// directiveValues returns the words after a directive in the text of a file. The last line wins.
func directiveValues(conf, name string) (values []string) {
	for _, match := range directiveLine(name).FindAllStringSubmatch(conf, -1) {
		values, _ = config.Split(match[1]) // The parser reports an invalid line.
	}
	return values
}

// setDirective replaces the value of a directive in the text of a file, or else appends the directive.
func setDirective(conf, name, value string) string {
	line := directiveLine(name)
	if !line.MatchString(conf) {
		return conf + "\n" + name + " " + value + "\n"
	}
	return line.ReplaceAllLiteralString(conf, name+" "+value)
}
