package provision

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

var threeHosts = []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}

// capture calls run with a console, and returns everything that it prints.
func capture(run func(*console.Console) error) (string, error) {
	var out strings.Builder
	err := run(&console.Console{Out: &out, Err: &out})
	return out.String(), err
}

func generate(r Request) (string, error) {
	return capture(func(out *console.Console) error { return Generate(out, r) })
}

func mustGenerate(t *testing.T, r Request) string {
	t.Helper()
	out, err := generate(r)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, content string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// snapshot returns the contents of all files below dir, by their paths. A directory has an empty content.
func snapshot(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = os.ReadFile(path)
		}
		all[path] = string(content)
		return err
	}))
	return all
}

func checkExit(t *testing.T, err error, code int, message string) {
	t.Helper()
	if exit.Code(err, false, false) != code || !strings.Contains(err.Error(), message) {
		t.Errorf("got the error %v; want exit code %d and the message %q", err, code, message)
	}
}

func readHost(t *testing.T, dir, host string) fileSet {
	t.Helper()
	set, err := readFileSet(filepath.Join(dir, host))
	must(t, err)
	return set
}

// parse returns the configuration that a node would get from the files. It must cause no warning.
func parse(t *testing.T, set fileSet) *config.Config {
	t.Helper()
	c, warnings, err := config.Parse(set.input())
	if err != nil || len(warnings) > 0 {
		t.Fatalf("got the error %v and the warnings %v; want a clean configuration", err, warnings)
	}
	return c
}

func TestNewClusterSharesSecretsThatAreNeverPrinted(t *testing.T) {
	dir, hosts := t.TempDir(), []string{"10.0.0.1", "redis-2.example.com", "fd00::3"}
	out := mustGenerate(t, Request{Dir: dir, Hosts: hosts, TLS: true})
	first := readHost(t, dir, hosts[0])
	peers := []string{"10.0.0.1:26479", "redis-2.example.com:26479", "[fd00::3]:26479"}
	for i, host := range hosts {
		set := readHost(t, dir, host)
		c, password := parse(t, set), strings.TrimSpace(set[passwordFile])
		if c.AnnounceIP != host || !slices.Equal(c.Peers, peers) || c.BootstrapExpect != 3 || c.Port != 0 {
			t.Errorf("%s has the configuration %q", host, c.Show())
		}
		if u, ok := c.Users.Login(adminUser, password); !ok || !u.May("shutdown") ||
			c.Users.Default().AcceptsPassword(password) {
			t.Errorf("on %s, the generated password is not that of a separate administrator", host)
		}
		if want := "\nendpoints " + peers[i] + "," + peers[(i+1)%3] + ","; !strings.Contains(set[ctlConf], want) {
			t.Errorf("%s has this sentinelctl.conf; want %q:\n%s", host, want, set[ctlConf])
		}
		cert, err := certs.ReadCertificate(filepath.Join(dir, host, nodeCert))
		must(t, err)
		must(t, cert.VerifyHostname(host))

		for _, name := range []string{secretFile, passwordFile, appPasswordFile} {
			secret := strings.TrimSpace(set[name])
			if len(secret) < 26 || set[name] != first[name] ||
				strings.Contains(out+set[nodeConf]+set[ctlConf], secret) {
				t.Errorf("the %s of %s is short, differs from the first host's, or is disclosed", name, host)
			}
		}
		for _, name := range []string{secretFile, passwordFile, appPasswordFile, accessConf, nodeKey} {
			if info, err := os.Stat(filepath.Join(dir, host, name)); err != nil || info.Mode() != 0o600 {
				t.Errorf("%s of %s: got %v, %v; want mode 0600", name, host, info, err)
			}
		}
	}
	other := t.TempDir()
	mustGenerate(t, Request{Dir: other, Hosts: hosts})
	if second := readHost(t, other, hosts[0]); second[secretFile] == first[secretFile] ||
		second[passwordFile] == first[passwordFile] {
		t.Error("two clusters have the same secret or password")
	}
}

func TestApplicationsOnlyLookUpAndSubscribe(t *testing.T) {
	dir := t.TempDir()
	out := mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	if !strings.Contains(out, "Sentinel clients need the password in /etc/sentineld/"+appPasswordFile) {
		t.Errorf("the output does not name the applications' password:\n%s", out)
	}
	set := readHost(t, dir, threeHosts[0])
	u, ok := parse(t, set).Users.Login(acl.DefaultUser, strings.TrimSpace(set[appPasswordFile]))
	if !ok || u.Open() || !u.May("sentinel|get-master-addr-by-name") || u.May("sentinel|remove") || u.May("shutdown") {
		t.Errorf("got %q, login %v; want a default user that needs the password, and only looks up", u, ok)
	}
}

