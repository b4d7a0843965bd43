package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"regexp"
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
		Open: func(name string) ([]File, error) {
			if name == "a.conf" {
				return []File{{Path: name, Text: text}}, nil
			}
			return nil, fs.ErrNotExist
		},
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
		{"bind * -::*", func(c *Config) any { return fmt.Sprint(c.Bind, c.BindsBeyondLoopback()) }, "[{* false}] true"},
		{"bind * ::*", func(c *Config) any { return fmt.Sprint(c.Bind) }, "[{* false}]"},
		{"bind 0.0.0.0 127.0.0.1 ::", func(c *Config) any {
			return fmt.Sprint(c.Bind)
		}, "[{* false} {127.0.0.1 false}]"},
		{"bind -::* 10.0.0.1", func(c *Config) any { return fmt.Sprint(c.Bind) }, "[{:: true} {10.0.0.1 false}]"},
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

func TestInvalidConfigurationErrorMessages(t *testing.T) {
	const remote = "cluster-peers a b c\nbootstrap-expect 2\ncluster-secret-file s\nbind *\n"
	for _, tt := range []struct {
		text string
		want string // The full text of the only fault.
	}{
		{"\nprot 1", `a.conf:2: unknown directive "prot"; did you mean port?`},
		{"cluster-secret hush", `a.conf:1: unknown directive "cluster-secret"; did you mean cluster-secret-file?`},
		{"sentinel moniter m h 1 1", `a.conf:1: unknown directive "sentinel moniter"; did you mean monitor?`},
		{"sentinel", `a.conf:1: sentinel requires arguments, for example: sentinel monitor mymaster 127.0.0.1 6379 2`},
		{"port 70000", `a.conf:1: port: "70000" is not allowed; expected a port, 1 to 65535, or 0 to disable it`},
		{"grpc-port 0", `a.conf:1: grpc-port: "0" is not allowed; expected a port, 1 to 65535`},
		{
			"port 1 # one",
			`a.conf:1: port: wrong number of arguments (3); expected a port, 1 to 65535, or 0 to disable it; comments must be on their own line`,
		},
		{"port 65500", `a.conf:1: port 65500: grpc-port would default to 65600, which is above 65535; set grpc-port explicitly` + "\n" +
			`a.conf:1: port 65500: raft-port would default to 65700, which is above 65535; set raft-port explicitly` +
			"\n" +
			`a.conf:1: port 65500: http-port would default to 65800, which is above 65535; set http-port explicitly`},
		{"raft-port 26379", `a.conf:1: raft-port 26379 is already used as port; choose a different port`},
		{
			"port 26579\nhttp-port 0\ngrpc-port 1\nraft-port 26579",
			`a.conf:4: raft-port 26579 is already used as port; choose a different port`,
		},
		{`dir "/tmp`, `a.conf:1: unbalanced quotes: a closing quote is missing, or is not followed by a space`},
		{
			"dir /tmp/",
			`a.conf:1: dir /tmp is a temporary or shared directory and is not safe for the node's state; use a dedicated one, for example: dir /var/lib/sentineld`,
		},
		{
			"dir /dev/../dev/shm",
			`a.conf:1: dir /dev/shm is a temporary or shared directory and is not safe for the node's state; use a dedicated one, for example: dir /var/lib/sentineld`,
		},
		{"protected-mode maybe", `a.conf:1: protected-mode: "maybe" is not allowed; expected yes or no`},
		{"raft-timing fast", `a.conf:1: raft-timing: "fast" is not allowed; expected one of default, lan, wan`},
		{"node-id \"a b\"", `a.conf:1: node-id: "a b" is not allowed; expected ` + wantName},
		{
			"announce-ip 0.0.0.0",
			`a.conf:1: announce-ip: "0.0.0.0" is not allowed: 0.0.0.0 is the unspecified (wildcard) address, which every node and client treats as its own machine; use an address that they can all reach`,
		},
		{
			"bind 127.0.0.1 a/b",
			`a.conf:1: bind: "127.0.0.1" "a/b" is not allowed: host "a/b": the character '/' is not allowed in a host name or address`,
		},
		{
			"bind 10.0.0.1x",
			`a.conf:1: bind: "10.0.0.1x" is not allowed: 10.0.0.1x is neither an IP address nor a host name`,
		},
		{
			"bind 127.0.0.1 -10.0.0.256",
			`a.conf:1: bind: "127.0.0.1" "-10.0.0.256" is not allowed: 10.0.0.256 is neither an IP address nor a host name`,
		},
		{"bind 10.0.0", `a.conf:1: bind: "10.0.0" is not allowed: 10.0.0 is neither an IP address nor a host name`},
		{"bind a..b", `a.conf:1: bind: "a..b" is not allowed: a..b is neither an IP address nor a host name`},
		{
			"announce-ip 10.0.0.1.",
			`a.conf:1: announce-ip: "10.0.0.1." is not allowed: 10.0.0.1. is neither an IP address nor a host name`,
		},
		{
			"cluster-peers 10.0.0.300\nbootstrap-expect 1",
			`a.conf:1: cluster-peers: "10.0.0.300" is not allowed: 10.0.0.300 is neither an IP address nor a host name`,
		},
		{
			"sentinel deny-scripts-reconfig maybe",
			`a.conf:1: deny-scripts-reconfig: "maybe" is not allowed; expected yes or no`,
		},
		{
			"remove-dead-nodes-after 59",
			`a.conf:1: remove-dead-nodes-after: "59" is not allowed; expected a whole number of seconds, 60 to 31536000; 0 = off`,
		},
		{
			"failover-brake 101",
			`a.conf:1: failover-brake: "101" is not allowed; expected a percentage as a whole number, 0 to 100; 0 = off`,
		},
		{
			"sentinel resolve-hostnames",
			`a.conf:1: resolve-hostnames: wrong number of arguments (0); expected yes or no`,
		},
		{"scripts-dir \"\"", `a.conf:1: scripts-dir: "" is not allowed; expected the path of a directory`},
		{"webhook ftp://hush", `a.conf:1: webhook: the value is not allowed; expected http:// or https:// URLs`},
		{"webhook https:hush", `a.conf:1: webhook: the value is not allowed; expected http:// or https:// URLs`},
		{
			"webhook http://hush:hush@a/",
			`a.conf:1: webhook: the value is not allowed: URLs must not contain credentials; requests are signed with the secret in webhook-secret-file instead`,
		},
		{
			"webhook http://a/hush http://a/hush\nwebhook-secret-file s",
			`a.conf:1: webhook: the value is not allowed: a URL is listed twice`,
		},
		{
			"webhook http://a/hush",
			`a.conf:1: webhook requires a secret to sign its requests; add the line: webhook-secret-file PATH`,
		},
		{"state-key-file hush", `a.conf:1: state-key-file: the value is not allowed: ` + errStateKey.Error()},
		{
			"tls-port 6380",
			`a.conf:1: tls-port needs a certificate; add the lines: tls-cert-file PATH and tls-key-file PATH (sentinelctl tls init creates these files)`,
		},
		{
			"tls-port 6380\ntls-cert-file c",
			`a.conf:2: tls-cert-file needs the certificate's key; add the line: tls-key-file PATH`,
		},
		{
			"tls-protocols TLSv1",
			`a.conf:1: tls-protocols: "TLSv1" is not allowed: TLS 1.0 and 1.1 are insecure and not supported; use, for example: tls-protocols "TLSv1.2 TLSv1.3"`,
		},
		{
			"user bob on #hush ~* +@all",
			`a.conf:1: user bob: Error in ACL SETUSER modifier '#***': The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters`,
		},
		{
			"user bob on >hush +get",
			`a.conf:1: user bob: Error in ACL SETUSER modifier '+get': Unknown command or category name in ACL`,
		},
		{
			"user bob on\nuser bob off",
			`a.conf:2: user bob: Duplicate user found. A user can only be defined once in config files`,
		},
		{"log-format xml", `a.conf:1: log-format: "xml" is not allowed; expected one of text, json`},
		{"aclfile \"\"", `a.conf:1: aclfile: "" is not allowed; expected a path`},
		{"aclfile /none", `a.conf:1: aclfile /none: file does not exist`},
		{
			"user bob on\naclfile /none",
			`a.conf:2: aclfile cannot be combined with user lines, as in Redis; move the users defined at a.conf:1 into the ACL file, or remove this line`,
		},
		{"dev yes", `a.conf:1: dev is allowed only as a command-line flag`},
		{"include b.conf", `a.conf:1: cannot read "b.conf": file does not exist`},
		{"include a.conf", `a.conf:1: include "a.conf": the file includes itself through a.conf`},
		{"include", `a.conf:1: include expects one path or pattern, but got 0 arguments`},

		{
			"sentinel monitor m h 1",
			`a.conf:1: sentinel monitor: wrong number of arguments (3); expected NAME HOST PORT QUORUM`,
		},
		{
			"sentinel monitor \"a\\n\" h 1 1",
			`a.conf:1: sentinel monitor: master name "a\n": spaces and control characters are not allowed; choose a different name and update the clients to use it`,
		},
		{
			"sentinel monitor \"a\u202e\" h 1 1",
			`a.conf:1: sentinel monitor: master name "a\u202e": control characters are not allowed; choose a different name and update the clients to use it`,
		},
		{
			"sentinel monitor m h 0 1",
			`a.conf:1: sentinel monitor m: port "0" is not allowed; expected a port, 1 to 65535`,
		},
		{
			"sentinel monitor m h/ 1 1",
			`a.conf:1: sentinel monitor m: host "h/": the character '/' is not allowed in a host name or address`,
		},
		{
			"sentinel monitor m 10.0.0.300 1 1",
			`a.conf:1: sentinel monitor m: 10.0.0.300 is neither an IP address nor a host name`,
		},
		{
			"sentinel monitor m 0.0.0.0 1 1",
			`a.conf:1: sentinel monitor m: 0.0.0.0 is the unspecified (wildcard) address, which every node and client treats as its own machine; use an address that they can all reach`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel auth-pass hush m",
			`a.conf:2: sentinel auth-pass: the first argument is not a monitored master (it is not shown because it may be the secret); expected NAME VALUE, with a matching line sentinel monitor NAME HOST PORT QUORUM`,
		},
		{
			"sentinel\u00a0monitor m h 1 1",
			`a.conf:1: the line contains a non-breaking space (U+00A0); replace it with a regular space, or quote the value if the character is intended`,
		},
		{
			"loglevel\xa0notice",
			`a.conf:1: the line contains a non-breaking space (U+00A0); replace it with a regular space, or quote the value if the character is intended`,
		},
		{
			"port\u200b 1",
			`a.conf:1: the line contains an invisible character (U+200B); remove it, or quote the value if the character is intended`,
		},
		{"dir “/x”", `a.conf:1: the line contains the typographic quote “; replace it with a plain quote: " or '`},
		{
			"sentinel monitor m h 1 0",
			`a.conf:1: sentinel monitor m: option quorum: "0" is not allowed; expected a whole number, 1 or greater, at most 2147483647`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel monitor m h 2 1",
			`a.conf:2: sentinel monitor: master m is already defined at a.conf:1; names must be unique`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel monitor n h 1 1",
			`a.conf:2: sentinel monitor n: h:1 is already monitored as master m, at a.conf:1`,
		},
		{
			"sentinel parallel-syncs m 1",
			`a.conf:1: sentinel parallel-syncs: master "m" is not monitored; add the line: sentinel monitor NAME HOST PORT QUORUM`,
		},
		{
			"sentinel down-after-milliseconds m 0\nsentinel monitor m h 1 1",
			`a.conf:1: sentinel down-after-milliseconds m: option down-after-milliseconds: "0" is not allowed; expected milliseconds, 1 or greater, at most 2147483647`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel auth-pass m pass word",
			`a.conf:2: sentinel auth-pass: wrong number of arguments (3); expected NAME VALUE, where VALUE is a password, or empty for none`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel auth-pass m \"a\\x01\"",
			`a.conf:2: sentinel auth-pass m: option auth-pass: control characters are not allowed`,
		},

		{
			"sentinel monitor m h 1 1\nsentinel notification-script m /s/../x\nscripts-dir /s",
			`a.conf:2: sentinel notification-script m: /x is not inside scripts-dir /s`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel client-reconfig-script m /sx\nscripts-dir /s",
			`a.conf:2: sentinel client-reconfig-script m: /sx is not inside scripts-dir /s`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel client-reconfig-script m none",
			`a.conf:2: sentinel client-reconfig-script m: /srv/n1/none: no script`,
		},
		{
			"sentinel monitor m h 1 1\nsentinel client-reconfig-script m none\ndir state",
			`a.conf:2: sentinel client-reconfig-script m: /srv/n1/state/none: no script`,
		},

		{
			"cluster-peers 127.0.0.1",
			`a.conf:1: cluster-peers needs bootstrap-expect; add the line: bootstrap-expect 1, or 0 for a node that only joins a running cluster`,
		},
		{
			"cluster-peers localhost:1 localhost:2\nbootstrap-expect 1",
			`a.conf:2: bootstrap-expect 1 is not more than half of the 2 cluster-peers, so two separate clusters could form; use 2 to 2, or 0 to only join an existing cluster`,
		},
		{
			"cluster-peers localhost:1 localhost:1\nbootstrap-expect 2",
			`a.conf:1: cluster-peers: "localhost:1" "localhost:1" is not allowed: localhost:1 is listed twice`,
		},
		{"bootstrap-expect x", `a.conf:1: bootstrap-expect: "x" is not allowed; expected a whole number, 0 to 99`},
		{
			"node-role observer",
			`a.conf:1: an observer needs a cluster to join; add the line: cluster-peers HOST HOST HOST`,
		},
		{
			"bootstrap-expect 3",
			`a.conf:1: bootstrap-expect 3 requires cluster-peers to find the other nodes; add the line: cluster-peers HOST HOST HOST`,
		},
		{
			"\nsentinel monitor m h 1 2",
			`a.conf:2: this line requires a cluster of several nodes, but cluster-peers is not set; add the lines: cluster-peers HOST HOST HOST and bootstrap-expect 3, or use a quorum of 1`,
		},
		{
			"sentinel known-sentinel m h 1 abc",
			`a.conf:1: this line requires a cluster of several nodes, but cluster-peers is not set; add the lines: cluster-peers HOST HOST HOST and bootstrap-expect 3, or use a quorum of 1`,
		},
		{
			"cluster-peers a\nbootstrap-expect 1\ncluster-secret-file s",
			`a.conf:1: cluster-peers includes a:26479 on another machine, but this node listens only on loopback; add the line: bind * -::*`,
		},
		{
			"cluster-peers a\nbootstrap-expect 1\nbind *",
			`a.conf:1: nodes that communicate over non-loopback addresses need a shared secret; add the line: cluster-secret-file PATH, with the same file on every node`,
		},
		{
			remote + "announce-ip 127.0.0.1",
			`a.conf:5: announce-ip 127.0.0.1 is not reachable from a:26479; use an address that the other nodes can reach`,
		},
		{
			remote + "sentinel monitor m 127.0.0.1 6379 2",
			`a.conf:5: sentinel monitor m: 127.0.0.1:6379 is a loopback address, so each node would monitor a different instance; use an address that every node can reach`,
		},
	} {
		c, _, err := Parse(input(tt.text))
		if err == nil || err.Error() != tt.want || c != nil {
			t.Errorf("%q:\ngot  %v\nwant %s", tt.text, err, tt.want)
		}
		if err != nil && (strings.Contains(err.Error(), "hush") || strings.Contains(err.Error(), "pass word")) {
			t.Errorf("%q: the error reveals a password: %v", tt.text, err)
		}
	}
}

