package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/redisargs"
)

// ParseOnly reads the named directives of a configuration, and skips all others, even invalid ones. It does not check
// the directives against each other, or read any file that they name.
func ParseOnly(in Input, names ...string) (*Config, error) {
	p := newParser(in)
	p.read(in)
	p.applyOnly(in, func(name string) bool { return slices.Contains(names, name) })
	p.finish()
	c, _, err := p.result()
	return c, err
}

// ParseUsers returns the users that a configuration defines, and skips all other directives.
func ParseUsers(in Input) (acl.Users, error) {
	p := newParser(in)
	p.read(in)
	p.applyOnly(in, func(name string) bool { return slices.Contains(userDirectives, name) })
	p.loadUsers(in)
	p.finish()
	_, _, err := p.result()
	return p.config.Users, err
}

// userDirectives define users. A relative aclfile depends on dir.
var userDirectives = []string{"dir", "requirepass", "user", "aclfile"}

// applyOnly applies the selected global directives and the defaults.
func (p *parser) applyOnly(in Input, selected func(name string) bool) {
	p.lines = slices.DeleteFunc(p.lines, func(l line) bool {
		l, isGlobal := asGlobalDirective(l)
		return !isGlobal || !selected(l.words[0])
	})
	p.applyDirectives()
	p.applyDefaults(in)
}

// SentinelAccess is the part of a Redis Sentinel's configuration that its clients depend on.
type SentinelAccess struct {
	// Port is 0 if the Sentinel accepts only TLS.
	Port int
	TLS  TLS
	// Bind is never empty. The host "*" stands for both address families.
	Bind []Bind
	// Protected is set if protected mode refuses remote clients.
	Protected bool
	// Users has the users of requirepass, the user lines and the ACL file.
	Users acl.Users
	// PeerUser and PeerPassword are the credentials that the Sentinel sends to other Sentinels.
	PeerUser, PeerPassword string
	// Lines are the directives that give a node the same protected mode, TLS settings and treatment of host names,
	// and that allow the Scripts. They do not include the ports. Paths are absolute.
	Lines []string
	// HostSpecific names the directives in the file that announce the Sentinel's own host.
	HostSpecific []string
	// Scripts are the absolute paths of the masters' notification and reconfiguration scripts.
	Scripts []string
}

var (
	// sharedDirectives are copied to [SentinelAccess.Lines], like the TLS directives.
	sharedDirectives = []string{"protected-mode", "resolve-hostnames", "announce-hostnames", renameDirective}
	// hostDirectives can have another value on each host.
	hostDirectives = []string{"announce-ip", "announce-port"}
)

// ParseSentinelAccess reads the access settings of a sentinel.conf, and skips all other lines. It reads the ACL file,
// but no certificates. Errors and warnings are as for [Parse].
func ParseSentinelAccess(in Input) (*SentinelAccess, []Warning, error) {
	p := newParser(in)
	p.read(in)
	if len(p.faults) == 0 && !slices.ContainsFunc(p.lines, func(l line) bool { return l.words[0] == "sentinel" }) {
		p.addFault(Location{}, "no line begins with \"sentinel\", so this is not the configuration of a Sentinel")
	}
	access := &SentinelAccess{
		PeerUser:     p.lastValue("sentinel", "sentinel-user"),
		PeerPassword: cmp.Or(p.lastValue("sentinel", "sentinel-pass"), p.lastValue("requirepass")),
	}
	if !strings.EqualFold(p.lastValue("acl-pubsub-default"), "resetchannels") {
		in.Read = p.allowChannelsByDefault(in.Read)
	}
	scripts := p.scriptPaths()
	p.applyOnly(in, func(name string) bool {
		return isSharedDirective(name) || slices.Contains(hostDirectives, name) ||
			slices.Contains(userDirectives, name) || slices.Contains([]string{"bind", "port", "tls-port"}, name)
	})
	p.loadUsers(in)
	p.ignoreRequirePassBesideACLFile()
	p.finish()
	c, warnings, err := p.result()
	if err != nil {
		return nil, warnings, err
	}
	access.Port, access.TLS, access.Users = c.Port, c.TLS, c.Users
	access.Lines, access.Bind = p.sharedLines(), p.sentinelBinds()
	_, given := p.applied["protected-mode"]
	access.Protected = given && c.ProtectedMode && c.Users.Default().Open()
	for _, name := range hostDirectives {
		if _, given := p.applied[name]; given {
			access.HostSpecific = append(access.HostSpecific, name)
		}
	}
	for _, script := range scripts {
		access.Scripts = append(access.Scripts, absolutePath(in.WorkDir, c.Path(script)))
	}
	slices.Sort(access.Scripts)
	if access.Scripts = slices.Compact(access.Scripts); len(access.Scripts) > 0 {
		access.Lines = append(access.Lines, redisargs.Join(append([]string{"allow-scripts"}, access.Scripts...)...))
	}
	return access, warnings, nil
}

