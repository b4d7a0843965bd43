package config

import (
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// input returns an Input with a file a.conf that has the given text, and with flags.
func input(text string, args ...string) Input {
	return Input{
		Args:     append([]string{"a.conf"}, args...),
		HostName: "host.example.org",
		WorkDir:  "/srv/n1",
		Read: func(name string) (string, error) {
			if name == "a.conf" {
				return text, nil
			}
			return "", fs.ErrNotExist
		},
		Glob: func(string) ([]string, error) { return nil, nil },
		CheckScript: func(path string) error {
			if strings.HasSuffix(path, "none") {
				return fmt.Errorf("%s: no script", path)
			}
			return nil
		},
	}
}

func mustParse(t *testing.T, in Input) (*Config, []Warning) {
	t.Helper()
	c, warnings, err := Parse(in)
	if err != nil {
		t.Fatal(err)
	}
	return c, warnings
}

func TestEmptyConfigurationUsesDefaultsAndBindsToLoopback(t *testing.T) {
	got, warnings := mustParse(t, input(""))
	want := &Config{
		ClusterName: "sentineld", NodeID: "host",
		Bind:         []Bind{{Host: "127.0.0.1"}, {Host: "::1", Optional: true}},
		AnnouncePort: 26379, Port: 26379, GRPCPort: 26479, RaftPort: 26579, HTTPPort: 26679,
		Dir: "/srv/n1", BootstrapExpect: 1, NodeRole: "voter", LogLevel: "notice", LogFormat: "text",
		ProtectedMode: true,
		RaftTiming:    "default", TLS: TLS{AuthClients: "yes", ClientUser: "off", Cluster: "no"},
		Proxy: ProxyConfig{Wait: 5, Grace: 2},
	}
	if !reflect.DeepEqual(got, want) || len(warnings) > 0 {
		t.Errorf("got %+v, %v\nwant %+v", got, warnings, want)
	}
	if got.BindsBeyondLoopback() {
		t.Error("the default binds beyond loopback")
	}
}

// TestDirectivesSetTheirValues checks, one line at a time, which value the line changes.
func TestDirectivesSetTheirValues(t *testing.T) {
	for _, tt := range []struct {
		text string
		get  func(*Config) any
		want any
	}{
		{"cluster-name prod-1", func(c *Config) any { return c.ClusterName }, "prod-1"},
		{"node-id a", func(c *Config) any { return c.NodeID }, "a"},
		{"bind * -::*", func(c *Config) any { return fmt.Sprint(c.Bind, c.BindsBeyondLoopback()) }, "[*] true"},
		{"bind * ::*", func(c *Config) any { return fmt.Sprint(c.Bind) }, "[*]"},
		{"bind 0.0.0.0 127.0.0.1 ::", func(c *Config) any {
			return fmt.Sprint(c.Bind)
		}, "[* 127.0.0.1]"},
		{"bind -::* 10.0.0.1", func(c *Config) any { return fmt.Sprint(c.Bind) }, "[-:: 10.0.0.1]"},
		{"dir /var/lib/s\nlogfile log/s.log", func(c *Config) any { return c.LogFile }, "/var/lib/s/log/s.log"},
		{"user default on nopass sanitize-payload ~* &* +@all", func(c *Config) any { return c.Port }, 26379},
		{"bind localhost 3com a-b.c_d.example.org. fe80::1%eth0", func(c *Config) any { return len(c.Bind) }, 4},
		{"\ndir x\n", func(c *Config) any {
			return c.Location("dir").String() + c.Location("bind").String()
		}, "a.conf:2"},
		{"PORT 100", func(c *Config) any {
			return []int{c.Port, c.GRPCPort, c.RaftPort, c.HTTPPort, c.AnnouncePort}
		}, []int{100, 200, 300, 400, 100}},
		{"port 0", func(c *Config) any {
			return []int{c.Port, c.GRPCPort, c.RaftPort, c.HTTPPort}
		}, []int{0, 26479, 26579, 26679}},
		{"grpc-port 1\nraft-port 2\nhttp-port 0", func(c *Config) any {
			return []int{c.Port, c.GRPCPort, c.RaftPort, c.HTTPPort}
		}, []int{26379, 1, 2, 0}},
		{"announce-ip 10.0.0.1\nannounce-port 7", func(c *Config) any {
			return fmt.Sprint(c.AnnounceIP, c.AnnouncePort)
		}, "10.0.0.17"},
		{
			"port 5\ntls-port 7\ntls-replication yes\ntls-cert-file c\ntls-key-file k\ntls-ca-cert-file a",
			func(c *Config) any { return c.AnnouncePort }, 7,
		},
		{"sentinel announce-ip h\nsentinel announce-port 7", func(c *Config) any {
			return fmt.Sprint(c.AnnounceIP, c.AnnouncePort)
		}, "h7"},
		{"dir \"/var/lib/a b/\"", func(c *Config) any { return c.Dir }, "/var/lib/a b"},
		{"dir ../n2", func(c *Config) any { return c.Dir }, "/srv/n2"},
		{"dir /tmp/x", func(c *Config) any { return c.Dir }, "/tmp/x"},
		{"cluster-peers 127.0.0.1 localhost:5 [::1]\nbootstrap-expect 2\nport 100", func(c *Config) any {
			return c.Peers
		}, []string{"127.0.0.1:200", "localhost:5", "[::1]:200"}},
		{"cluster-peers 127.0.0.1\nbootstrap-expect 0", func(c *Config) any { return c.BootstrapExpect }, 0},
		{"node-role Observer\ncluster-peers localhost\nbootstrap-expect 1", func(c *Config) any {
			return c.NodeRole
		}, "observer"},
		{"loglevel debug\nlogfile \"\"\nlog-format json", func(c *Config) any {
			return c.LogLevel + c.LogFile + c.LogFormat
		}, "debugjson"},
		{"log-format json\nlog-format legacy", func(c *Config) any { return c.LogFormat }, "text"}, // Valkey's words
		{"log-format json\nlog-format LOGFMT", func(c *Config) any { return c.LogFormat }, "text"},
		{"protected-mode no", func(c *Config) any { return c.ProtectedMode }, false},
		{"raft-timing lan", func(c *Config) any { return c.RaftTiming }, "lan"},
		{"raft-timing wan", func(c *Config) any { return c.RaftTiming }, "wan"},
		{"cluster-secret-file /etc/s", func(c *Config) any { return c.ClusterSecretFile }, "/etc/s"},
		{"secondary-cluster-secret-file /etc/t", func(c *Config) any { return c.SecondarySecretFile }, "/etc/t"},
		{"sentinel deny-scripts-reconfig no\nscripts-dir x/../scripts/", func(c *Config) any {
			return fmt.Sprint(c.ScriptsReconfig, c.ScriptsDir)
		}, "true/srv/n1/scripts"},
		{"SENTINEL DENY-SCRIPTS-RECONFIG YES", func(c *Config) any { return c.ScriptsReconfig }, false},
		{"webhook http://a/b https://c?d\nwebhook-secret-file /s", func(c *Config) any {
			return fmt.Sprint(c.Webhooks, c.WebhookSecretFile)
		}, "[http://a/b https://c?d]/s"},
		{"webhook http://a http://b\nwebhook-secret-file /s\nwebhook-template \"\" t", func(c *Config) any {
			return fmt.Sprintf("%q", c.WebhookTemplates)
		}, `["" "t"]`},
		{"sentinel resolve-hostnames yes\nsentinel resolve-hostnames NO\nannounce-hostnames yes", func(c *Config) any {
			return c.Settings
		}, map[string]string{"resolve-hostnames": "no", "announce-hostnames": "yes"}},
		{"remove-dead-nodes-after 0600", func(c *Config) any {
			return c.Settings
		}, map[string]string{"remove-dead-nodes-after": "600"}},
		{"sentinel failover-brake 070", func(c *Config) any {
			return c.Settings
		}, map[string]string{"failover-brake": "70"}},
		{"sentinel monitor m h 1 1\nsentinel failover-cooldown m 0", func(c *Config) any {
			return c.Seeds[0].Options.FailoverCooldown
		}, time.Duration(0)},
		{"sentinel monitor m h 1 1\nsentinel notification-script m /s/../s/x\nscripts-dir /s", func(c *Config) any {
			return c.Seeds[0].Options.NotificationScript
		}, "/s/../s/x"},
		{"tls-port 0\ntls-replication no\nrequirepass \"\"", func(c *Config) any { return c.Port }, 26379},
	} {
		c, _, err := Parse(input(tt.text))
		if err != nil {
			t.Errorf("%q: got %v; want no error", tt.text, err)
			continue
		}
		if got := tt.get(c); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q: got %v, want %v", tt.text, got, tt.want)
		}
	}
}

