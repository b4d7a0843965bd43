package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// errInvalidValue rejects a value without a specific reason. The fault then shows the directive's
// expected text.
var errInvalidValue = errors.New("bad value")

// directive is a row of directiveTable.
type directive struct {
	name string
	// minArgs and maxArgs limit the number of values. A maxArgs of 0 means no limit.
	minArgs, maxArgs int
	// expected describes the valid values, for use in faults.
	expected string
	// ignoreReason explains why a directive of redis-sentinel is ignored. Such a row has no other
	// fields except its name.
	ignoreReason string
	// flagOnly restricts the directive to the command line.
	flagOnly bool
	// secret keeps the values out of faults.
	secret bool
	// set parses and stores the values. An error other than errInvalidValue is shown instead of
	// expected.
	set func(*Config, []string) error
	// field returns a pointer to the stored value, for a directive that is displayed verbatim.
	field func(*Config) any
	// show formats the values without secrets, and takes precedence over field. If both are nil,
	// the directive has no line of its own in [Config.Show].
	show func(*Config) []string
}

const wantName = "1 to 64 letters, digits, dots, dashes and underscores"

// directiveTable holds every known directive.
var directiveTable = slices.Concat([]directive{
	nameDirective("cluster-name", func(c *Config) *string { return &c.ClusterName }),
	nameDirective("node-id", func(c *Config) *string { return &c.NodeID }),
	{
		name: "bind", minArgs: 1, expected: "one or more addresses (* for all, -ADDR for an optional address)",
		set: setBind, show: func(c *Config) []string { return formatBinds(c.Bind) },
	},
	singleValue("announce-ip",
		"a host name or a non-wildcard address", func(c *Config) *string { return &c.AnnounceIP }, setAnnounceIP),
	portDirective("announce-port", wantPort0, 0, func(c *Config) *int { return &c.AnnouncePort }),
	portDirective("port", wantPort0+" to disable it", 0, func(c *Config) *int { return &c.Port }),
	portDirective("grpc-port", wantPort1, 1, func(c *Config) *int { return &c.GRPCPort }),
	portDirective("raft-port", wantPort1, 1, func(c *Config) *int { return &c.RaftPort }),
	portDirective("http-port", wantPort0+" to disable it", 0, func(c *Config) *int { return &c.HTTPPort }),
	singleValue("dir", wantDir, func(c *Config) *string { return &c.Dir }, setText),
	{name: "cluster-peers", minArgs: 1, expected: "HOST[:GRPCPORT] ...", set: setPeers, field: func(c *Config) any {
		return &c.Peers
	}},
	singleValue("bootstrap-expect", "a whole number, 0 to 99", func(c *Config) *int { return &c.BootstrapExpect },
		intSetter(99)),
	enumDirective("node-role", func(c *Config) *string { return &c.NodeRole }, RoleVoter, RoleObserver),
	singleValue("zone", "the name of a zone", func(c *Config) *string { return &c.Zone }, setZone),
	enumDirective("loglevel", func(c *Config) *string { return &c.LogLevel }, "debug", "verbose", "notice",
		"warning", "nothing"),
	{
		name: "logfile", minArgs: 1, maxArgs: 1, expected: "a path, or an empty string for stderr",
		show: func(c *Config) []string { return []string{c.LogFile} },
		set:  func(c *Config, v []string) error { c.LogFile = v[0]; return nil },
	},
	logFormatDirective(),
	boolDirective("protected-mode", func(c *Config) *bool { return &c.ProtectedMode }),
	enumDirective("raft-timing", func(c *Config) *string { return &c.RaftTiming }, TimingDefault, TimingLAN, TimingWAN),
	singleValue("cluster-secret-file", wantFile, func(c *Config) *string { return &c.ClusterSecretFile }, setText),
	singleValue("secondary-cluster-secret-file", wantFile,
		func(c *Config) *string { return &c.SecondarySecretFile }, setText),
	{
		name: "deny-scripts-reconfig", minArgs: 1, maxArgs: 1, expected: wantYesNo, set: setDenyScripts,
		show: func(c *Config) []string { return []string{yesNo(!c.ScriptsReconfig)} },
	},
	singleValue("scripts-dir", wantDir, func(c *Config) *string { return &c.ScriptsDir }, setText),
	{
		name: "allow-scripts", minArgs: 1, expected: "one or more absolute paths", set: setAllowedScripts,
		field: func(c *Config) any { return &c.AllowedScripts },
	},
	{
		name: "webhook", minArgs: 1, expected: "http:// or https:// URLs", secret: true, set: setWebhooks,
		show: func(c *Config) []string { return redactURLs(c.Webhooks) },
	},
	singleValue("webhook-secret-file", wantFile, func(c *Config) *string { return &c.WebhookSecretFile }, setText),
	{
		name: "webhook-template", minArgs: 1,
		expected: "one path per webhook URL, in the same order (an empty string for no template)",
		set: func(c *Config, v []string) error {
			c.WebhookTemplates = slices.Clone(v)
			return nil
		}, field: func(c *Config) any { return &c.WebhookTemplates },
	},
	settingDirective("resolve-hostnames"),
	settingDirective("announce-hostnames"),
	settingDirective("failover-brake"),
	settingDirective("remove-dead-nodes-after"),
	boolDirective("metrics-login", func(c *Config) *bool { return &c.MetricsLogin }),
	boolDirective("ckquorum-nodes-only", func(c *Config) *bool { return &c.CkquorumNodesOnly }),
	{
		name: "requirepass", minArgs: 1, maxArgs: 1, expected: "a password, or an empty string for no password",
		secret: true, set: setRequirePass,
	},
	{
		name: "user", minArgs: 1, expected: "NAME followed by ACL rules", secret: true,
		set: func(*Config, []string) error { return nil },
	},
	// addRenamedCommand applies the lines, because there may be several.
	{name: renameDirective, secret: true, set: func(*Config, []string) error { return nil }},
	singleValue("aclfile", wantFile, func(c *Config) *string { return &c.ACLFile }, setText),
	{
		name: "dev", maxArgs: 1, expected: "yes, no, or no value", flagOnly: true, set: setDev,
		field: func(c *Config) any { return &c.Dev },
	},
	{name: "state-key-file", minArgs: 1, secret: true, set: func(*Config, []string) error { return errStateKey }},
}, tlsDirectives(), proxyDirectives(), ignoredDirectives())

