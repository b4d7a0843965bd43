package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// identicalGroup returns a group whose master, m, and replica, r, have the same configuration.
func identicalGroup() Group {
	g := Group{Master: &raftfsm.Master{Name: "g", Address: raftfsm.Addr{Host: "m", Port: 1}}}
	g.Master.Options.ConfigRewrite = true
	for host, role := range map[string]raftfsm.Role{"m": raftfsm.RoleMaster, "r": raftfsm.RoleReplica} {
		pass := raftfsm.NewSecret("sesame")
		g.Instances = append(g.Instances, Instance{
			Addr: raftfsm.Addr{Host: host, Port: 1}, Role: role, Version: "8.0.2", Requirepass: pass, Masterauth: pass,
			Settings:   map[string]string{"requirepass": "set", "masterauth": "set"},
			InfoValues: map[string]int64{"used_memory": 1 << 20, "total_system_memory": 1 << 30},
			Setup: detector.Setup{
				File: true, Settings: map[string]string{},
				List: redisacl.List{Users: redisacl.Users{{Name: "default", Rules: userWith("sesame", "~* &* +@all")}}},
			},
		})
	}
	slices.SortFunc(g.Instances, func(a, b Instance) int { return strings.Compare(a.Addr.Host, b.Addr.Host) })
	return g
}

// userOf returns the rules of an instance's user, and adds that user if necessary.
func userOf(in *Instance, name string) *redisacl.Rules {
	if in.Setup.Users.Rules(name) == "" {
		in.Setup.Users = in.Setup.Users.With(redisacl.Users{{Name: name, Rules: "off"}})
	}
	return &in.Setup.Users[slices.IndexFunc(in.Setup.Users, func(u redisacl.User) bool { return u.Name == name })].Rules
}

func userWith(pass, rules string) redisacl.Rules {
	return redisacl.Rules("on " + passwordRule(raftfsm.NewSecret(pass)) + " " + rules)
}

