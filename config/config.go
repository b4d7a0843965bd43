package config

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node roles, log formats and Raft timing profiles, as they are spelled in the configuration.
const (
	RoleVoter     = "voter"
	RoleObserver  = "observer"
	FormatText    = "text"
	FormatJSON    = "json"
	TimingDefault = "default"
	TimingLAN     = "lan"
	TimingWAN     = "wan"
)

// Config is the complete, validated configuration of a node.
type Config struct {
	// ClusterName names the cluster. Nodes with a different cluster name are rejected.
	ClusterName string
	// NodeID is the node's name as shown to operators.
	NodeID string
	// Bind lists the local addresses that all ports listen on. It is never empty.
	Bind []Bind
	// AnnounceIP is the address that is announced to nodes and clients. If it is empty, the node
	// announces the local address from which it reaches its peers.
	AnnounceIP string
	// AnnouncePort is the announced port of the Sentinel protocol. It defaults to Port, or to the
	// TLS port if Port is 0 or tls-replication is on.
	AnnouncePort int
	// Port (the Sentinel protocol) and HTTPPort are 0 if disabled. GRPCPort and RaftPort are always
	// between 1 and 65535.
	Port, GRPCPort, RaftPort, HTTPPort int
	// Dir is the absolute path of the data directory. It is empty if Dev is set.
	Dir string
	// Peers lists the nodes of the cluster as HOST:GRPCPORT.
	Peers []string
	// BootstrapExpect is the number of nodes needed to form a cluster. If it is 0, the node only
	// joins an existing cluster.
	BootstrapExpect int
	// NodeRole is RoleVoter or RoleObserver.
	NodeRole string
	// Zone is the availability zone or data centre of the node or proxy. It may be empty.
	Zone string
	// LogLevel is debug, verbose, notice, warning or nothing. An empty LogFile means stderr.
	// LogFormat is FormatText or FormatJSON.
	LogLevel, LogFile, LogFormat string
	// Users are the users that requirepass, the user lines and ACLFile define on this node. ACLFile
	// is empty if there is no such file.
	Users   acl.Users
	ACLFile string
	// RenamedCommands lists the rename-command lines in order.
	RenamedCommands []RenamedCommand
	// MetricsLogin makes /metrics require authentication.
	MetricsLogin bool
	// CkquorumNodesOnly makes SENTINEL CKQUORUM ignore the state of the group.
	CkquorumNodesOnly bool
	// Proxy configures the ports that forward clients to masters and replicas.
	Proxy ProxyConfig
	// TLS configures encryption for incoming and outgoing connections.
	TLS TLS
	// ProtectedMode restricts the node to loopback clients while the default user has no password.
	ProtectedMode bool
	// RaftTiming is TimingDefault, TimingLAN or TimingWAN. Dev mode has its own timing.
	RaftTiming string
	// ClusterSecretFile holds the secret with which nodes authenticate each other. It may be empty.
	ClusterSecretFile string
	// SecondarySecretFile holds a second cluster secret that is accepted during a rotation. It may
	// be empty.
	SecondarySecretFile string
	// ScriptsReconfig allows script paths to be changed at runtime (deny-scripts-reconfig no).
	ScriptsReconfig bool
	// ScriptsDir is the absolute path of the directory that scripts must be in. If it is empty,
	// scripts may be anywhere.
	ScriptsDir string
	// AllowedScripts are absolute paths that any master may use, regardless of ScriptsReconfig and ScriptsDir.
	AllowedScripts []string
	// Webhooks lists HTTP or HTTPS URLs, which may contain tokens. If there are any,
	// WebhookSecretFile is set.
	Webhooks          []string
	WebhookSecretFile string
	// WebhookTemplates is either empty or has one template file per webhook. An empty name means
	// that the webhook has no template.
	WebhookTemplates []string
	// Dev runs a single node that stores nothing on disk.
	Dev bool
	// Seeds are the masters that the configuration defines, sorted by name.
	Seeds []Seed
	// Settings holds the initial values of cluster-wide settings: resolve-hostnames and
	// announce-hostnames (yes or no), failover-brake (percent), and remove-dead-nodes-after
	// (seconds).
	Settings map[string]string

	locations map[string]Location
}