func TestFlagsOverrideEnvironmentWhichOverridesFile(t *testing.T) {
	in := input(
		"port 1\nloglevel debug\nloglevel warning\nlog-format json\nsentinel monitor m h 1 1\nsentinel parallel-syncs m 2\n",
		"--port",
		"3",
		"--bind",
		"127.0.0.1 -::1",
		"--sentinel",
		"parallel-syncs",
		"m",
		"4",
		"--sentinel",
		"monitor n h 2 1",
		"--dev",
	)
	in.Env = []string{
		"SENTINELD_CONF_PORT=2", "SENTINELD_CONF_LOG_FORMAT=text", "SENTINELD_CONF_LOGLEVEL=", "PORT=9",
		"SENTINELD_CONF_SENTINEL=parallel-syncs m 3\nfailover-timeout m 5",
	}
	c, warnings := mustParse(t, in)
	if c.Port != 3 || c.LogFormat != "text" || c.LogLevel != "warning" || len(c.Bind) != 2 || !c.Dev || c.Dir != "" {
		t.Errorf("got %+v; want port 3, two addresses, log-format text, loglevel warning, dev and no dir", c)
	}
	if len(c.Seeds) != 2 || c.Seeds[0].Options.ParallelSyncs != 4 ||
		c.Seeds[0].Options.FailoverTimeout != 5*time.Millisecond {
		t.Errorf("seeds %+v; want two, with the options of the first one", c.Seeds)
	}
	if got := fmt.Sprint(
		warnings,
	); got != "[a.conf:3: loglevel is set more than once; this value overrides the one at a.conf:2]" {
		t.Errorf("warnings %s; want %s", got,
			"[a.conf:3: loglevel is set more than once; this value overrides the one at a.conf:2]")
	}
}

