package conf

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Roles of a node, formats of its log, and Raft timings, as the file spells them.
const (
	RoleVoter     = "voter"
	RoleObserver  = "observer"
	FormatText    = "text"
	FormatJSON    = "json"
	TimingDefault = "default"
	TimingLAN     = "lan"
	TimingWAN     = "wan"
)

// Config is a whole and checked configuration of a node.
type Config struct {
	// ClusterName: nodes of another name are refused.
	ClusterName string
	// NodeID is the name operators see.
	NodeID string
	// Bind are the local addresses of all ports; never empty.
	Bind []Bind
	// AnnounceIP is the address that nodes and clients get; "" for the address from which peers are reached.
	AnnounceIP string
	// AnnouncePort is the announced port of the Sentinel protocol; Port unless set.
	AnnouncePort int
	// Port of the Sentinel protocol and HTTPPort may be 0 for off; GRPCPort and RaftPort are 1 to 65535.
	Port, GRPCPort, RaftPort, HTTPPort int
	// Dir is an absolute path; "" with Dev.
	Dir string
	// Peers are HOST:GRPCPORT.
	Peers []string
	// BootstrapExpect is how many nodes form a cluster; 0 to join one only.
	BootstrapExpect int
	// NodeRole is RoleVoter or RoleObserver.
	NodeRole string
	// LogLevel is debug, verbose, notice, warning or nothing; LogFile "" is stderr; LogFormat is FormatText or FormatJSON.
	LogLevel, LogFile, LogFormat string
	// Users are those who may log in at this node: of requirepass and user lines, and of ACLFile, which is "" for none.
	Users   acl.Users
	ACLFile string
	// MetricsLogin wants a user for /metrics.
	MetricsLogin bool
	// Proxy is what leads clients to masters and replicas.
	Proxy Proxying
	// TLS is what the ports and the links speak.
	TLS TLS
	// ProtectedMode serves only loopback as long as the default user needs no password.
	ProtectedMode bool
	// RaftTiming is TimingDefault, TimingLAN or TimingWAN; Dev has a timing of its own.
	RaftTiming string
	// ClusterSecretFile holds the secret that nodes know each other by; "" for none.
	ClusterSecretFile string
	// ScriptsReconfig lets the paths of scripts be changed at run time (deny-scripts-reconfig no).
	ScriptsReconfig bool
	// ScriptsDir is the directory, an absolute path, that scripts must lie in; "" for anywhere.
	ScriptsDir string
	// Webhooks are http or https URLs, which may hold tokens; with them, WebhookSecretFile is never empty.
	Webhooks          []string
	WebhookSecretFile string
	// WebhookTemplates are the files of templates, one for each of Webhooks, "" for none; or there are none at all.
	WebhookTemplates []string
	// Dev is one node with nothing on disk.
	Dev bool
	// Seeds are the masters of the file, in name order.
	Seeds []Seed
	// Settings of the whole cluster that the file gives a first value: resolve-hostnames and announce-hostnames, yes or no,
	// failover-brake, in percent, and remove-dead-nodes-after, in seconds.
	Settings map[string]string

	locations map[string]Place
}

// Place is where a directive was given; zero for one that has its default.
func (c *Config) Place(directive string) Place { return c.locations[directive] }

// Path gives a path that counts from dir, as Redis takes those of logfile, aclfile and of scripts.
func (c *Config) Path(name string) string {
	if c.Dir == "" {
		return name
	}
	return absolutePath(c.Dir, name)
}

// Bind is one local address to listen on.
type Bind struct {
	// Host is an address or a name; "*" is every address.
	Host string
	// Optional: not being able to listen there is no failure.
	Optional bool
}

// Loopback reports whether only processes of the same machine reach it.
func (b Bind) Loopback() bool { return raftfsm.Addr{Host: b.Host, Port: 1}.IsLoopback() }

// BindsBeyondLoopback reports whether other machines can reach the node's ports.
func (c *Config) BindsBeyondLoopback() bool {
	return slices.ContainsFunc(c.Bind, func(b Bind) bool { return !b.Loopback() })
}

// Seed is a master that is proposed once in a cluster's life.
type Seed struct {
	Name    string
	Address raftfsm.Addr
	// Replicas are those that the file names. They help to find the first master, and count no more once that one lists others.
	Replicas []raftfsm.Addr
	Options  raftfsm.Options
	// Named are the options that lines give a value, the quorum of the monitor line among them, in the option table's order.
	Named []Named
	Place Place
}