// Location returns where a directive was set, or the zero value if it has its default.
func (c *Config) Location(directive string) Location { return c.locations[directive] }

// Path resolves a relative path against Dir, as Redis does for logfile, aclfile and scripts. If Dir
// is empty, it returns name unchanged.
func (c *Config) Path(name string) string {
	if c.Dir == "" {
		return name
	}
	return absolutePath(c.Dir, name)
}

// Bind is one local address to listen on.
type Bind struct {
	// Host is an IP address or a host name, or "*" for all addresses.
	Host string
	// Optional means that a failure to listen on this address is not an error.
	Optional bool
	// SingleFamily restricts a wildcard to its own address family. Otherwise it covers IPv4 and IPv6.
	SingleFamily bool
}

// AllIPv4 and AllIPv6 are the values of bind for all addresses of only one family.
const (
	AllIPv4 = "0.0.0.0/0"
	AllIPv6 = "::/0"
)

// String returns the address as it is written in a bind line.
func (b Bind) String() string {
	word := b.Host
	if b.SingleFamily {
		word += "/0"
	}
	if b.Optional {
		word = "-" + word
	}
	return word
}

// Network returns the network to listen on, as package net names it.
func (b Bind) Network() string {
	switch {
	case !b.SingleFamily:
		return "tcp"
	case b.Host == "::":
		return "tcp6"
	}
	return "tcp4"
}

// IsWildcard reports whether the address stands for all addresses of at least one family.
func (b Bind) IsWildcard() bool { return b.Host == "*" || b.Host == "0.0.0.0" || b.Host == "::" }

// Loopback reports whether the address is reachable only from the same machine.
func (b Bind) Loopback() bool { return raftfsm.Addr{Host: b.Host, Port: 1}.IsLoopback() }

// BindsBeyondLoopback reports whether other machines can reach the node's ports.
func (c *Config) BindsBeyondLoopback() bool {
	return slices.ContainsFunc(c.Bind, func(b Bind) bool { return !b.Loopback() })
}

// Seed is a master from the configuration. It is added to the replicated state only once in the
// life of a cluster.
type Seed struct {
	Name    string
	Address raftfsm.Addr
	// Replicas lists the replicas that the configuration names. They help to find the initial
	// master, and no longer count once that master reports other replicas.
	Replicas []raftfsm.Addr
	Options  raftfsm.Options
	// ExplicitOptions lists the options that the configuration sets explicitly, including the
	// quorum of the monitor line, in the order of the option table.
	ExplicitOptions []ExplicitOption
	Location        Location
	// Faults lists the skipped options; see [Input.DeferOptionFaults]. A master must not be added without them.
	Faults Faults
}

// ExplicitOption is an option that is set explicitly, with the location of the last line that sets
// it.
type ExplicitOption struct {
	Name     string
	Location Location
}

// Parse reads and validates a configuration. The error is a [Faults] that lists every fault.
// Warnings are returned even if there is an error.
func Parse(in Input) (*Config, []Warning, error) {
	p := newParser(in)
	p.read(in)
	p.applyDirectives()
	p.parseSeeds()
	p.applyDefaults(in)
	p.applyStoredNodeID(in)
	p.loadUsers(in)
	p.check(in)
	p.finishNodeTLS(in)
	p.resolveTolerable(in.HasCluster != nil && in.HasCluster(p.config.Dir))
	p.finish()
	return p.result()
}

// applyStoredNodeID replaces the host name with the name in the data directory, unless node-id is set.
func (p *parser) applyStoredNodeID(in Input) {
	if _, given := p.applied["node-id"]; given || in.StoredNodeID == nil {
		return
	}
	if name := in.StoredNodeID(p.config.Dir); name != "" {
		p.config.NodeID = name
	}
}

// ParseProxy reads and validates the configuration of a standalone proxy. In the result, Peers
// lists the nodes that the proxy queries, as HOST[:GRPCPORT]. Directives that concern only a node
// are parsed but have no effect. Errors and warnings are as for [Parse].
func ParseProxy(in Input) (*Config, []Warning, error) {
	p := newParser(in)
	p.config.Port = 0
	p.read(in)
	p.applyDirectives()
	p.config.Dir = absolutePath(in.WorkDir, p.config.Dir)
	p.resolvePaths(in)
	p.checkStandaloneProxy(in)
	p.checkCiphers()
	p.resolveTolerable(true) // A proxy stores nothing, so a new one cannot be told from one that is upgraded.
	p.finish()
	return p.result()
}

