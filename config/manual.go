package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Chapter is a group of directives in the manual and the sample file.
type Chapter struct {
	Title string
	// Intro is the text before the directives. It may be empty.
	Intro   string
	Entries []Entry
}

// Entry explains a directive.
type Entry struct {
	Name string
	// Value is the text after the name: the default, or an example if there is no default.
	Value string
	// Default is true if Value is the default.
	Default bool
	Text    string
	// On is true if the sample file enables the directive instead of commenting it out.
	On bool
}

// Manual returns the documentation of every supported directive.
func Manual() []Chapter { return slices.Clone(manual) }

// entryWithDefault documents a directive that has a fixed default.
func entryWithDefault(name, value, text string) Entry {
	return Entry{Name: name, Value: value, Default: true, Text: text}
}

// entryWithExample documents a directive that has no default, or whose default depends on other
// settings.
func entryWithExample(name, value, text string) Entry {
	return Entry{Name: name, Value: value, Text: text}
}

// masterOptionEntries returns a manual entry for each per-master option that has a help text. The
// options for reboots, authentication, renamed commands, TLS and scripts come last.
func masterOptionEntries() (out []Entry) {
	for _, o := range raftfsm.OptionTable() {
		if o.Name == raftfsm.CrashAfterOption {
			o.Default = strconv.FormatInt(raftfsm.DefaultCrashAfter.Milliseconds(), 10)
		}
		if o.Help != "" {
			out = append(out, Entry{
				Name: "sentinel " + o.Name, Value: "mymaster " + cmp.Or(o.Default, o.Example),
				Default: o.Default != "", Text: o.Help,
			})
		}
	}
	last := []string{
		"master-reboot-down-after-period", "auth-user", "auth-pass", "rename-command", "tls", "notification-script",
		"client-reconfig-script",
	}
	place := func(e Entry) int { return slices.Index(last, strings.TrimPrefix(e.Name, "sentinel ")) }
	slices.SortStableFunc(out, func(a, b Entry) int { return place(a) - place(b) })
	return out
}