func TestCompareReportsDriftAndOrdersFixesSafely(t *testing.T) {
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
		{"identical", values(), "", nil, ""},
		{
			"intended differences", values("replica-priority", "100", "0", "min-replicas-to-write", "1", "0"), "", nil,
			"",
		},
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
			"a limit below the used memory comes last",
			values("maxmemory", "1000", "0", "maxmemory-policy", "noeviction", "allkeys-lru"),
			"maxmemory maxmemory-policy",
			[]string{"r CONFIG SET maxmemory-policy noeviction", "!r CONFIG SET maxmemory 1000", keep},
			"",
		},
		{
			"eviction is enabled while a limit applies",
			values("maxmemory", "0", "1000", "maxmemory-policy", "allkeys-lru", "noeviction"),
			"maxmemory maxmemory-policy",
			[]string{"!r CONFIG SET maxmemory 0", "!r CONFIG SET maxmemory-policy allkeys-lru", keep},
			"",
		},
		{
			"a limit above the host's memory", values("maxmemory", "9000000000", "9000000"), "maxmemory",
			[]string{"!r CONFIG SET maxmemory 9000000000", keep},
			"",
		},
		{
			"RDB is enabled before AOF is disabled", values("appendonly", "no", "yes", "save", "60 1", ""),
			"appendonly save",
			[]string{"r CONFIG SET save '60 1'", "!r CONFIG SET appendonly no", keep},
			"",
		},
		{
			"limits are raised and lowered",
			values("maxclients", "10", "20", "timeout", "0", "5", "client-output-buffer-limit",
				"normal 0 0 0 slave 9 5 60", "normal 0 0 0 slave 8 0 60"),
			"maxclients client-output-buffer-limit timeout",
			[]string{
				"r CONFIG SET timeout 0", "!r CONFIG SET maxclients 10",
				"!r CONFIG SET client-output-buffer-limit 'normal 0 0 0 slave 9 5 60'", keep,
			},
			"",
		},
		{
			"a setting that needs a restart", values("databases", "32", "16"), "databases", nil,
			"change databases in the configuration file of r:1",
		},
		{"no configuration file", func(m, r *Instance) {
			values("timeout", "0", "5")(m, r)
			r.Setup.File = false
		}, "timeout", []string{"r CONFIG SET timeout 0"}, "r:1 has no configuration file"},
		{"an unresponsive replica", func(_, r *Instance) { r.ConnectError = "refused" }, "answer", nil, ""},
		{"an unresponsive master", func(m, r *Instance) {
			m.ConnectError, r.Version = "refused", "7.0.0"
		}, "answer", nil, "nothing is compared, because the master"},
		{"no ACL permission for CONFIG GET", func(m, r *Instance) {
			*r = Instance{
				Addr: r.Addr, Version: r.Version, SettingsUnknown: "NOPERM",
				Settings: map[string]string{"appendonly": "no"}, Setup: detector.Setup{File: true},
			}
			m.Setup.Settings["appendonly"] = "yes"
		}, "appendonly", []string{"r CONFIG SET appendonly yes", keep}, "+config|get"},
		{"versions and modules", func(m, r *Instance) {
			r.Valkey, m.Setup.Modules, *userOf(r, "default") = "8.0.2", []string{"search 1"},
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
			"a link that predates a password change", func(_, r *Instance) {
				r.Masterauth, r.Requirepass, *userOf(r, "default") = raftfsm.NewSecret("former"),
					raftfsm.NewSecret("former"), userWith("former", "~* &* +@all")
			}, "masterauth requirepass",
			[]string{masterauth, "!" + strings.Replace(masterauth, "SET masterauth", "SET requirepass", 1), keep},
			"",
		},
		{"no password is known to work", func(m, r *Instance) {
			*userOf(m, "default"), *userOf(r, "default"), r.Masterauth = userWith("newer", ""),
				userWith("newer", ""), raftfsm.Secret{}
		}, "masterauth", nil, "no command is suggested for masterauth of r:1"},
		{"rules in another order", func(m, r *Instance) {
			*userOf(m, "app"), *userOf(r, "app") = userWith("secret", "+get +set"),
				userWith("secret", "sanitize-payload +set +get")
		}, "", nil, ""},
		{"a command before the category that denies it", func(m, r *Instance) {
			*userOf(m, "app"), *userOf(r, "app") = userWith("secret", "+@all -@write +set"),
				userWith("secret", "+@all +set -@write")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"selectors that have swapped their commands", func(m, r *Instance) {
			*userOf(m, "app"), *userOf(r, "app") = userWith("secret", "(~a +get) (~b +set)"),
				userWith("secret", "(~a +set) (~b +get)")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"selectors in another order", func(m, r *Instance) {
			*userOf(m, "app"), *userOf(r, "app") = userWith("secret", "(~a +get) (~b +set)"),
				userWith("secret", "(~b +set) (~a +get)")
		}, "", nil, ""},
		{"a user is missing", func(m, r *Instance) {
			*userOf(m, "app"), r.Setup.Settings["aclfile"] = userWith("secret", "+get"), "users.acl"
		}, "user app", []string{copyApp, "r ACL SAVE", keep}, ""},
		{"a user without a password is missing", func(m, _ *Instance) {
			*userOf(m, "app") = userWith("", "+get")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"a user has another password", func(m, r *Instance) {
			*userOf(m, "app"), *userOf(r, "app") = userWith("secret", "+get"), userWith("former", "+get")
		}, "user app", []string{"!" + copyApp, keep}, ""},
		{"an extra user", func(_, r *Instance) {
			*userOf(r, "app") = userWith("secret", "+get")
		}, "user app", []string{"!r ACL DELUSER app", keep}, ""},
		{"a user name with sed metacharacters", func(m, _ *Instance) {
			*userOf(m, "a/*") = userWith("secret", "+get")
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

// TestCompareCopiesOnlyWorkingCredentials uses a replica, r, whose link is up, and whose credentials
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
		if *userOf(m, c.user) = redisacl.Rules(c.rules); c.rules == "" {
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

func TestCompareCommandsUseTLSAndRenamedCommands(t *testing.T) {
	g := identicalGroup()
	g.Master.Options.RenameCommand = map[string]string{"config": "a/b"}
	r := &g.Instances[1]
	r.Masterauth, r.CertificateExpiry = raftfsm.Secret{}, r.CertificateExpiry.AddDate(2030, 0, 0)
	want := `cli -h m -p 1 --csv a/b GET requirepass | sed -n 's/^"requirepass",/a\/b SET masterauth /p' | cli -h r -p 1 --tls`
	if got := Compare(g, "cli").Steps[0].Command; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestCompareNotesRolesAsUnsupported(t *testing.T) {
	g := identicalGroup()
	user := "user default " + string(userWith("sesame", "~* &* +@all"))
	g.Instances[0].Setup.List = redisacl.Parse([]string{"role reader ~* +@read", user})
	got := Compare(g, "cli")
	want := []string{"the ACL roles of m:1 are not compared, because roles are not supported: reader"}
	if !slices.Equal(got.Notes, want) || len(got.Differences) > 0 || len(got.Steps) > 0 {
		t.Errorf("got %+v; want only the notes %q", got, want)
	}
}

func TestCompareShortensAUserNameOnlyInProse(t *testing.T) {
	g, name := identicalGroup(), strings.Repeat("u", 20_000)
	*userOf(&g.Instances[1], name) = "on nopass"
	step := Compare(g, "cli").Steps[0]
	if step.Risk == "" || len(step.Risk) > 200 || !strings.Contains(step.Command, name) {
		t.Errorf("got the risk %.300q and a command of %d bytes", step.Risk, len(step.Command))
	}
}