// Named is an option that is given a value. Place is that of the last such line.
type Named struct {
	Name  string
	Place Place
}

// Parse reads and checks a configuration. The error is a [Faults] with everything that is wrong; warnings come either way.
func Parse(in Input) (*Config, []Warning, error) {
	p := newParser(in)
	p.read(in)
	p.applyDirectives()
	p.parseSeeds()
	p.applyDefaults(in)
	p.loadUsers(in)
	p.check(in)
	p.finish()
	return p.result()
}

// ParseProxy reads and checks what a proxy without a node needs: whom it serves, and in Peers the nodes that it asks, as HOST[:GRPCPORT]. Other lines
// are passed over, if they are known.
func ParseProxy(in Input) (*Config, []Warning, error) {
	p := newParser(in)
	p.config.Port = 0
	p.read(in)
	p.applyDirectives()
	p.config.Dir = absolutePath(in.WorkDir, p.config.Dir)
	p.resolvePaths(in)
	p.checkStandaloneProxy(in)
	p.finish()
	return p.result()
}

func (p *parser) result() (*Config, []Warning, error) {
	if len(p.faults) > 0 {
		return nil, p.warnings, p.faults
	}
	if len(p.applied) > 0 {
		p.config.locations = make(map[string]Place, len(p.applied))
	}
	for name, l := range p.applied {
		p.config.locations[name] = l.location
	}
	return &p.config, p.warnings, nil
}

// Wanted is what a configuration says of the cluster, and of no node.
type Wanted struct {
	// Seeds are the masters, in name order. One without a monitor line has the zero Address and Place.
	Seeds []Seed
	// Settings are as in Config.
	Settings map[string]string
}

// ParseWanted reads what a configuration says of masters and of the cluster's settings. Lines about a node are passed over,
// if they are known. The masters that are known need no monitor line.
func ParseWanted(in Input, known ...string) (*Wanted, []Warning, error) {
	p := newParser(in)
	p.mastersOnly = true
	p.read(in)
	p.applyDirectives()
	p.parseSeeds(known...)
	p.finish()
	if len(p.faults) > 0 {
		return nil, p.warnings, p.faults
	}
	return &Wanted{p.config.Seeds, p.config.Settings}, p.warnings, nil
}

// parser turns lines into a configuration.
type parser struct {
	reader
	config Config
	// applied holds the line that gave a directive its value; bad are those among them that were refused.
	applied  map[string]line
	rejected map[string]bool
	// listedKinds are the kinds of names that a fault has listed.
	listedKinds map[string]bool
	// firstClusterLine is the first line that only a member of several would have.
	firstClusterLine *line
	// users are those that lines define, or the ACL file.
	users acl.Users
	// mastersOnly passes over what concerns a node.
	mastersOnly bool
}

func newParser(in Input) *parser {
	host, _, _ := strings.Cut(in.HostName, ".")
	return &parser{
		reader: reader{open: in.Open},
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
			TLS:           TLS{Clients: AuthYes, ClientUser: UserOff, Cluster: ClusterNo},
			Proxy:         Proxying{Wait: 5, Grace: 2},
		},
		applied:     map[string]line{},
		rejected:    map[string]bool{},
		listedKinds: map[string]bool{},
	}
}

// stateDirectory is the first of what systemd names, else the working directory.
func stateDirectory(env []string) string {
	for _, pair := range env {
		if v, ok := strings.CutPrefix(pair, "STATE_DIRECTORY="); ok {
			first, _, _ := strings.Cut(v, ":")
			return cmp.Or(first, ".")
		}
	}
	return "."
}

// applyDirectives applies all lines that are not about one master.
func (p *parser) applyDirectives() {
	for _, l := range p.lines {
		l, own := asGlobalDirective(l)
		if !own {
			continue
		}
		d, known := lookupDirective(l.words[0])
		switch {
		case l.words[0] == "include":
			p.addFault(l.location, "include is allowed only in a configuration file")
		case !known:
			p.reportUnknown(l)
		case p.mastersOnly && !slices.Contains(clusterSettings, d.name):
		case d.flagOnly && l.location.precedence != fromFlag:
			p.addFault(l.location, "%s is allowed only as a command-line flag", d.name)
		case d.name == "user":
			p.addUser(l)
		case d.name == "proxy":
			p.addProxy(l)
		case d.ignoreReason != "":
			p.noteIgnored(l.location, l.words[0], d.ignoreReason)
		default:
			p.apply(d, l)
		}
	}
}