// TestDirectiveNamesAreUniqueAndLowerCase checks that names are unique and spelled as lookups expect.
func TestDirectiveNamesAreUniqueAndLowerCase(t *testing.T) {
	seen := map[string]bool{}
	for _, d := range directiveTable {
		if seen[d.name] || d.name != strings.ToLower(d.name) {
			t.Errorf("directive %q is a duplicate or not in lower case; want %q", d.name, strings.ToLower(d.name))
		}
		if (d.set == nil) == (d.ignoreReason == "") {
			t.Errorf("directive %q must have exactly one of set and ignoreReason", d.name)
		}
		seen[d.name] = true
	}
}

// FuzzParse checks that no input causes a panic, and that an accepted one satisfies the guarantees
// of Config.
func FuzzParse(f *testing.F) {
	rewritten, err := os.ReadFile("testdata/rewritten.conf")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(rewritten), "--port", "SENTINELD_CONF_DIR=/x")
	for _, name := range []string{"failed-over.conf", "valkey.conf"} {
		text, err := os.ReadFile("testdata/" + name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text)+"\ncluster-peers a b c\nbootstrap-expect 2\ncluster-secret-file s\nbind *", "--dir",
			"SENTINELD_CONF_SENTINEL=deny-scripts-reconfig no")
	}
	f.Add(
		"webhook http://a https://b\nwebhook-secret-file s\nscripts-dir s\nsentinel monitor m h 1 1\nsentinel notification-script m s/x",
		"--webhook",
		"SENTINELD_CONF_SCRIPTS_DIR=/",
	)
	f.Add(
		"cluster-peers a b [::1]:5\nbootstrap-expect 2\nbind * -::1\ncluster-secret-file x\nsentinel monitor m 10.0.0.1 6379 2",
		"--dev",
		"",
	)
	f.Add("sentinel monitor m h 1 1\nsentinel rename-command m config \"\"\nsentinel monitor \"\" h 1 1", "--sentinel",
		"SENTINELD_CONF_SENTINEL=monitor n h 2 1")
	f.Add("include a.conf\nport 65535\nannounce-ip ::\nloglevel \"\\xff\"", "x", "SENTINELD_CONF_=")
	f.Fuzz(func(t *testing.T, text, arg, env string) {
		in := input(text, arg)
		in.Env = []string{env}
		c, _, err := Parse(in)
		if (c == nil) == (err == nil) {
			t.Fatalf("got %v and %v; want either a configuration or an error", c, err)
		}
		if err != nil {
			return
		}
		if len(c.Bind) == 0 || c.GRPCPort < 1 || c.RaftPort < 1 || c.GRPCPort == c.RaftPort || c.NodeID == "" ||
			c.Dev != (c.Dir == "") {
			t.Fatalf("got %+v; want addresses, two different ports, a node id, and a dir unless it is dev", c)
		}
		for _, peer := range c.Peers {
			if _, err := raftfsm.ParseAddr(peer); err != nil {
				t.Fatalf("peer %q: got %v; want no error", peer, err)
			}
		}
		if len(c.Webhooks) > 0 && c.WebhookSecretFile == "" || c.ScriptsDir != "" && c.ScriptsDir[0] != '/' {
			t.Fatalf("got %+v; want a secret for webhooks, and an absolute directory of scripts", c)
		}
		for _, s := range c.Seeds {
			if raftfsm.CheckName(s.Name) != nil || s.Options.Quorum < 1 || s.Address.IsZero() ||
				len(s.ExplicitOptions) == 0 {
				t.Fatalf("got %+v; want a master with a valid name, an address, a quorum and explicit options", s)
			}
		}
		// A configuration that starts a node can also be applied to a running cluster.
		w, _, err := ParseDesiredState(in)
		if err != nil || !reflect.DeepEqual(w.Seeds, c.Seeds) || !reflect.DeepEqual(w.Settings, c.Settings) {
			t.Fatalf("got %+v, %v; want no error", w, err)
		}
	})
}

func TestStoredNodeIDReplacesOnlyTheHostName(t *testing.T) {
	for _, c := range []struct {
		text, host, stored, want string
	}{
		{"", "new.example.org", "", "new"},
		{"", "old.example.org", "old", "old"},
		{"", "new.example.org", "old", "old"},
		{"", "not valid", "old", "old"},
		{"node-id given", "new", "old", "given"},
	} {
		in := input(c.text)
		in.HostName, in.StoredNodeID = c.host, func(string) string { return c.stored }
		got, _, err := Parse(in)
		if err != nil || got.NodeID != c.want {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}