func TestHostIsAddedToDirectoryWithOnePassword(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	const ctl = "endpoints 10.0.0.1:26479\npassword-file /etc/sentineld/password\n"
	for _, host := range threeHosts { // These are the files of v0.16.0.
		must(t, os.Remove(filepath.Join(dir, host, appPasswordFile)))
		writeFile(t, filepath.Join(dir, host, accessConf), "requirepass shared\n")
		writeFile(t, filepath.Join(dir, host, ctlConf), ctl)
	}
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.4"}})
	set := readHost(t, dir, "10.0.0.4")
	if u := parse(t, set).Users.Default(); !u.AcceptsPassword("shared") || !u.May("shutdown") ||
		set.has(appPasswordFile) || strings.Contains(set[ctlConf], adminUser) {
		t.Errorf("got the user %q and this sentinelctl.conf; want those of the other hosts:\n%s", u, set[ctlConf])
	}
}

func TestBadRequestWritesNothing(t *testing.T) {
	conf := func(text string) string { return writeFile(t, filepath.Join(t.TempDir(), "sentinel.conf"), text) }
	for message, r := range map[string]Request{
		"at least 3 hosts":         {Hosts: []string{"10.0.0.4"}},
		"has a port":               {Hosts: []string{"a", "b", "10.0.0.3:26379"}},
		"listed twice":             {Hosts: []string{"a", "b", "A"}},
		"loopback":                 {Hosts: []string{"a", "b", "localhost"}},
		"wildcard":                 {Hosts: []string{"a", "b", "0.0.0.0"}},
		"neither an IP address":    {Hosts: []string{"a", "b", ".."}},
		"is not allowed in a host": {Hosts: []string{"a", "b", "../c"}},
		"reserved":                 {Hosts: []string{"a", "b", "client"}},
		"no such file":             {Hosts: threeHosts, SentinelConf: "missing.conf"},
		"not the configuration of": {Hosts: threeHosts, SentinelConf: conf("port 6379\n")},
		"rename that user":         {Hosts: threeHosts, SentinelConf: conf("sentinel myid a\nuser sentinelctl on\n")},
		"binds only localhost":     {Hosts: threeHosts, SentinelConf: conf("sentinel myid a\nbind 127.0.0.1 -::1\n")},
		"disables both":            {Hosts: threeHosts, SentinelConf: conf("sentinel myid a\nport 0\n")},
		"fixed name":               {Hosts: threeHosts, SentinelConf: conf("sentinel myid a\ntls-expected-peer-name a")},
		"already used as":          {Hosts: threeHosts, SentinelConf: conf("sentinel myid a\nport 26479\n")},
	} {
		r.Dir = filepath.Join(t.TempDir(), "cluster")
		_, err := generate(r)
		checkExit(t, err, exit.Usage, message)
		if exists(r.Dir) {
			t.Errorf("%s: the directory was created", message)
		}
	}
}

func TestExistingFilesAreNeverOverwritten(t *testing.T) {
	dir := t.TempDir()
	stray := writeFile(t, filepath.Join(dir, threeHosts[2], secretFile), "precious")
	before := snapshot(t, dir)
	_, err := generate(Request{Dir: dir, Hosts: threeHosts})
	checkExit(t, err, exit.Refused, stray+" already exists")
	if !maps.Equal(snapshot(t, dir), before) {
		t.Fatal("the refused command has changed files")
	}

	must(t, os.Remove(stray))
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	before = snapshot(t, dir)
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	_, err = generate(Request{Dir: dir, Hosts: []string{"10.0.0.4"}, TLS: true})
	checkExit(t, err, exit.Refused, "already has the files of a cluster")
	if !maps.Equal(snapshot(t, dir), before) {
		t.Error("the repeated commands have changed files")
	}

	// An initial host whose directory is missing still takes part in forming the cluster.
	must(t, os.RemoveAll(filepath.Join(dir, threeHosts[1])))
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts})
	if !maps.Equal(snapshot(t, dir), before) {
		t.Error("the restored directory differs from the original")
	}
}