var manual = []Chapter{
	{
		"The cluster",
		"Use the same settings on every node, except for node-id, node-role and zone. " +
			"A cluster of three nodes on three hosts tolerates the loss of one node, and a cluster of five tolerates the loss of two.",
		[]Entry{
			entryWithExample("cluster-peers", "10.0.0.1 10.0.0.2 10.0.0.3",
				"Addresses of the cluster's nodes, as HOST[:GRPCPORT]. The port defaults to grpc-port. "+
					"Use the same list on every node, and include the node itself. A host name that resolves to several addresses counts as several peers. "+
					"Host names are resolved again on every attempt to contact the peers. Without this directive, the node forms a single-node cluster."),
			entryWithExample(
				"bootstrap-expect",
				"3",
				"Number of new nodes (nodes without saved Raft state) that must find each other before they form a cluster. "+
					"The number must be more than half the number of nodes in cluster-peers, and at most 99. Use the same number on every node. Required with cluster-peers. "+
					"If set to 0, the node never forms a cluster and only joins an existing one. The value 0 is allowed even if the other nodes use a different number.",
			),
			entryWithDefault(
				"cluster-name",
				"sentineld",
				"Name of the cluster: 1 to 64 letters, digits, dots, dashes and underscores. Nodes and backups with a different cluster name are rejected.",
			),
			entryWithExample("cluster-secret-file", "/etc/sentineld/secret",
				"File with the shared secret that nodes use to authenticate each other. "+
					"The secret must be the same on every node. "+
					"Required if nodes run as different users, or communicate over any address other than loopback. "+
					"Make the file readable only by the user that runs sentineld."),
			entryWithExample("secondary-cluster-secret-file", "/etc/sentineld/secret.secondary",
				"File with a second cluster secret that this node also accepts from other nodes. "+
					"Set it only while you rotate the cluster secret."),
			entryWithExample(
				"node-id",
				"redis-1",
				"Name of this node, as shown to operators. It must be unique in the cluster, and defaults to the host name up to the first dot. "+
					"Once the node has joined a cluster, the default is the name in its data directory, so the host can be renamed. "+
					"A node that has lost its disk rejoins under the same name.",
			),
			entryWithDefault(
				"node-role",
				"voter",
				"Role of this node: voter or observer. An observer serves reads, but does not probe instances or vote.",
			),
			entryWithExample(
				"zone",
				"east",
				"The availability zone or data centre of this node. Redis instances on the same host are in this zone, "+
					"unless the zone map or the instance names another. A replicas proxy prefers replicas in this zone.",
			),
			entryWithDefault("raft-timing", "default",
				"Raft timing profile: default, lan or wan. Use the same value on every node. "+
					"On a stable network, the lan profile elects a new sentineld leader faster after the leader fails. "+
					"Use wan if the nodes are far apart, or if they monitor thousands of masters on busy "+
					"machines. With wan, a leader that stalls for half a second stays the leader. "+
					"The drawback of wan is that replacing a failed leader takes one second longer than with the default profile."),
		},
	},
	{
		"Network",
		"All ports listen on the addresses set by bind.",
		[]Entry{
			entryWithDefault("bind", "127.0.0.1 -::1",
				"Addresses to listen on. *, 0.0.0.0 and ::* each mean all IPv4 and IPv6 addresses. "+
					"0.0.0.0/0 means all IPv4 addresses only, and ::/0 all IPv6 addresses only. "+
					"A leading dash, as in -::1, makes an address optional: the node skips the address if it is not available. "+
					"If the nodes run on different hosts, they must listen on a non-loopback address. For example, \"bind * -::*\" listens on all addresses."),
			entryWithDefault(
				"protected-mode",
				"yes",
				"If set to yes and the default user has no password, the node accepts only loopback clients, regardless of bind. "+
					"Other nodes that have the cluster secret can still connect.",
			),
			entryWithExample(
				"rename-command",
				`SHUTDOWN ""`,
				"Renames a command on this node's Sentinel ports, or disables it if the new name is empty or already taken. "+
					"The commands that Sentinel clients send cannot be renamed: "+strings.Join(
					clientCommands,
					", ",
				)+". "+
					"Use one line per command. It does not affect sentinelctl, gRPC or HTTP, which only ACL users restrict.",
			),
			entryWithExample("requirepass", "a-long-secret",
				"Password of the default user, which applies to any client that does not specify a user name. "+
					"The same password is used by Redis clients (AUTH), sentinelctl (--password-file) and gRPC clients."),
			entryWithExample("user", "ada on >a-long-secret +@all",
				"Defines a user and its permissions in Redis ACL syntax. Use one line per user. "+
					"A user without +@all needs a permission for each command, such as +sentinel|get-master-addr-by-name. To subscribe to channels, the user also needs &*. "+
					"These users can authenticate on the Sentinel protocol, gRPC and HTTP ports."),
			entryWithExample(
				"aclfile",
				"/etc/sentineld/users.acl",
				"Path of an ACL file with user lines. If you set aclfile, the configuration file itself must not contain user lines. "+
					"ACL LOAD and a configuration reload both read the ACL file again.",
			),
			entryWithDefault("metrics-login", "no",
				"If set to yes, /metrics requires HTTP basic authentication as a user with permission to run INFO. "+
					"Health checks and load balancer checks never require authentication."),
			entryWithDefault("port", "26379",
				"Port for the Sentinel protocol, used by Redis clients and redis-cli. 0 disables it. "+
					"By default, grpc-port is this port number plus 100, raft-port is this number plus 200, and http-port is this number plus 300."),
			entryWithDefault("grpc-port", "26479",
				"Port for the gRPC API, used by sentinelctl, applications and other nodes."),
			entryWithDefault("raft-port", "26579", "Port for Raft replication between nodes."),
			entryWithDefault("http-port", "26679",
				"Port for the dashboard, metrics, health checks and load balancer checks. 0 disables it."),
			entryWithExample(
				"announce-ip",
				"10.0.0.1",
				"IP address or host name that this node announces to other nodes and to clients. It cannot be a wildcard address. "+
					"Defaults to the local address that the node uses to reach its peers.",
			),
			entryWithExample(
				"announce-port",
				"26379",
				"Sentinel protocol port that this node announces to clients. Defaults to the value of the port directive.",
			),
			entryWithDefault("ckquorum-nodes-only", "no",
				"If set to yes, SENTINEL CKQUORUM on this node checks only that enough nodes are reachable, "+
					"as in Redis Sentinel. With no, it also checks that a failover would succeed. "+
					"Set it to yes if a liveness or readiness probe sends the command."),
		},
	},
	{
		"TLS",
		"TLS is configured with the same directives as in Redis. To create a CA and a certificate for each node, run sentinelctl tls init. " +
			"When the certificate files change, the node reloads them without dropping any connections.",
		[]Entry{
			entryWithDefault(
				"tls-port",
				"0",
				"Port for the Sentinel protocol over TLS. 0 disables it. Setting tls-port does not close the plaintext port. "+
					"To accept only TLS connections for the Sentinel protocol, set the directive named port to 0.",
			),
			entryWithExample("tls-cert-file", "/etc/sentineld/tls/node.crt",
				"The node's certificate in PEM format, including any intermediate certificates."),
			entryWithExample("tls-key-file", "/etc/sentineld/tls/node.key",
				"Private key for tls-cert-file, in PEM format."),
			entryWithExample("tls-key-file-pass", "a-password", "Password for tls-key-file, if the key is encrypted."),
			entryWithExample("tls-client-cert-file", "/etc/sentineld/tls/client.crt",
				"Client certificate that the node presents to Redis and to other nodes. Defaults to tls-cert-file."),
			entryWithExample("tls-client-key-file", "/etc/sentineld/tls/client.key",
				"Private key for tls-client-cert-file."),
			entryWithExample("tls-client-key-file-pass", "a-password",
				"Password for tls-client-key-file, if the key is encrypted."),
			entryWithExample("tls-ca-cert-file", "/etc/sentineld/tls/ca.crt",
				"CA bundle used to verify the certificates of clients, Redis instances and other nodes. "+
					"If neither this directive nor tls-ca-cert-dir is set, the system's CAs are used."),
			entryWithExample("tls-ca-cert-dir", "/etc/ssl/certs",
				"Directory of CA certificate files, used in the same way as tls-ca-cert-file."),
			entryWithDefault(
				"tls-auth-clients",
				"yes",
				"Whether clients, including other nodes, must present a certificate. With yes, a certificate is required. "+
					"With no, the node does not request a certificate. With optional, the node verifies a certificate only if the client presents one. "+
					"The Raft port always requires a certificate, unless the value is no and cluster-secret-file is set.",
			),
			entryWithDefault("tls-auth-clients-user", "off",
				"Authenticates Sentinel protocol clients by their certificates: off, cn or uri. "+
					"With cn, the user name is the certificate's common name. With uri, the user name is one of the certificate's URIs. "+
					"If no enabled user has that name, the client is treated as the default user, like a client without a certificate."),
			entryWithExample("tls-protocols", "\"TLSv1.2 TLSv1.3\"",
				"TLS versions to allow. By default, both TLS 1.2 and TLS 1.3 are allowed."),
			entryWithExample(
				"tls-ciphers",
				"ECDHE+AESGCM",
				"TLS 1.2 ciphers to allow, as an OpenSSL cipher list of names or expressions, such as HIGH:!aNULL:!MD5. "+
					"The supported ciphers use ECDHE with AES-GCM, ChaCha20-Poly1305 or AES-CBC with SHA-1. "+
					"The order and @SECLEVEL up to 2 have no effect, and higher levels are refused.",
			),
			entryWithExample(
				"tls-ciphersuites",
				"TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256",
				"TLS 1.3 cipher suites to allow. sentineld cannot disable any of these three, so a list without one of "+
					"them is refused while TLS 1.3 is allowed. To restrict ciphers, use tls-protocols TLSv1.2 and tls-ciphers.",
			),
			entryWithExample("tls-groups", "X25519:P-256",
				"Colon-separated list of the key exchange groups to allow, using OpenSSL names. The order is ignored. "+
					"The supported groups are X25519, P-256 (prime256v1), P-384 (secp384r1) and P-521 (secp521r1), "+
					"and with TLS 1.3 also X25519MLKEM768, SecP256r1MLKEM768 and SecP384r1MLKEM1024."),
			entryWithDefault(
				"tls-verify-hostnames",
				"no",
				"If set to yes, this node verifies host names when it connects to a Redis instance or another node: the server's certificate must match the server's address. "+
					"If neither tls-ca-cert-file nor tls-ca-cert-dir is set, host names are verified regardless of this directive.",
			),
			entryWithDefault(
				"tls-replication",
				"no",
				"If set to yes, the node connects to Redis instances over TLS. The tls option of a master overrides this setting.",
			),
			entryWithDefault(
				"tls-cluster",
				"no",
				"Whether gRPC and Raft connections use TLS: no, optional or yes. With optional, the node supports both TLS and plaintext, and "+
					"tries TLS first. To enable TLS in a running cluster, first set tls-cluster to optional on every node, one node at a time. "+
					"Then set it to yes, again one node at a time. "+
					"With tls-replication yes and a tls-cert-file, the default is optional.",
			),
			entryWithDefault("http-tls", "no", "If set to yes, http-port serves HTTPS."),
		},
	},
	{
		"State and logs",
		"",
		[]Entry{
			{
				Name:  "dir",
				Value: "/var/lib/sentineld",
				On:    true,
				Text: "Data directory for this node's Raft log, snapshots and identity. " +
					"It must be on persistent storage. The default is systemd's StateDirectory, which is /var/lib/sentineld in the packaged unit. " +
					"If there is no StateDirectory, the default is the working directory.",
			},
			entryWithDefault("loglevel", "notice", "Log level: debug, verbose, notice, warning or nothing."),
			entryWithDefault(
				"logfile",
				`""`,
				"Path of the log file. If the file is renamed or deleted, the next line goes to a new file, so log rotation needs no signal. "+
					"If empty, the node logs to stderr, which systemd sends to the journal.",
			),
			entryWithDefault("log-format", "text",
				"Log format: text or json. The Valkey formats legacy and logfmt are treated as text."),
		},
	},
	{
		"Scripts and webhooks",
		"",
		[]Entry{
			entryWithExample("scripts-dir", "/etc/sentineld/scripts",
				"Directory for notification and client reconfiguration scripts. "+
					"If set, scripts must be in this directory, and any script in it is allowed to run. "+
					"If scripts-dir is not set, deny-scripts-reconfig decides which scripts can run. If deny-scripts-reconfig is yes, only the scripts named in this configuration file can run. "+
					"If it is no, any script can run."),
			entryWithDefault(
				"deny-scripts-reconfig",
				"yes",
				"If set to yes, script paths cannot be changed at runtime, except to one in allow-scripts.",
			),
			entryWithExample("allow-scripts", "/usr/local/bin/move-address",
				"Absolute paths of scripts that can always be set for a master, and run."),
			entryWithExample(
				"webhook",
				"https://example.org/sentineld",
				"One or more HTTP or HTTPS URLs. The leader posts every cluster event to each URL. Use the same list on every node.",
			),
			entryWithExample("webhook-secret-file", "/etc/sentineld/webhook.secret",
				"File with the secret used to sign webhook requests. Required with webhook."),
			entryWithExample("webhook-template", "/etc/sentineld/slack.tmpl",
				"Go template files that format the webhook request body. "+
					"List one file for each webhook URL, in the same order. For a URL that needs no template, write \"\" instead of a file name."),
		},
	},
	{
		"Proxy",
		"A proxy port forwards every client to the current master. Use it for applications that take a single address and do not support Sentinel. " +
			"These directives apply only to this node, and changes take effect when you reload the configuration. " +
			"The same directives configure the standalone proxy (the command \"sentineld proxy\"), which runs without a node.",
		[]Entry{
			entryWithExample("proxy", "mymaster 6400",
				"Opens a proxy port for a master: NAME [ADDRESS:]PORT. Use one line per port. "+
					"If ADDRESS is omitted, the proxy listens on the bind addresses. "+
					"If the line ends with \"replicas\", the proxy routes each client to the healthy replica with the fewest connections. "+
					"If the line ends with \"replicas master\", the proxy also falls back to the master when no replica is healthy."),
			entryWithDefault("proxy-wait", "5",
				"How long a client connection waits if no master or replica is available, in seconds. "+
					"After that, the proxy closes the connection."),
			entryWithDefault(
				"proxy-grace",
				"2",
				"Grace period for open proxy connections, in seconds. The period starts when you stop the node or remove the proxy port from the configuration. "+
					"After that, the proxy forwards the outstanding replies for up to 6 s.",
			),
			entryWithDefault(
				"proxy-max-lag",
				"0",
				"Maximum replication lag, in bytes. The proxy does not route clients to a replica whose lag exceeds this limit. "+
					"The lag measurement can be up to 20 seconds old. 0 means no limit.",
			),
			entryWithExample("proxy-allow", "10.0.0.0/8 127.0.0.1",
				"Networks that are allowed to connect to the proxy ports. By default, all networks are allowed, "+
					"unless Redis has no password and accepts only local clients. "+
					"Proxy clients authenticate with their Redis credentials, not with sentineld credentials."),
			entryWithDefault("tls-proxy", "no",
				"If set to yes, the proxy ports terminate TLS with the node's certificate. "+
					"If set to no, traffic is forwarded unchanged, including TLS between the client and Redis."),
		},
	},
	{
		"Masters",
		"These directives use the same syntax as sentinel.conf. Each master is added to the cluster only once, either from this file when the cluster is " +
			"created or with sentinelctl monitor. After that, the cluster's replicated state takes precedence over the file. " +
			"To change a master, use sentinelctl set or SENTINEL SET, or edit the file and run sentinelctl apply. " +
			"The address in a \"sentinel monitor\" line can point to a replica, or to an instance that is not running yet. " +
			"sentineld reconfigures no instance until it has found the actual master. Meanwhile, sentinelctl status shows what the cluster is waiting for. " +
			"If the file has known-replica lines written by Redis Sentinel, sentineld also uses those replicas to find the master.",
		append([]Entry{
			entryWithExample("sentinel monitor", "mymaster 10.0.0.11 6379 2",
				"Monitors a master: NAME HOST PORT QUORUM. A failover starts only if at least QUORUM voting nodes "+
					"consider the master down."),
		}, masterOptionEntries()...),
	},
	{
		"Settings of the whole cluster",
		"The configuration file provides only the initial values of these settings. " +
			"Later edits to the file do not take effect automatically. " +
			"To change a setting in a running cluster, use sentinelctl apply or SENTINEL CONFIG SET.",
		[]Entry{
			entryWithDefault("resolve-hostnames", "no",
				"If set to yes, Sentinel protocol commands accept host names as master addresses."),
			entryWithDefault("announce-hostnames", "no",
				"If set to yes, clients receive the host name of each instance that was configured with a host name. "+
					"If set to no, clients receive the resolved IP addresses."),
			entryWithDefault(
				"failover-brake",
				"50",
				"Prevents mass failovers caused by a node's own network failure. The value is a percentage of all masters. "+
					"The brake engages on a node when two conditions are met. First, at least ten masters are unresponsive at the same time, and their share of all masters "+
					"exceeds this percentage. Second, the node cannot reach any of the remaining Redis instances either. "+
					"The node then assumes that it is partitioned, and does not report any further instances as down. 0 disables the brake.",
			),
			entryWithDefault("remove-dead-nodes-after", "0",
				"Number of seconds (60 or more) after which an unreachable node is removed automatically. "+
					"The node is removed only if a majority of the remaining nodes is reachable and every master's quorum can still be met. 0 disables automatic removal."),
		},
	},
}

