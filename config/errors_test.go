package config

import (
	"errors"
	"strings"
	"testing"
)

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
