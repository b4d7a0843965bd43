package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// identicalGroup returns a group whose master, m, and replica, r, have the same configuration.
func identicalGroup() Group {
	g := Group{Master: &raftfsm.Master{Name: "g", Address: raftfsm.Addr{Host: "m", Port: 1}}}
	for host, role := range map[string]raftfsm.Role{"m": raftfsm.RoleMaster, "r": raftfsm.RoleReplica} {
		pass := raftfsm.NewSecret("sesame")
		g.Instances = append(g.Instances, Instance{
			Addr: raftfsm.Addr{Host: host, Port: 1}, Role: role, Version: "8.0.2", Requirepass: pass, Masterauth: pass,
			Settings:   map[string]string{"requirepass": "set", "masterauth": "set"},
			InfoValues: map[string]int64{"used_memory": 1 << 20, "total_system_memory": 1 << 30},
			Setup: detector.Setup{
				File: true, Settings: map[string]string{},
				Users: map[string]raftfsm.Secret{"default": userWith("sesame", "~* &* +@all")},
			},
		})
	}
	slices.SortFunc(g.Instances, func(a, b Instance) int { return strings.Compare(a.Addr.Host, b.Addr.Host) })
	return g
}

func userWith(pass, rules string) raftfsm.Secret {
	return raftfsm.NewSecret("on " + passwordRule(raftfsm.NewSecret(pass)) + " " + rules)
}