const (
	wantPort0 = "a port, 1 to 65535, or 0"
	wantPort1 = "a port, 1 to 65535"
	wantYesNo = "yes or no"
	wantFile  = "a path"
	wantDir   = "the path of a directory"
)

// singleValue returns a directive that takes one value, which set stores in the field that at
// selects.
func singleValue[T any](name, expected string, at func(*Config) *T, set func(to *T, v string) error) directive {
	return directive{
		name: name, minArgs: 1, maxArgs: 1, expected: expected, field: func(c *Config) any { return at(c) },
		set: func(c *Config, v []string) error { return set(at(c), v[0]) },
	}
}

func nameDirective(name string, at func(*Config) *string) directive {
	return singleValue(name, wantName, at, setName)
}

// setZone stores the name of a zone. An empty name means that there is none.
func setZone(to *string, name string) error {
	if err := raftfsm.CheckZoneName(name); err != nil && name != "" {
		return err
	}
	*to = name
	return nil
}

func portDirective(name, expected string, least int, at func(*Config) *int) directive {
	return singleValue(name, expected, at, func(to *int, v string) error { return setPort(to, v, least) })
}

func boolDirective(name string, at func(*Config) *bool) directive {
	return singleValue(name, wantYesNo, at, setYesNo)
}

// enumDirective returns a directive that takes one of the allowed words as [text.Keyword] matches
// them, and stores that word.
func enumDirective(name string, at func(*Config) *string, allowed ...string) directive {
	return singleValue(name, "one of "+strings.Join(allowed, ", "), at, func(to *string, v string) error {
		keyword, ok := text.Keyword(v, allowed...)
		if !ok {
			return errInvalidValue
		}
		*to = keyword
		return nil
	})
}

// logFormatDirective returns log-format, which treats Valkey's legacy and logfmt formats as text.
func logFormatDirective() directive {
	d := enumDirective("log-format", func(c *Config) *string { return &c.LogFormat }, FormatText, FormatJSON)
	set := d.set
	d.set = func(c *Config, v []string) error {
		if strings.EqualFold(v[0], "legacy") || strings.EqualFold(v[0], "logfmt") {
			v = []string{FormatText}
		}
		return set(c, v)
	}
	return d
}

// intSetter returns a setter for a whole number from 0 to most.
func intSetter(most uint64) func(*int, string) error {
	return func(to *int, v string) error {
		n, err := strconv.ParseUint(v, 10, 16)
		if err != nil || n > most {
			return errInvalidValue
		}
		*to = int(n)
		return nil
	}
}

