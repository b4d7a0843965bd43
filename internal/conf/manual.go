package conf

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Chapter is a group of directives, as the manual and the sample file have them.
type Chapter struct {
	Title string
	// Intro is said before the directives; "" for nothing.
	Intro   string
	Entries []Entry
}

// Entry explains a directive.
type Entry struct {
	Name string
	// Value is what stands behind the name: the default, or an example where there is none.
	Value string
	// Default: Value is the default.
	Default bool
	Text    string
	// On: the sample gives the directive this value, and not only a comment.
	On bool
}

// Manual explains every directive that has a meaning here.
func Manual() []Chapter { return slices.Clone(manual) }

// initial explains a directive with its default; example one that has none, or whose default depends on something.
func initial(name, value, text string) Entry {
	return Entry{Name: name, Value: value, Default: true, Text: text}
}
func example(name, value, text string) Entry { return Entry{Name: name, Value: value, Text: text} }

// optionsOfMasters explains the options of a master, as the option table does. What concerns its host comes last.
func optionsOfMasters() (out []Entry) {
	for _, o := range raftfsm.OptionTable() {
		if o.Name == raftfsm.CrashAfterOption {
			o.Default = strconv.FormatInt(raftfsm.UsualCrashAfter.Milliseconds(), 10)
		}
		if o.Help != "" {
			out = append(out, Entry{Name: "sentinel " + o.Name, Value: "mymaster " + cmp.Or(o.Default, o.Example), Default: o.Default != "", Text: o.Help})
		}
	}
	last := []string{"master-reboot-down-after-period", "auth-user", "auth-pass", "rename-command", "tls", "notification-script", "client-reconfig-script"}
	place := func(e Entry) int { return slices.Index(last, strings.TrimPrefix(e.Name, "sentinel ")) }
	slices.SortStableFunc(out, func(a, b Entry) int { return place(a) - place(b) })
	return out
}