func TestCompare(t *testing.T) {
	// values takes triples of a setting's name, the master's value and the replica's value.
	values := func(v ...string) func(m, r *Instance) {
		return func(m, r *Instance) {
			for s := range slices.Chunk(v, 3) {
				m.Setup.Settings[s[0]], r.Setup.Settings[s[0]] = s[1], s[2]
			}
		}
	}
	const (
		keep       = "r CONFIG REWRITE"
		copyApp    = "m --raw ACL LIST | sed -n 's/^user app /ACL SETUSER app reset /p' | r"
		masterauth = `m --csv CONFIG GET requirepass | sed -n 's/^"requirepass",/CONFIG SET masterauth /p' | r`
	)
	for _, c := range []struct {
		name    string
		change  func(m, r *Instance)
		differs string
		steps   []string // a step with a risk begins with !
		note    string
	}{
		{"alike", values(), "", nil, ""},
		{"on purpose", values("replica-priority", "100", "0", "min-replicas-to-write", "1", "0"), "", nil, ""},
		{"flags in another order", values("notify-keyspace-events", "xE", "Ex"), "", nil, ""},
		{"a setting that one version lacks", func(m, _ *Instance) {
			m.Setup.Settings["maxmemory-clients"] = "5"
		}, "", nil, ""},
		{
			"the limit is raised before keys may be evicted",
			values("maxmemory-policy", "allkeys-lru", "noeviction", "maxmemory", "9000000", "1000"),
			"maxmemory maxmemory-policy",
			[]string{"r CONFIG SET maxmemory 9000000", "r CONFIG SET maxmemory-policy allkeys-lru", keep},
			"",
		},
		{
			"a limit below what is used comes last",
			values("maxmemory", "1000", "0", "maxmemory-policy", "noeviction", "allkeys-lru"),
			"maxmemory maxmemory-policy",
			[]string{"r CONFIG SET maxmemory-policy noeviction", "!r CONFIG SET maxmemory 1000", keep},
			"",
		},
		{
			"eviction at a limit that stays",
			values("maxmemory", "0", "1000", "maxmemory-policy", "allkeys-lru", "noeviction"),
			"maxmemory maxmemory-policy",
			[]string{"!r CONFIG SET maxmemory 0", "!r CONFIG SET maxmemory-policy allkeys-lru", keep},
			"",
		},
		{
			"more than the host has", values("maxmemory", "9000000000", "9000000"), "maxmemory",
			[]string{"!r CONFIG SET maxmemory 9000000000", keep},
			"",
		},
		{
			"one way to save begins before the other ends", values("appendonly", "no", "yes", "save", "60 1", ""),
			"appendonly save",
			[]string{"r CONFIG SET save '60 1'", "!r CONFIG SET appendonly no", keep},
			"",
		},
		{
			"limits up and down", values("maxclients", "10", "20", "timeout", "0", "5", "client-output-buffer-limit",
				"normal 0 0 0 slave 9 5 60", "normal 0 0 0 slave 8 0 60"),
			"maxclients client-output-buffer-limit timeout",
			[]string{
				"r CONFIG SET timeout 0", "!r CONFIG SET maxclients 10",
				"!r CONFIG SET client-output-buffer-limit 'normal 0 0 0 slave 9 5 60'", keep,
			},
			"",
		},
		{
			"not at run time", values("databases", "32", "16"), "databases", nil,
			"change databases in the configuration file of r:1",
		},
		{"no file", func(m, r *Instance) {
			values("timeout", "0", "5")(m, r)
			r.Setup.File = false
		}, "timeout", []string{"r CONFIG SET timeout 0"}, "r:1 has no configuration file"},
		{"a silent replica", func(_, r *Instance) { r.ConnectError = "refused" }, "answer", nil, ""},
		{"a silent master", func(m, r *Instance) {
			m.ConnectError, r.Version = "refused", "7.0.0"
		}, "answer", nil, "nothing is compared, because the master"},
		{"no rights", func(m, r *Instance) {
			*r = Instance{
				Addr: r.Addr, Version: r.Version, SettingsUnknown: "NOPERM",
				Settings: map[string]string{"appendonly": "no"}, Setup: detector.Setup{File: true},
			}
			m.Setup.Settings["appendonly"] = "yes"
		}, "appendonly", []string{"r CONFIG SET appendonly yes", keep}, "+config|get"},
		{"versions and modules", func(m, r *Instance) {
			r.Valkey, m.Setup.Modules, r.Setup.Users["default"] = "8.0.2", []string{"search 1"},
				userWith("sesame", "~* alldbs +@all")
		}, "version modules", nil, "only the passwords and key patterns"},
		{
			"the master has no masterauth", func(m, _ *Instance) { m.Masterauth = raftfsm.Secret{} }, "masterauth",
			[]string{
				`r --csv CONFIG GET masterauth | sed -n 's/^"masterauth",/CONFIG SET masterauth /p' | m`,
				"m CONFIG REWRITE",
			},
			"",
		},
		{
			"a link from before the password", func(_, r *Instance) {
				r.Masterauth, r.Requirepass, r.Setup.Users["default"] = raftfsm.NewSecret("former"),
					raftfsm.NewSecret("former"), userWith("former", "~* &* +@all")
			}, "masterauth requirepass",
			[]string{masterauth, "!" + strings.Replace(masterauth, "SET masterauth", "SET requirepass", 1), keep},
			"",
		},
		{"no password is known to work", func(m, r *Instance) {
			m.Setup.Users["default"], r.Setup.Users["default"], r.Masterauth = userWith("newer", ""),
				userWith("newer", ""), raftfsm.Secret{}
		}, "masterauth", nil, "no command is suggested for masterauth of r:1"},
		{"rules in another order", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Users["app"] = userWith("secret", "+get +set"),
				userWith("secret", "sanitize-payload +set +get")
		}, "", nil, ""},
		{"a command before the category that takes it away", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Users["app"] = userWith("secret", "+@all -@write +set"),
				userWith("secret", "+@all +set -@write")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"selectors that have swapped their commands", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Users["app"] = userWith("secret", "(~a +get) (~b +set)"),
				userWith("secret", "(~a +set) (~b +get)")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"selectors in another order", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Users["app"] = userWith("secret", "(~a +get) (~b +set)"),
				userWith("secret", "(~b +set) (~a +get)")
		}, "", nil, ""},
		{"a user is missing", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Settings["aclfile"] = userWith("secret", "+get"), "users.acl"
		}, "user app", []string{copyApp, "r ACL SAVE", keep}, ""},
		{"a user without a password is missing", func(m, _ *Instance) {
			m.Setup.Users["app"] = userWith("", "+get")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"a user has another password", func(m, r *Instance) {
			m.Setup.Users["app"], r.Setup.Users["app"] = userWith("secret", "+get"), userWith("former", "+get")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"a user too many", func(_, r *Instance) {
			r.Setup.Users["app"] = userWith("secret", "+get")
		}, "user app", []string{"!r ACL DELUSER app", keep}, ""},
		{"a name that sed would read", func(m, _ *Instance) {
			m.Setup.Users["a/*"] = userWith("secret", "+get")
		}, "user a/*", nil, "no command is suggested"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := identicalGroup()
			c.change(&g.Instances[0], &g.Instances[1])
			got := Compare(g, "cli")
			var names, steps []string
			for _, d := range got.Differences {
				names = append(names, d.Name)
			}
			for _, s := range got.Steps {
				steps = append(steps, strings.Repeat("!", min(len(s.Risk), 1))+strings.NewReplacer("cli -h ", "",
					" -p 1", "").Replace(s.Command))
			}
			notes := strings.Join(got.Notes, "\n")
			if strings.Join(names, " ") != c.differs || !slices.Equal(steps, c.steps) ||
				!strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
				t.Errorf("got %q, %q, %q\nwant %q, %q, %q", names, steps, notes, c.differs, c.steps, c.note)
			}
			for _, pass := range []string{"sesame", "former", "secret", "newer"} {
				if all := fmt.Sprint(got); strings.Contains(all, pass) ||
					strings.Contains(all, passwordRule(raftfsm.NewSecret(pass))[1:9]) {
					t.Errorf("the password %s or its hash is in %s", pass, all)
				}
			}
		})
	}
}