// ignoreRequirePassBesideACLFile gives the default user the password that it has in Redis, where loading an ACL file
// resets that user.
func (p *parser) ignoreRequirePassBesideACLFile() {
	if p.config.ACLFile == "" || p.fileUsers.Defines(acl.DefaultUser) || p.config.Users.Default().Open() {
		return
	}
	p.config.Users = p.fileUsers
	p.warn(p.locationOf("requirepass"), "Redis Sentinel ignores requirepass if there is an aclfile, so its clients "+
		"need no password, and neither do those of the nodes; to require one, define the user default in the ACL file")
}

// scriptPaths returns the paths in the lines that give a master a script.
func (p *parser) scriptPaths() (paths []string) {
	for _, l := range p.lines {
		w := l.words
		if len(w) == 4 && w[0] == "sentinel" && strings.HasSuffix(strings.ToLower(w[1]), "-script") && w[3] != "" {
			paths = append(paths, w[3])
		}
	}
	return paths
}

// sentinelBinds returns the addresses of the bind line as Redis reads it. In Redis, "*" stands only for IPv4, and the
// default is all addresses.
func (p *parser) sentinelBinds() (binds []Bind) {
	l, given := p.applied["bind"]
	if !given {
		return []Bind{{Host: "*"}}
	}
	for _, word := range l.words[1:] {
		b, _ := parseBind(word) // The line has been applied, so it is valid.
		if b.Host == "*" {
			b.Host = "0.0.0.0"
		}
		binds = append(binds, b)
	}
	return binds
}

// allowChannelsByDefault gives all channels to each user that has no channel rule, as Redis 6 does. A file does not
// show its Redis version, and clients that cannot subscribe would miss failovers. The method changes the user lines, and
// returns a version of read that changes the ACL file.
func (p *parser) allowChannelsByDefault(read func(string) (string, error)) func(string) (string, error) {
	for i, l := range p.lines {
		if isUserWithoutChannelRule(l.words) {
			p.lines[i].words = append(p.lines[i].words, "&*")
		}
	}
	return func(path string) (string, error) {
		content, err := read(path)
		if err != nil {
			return "", err
		}
		text, err := NormalizeText(content)
		lines := strings.Split(text, "\n")
		for i, l := range lines {
			if isUserWithoutChannelRule(strings.Fields(l)) {
				lines[i] = strings.TrimSpace(l) + " &*"
			}
		}
		return strings.Join(lines, "\n"), err
	}
}

func isUserWithoutChannelRule(words []string) bool {
	return len(words) > 2 && words[0] == "user" && !slices.ContainsFunc(words[2:], func(rule string) bool {
		return strings.HasPrefix(rule, "&") || strings.EqualFold(rule, "allchannels") ||
			strings.EqualFold(rule, "resetchannels")
	})
}

// isSharedDirective reports whether a node takes over a directive of a Sentinel unchanged. In Redis, tls-cluster
// applies only to Redis Cluster.
func isSharedDirective(name string) bool {
	return slices.Contains(sharedDirectives, name) ||
		strings.HasPrefix(name, "tls-") && name != "tls-port" && name != "tls-cluster"
}

// sharedLines returns the lines of the applied directives for which [isSharedDirective] is true.
func (p *parser) sharedLines() (lines []string) {
	// Redis Sentinel has no protected mode by default.
	if _, given := p.applied["protected-mode"]; !given && p.config.Users.Default().Open() {
		lines = append(lines, "protected-mode no")
	}
	for _, name := range slices.Sorted(maps.Keys(p.applied)) {
		if !isSharedDirective(name) {
			continue
		}
		words := slices.Clone(p.applied[name].words)
		if isPath := strings.HasSuffix(name, "-file") || strings.HasSuffix(name, "-dir"); isPath && words[1] != "" {
			words[1] = p.config.Path(words[1])
		}
		lines = append(lines, redisargs.Join(words...))
	}
	return append(lines, p.renameLines()...)
}

// lastValue returns the only value of the last line that begins with the given words, or "" if there is none.
func (p *parser) lastValue(prefix ...string) string {
	for _, l := range slices.Backward(p.lines) {
		if last := len(l.words) - 1; slices.EqualFunc(l.words[:last], prefix, strings.EqualFold) {
			return l.words[last]
		}
	}
	return ""
}