var manual = []Chapter{
	{"The cluster", "Three nodes on three hosts have the same lines here; five outlive two losses.", []Entry{
		example("cluster-peers", "10.0.0.1 10.0.0.2 10.0.0.3", "Where nodes are looked for, as HOST[:GRPCPORT]; the port is grpc-port "+
			"unless given. The same line on every node, itself included. A name with several addresses is several peers, resolved anew at "+
			"each try. Without this line the node is a cluster of its own."),
		example("bootstrap-expect", "3", "A new cluster is formed once so many nodes without state have found each other: more than half "+
			"of the peers, at most 99, the same number on every node. Needed with cluster-peers; 0 never forms a cluster and only joins one."),
		initial("cluster-name", "sentineld", "Nodes and backups of another name are refused. 1 to 64 letters, digits, dots, dashes and "+
			"underscores."),
		example("cluster-secret-file", "/etc/sentineld/secret", "The file of the secret that nodes know each other by, the same on every "+
			"node. Needed as soon as nodes talk beyond loopback. It must be readable for the daemon's user, and for nobody else."),
		example("node-id", "redis-1", "The name that operators see; the host's name up to its first dot unless given. Every node has one "+
			"of its own. A node that lost its disk joins under the same name again."),
		initial("node-role", "voter", "voter, or observer: that one serves reads and neither probes nor votes."),
		initial("raft-timing", "default", "default; lan for a quiet network: a lost leader is replaced faster; wan for nodes far apart, or thousands of masters on machines that have "+
			"other work: a leader that is slow for half a second goes on, one that is lost is replaced a second later than by default. The same on every node."),
	}},
	{"Network", "All ports are bound on the addresses of bind.", []Entry{
		initial("bind", "127.0.0.1 -::1", "Addresses to listen on. * is every IPv4 address and ::* every IPv6 address; with - in front it "+
			"is no fault if an address is missing. Nodes on several hosts need more than loopback, such as * -::* for everything."),
		initial("protected-mode", "yes", "yes serves loopback alone, whatever is bound, as long as the default user needs no password, except to "+
			"nodes that know the secret."),
		example("requirepass", "a-long-secret", "The password of the default user, whom everybody is who names no other: for clients (AUTH), "+
			"sentinelctl (--password-file) and gRPC alike."),
		example("user", "ada on >a-long-secret +@all", "A user and what is allowed, by the rules of Redis's ACL; one line for each. A user without "+
			"+@all needs each command, such as +sentinel|get-master-addr-by-name, and &* for subscriptions. The same users hold on every port."),
		example("aclfile", "/etc/sentineld/users.acl", "A file with user lines, in place of such lines here. ACL LOAD reads it anew, as a reload does."),
		initial("metrics-login", "no", "yes wants a user who may run INFO for /metrics, by HTTP's basic authentication. Health and the checks of load "+
			"balancers never want one."),
		initial("port", "26379", "The Sentinel protocol, for Redis clients and redis-cli; 0 turns it off. The defaults of the other ports "+
			"lie 100, 200 and 300 above it."),
		initial("grpc-port", "26479", "gRPC, for sentinelctl, applications and other nodes."),
		initial("raft-port", "26579", "The replicated log, between nodes."),
		initial("http-port", "26679", "The dashboard, metrics, health and the checks of load balancers; 0 turns it off."),
		example("announce-ip", "10.0.0.1", "The address or name that nodes and clients get; unless given, the local address from "+
			"which peers are reached. Never a wildcard."),
		example("announce-port", "26379", "The port of the Sentinel protocol that clients get; port unless given."),
	}},
	{"TLS", "These are Redis's directives. sentinelctl tls init makes an authority and a certificate for each node. Certificates are read anew when their files " +
		"change, and no connection is dropped for it.", []Entry{
		initial("tls-port", "0", "The Sentinel protocol by TLS, beside port or in its place (port 0). 0 turns it off."),
		example("tls-cert-file", "/etc/sentineld/tls/node.crt", "The node's certificate in PEM, with those between it and the authority."),
		example("tls-key-file", "/etc/sentineld/tls/node.key", "Its key in PEM."),
		example("tls-key-file-pass", "a-password", "The password of the key, if it is encrypted."),
		example("tls-client-cert-file", "/etc/sentineld/tls/client.crt", "What the node presents to Redis and to other nodes, if that is another certificate."),
		example("tls-client-key-file", "/etc/sentineld/tls/client.key", "Its key."),
		example("tls-client-key-file-pass", "a-password", "The password of that key."),
		example("tls-ca-cert-file", "/etc/sentineld/tls/ca.crt", "The authorities that others are checked by; unless given, with tls-ca-cert-dir, those of the system."),
		example("tls-ca-cert-dir", "/etc/ssl/certs", "A directory of such files."),
		initial("tls-auth-clients", "yes", "yes wants a certificate of every client, other nodes among them, no wants none, and optional checks one that is presented."),
		initial("tls-auth-clients-user", "off", "cn logs a client of the Sentinel protocol in as the user of its certificate's common name, uri as that of one of its URIs. Where no user who "+
			"may log in has that name, it is the default user, as without a certificate."),
		example("tls-protocols", "\"TLSv1.2 TLSv1.3\"", "The versions that are spoken; unless given, both."),
		example("tls-ciphers", "ECDHE-RSA-AES128-GCM-SHA256", "The ciphers of TLS 1.2 by OpenSSL's names, with : between them. Of an expression such as HIGH:!aNULL nothing "+
			"is taken: Go's own choice holds."),
		initial("tls-verify-hostnames", "no", "yes wants the certificates of Redis and of nodes to be for the host that is dialled. Without configured authorities that holds in any case."),
		initial("tls-replication", "no", "yes dials the instances by TLS, unless the option tls of a master says otherwise."),
		initial("tls-cluster", "no", "What gRPC and the replicated log speak: no, optional (both, TLS first) or yes. A running cluster goes to yes by way of optional, node by node."),
		initial("http-tls", "no", "yes serves http-port by TLS."),
	}},
	{"State and logs", "", []Entry{
		{Name: "dir", Value: "/var/lib/sentineld", On: true, Text: "Log, snapshots and identity of this node, on a disk that survives " +
			"a restart. Unless given, the StateDirectory of systemd, which is /var/lib/sentineld in the unit of the package, else the " +
			"working directory."},
		initial("loglevel", "notice", "debug, verbose, notice, warning or nothing."),
		initial("logfile", `""`, "A path, opened anew at a reload; an empty word is stderr, which systemd keeps in its journal."),
		initial("log-format", "text", "text or json. Valkey's legacy and logfmt stand for text."),
	}},
	{"Scripts and webhooks", "", []Entry{
		example("scripts-dir", "/etc/sentineld/scripts", "Scripts of masters must lie in this directory, and whatever lies there may run. "+
			"Unless given, those that this file names may run."),
		initial("deny-scripts-reconfig", "yes", "yes refuses to change the paths of scripts at run time."),
		example("webhook", "https://example.org/sentineld", "URLs, http or https, that every event of the cluster is posted to by the node "+
			"that leads. The same on every node."),
		example("webhook-secret-file", "/etc/sentineld/webhook.secret", "The file of the secret that webhooks are signed with. Needed with "+
			"webhook."),
		example("webhook-template", "/etc/sentineld/slack.tmpl", "Files of Go templates that make what is sent, one for each URL of webhook in the same order, "+
			"or \"\" for the event itself."),
	}},
	{"Proxy", "A port that leads every client to the present master, for programs that take one address and know nothing of Sentinels. These lines are of " +
		"this node and change at a reload; so do those of sentineld proxy, which runs without a node.", []Entry{
		example("proxy", "mymaster 6400", "NAME [ADDRESS:]PORT, on the addresses of bind unless one is given; a line for each port. With replicas behind it "+
			"clients get the healthy replica with the fewest connections, and with replicas master the master while there is none."),
		initial("proxy-wait", "5", "Seconds that a client is held while there is no master, or no replica, until its connection is closed."),
		initial("proxy-grace", "2", "Seconds that connections go on when the node stops, or their line is taken away."),
		initial("proxy-max-lag", "0", "Bytes that a replica may be behind its master to get clients, by readings up to 20 s old. 0 takes any number."),
		example("proxy-allow", "10.0.0.0/8 127.0.0.1", "The networks whose clients are served; unless given, all. Users and passwords are those of Redis."),
		initial("tls-proxy", "no", "yes has the proxies speak TLS to their clients, by the node's certificate. With no everything is passed on as it is, TLS of the clients with Redis too."),
	}},
	{"Masters", "A master is put under watch once in the cluster's life: by its line here when the cluster is founded, or by " +
		"sentinelctl monitor. Its instance may start later or be a replica: no instance gets an order until the master is found, and status says what is waited for. Replicas that lines known-replica name, as Redis Sentinel writes them, help to find it. From then on the cluster's own state counts, which sentinelctl set and SENTINEL SET change; " +
		"sentinelctl apply brings it to what a file says. " +
		"These lines are those of sentinel.conf.", append([]Entry{
		example("sentinel monitor", "mymaster 10.0.0.11 6379 2", "NAME HOST PORT QUORUM: so many nodes that vote must find the master "+
			"down before a failover begins."),
	}, optionsOfMasters()...)},
	{"Settings of the whole cluster", "They have their first value from this file and are changed by sentinelctl apply or SENTINEL " +
		"CONFIG SET afterwards; what the file says is then not read again.", []Entry{
		initial("resolve-hostnames", "no", "yes lets masters be named by host names where the Sentinel protocol is spoken."),
		initial("announce-hostnames", "no", "yes gives clients host names as they are in the configuration, no the addresses that those have."),
		initial("failover-brake", "50", "A node for which so many percent of all masters, and ten at least, are silent at once, and which "+
			"reaches no other instance either, takes itself for the one that is cut off and withholds its verdicts. 0 turns it off."),
		initial("remove-dead-nodes-after", "0", "Seconds, 60 or more, after which a node that is not heard of is removed, while a "+
			"majority of the nodes that would be left is heard and no master's quorum becomes unreachable. 0 never does."),
	}},
}

// sampleWidth is that of the sample's lines, in bytes.
const sampleWidth = 100

// Sample is a configuration file with everything in it, as a comment but for what is On.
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
	comment("sentineld's configuration, explained further by man sentineld.conf. sentineld --check-config FILE finds every fault.")
	b.WriteString("#\n")
	comment("A # with a space behind it begins an explanation; one without stands before a directive: take it away to give the " +
		"directive a value. What stands there is the default, or an example where it says so.")
	b.WriteString("#\n")
	comment("A comment needs a line of its own. Words with spaces stand in quotes. include PATTERN reads other files.")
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