// TestCompareCopiesOnlyWorkingCredentials has a replica, r, whose link is up, and whose credentials
// differ from those of the master.
func TestCompareCopiesOnlyWorkingCredentials(t *testing.T) {
	old := passwordRule(raftfsm.NewSecret("old"))
	for name, c := range map[string]struct {
		user, rules, nodePass string // without rules, ACL LIST is denied
		copied                bool
	}{
		"valid user":                    {"repl", "on " + old + " -@all +psync +replconf", "", true},
		"disabled user":                 {"repl", "off " + old + " -@all +psync +replconf", "", false},
		"user without PSYNC":            {"repl", "on " + old + " +@all -@dangerous", "", false},
		"unknown user":                  {"repl", "", "old", false},
		"requirepass may be outdated":   {"", "", "new", false},
		"requirepass that the node has": {"", "", "old", true},
	} {
		g := identicalGroup()
		g.Master.Options.AuthPass = raftfsm.NewSecret(c.nodePass)
		m, r := &g.Instances[0], &g.Instances[1]
		r.Masteruser, r.Masterauth = c.user, raftfsm.NewSecret("old")
		if m.Setup.Users[c.user] = raftfsm.NewSecret(c.rules); c.rules == "" {
			m.Setup.Users, m.Requirepass = nil, r.Masterauth
		}
		got := Compare(g, "cli")
		copied := slices.ContainsFunc(got.Steps, func(s Step) bool {
			return strings.Contains(s.Command, "CONFIG GET masterauth")
		})
		if copied != c.copied {
			t.Errorf("%s: got %+v, want copied = %t", name, got, c.copied)
		}
	}
}

func TestCompareReachesInstancesAsTheNodesDo(t *testing.T) {
	g := identicalGroup()
	g.Master.Options.RenameCommand = map[string]string{"config": "a/b"}
	r := &g.Instances[1]
	r.Masterauth, r.CertificateExpiry = raftfsm.Secret{}, r.CertificateExpiry.AddDate(2030, 0, 0)
	want := `cli -h m -p 1 --csv a/b GET requirepass | sed -n 's/^"requirepass",/a\/b SET masterauth /p' | cli -h r -p 1 --tls`
	if got := Compare(g, "cli").Steps[0].Command; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