// result returns the configuration, or all faults if there are any.
func (p *parser) result() (*Config, []Warning, error) {
	if len(p.faults) > 0 {
		return nil, p.warnings, p.faults
	}
	p.recordLocations()
	return &p.config, p.warnings, nil
}

// recordLocations stores the locations of the applied directives for [Config.Location].
func (p *parser) recordLocations() {
	if len(p.applied) > 0 {
		p.config.locations = make(map[string]Location, len(p.applied))
	}
	for name, l := range p.applied {
		p.config.locations[name] = l.location
	}
}

// DesiredState is the part of a configuration that describes the cluster rather than one node.
type DesiredState struct {
	// Seeds are the masters, sorted by name. A master without a monitor line has a zero address and
	// location.
	Seeds []Seed
	// Settings has the same meaning as in Config.
	Settings map[string]string
	// Zones has the zones that "sentinel zone" lines name.
	Zones ZoneMap
}

// ParseDesiredState reads the masters, zones and cluster-wide settings of a configuration. It skips
// known directives that concern only a node. The masters named in known need no monitor line.
func ParseDesiredState(in Input, known ...string) (*DesiredState, []Warning, error) {
	p := newParser(in)
	p.mastersOnly = true
	p.read(in)
	p.applyDirectives()
	p.parseSeeds(known...)
	p.finish()
	if len(p.faults) > 0 {
		return nil, p.warnings, p.faults
	}
	return &DesiredState{p.config.Seeds, p.config.Settings, p.zoneMap()}, p.warnings, nil
}

// parser turns lines into a configuration.
type parser struct {
	reader
	config Config
	// applied maps each directive to the line that set it. rejected marks the directives whose
	// value was invalid.
	applied  map[string]line
	rejected map[string]bool
	// listedKinds records the kinds of directives whose valid names a fault has already listed.
	listedKinds map[string]bool
	// firstClusterLine is the first line that makes sense only in a cluster of several nodes.
	firstClusterLine *line
	// userLines holds the users that the user lines define.
	userLines acl.Builder
	// fileUsers holds the users of the ACL file.
	fileUsers acl.Users
	// zoneOfPattern holds the patterns of the "sentinel zone" lines.
	zoneOfPattern map[string]string
	// mastersOnly skips the directives that concern only a node.
	mastersOnly bool
	// deferOptionFaults is [Input.DeferOptionFaults].
	deferOptionFaults bool
}

// newParser returns a parser whose configuration has the fixed defaults. It reads no lines yet.
func newParser(in Input) *parser {
	host, _, _ := strings.Cut(in.HostName, ".")
	return &parser{
		readPath: in.Read, glob: in.Glob,
		config: Config{
			ClusterName:   "sentineld",
			NodeID:        host,
			Bind:          []Bind{{Host: "127.0.0.1"}, {Host: "::1", Optional: true}},
			Port:          26379,
			Dir:           stateDirectory(in.Env),
			NodeRole:      RoleVoter,
			LogLevel:      "notice",
			LogFormat:     FormatText,
			ProtectedMode: true,
			RaftTiming:    TimingDefault,
			TLS:           TLS{AuthClients: AuthYes, ClientUser: UserOff, Cluster: ClusterNo},
			Proxy:         ProxyConfig{Wait: 5, Grace: 2},
		},
		applied:       map[string]line{},
		rejected:      map[string]bool{},
		listedKinds:   map[string]bool{},
		zoneOfPattern: map[string]string{},

		deferOptionFaults: in.DeferOptionFaults,
	}
}

// stateDirectory returns the first directory in systemd's STATE_DIRECTORY, or "." if there is none.
func stateDirectory(env []string) string {
	for _, pair := range env {
		if v, ok := strings.CutPrefix(pair, "STATE_DIRECTORY="); ok {
			first, _, _ := strings.Cut(v, ":")
			return cmp.Or(first, ".")
		}
	}
	return "."
}