// settingDirective returns the directive that sets the initial value of a cluster-wide setting.
func settingDirective(name string) directive {
	return directive{
		name: name, minArgs: 1, maxArgs: 1, expected: raftfsm.ExpectedSettingValue(name),
		show: func(c *Config) []string { return nonEmpty(c.Settings[name]) },
		set: func(c *Config, v []string) error {
			value, good := raftfsm.SettingValue(name, v[0])
			if !good {
				return errInvalidValue
			}
			c.setClusterSetting(name, value)
			return nil
		},
	}
}

// setClusterSetting records the initial value of a cluster-wide setting.
func (c *Config) setClusterSetting(name, value string) {
	if c.Settings == nil {
		c.Settings = map[string]string{}
	}
	c.Settings[name] = value
}

// lookupDirective finds a directive by its lower-case name. It also finds ignored directives.
func lookupDirective(name string) (directive, bool) {
	d, known := directivesByName[name]
	return d, known
}

var directivesByName = func() map[string]directive {
	byName := map[string]directive{}
	for _, d := range directiveTable {
		byName[d.name] = d
	}
	return byName
}()

// reportUnknown records a fault for an unknown directive, with a hint at the correct spelling.
func (p *parser) reportUnknown(l line) {
	name := l.words[0]
	if before, _, ok := strings.Cut(name, "="); ok && l.location.precedence == fromFlag {
		p.addFault(l.location, "unknown directive %q; pass the value as a separate argument: --%s VALUE", name, before)
		return
	}
	names := []string{"include", "sentinel"}
	for _, d := range directiveTable {
		if d.ignoreReason == "" {
			names = append(names, d.name)
		}
	}
	p.addFault(l.location, "unknown directive %q%s", name, p.suggest("directives", name, names))
}

// suggest returns a hint for a misspelled word: the closest known name, or else all known names.
// The full list is shown only once for each kind.
func (p *parser) suggest(kind, word string, known []string) string {
	best, least := "", 3
	for _, k := range known {
		if d := editDistance(word, k); d < least {
			best, least = k, d
		}
		if best == "" && strings.HasPrefix(k, word+"-") {
			best = k
		}
	}
	if best != "" {
		return fmt.Sprintf("; did you mean %s?", best)
	}
	if p.listedKinds[kind] {
		return "; see the list of valid directives above"
	}
	p.listedKinds[kind] = true
	return "; valid directives are " + strings.Join(known, ", ")
}