// clusterSettings are the directives about the whole cluster.
var clusterSettings = []string{"announce-hostnames", "resolve-hostnames", "failover-brake", "remove-dead-nodes-after"}

// SettingNames are the directives about the whole cluster.
func SettingNames() []string { return slices.Clone(clusterSettings) }

// globalSentinelDirectives are the directives that may stand behind "sentinel" without being about a master.
var globalSentinelDirectives = append([]string{"announce-ip", "announce-port", "deny-scripts-reconfig"}, clusterSettings...)

// asGlobalDirective gives a line as a directive of the node: "sentinel announce-ip X" is announce-ip X. Lines about masters are not.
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
		p.addFault(l.location, "%s: wrong number of arguments (%d); expected %s%s", d.name, len(values), d.expected, commentHint(values))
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

// addUser takes a line that defines a user. There may be many; requirepass counts where none defines the default user.
func (p *parser) addUser(l line) {
	if _, again := p.applied["user"]; !again {
		p.applied["user"] = l
	}
	users, err := p.users.Define(l.words[1:])
	if err != nil {
		p.addFault(l.location, "%v", err)
		return
	}
	p.users = users
}

// loadUsers puts the users together: those of user lines or of the ACL file, and the default user with the password of requirepass.
func (p *parser) loadUsers(in Input) {
	if place := p.locationOf("aclfile"); p.config.ACLFile != "" {
		if _, both := p.applied["user"]; both {
			p.addFault(place, "aclfile cannot be combined with user lines, as in Redis; move the users defined at %s into the ACL file, or remove this line", p.locationOf("user"))
			return
		}
		p.config.ACLFile = absolutePath(in.WorkDir, p.config.Path(p.config.ACLFile))
		users, err := p.readUsers(in, p.config.ACLFile)
		if err != nil {
			p.addFault(place, "aclfile %s: %v", p.config.ACLFile, err)
			return
		}
		p.users = users
	}
	for _, name := range p.users.Names() {
		if u, _ := p.users.Get(name); name != acl.DefaultUser || p.users.Defines(name) {
			p.config.Users = p.config.Users.With(u)
		}
	}
}

func (p *parser) readUsers(in Input, name string) (acl.Users, error) {
	files, err := in.Open(name)
	if err != nil {
		return acl.Users{}, err
	}
	if len(files) != 1 {
		return acl.Users{}, errors.New("the path must match exactly one file")
	}
	text, err := Text(files[0].Text)
	if err != nil {
		return acl.Users{}, err
	}
	return acl.Parse(text)
}

// commentHint helps who wrote a comment behind a value.
func commentHint(values []string) string {
	if slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "#") }) {
		return "; comments must be on their own line"
	}
	return ""
}

// applyDefaults fills in what depends on other settings.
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
			p.addFault(p.applied["port"].location, "port %d: %s would default to %d, which is above 65535; set %s explicitly", base, port.name, *port.to, port.name)
		}
	}
	if c.AnnouncePort == 0 {
		c.AnnouncePort = cmp.Or(c.Port, c.TLS.Port)
		if c.TLS.Replication && c.TLS.Port != 0 { // as a Sentinel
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

// resolvePaths completes the paths of files.
func (p *parser) resolvePaths(in Input) {
	c := &p.config
	if c.LogFile != "" {
		c.LogFile = c.Path(c.LogFile)
	}
	for _, file := range []*string{&c.TLS.Cert, &c.TLS.Key, &c.TLS.ClientCert, &c.TLS.ClientKey, &c.TLS.CAFile, &c.TLS.CADir} {
		if *file != "" {
			*file = c.Path(*file)
		}
	}
	if c.ScriptsDir != "" {
		c.ScriptsDir = absolutePath(in.WorkDir, c.ScriptsDir)
	}
}

// replaceUnsafeDir passes over a dir line of a file that stands in every stock sentinel.conf, where the service manager names a better place.
func (p *parser) replaceUnsafeDir(in Input) {
	given := p.applied["dir"]
	other := stateDirectory(in.Env)
	if given.location.File == "" || given.location.precedence != fromFile || other == "." || !slices.Contains(unsafeDirs, absolutePath(in.WorkDir, p.config.Dir)) {
		return
	}
	p.warn(given.location, "dir %s is not safe for the node's state; using %s from STATE_DIRECTORY instead", p.config.Dir, other)
	p.config.Dir = other
}

func absolutePath(from, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", from, name)
}