// sampleWidth is the column at which the comments of the sample file wrap, in bytes.
const sampleWidth = 100

// Sample returns a configuration file that documents every directive. All directives are commented
// out, except those marked On.
func Sample() string {
	var b strings.Builder
	comment := func(text string) {
		line := "#"
		for word := range strings.FieldsSeq(text) {
			if len(line)+1+len(word) > sampleWidth {
				b.WriteString(line + "\n")
				line = "#"
			}
			line += " " + word
		}
		b.WriteString(line + "\n")
	}
	comment(
		"Configuration file for sentineld. See man sentineld.conf for details. To check the file for errors, run sentineld --check-config FILE.",
	)
	b.WriteString("#\n")
	comment(
		"Lines that start with # and a space are explanations. Lines that start with # and no space are disabled directives: remove the # to enable one. " +
			"The value shown is the default, unless it is marked as an example.",
	)
	b.WriteString("#\n")
	comment(
		"Comments must be on their own line. Put values that contain spaces in quotes. Use include PATTERN to read other files.",
	)
	for _, c := range manual {
		b.WriteString("\n\n# ==== " + c.Title + "\n")
		if c.Intro != "" {
			comment(c.Intro)
		}
		for _, e := range c.Entries {
			b.WriteString("\n")
			comment(e.Text)
			if !e.Default && !e.On {
				comment("Example:")
			}
			if !e.On {
				b.WriteString("#")
			}
			b.WriteString(e.Name + " " + e.Value + "\n")
		}
	}
	return b.String()
}