// editDistance returns the bytewise Levenshtein distance. If a is too long to be a typo, it returns
// the length of a without comparing.
func editDistance(a, b string) int {
	if len(a) > 40 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal, row[j+1] = row[j+1], min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// setName stores v if it is a valid node or cluster name; see wantName.
func setName(to *string, v string) error {
	if v == "" || len(v) > 64 || strings.ContainsFunc(v, isInvalidNameRune) {
		return errInvalidValue
	}
	*to = v
	return nil
}

// isInvalidNameRune reports whether r is forbidden in a node or cluster name. Only ASCII letters,
// digits, dots, underscores and dashes are allowed.
func isInvalidNameRune(r rune) bool {
	isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("._-", r)
}

// setText stores v unless it is empty or contains an ASCII control character.
func setText(to *string, v string) error {
	if v == "" || strings.ContainsFunc(v, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return errInvalidValue
	}
	*to = v
	return nil
}

// setPort stores v if it is a number from least to 65535.
func setPort(to *int, v string, least int) error {
	n, err := strconv.ParseUint(v, 10, 16)
	if err != nil || int(n) < least {
		return errInvalidValue
	}
	*to = int(n)
	return nil
}

// setYesNo stores true for yes or on, and false for no or off, in any letter case. Any other value,
// including "true" or "1", is an error and leaves *to unchanged.
func setYesNo(to *bool, v string) error {
	keyword, ok := text.Keyword(v, "yes", "no")
	if !ok {
		return errInvalidValue
	}
	*to = keyword == "yes"
	return nil
}

// setRequirePass replaces the password of the default user, as requirepass does in Redis. An empty
// value resets c.Users, which leaves a default user without a password.
func setRequirePass(c *Config, v []string) error {
	if v[0] == "" {
		c.Users = acl.Users{} // An empty value cancels an earlier password.
		return nil
	}
	u, err := c.Users.Default().With("resetpass", ">"+v[0])
	c.Users = c.Users.With(u)
	return err
}

// setDenyScripts parses deny-scripts-reconfig and stores the inverse in ScriptsReconfig.
func setDenyScripts(c *Config, v []string) error {
	deny := !c.ScriptsReconfig
	err := setYesNo(&deny, v[0])
	c.ScriptsReconfig = !deny
	return err
}

func setAllowedScripts(c *Config, paths []string) error {
	if slices.ContainsFunc(paths, func(p string) bool { return !strings.HasPrefix(p, "/") }) {
		return errInvalidValue
	}
	c.AllowedScripts = slices.Clone(paths)
	return nil
}

// setWebhooks validates and stores the URLs. Its errors never include a URL, which may contain a
// token.
func setWebhooks(c *Config, values []string) error {
	for i, v := range values {
		u, err := url.Parse(v)
		switch {
		case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
			return errInvalidValue
		case u.User != nil:
			return errors.New(
				"URLs must not contain credentials; requests are signed with the secret in webhook-secret-file instead",
			)
		case slices.Contains(values[:i], v):
			return errors.New("a URL is listed twice")
		}
	}
	c.Webhooks = slices.Clone(values)
	return nil
}

// setDev parses --dev. No value means yes.
func setDev(c *Config, v []string) error {
	if len(v) == 0 {
		c.Dev = true
		return nil
	}
	return setYesNo(&c.Dev, v[0])
}

// setBind validates the addresses and replaces c.Bind. A leading dash marks an address as optional.
func setBind(c *Config, values []string) error {
	var binds []Bind
	for _, v := range values {
		b, err := parseBind(v)
		if err != nil {
			return err
		}
		binds = append(binds, b)
	}
	c.Bind = mergeWildcards(binds)
	return nil
}

// parseBind parses one address of a bind line.
func parseBind(word string) (Bind, error) {
	host, optional := strings.CutPrefix(word, "-")
	b := Bind{Host: host, Optional: optional}
	switch host {
	case "*", "0.0.0.0":
	case "::*", "::":
		b.Host = "::"
	case AllIPv4, AllIPv6:
		b.Host, b.SingleFamily = strings.TrimSuffix(host, "/0"), true
	default:
		return b, checkHost(host)
	}
	return b, nil
}

// mergeWildcards replaces an IPv4 wildcard and an IPv6 wildcard with a single "*" if both are
// present. "*" covers both families, and a port can be bound only once. It modifies binds in place.
func mergeWildcards(binds []Bind) []Bind {
	v4 := slices.IndexFunc(binds, func(b Bind) bool { return b.Host == "*" || b.Host == "0.0.0.0" })
	v6 := func(b Bind) bool { return b.Host == "::" }
	if v4 < 0 || !slices.ContainsFunc(binds, v6) {
		return binds
	}
	binds[v4].Host, binds[v4].SingleFamily = "*", false
	return slices.DeleteFunc(binds, v6)
}

// checkHost returns an error if host is not a usable IP address or host name. It does not resolve
// the name.
func checkHost(host string) error {
	if _, err := raftfsm.NewAddr(host, 1); err != nil {
		return err
	}
	return raftfsm.CheckHost(host)
}

// setAnnounceIP stores v if it is empty, an IP address or a host name. It does not resolve the
// name.
func setAnnounceIP(to *string, v string) error {
	if v != "" {
		if err := checkHost(v); err != nil {
			return err
		}
	}
	*to = v
	return nil
}

// setPeers validates and stores the peers. A peer without a port is stored as given, because the
// default port is known only after all lines are read.
func setPeers(c *Config, values []string) error {
	peers := make([]string, len(values))
	for i, v := range values {
		full := v
		if !strings.Contains(v, ":") || strings.HasPrefix(v, "[") && strings.HasSuffix(v, "]") {
			full = v + ":1"
		}
		addr, err := raftfsm.ParseAddr(full)
		if err == nil {
			err = checkHost(addr.Host)
		}
		if err != nil {
			return err
		}
		if slices.Contains(peers[:i], v) {
			return fmt.Errorf("%s is listed twice", v)
		}
		peers[i] = v
		if full == v {
			peers[i] = addr.String()
		}
	}
	c.Peers = peers
	return nil
}

// quoteAll quotes each value for an error message. It uses Go syntax, not that of a configuration
// file or a shell.
func quoteAll(values []string) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = strconv.Quote(v)
	}
	return out
}