func TestAddedHostsOnlyJoin(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, TLS: true})
	first := readHost(t, dir, threeHosts[0])
	writeFile(
		t,
		filepath.Join(dir, threeHosts[0], nodeConf),
		first[nodeConf]+"raft-timing wan\nnode-id one\nzone east\n",
	)
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.4"}})
	mustGenerate(t, Request{Dir: dir, Hosts: append(slices.Clone(threeHosts), "10.0.0.5")})

	set := readHost(t, dir, "10.0.0.5")
	c := parse(t, set)
	if c.BootstrapExpect != 0 || len(c.Peers) != 5 || c.AnnounceIP != "10.0.0.5" {
		t.Errorf("got %q; want a node that joins four others", c.Show())
	}
	if c.RaftTiming != config.TimingWAN || c.NodeID == "one" || c.Zone != "" {
		t.Errorf("got %q; want the first host's timing, but not its name or zone", c.Show())
	}
	if set[secretFile] != first[secretFile] || set[accessConf] != first[accessConf] || set[caCert] != first[caCert] ||
		set[nodeKey] == first[nodeKey] {
		t.Error("the added host needs the cluster's secrets and CA, and a key of its own")
	}
}

func TestMigrationKeepsTheAccessOfClients(t *testing.T) {
	const monitor = "dir /tmp\nsentinel monitor m 127.0.0.1 6379 2\nsentinel parallel-syncs m invalid\n"
	aclFile := writeFile(t, filepath.Join(t.TempDir(), "users.acl"), "user default off\nuser app on >of-app +ping\n")
	for _, c := range []struct {
		name, conf, warning string
		holds               func(*config.Config) bool
	}{
		{"password", "requirepass \"two words\"\nport 5000\n", "", func(c *config.Config) bool {
			return c.Users.Default().AcceptsPassword("two words") && !c.Users.Default().Open() && c.Port == 5000
		}},
		{"no password", "", "has no password", func(c *config.Config) bool {
			return c.Users.Default().Open() && !c.ProtectedMode && c.Port == 26379
		}},
		{"ACL file", "aclfile " + aclFile + "\nannounce-ip a\n", "over: announce-ip", func(c *config.Config) bool {
			app, ok := c.Users.Login("app", "of-app")
			return ok && app.May("ping") && !app.May("sentinel|set") && app.Channels() == "&*" && !c.Users.Default().On
		}},
		{"Redis 6.0", "user default on >p ~* +@all\nuser few on resetchannels &+sdown\n", "", func(c *config.Config) bool {
			few, _ := c.Users.Get("few")
			return c.Users.Default().Channels() == "&*" && few.Channels() == "&+sdown"
		}},
		{"no channels", "acl-pubsub-default resetchannels\nuser default on >p +@all\n", "", func(c *config.Config) bool {
			return c.Users.Default().Channels() == ""
		}},
		{"TLS", "requirepass p\nport 0\ntls-port 26379\ntls-cert-file a.crt\ntls-key-file \"/my keys/a.key\"\n" +
			"tls-auth-clients no\ntls-replication yes\nsentinel announce-hostnames yes\n", "", func(c *config.Config) bool {
			return c.Port == 0 && c.TLS.Port == 26379 && c.TLS.Cert == "/tmp/a.crt" && c.TLS.Key == "/my keys/a.key" &&
				c.TLS.Replication && c.TLS.AuthClients == config.AuthNo && c.Settings["announce-hostnames"] == "yes"
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			conf := writeFile(t, filepath.Join(t.TempDir(), "sentinel.conf"), monitor+c.conf)
			out := mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, SentinelConf: conf})
			if strings.Contains(out, "warning") != (c.warning != "") || !strings.Contains(out, c.warning) {
				t.Errorf("got this output; want the warning %q:\n%s", c.warning, out)
			}
			set := readHost(t, dir, threeHosts[0])
			if during := parse(t, set); during.Port != 0 || during.TLS.Port != 0 {
				t.Errorf("got %q; want no Sentinel port during the migration", during.Show())
			}
			after := parse(t, set.afterMigration())
			if !c.holds(after) || after.GRPCPort != defaultGRPCPort || len(after.Seeds) > 0 {
				t.Errorf("after the migration, the configuration is %q", after.Show())
			}
			if admin, ok := after.Users.Login(adminUser, strings.TrimSpace(set[passwordFile])); !ok ||
				!admin.May("sentinel|set") {
				t.Error("the generated password does not give sentinelctl access")
			}
			mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.4"}})
			if added := parse(t, readHost(t, dir, "10.0.0.4")); !c.holds(added) {
				t.Errorf("a host that is added later has the configuration %q", added.Show())
			}
		})
	}
}