func TestErrorsNameTheFlagOrEnvironmentVariable(t *testing.T) {
	in := input("")
	in.Args, in.HostName, in.WorkDir = []string{"--porf", "1", "--loglevel=debug"}, "ho st", "/"
	in.Env = []string{"SENTINELD_CONF_LOGLEVEL=loud", "SENTINELD_CONF_DIR=\"x", "SENTINELD_PORT=tcp://1.2.3.4:5"}
	_, _, err := Parse(in)
	want := `configuration: the host name "ho st" is not a valid node name; add the line: node-id NAME, where NAME is ` + wantName + `
configuration: dir / is a temporary or shared directory and is not safe for the node's state; use a dedicated one, for example: dir /var/lib/sentineld
SENTINELD_CONF_DIR: unbalanced quotes: a closing quote is missing, or is not followed by a space
SENTINELD_CONF_LOGLEVEL: loglevel: "loud" is not allowed; expected one of debug, verbose, notice, warning, nothing
--porf: unknown directive "porf"; did you mean port?
--loglevel=debug: unknown directive "loglevel=debug"; pass the value as a separate argument: --loglevel VALUE`
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
	var faults Faults
	if !errors.As(err, &faults) || len(faults) != 6 {
		t.Errorf("got an error of type %T; want Faults with six entries", err)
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

func TestWarnsIfBootstrapExpectExceedsPeers(t *testing.T) {
	for text, want := range map[string]string{
		"cluster-peers 127.0.0.1 [::1]:5\nbootstrap-expect 3": "[a.conf:2: bootstrap-expect 3 is more than the 2 cluster-peers, so no cluster can form; cluster-peers must list all nodes, including this one]",
		"cluster-peers 127.0.0.1 [::1]:5\nbootstrap-expect 2": "[]",
		"cluster-peers localhost\nbootstrap-expect 3":         "[]", // a name may have several addresses
	} {
		if _, warnings := mustParse(t, input(text)); fmt.Sprint(warnings) != want {
			t.Errorf("%q: got %s; want %s", text, fmt.Sprint(warnings), want)
		}
	}
}

// TestSingleDNSNameForPeersCausesNoWarning checks that a headless Kubernetes Service causes no quorum warning.
func TestSingleDNSNameForPeersCausesNoWarning(t *testing.T) {
	if _, warnings := mustParse(t,
		input("cluster-peers localhost\nbootstrap-expect 3\nsentinel monitor m h 1 2")); len(warnings) > 0 {
		t.Errorf("got %v; want no warning", warnings)
	}
}

func TestWarnsAboutIgnoredDuplicateAndImpossibleSettings(t *testing.T) {
	_, warnings := mustParse(
		t,
		input(
			"daemonize yes\nsentinel myid abc\ncluster-peers localhost:1\nbootstrap-expect 1\nsentinel monitor m h 1 2\n"+
				"sentinel auth-pass m a\nsentinel auth-pass m b\nsentinel rename-command m a b\nsentinel rename-command m c d",
		),
	)
	want := []string{
		"a.conf:1: daemonize does not apply to sentineld and is ignored: run sentineld in the foreground, under a service manager",
		"a.conf:2: sentinel myid does not apply to sentineld and is ignored: the ID is derived from node-id",
		"a.conf:5: sentinel monitor m: quorum 2 is more than the 1 cluster-peers, so automatic failover is impossible",
		"a.conf:7: sentinel auth-pass m is set more than once; this value overrides the one at a.conf:6",
	}
	got := make([]string, len(warnings))
	for i, w := range warnings {
		got[i] = w.String()
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestWarnsIfProtectedModeRefusesClients checks the protected mode warning for non-loopback binds, and
// that the manual's example for several hosts admits clients.
func TestWarnsIfProtectedModeRefusesClients(t *testing.T) {
	const refused = "clients on other hosts are refused because protected-mode is yes and the default user has no password"
	for text, want := range map[string]bool{
		"bind *": true, "bind * -::*": true, "bind 10.0.0.1": true, "": false, "bind *\nprotected-mode no": false,
		"bind *\nrequirepass door": false,
	} {
		_, warnings := mustParse(t, input(text))
		if got := len(warnings) == 1 && strings.Contains(warnings[0].Text, refused); got != want || len(warnings) > 1 {
			t.Errorf("%q: got warnings %v, %v; want %v", text, warnings, got, want)
		}
	}
	text, err := os.ReadFile("../docs/guides/install.md")
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile("(?s)```\n([^`]*\ncluster-peers [^`]*)```").FindSubmatch(text)
	if shown == nil {
		t.Fatal("the install guide shows no configuration for several hosts")
	}
	// The guide appends the lines to the packaged file, which sets dir.
	if _, warnings := mustParse(t, input("dir /var/lib/sentineld\n"+string(shown[1]))); len(warnings) > 0 {
		t.Errorf("the install guide's configuration causes %v; want no warning", warnings)
	}
}

func TestIncludeReadsNestedFilesAndRejectsCycles(t *testing.T) {
	files := map[string][]File{
		"main":   {{"main", "include d/*\nport 1"}},
		"d/*":    {{"d/1", "port 7\nsentinel monitor m h 1 1\ninclude deep"}, {"d/2", "loglevel debug"}},
		"deep":   {{"deep", "include deeper"}},
		"deeper": {{"deeper", "bogus"}},
	}
	in := Input{Args: []string{"main"}, HostName: "h", WorkDir: "/x", Open: func(n string) ([]File, error) {
		return files[n], nil
	}}
	_, _, err := Parse(in)
	if err == nil || !strings.HasPrefix(err.Error(), `deeper:1: unknown directive "bogus"`) {
		t.Fatalf("got %v; want the prefix %q", err, `deeper:1: unknown directive "bogus"`)
	}
	files["deeper"] = []File{{"deeper", ""}}
	c, warnings := mustParse(t, in)
	if c.Port != 1 || c.LogLevel != "debug" || len(c.Seeds) != 1 || c.Seeds[0].Location.String() != "d/1:2" ||
		len(warnings) != 1 {
		t.Errorf("got %+v %v; want port 1, loglevel debug, one master from d/1:2 and one warning", c, warnings)
	}
	// Includes that fan out are limited too.
	files["main"] = []File{
		{"a", "include main\ninclude main"}, {"b", "include main\ninclude main"}, {"c", "include main\ninclude main"},
	}
	if _, _, err := Parse(in); err == nil {
		t.Error("recursive includes were accepted; want an error")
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
