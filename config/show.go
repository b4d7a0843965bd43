package config

import (
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisargs"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// withheld is displayed in place of a secret.
const withheld = "(withheld)"

// Show returns the effective configuration, including defaults, as the lines of a file: the
// directives in table order, then users, proxies and masters. Passwords are masked or omitted, and
// webhooks are reduced to scheme and host. TLS directives are omitted unless TLS is used, and users
// are omitted if they come from an ACL file.
func (c *Config) Show() []string {
	var out []string
	line := func(words ...string) { out = append(out, redisargs.Join(words...)) }
	for _, d := range directiveTable {
		if values := d.displayValues(c); len(values) > 0 && (c.TLS.Used() || !strings.Contains(d.name, "tls")) {
			line(append([]string{d.name}, values...)...)
		}
	}
	if c.ACLFile == "" {
		for _, name := range c.Users.Names() {
			if u, _ := c.Users.Get(name); c.Users.Defines(name) {
				words := strings.Fields(u.String())
				for i, w := range words {
					if strings.HasPrefix(w, "#") {
						words[i] = withheld
					}
				}
				line(words...)
			}
		}
	}
	out = append(out, c.showRenamedCommands()...)
	for _, v := range c.Proxy.Services {
		line(append([]string{"proxy"}, strings.Fields(v.String())...)...)
	}
	for _, s := range c.Seeds {
		if !s.Address.IsZero() {
			line("sentinel", "monitor", s.Name, s.Address.Host, strconv.Itoa(int(s.Address.Port)),
				strconv.Itoa(s.Options.Quorum))
		}
		for _, v := range s.Options.Values() {
			values := []string{v.GetValue()}
			switch option, known := raftfsm.LookupOption(v.GetName()); {
			case v.GetName() == "quorum":
				continue
			case !known || option.Secret:
				values = []string{withheld}
			case option.Repeated: // The value is a command and its secret name.
				command, _, _ := strings.Cut(v.GetValue(), " ")
				values = []string{command, withheld}
			}
			line(append([]string{"sentinel", v.GetName(), s.Name}, values...)...)
		}
	}
	return out
}

// displayValues returns the values of a directive without secrets, or nil if there is nothing to
// show.
func (d directive) displayValues(c *Config) []string {
	switch {
	case d.show != nil:
		return d.show(c)
	case d.field == nil:
		return nil
	}
	switch v := d.field(c).(type) {
	case *string:
		return nonEmpty(*v)
	case *bool:
		return []string{yesNo(*v)}
	case *[]string:
		return slices.Clone(*v)
	case *int64:
		return []string{strconv.FormatInt(*v, 10)}
	default:
		return []string{strconv.Itoa(*v.(*int))}
	}
}

// nonEmpty returns a list that holds v, or nil if v is empty.
func nonEmpty(v string) []string {
	if v == "" {
		return nil
	}
	return []string{v}
}

// formatNetworks returns the networks in CIDR notation, as the values of proxy-allow.
func formatNetworks(list []netip.Prefix) []string {
	var out []string
	for _, network := range list {
		out = append(out, network.String())
	}
	return out
}

func yesNo(b bool) string { return map[bool]string{true: "yes", false: "no"}[b] }

// formatBinds returns the addresses as the values of the bind directive, with a leading "-" for an
// optional address.
func formatBinds(list []Bind) []string {
	var out []string
	for _, b := range list {
		out = append(out, b.String())
	}
	return out
}

// redactURLs reduces URLs to their scheme and host, because the user, path and query may be secret.
func redactURLs(urls []string) []string {
	var out []string
	for _, text := range urls {
		shown := withheld
		if u, err := url.Parse(text); err == nil {
			shown = u.Scheme + "://" + u.Host + "/" + withheld
		}
		out = append(out, shown)
	}
	return out
}