// applyDirectives applies all lines that are not about a single master.
func (p *parser) applyDirectives() {
	for _, l := range p.lines {
		l, isGlobal := asGlobalDirective(l)
		if !isGlobal {
			continue
		}
		d, known := lookupDirective(l.words[0])
		switch {
		case l.words[0] == "include":
			p.addFault(l.location, "include is allowed only in a configuration file")
		case !known:
			p.reportUnknown(l)
		case p.mastersOnly && d.name == "zone" && len(l.words) > 2:
			p.addFault(l.location, "zone takes only the name of a node's zone; to assign instances to a zone, write: "+
				"sentinel zone ZONE PATTERN...")
		case p.mastersOnly && !slices.Contains(clusterSettings, d.name):
		case d.flagOnly && l.location.precedence != fromFlag:
			p.addFault(l.location, "%s is allowed only as a command-line flag", d.name)
		case d.name == "user":
			p.addUser(l)
		case d.name == "proxy":
			p.addProxy(l)
		case d.name == renameDirective:
			p.addRenamedCommand(l)
		case d.ignoreReason != "":
			p.noteIgnored(l.location, l.words[0], d.ignoreReason)
		default:
			p.apply(d, l)
		}
	}
}

// clusterSettings lists the directives that apply to the whole cluster.
var clusterSettings = []string{"announce-hostnames", "resolve-hostnames", "failover-brake", "remove-dead-nodes-after"}

// SettingNames returns the directives that apply to the whole cluster.
func SettingNames() []string { return slices.Clone(clusterSettings) }

// globalSentinelDirectives may follow the word "sentinel", although they are not about a master.
var globalSentinelDirectives = append([]string{"announce-ip", "announce-port", "deny-scripts-reconfig"},
	clusterSettings...)

// asGlobalDirective reports whether a line is a global directive rather than one about a master. If
// so, it returns the line without a "sentinel" prefix: "sentinel announce-ip X" becomes
// "announce-ip X".
func asGlobalDirective(l line) (line, bool) {
	if l.words[0] != "sentinel" {
		return l, true
	}
	if len(l.words) < 2 {
		return l, false
	}
	if name := strings.ToLower(l.words[1]); slices.Contains(globalSentinelDirectives, name) {
		return line{l.location, append([]string{name}, l.words[2:]...)}, true
	}
	return l, false
}

// apply sets a directive from a line, unless a source of higher precedence has already set it. An
// invalid value is recorded as a fault.
func (p *parser) apply(d directive, l line) {
	before, again := p.applied[d.name]
	if again && before.location.precedence > l.location.precedence {
		return
	}
	if again && before.location.precedence == l.location.precedence {
		p.warn(l.location, "%s is set more than once; this value overrides the one at %s", d.name, before.location)
	}
	p.applied[d.name] = l
	values := l.words[1:]
	p.rejected[d.name] = true
	if len(values) < d.minArgs || d.maxArgs > 0 && len(values) > d.maxArgs {
		p.addFault(l.location, "%s: wrong number of arguments (%d); expected %s%s", d.name, len(values), d.expected,
			commentHint(values))
		return
	}
	if err := d.set(&p.config, values); err != nil {
		shown := strings.Join(quoteAll(values), " ")
		if d.secret {
			shown = "the value"
		}
		why := ": " + err.Error()
		if errors.Is(err, errInvalidValue) {
			why = "; expected " + d.expected + commentHint(values)
		}
		p.addFault(l.location, "%s: %s is not allowed%s", d.name, shown, why)
		return
	}
	p.rejected[d.name] = false
}

// addUser adds the user that a "user" line defines to p.userLines, or records a fault. loadUsers later
// merges them into the configuration.
func (p *parser) addUser(l line) {
	if _, again := p.applied["user"]; !again {
		p.applied["user"] = l
	}
	if err := p.userLines.Define(l.words[1:]); err != nil {
		p.addFault(l.location, "%v", err)
	}
}

// loadUsers merges the users from user lines or the ACL file into the configuration. The password
// from requirepass applies unless these sources define the default user.
func (p *parser) loadUsers(in Input) {
	if place := p.locationOf("aclfile"); p.config.ACLFile != "" {
		if _, both := p.applied["user"]; both {
			p.addFault(
				place,
				"aclfile cannot be combined with user lines, as in Redis; move the users defined at %s into the ACL file, or remove this line",
				p.locationOf("user"),
			)
			return
		}
		p.config.ACLFile = absolutePath(in.WorkDir, p.config.Path(p.config.ACLFile))
		users, err := readUsers(in, p.config.ACLFile)
		if err != nil {
			p.addFault(place, "aclfile %s: %v", p.config.ACLFile, err)
			return
		}
		p.fileUsers = users
	}
	p.config.Users = p.config.Users.Merge(p.userLines.Users()).Merge(p.fileUsers)
}

// readUsers reads and parses an ACL file.
func readUsers(in Input, path string) (acl.Users, error) {
	content, err := in.Read(path)
	if err != nil {
		return acl.Users{}, err
	}
	text, err := NormalizeText(content)
	if err != nil {
		return acl.Users{}, err
	}
	return acl.Parse(text)
}

// commentHint returns a hint to append to a fault if the values seem to include a trailing comment.
func commentHint(values []string) string {
	if slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "#") }) {
		return "; comments must be on their own line"
	}
	return ""
}

// applyDefaults fills in the defaults that depend on other settings, adds the gRPC port to peers
// that have no port, and resolves relative paths. It may replace an unsafe dir, and clears Dir for
// --dev. It records a fault if a default port would exceed 65535.
func (p *parser) applyDefaults(in Input) {
	c := &p.config
	base := cmp.Or(c.Port, 26379)
	for _, port := range []struct {
		name  string
		to    *int
		above int
	}{{"grpc-port", &c.GRPCPort, 100}, {"raft-port", &c.RaftPort, 200}, {"http-port", &c.HTTPPort, 300}} {
		if _, given := p.applied[port.name]; given {
			continue
		}
		*port.to = base + port.above
		if *port.to > 65535 {
			p.addFault(p.applied["port"].location,
				"port %d: %s would default to %d, which is above 65535; set %s explicitly", base, port.name,
				*port.to, port.name)
		}
	}
	if c.AnnouncePort == 0 {
		c.AnnouncePort = cmp.Or(c.Port, c.TLS.Port)
		if c.TLS.Replication && c.TLS.Port != 0 { // Redis Sentinel does the same.
			c.AnnouncePort = c.TLS.Port
		}
	}
	for i, peer := range c.Peers {
		if !strings.Contains(peer, ":") || strings.HasSuffix(peer, "]") {
			host := strings.Trim(peer, "[]")
			c.Peers[i] = raftfsm.Addr{Host: host, Port: uint16(c.GRPCPort)}.String()
		}
	}
	if _, given := p.applied["bootstrap-expect"]; !given && len(c.Peers) == 0 {
		c.BootstrapExpect = 1
	}
	p.replaceUnsafeDir(in)
	c.Dir = absolutePath(in.WorkDir, c.Dir)
	if c.Dev {
		c.Dir = ""
	}
	p.resolvePaths(in)
}

// resolvePaths resolves the relative paths of the log file and the TLS files against Dir, and that
// of scripts-dir against the working directory.
func (p *parser) resolvePaths(in Input) {
	c := &p.config
	if c.LogFile != "" {
		c.LogFile = c.Path(c.LogFile)
	}
	for _, file := range []*string{
		&c.TLS.Cert, &c.TLS.Key, &c.TLS.ClientCert, &c.TLS.ClientKey, &c.TLS.CAFile, &c.TLS.CADir,
	} {
		if *file != "" {
			*file = c.Path(*file)
		}
	}
	if c.ScriptsDir != "" {
		c.ScriptsDir = absolutePath(in.WorkDir, c.ScriptsDir)
	}
}

// replaceUnsafeDir replaces an unsafe dir from a configuration file with the service manager's
// state directory, if there is one. Every stock sentinel.conf has such a dir line.
func (p *parser) replaceUnsafeDir(in Input) {
	given := p.applied["dir"]
	other := stateDirectory(in.Env)
	if given.location.File == "" || given.location.precedence != fromFile || other == "." ||
		!slices.Contains(unsafeDirs, absolutePath(in.WorkDir, p.config.Dir)) {
		return
	}
	p.warn(given.location, "dir %s is not safe for the node's state; using %s from STATE_DIRECTORY instead",
		p.config.Dir, other)
	p.config.Dir = other
}

// absolutePath returns name as a clean absolute path. A relative name is resolved against from.
func absolutePath(from, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", from, name)
}
