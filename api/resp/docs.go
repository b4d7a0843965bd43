package resp

import "strings"

// docs maps the full name of every listed command to its documentation.
var docs = map[string]doc{
	"acl": {
		since: "6.0.0", group: "server", complexity: subcommandComplexity,
		summary: "Manages users and their ACL permissions.",
	},
	"acl|cat": aclDoc("6.0.0", "Lists the ACL categories, or the commands in a category.",
		optional(str("categoryname"))),
	"acl|deluser": aclAdminDoc("6.0.0", "Removes users from the cluster.", multiple(str("username"))),
	"acl|dryrun": aclAdminDoc("7.0.0", "Reports whether a user may run a command.", str("username"),
		str("command"), optional(multiple(str("arg")))),
	"acl|genpass": aclDoc("6.0.0", "Generates a random password.", optional(num("bits"))),
	"acl|getuser": aclAdminDoc("6.0.0", "Returns the ACL permissions of a user.", str("username")),
	"acl|help":    helpDoc("6.0.0", "server"),
	"acl|list":    aclAdminDoc("6.0.0", "Lists the users in ACL file format."),
	"acl|load":    aclAdminDoc("6.0.0", "Reloads the ACL file, if one is configured."),
	"acl|log": aclAdminDoc("6.0.0", "Lists failed authentication attempts, or clears the list.",
		optional(oneOf("operation", num("count"), token("RESET")))),
	"acl|save": aclAdminDoc("6.0.0", "Has no effect; accepted if an ACL file is configured."),
	"acl|setuser": aclAdminDoc("6.0.0", "Creates or modifies a cluster-wide user.", str("username"),
		optional(multiple(str("rule")))),
	"acl|users":  aclAdminDoc("6.0.0", "Lists the names of the users."),
	"acl|whoami": aclDoc("6.0.0", "Returns the user of this connection."),
	"auth": loginDoc("1.0.0", "Authenticates the connection.", optional(str("username")),
		str("password")),
	"client": {
		since: "2.4.0", group: "connection", complexity: subcommandComplexity, summary: "Manages client connections.",
	},
	"client|caching": clientDoc("6.0.0", "Accepted for compatibility; there are no keys to cache.",
		oneOf("mode", token("YES"), token("NO"))),
	"client|getname":  clientDoc("2.6.9", "Returns the name of this connection."),
	"client|getredir": clientDoc("6.0.0", "Returns the client ID that CLIENT TRACKING redirects to."),
	"client|help":     helpDoc("5.0.0", "connection"),
	"client|id":       clientDoc("5.0.0", "Returns the id of this connection."),
	"client|info":     withTips(clientDoc("6.2.0", "Describes this connection."), "nondeterministic_output"),
	"client|kill":     clientAdminDoc("2.4.0", "Closes connections.", argKill),
	"client|list": withTips(clientAdminDoc("2.4.0", "Lists connections.", withToken("TYPE", optional(argType)),
		withToken("ID", optional(blockOf("id", multiple(num("client-id")))))), "nondeterministic_output"),
	"client|no-evict": clientAdminDoc("7.0.0", "Accepted for compatibility; connections are never evicted.",
		oneOf("enabled", token("ON"), token("OFF"))),
	"client|pause": clientAdminDoc("2.9.50",
		"Suspends all commands for the given time; WRITE mode has no effect.", num("timeout"),
		optional(oneOf("mode", token("WRITE"), token("ALL")))),
	"client|reply": clientDoc("3.2.0", "Switches the replies to this connection on or off.",
		oneOf("on_off_skip", token("ON"), token("OFF"), token("SKIP"))),
	"client|setinfo": clientDoc("7.2.0", "Sets the name or version of the client library.",
		oneOf("attr", withToken("LIB-NAME", str("libname")), withToken("LIB-VER", str("libver")))),
	"client|setname": clientDoc("2.6.9", "Sets the name of this connection.", str("connection-name")),
	"client|tracking": clientDoc("6.0.0", "Accepted for compatibility; there are no keys to invalidate.",
		argTracking...),
	"client|trackinginfo": clientDoc("6.2.0", "Returns the options of CLIENT TRACKING."),
	"client|unblock": clientAdminDoc("5.0.0", "Has no effect; no command blocks on a key.", num("client-id"),
		optional(oneOf("timeout_error", token("TIMEOUT"), token("ERROR")))),
	"client|unpause": clientAdminDoc("6.2.0", "Resumes commands suspended by CLIENT PAUSE."),
	"command": withTips(commandDoc("2.8.13", "Lists all commands with their details."),
		"nondeterministic_output_order"),
	"command|count": commandDoc("2.8.13", "Counts the commands."),
	"command|docs": withTips(commandDoc("7.0.0",
		"Returns documentation for all commands, or for the specified ones.", argNames),
		"nondeterministic_output_order"),
	"command|getkeys":         commandDoc("2.8.13", "Accepted for compatibility; no command has key arguments."),
	"command|getkeysandflags": commandDoc("7.0.0", "Accepted for compatibility; no command has key arguments."),
	"command|help":            commandDoc("5.0.0", helpSummary),
	"command|info": withTips(commandDoc("2.8.13",
		"Returns details of all commands, or of the specified ones.", argNames), "nondeterministic_output_order"),
	"command|list": withTips(commandDoc("7.0.0", "Lists the names of commands.", argFilter),
		"nondeterministic_output_order"),
	"hello": loginDoc("6.0.0",
		"Selects the protocol version and returns server information.", argHello),
	"info": {
		since: "1.0.0", group: "server", complexity: "O(N) with the number of masters", flags: "loading stale",
		tips:    "nondeterministic_output request_policy:all_shards response_policy:special",
		summary: "Returns information and statistics about this node.",
		args:    []arg{optional(multiple(str("section")))},
	},
	"ping": {
		since: "1.0.0", group: "connection", complexity: "O(1)", flags: "fast",
		tips: "request_policy:all_shards response_policy:all_succeeded", summary: "Returns PONG, or the given message.",
		args: []arg{optional(str("message"))},
	},
	"psubscribe": pubsubDoc("Subscribes to channels that match the patterns.", multiple(blockOf("pattern", pattern()))),
	"publish": {
		since: "2.0.0", group: "pubsub", complexity: "O(1)", flags: "pubsub loading stale fast",
		summary: "Accepts and ignores Sentinel hello messages.", args: []arg{str("channel"), str("message")},
	},
	"punsubscribe": pubsubDoc("Unsubscribes from the patterns.", optional(multiple(pattern()))),
	"role": {
		since: "2.8.12", group: "server", complexity: "O(N) with the number of masters", flags: baseFlags + " fast",
		summary: "Returns the role (sentinel) and the names of the monitored masters.",
	},
	"sentinel": {
		since: "2.8.4", group: "sentinel", complexity: subcommandComplexity, flags: "admin",
		summary: "Manages monitored masters and their replicas.",
	},
	"sentinel|ckquorum": sentinelDoc("2.8.4",
		"Reports whether a failover would succeed if the master died now.", argMaster),
	"sentinel|config": sentinelDoc("6.2.0", "Gets or sets node and cluster settings.", argConfig),
	"sentinel|debug": sentinelDoc("7.0.0",
		"Returns timing parameters in milliseconds; only the script parameters can be changed.",
		multiple(blockOf("parameter_value", str("parameter"), str("value")))),
	"sentinel|failover": sentinelDoc("2.8.4",
		"Switches over a running master without data loss, or fails over a master that is down.", argMaster,
		optional(token("COORDINATED"))),
	"sentinel|flushconfig":             sentinelDoc("2.8.4", "Has no effect; every change is already written to disk."),
	"sentinel|get-master-addr-by-name": sentinelDoc("2.8.4", "Returns host and port of the master.", argMaster),
	"sentinel|help":                    helpDoc("6.2.0", "sentinel"),
	"sentinel|info-cache": sentinelDoc("3.2.0", "Returns the last INFO of the instances, and its age.",
		multiple(str("nodename"))),
	"sentinel|is-master-down-by-addr": sentinelDoc("2.8.4",
		"Reports whether this node considers the master down; it never grants a vote.", str("ip"), num("port"),
		num("current-epoch"), str("runid")),
	"sentinel|master":  sentinelDoc("2.8.4", "Returns the state of the master.", argMaster),
	"sentinel|masters": sentinelDoc("2.8.4", "Returns the states of all masters."),
	"sentinel|monitor": sentinelDoc("2.8.4", "Starts monitoring a master on every node.", str("name"),
		str("ip"), num("port"), num("quorum")),
	"sentinel|myid":            sentinelDoc("6.2.0", "Returns the id of this node."),
	"sentinel|pending-scripts": sentinelDoc("2.8.4", "Lists running and queued scripts."),
	"sentinel|remove":          sentinelDoc("2.8.4", "Stops monitoring a master on every node.", argMaster),
	"sentinel|replicas":        sentinelDoc("5.0.0", "Returns the states of the master's replicas.", argMaster),
	"sentinel|reset": sentinelDoc("2.8.4",
		"Resets the discovered state of the masters whose names match the pattern.", pattern()),
	"sentinel|sentinels": sentinelDoc("2.8.4", "Lists the other nodes.", argMaster),
	"sentinel|set": sentinelDoc("2.8.4", "Changes options of a master atomically.", argMaster,
		multiple(blockOf("option_value", str("option"), str("value")))),
	"sentinel|simulate-failure": sentinelDoc("3.2.0",
		"Makes this node crash in the next failover that it leads.",
		optional(
			multiple(oneOf("mode", token("CRASH-AFTER-ELECTION"), token("CRASH-AFTER-PROMOTION"), token("HELP"))),
		)),
	"sentinel|slaves": withDeprecation(sentinelDoc("2.8.0",
		"Returns the states of the master's replicas.", argMaster), "5.0.0", "`SENTINEL REPLICAS`"),
	"shutdown": {
		since: "1.0.0", group: "server", complexity: "O(1)", flags: adminFlags + " no_multi allow_busy",
		summary: "Stops this node, as SIGTERM does.",
		args: []arg{
			optional(oneOf("nosave_save", token("NOSAVE"), token("SAVE"))), optional(token("NOW")),
			optional(token("FORCE")), optional(token("ABORT")),
		},
	},
	"subscribe":   pubsubDoc("Subscribes to channels.", multiple(str("channel"))),
	"unsubscribe": pubsubDoc("Unsubscribes from channels.", optional(multiple(str("channel")))),
}

// Texts that many commands share.
const (
	baseFlags            = "noscript loading stale"
	adminFlags           = "admin noscript loading stale"
	subcommandComplexity = "Depends on the subcommand."
	helpSummary          = "Lists the subcommands."
)

func aclDoc(since, summary string, args ...arg) doc {
	return doc{since: since, group: "server", complexity: "O(1)", flags: baseFlags, summary: summary, args: args}
}

// aclAdminDoc returns the COMMAND documentation of an ACL subcommand that has the admin flag. since is
// the Redis version that introduced the subcommand.
func aclAdminDoc(since, summary string, args ...arg) doc {
	d := aclDoc(since, summary, args...)
	d.flags = adminFlags
	return d
}

func clientDoc(since, summary string, args ...arg) doc {
	return doc{since: since, group: "connection", complexity: "O(1)", flags: baseFlags, summary: summary, args: args}
}

// clientAdminDoc returns the COMMAND documentation of a CLIENT subcommand that has the admin flag.
// since is the Redis version that introduced the subcommand.
func clientAdminDoc(since, summary string, args ...arg) doc {
	d := clientDoc(since, summary, args...)
	d.flags, d.complexity = adminFlags, "O(N) with the number of connections"
	return d
}

func commandDoc(since, summary string, args ...arg) doc {
	return doc{since: since, group: "server", complexity: "O(1)", flags: "loading stale", summary: summary, args: args}
}

// loginDoc returns the COMMAND documentation of AUTH or HELLO, whose no_auth flag shows that a
// client may send them before it has authenticated.
func loginDoc(since, summary string, args ...arg) doc {
	return doc{
		since: since, group: "connection", complexity: "O(1)", flags: baseFlags + " fast no_auth allow_busy",
		summary: summary, args: args,
	}
}

// pubsubDoc returns the COMMAND documentation of a command that subscribes or unsubscribes. All of
// these date from Redis 2.0.0.
func pubsubDoc(summary string, args ...arg) doc {
	return doc{
		since: "2.0.0", group: "pubsub", complexity: "O(N) with the number of names", flags: "pubsub " + baseFlags,
		summary: summary, args: args,
	}
}

func sentinelDoc(since, summary string, args ...arg) doc {
	return doc{since: since, group: "sentinel", complexity: "O(1)", flags: "admin", summary: summary, args: args}
}

func helpDoc(since, group string) doc {
	return doc{since: since, group: group, complexity: "O(1)", flags: "loading stale", summary: helpSummary}
}

func withTips(d doc, tips string) doc { d.tips = tips; return d }

func withDeprecation(d doc, since, instead string) doc {
	d.deprecatedSince, d.replacedBy = since, instead
	return d
}

func str(name string) arg { return arg{name: name, kind: kindString} }

func num(name string) arg { return arg{name: name, kind: kindInteger} }

func pattern() arg { return arg{name: "pattern", kind: kindPattern} }

// token returns an argument that is a literal keyword.
func token(word string) arg { return arg{name: strings.ToLower(word), kind: kindToken, token: word} }

func oneOf(name string, parts ...arg) arg { return arg{name: name, kind: kindOneOf, parts: parts} }

func blockOf(name string, parts ...arg) arg { return arg{name: name, kind: kindBlock, parts: parts} }

func optional(a arg) arg { a.optional = true; return a }

func multiple(a arg) arg { a.multiple = true; return a }

// withToken returns the argument with a keyword before its value.
func withToken(token string, a arg) arg { a.token = token; return a }

var (
	argMaster = str("master-name")
	argNames  = optional(multiple(str("command-name")))
	argType   = oneOf("normal_master_replica_pubsub", token("NORMAL"), token("MASTER"), token("REPLICA"),
		token("PUBSUB"))
	argKill = oneOf("filter", str("ip:port"), multiple(oneOf("new-format",
		withToken("ID", optional(num("client-id"))), withToken("TYPE", optional(argType)),
		withToken("USER", optional(str("username"))),
		withToken("ADDR", optional(str("ip:port"))), withToken("LADDR", optional(str("ip:port"))),
		withToken("SKIPME", optional(str("yes/no"))))))
	argTracking = []arg{
		oneOf("status", token("ON"), token("OFF")), withToken("REDIRECT", optional(num("client-id"))),
		{name: "prefix", kind: kindString, token: "PREFIX", optional: true, multiple: true, repeatToken: true},
		optional(token("BCAST")), optional(token("OPTIN")), optional(token("OPTOUT")), optional(token("NOLOOP")),
	}
	argFilter = withToken("FILTERBY", optional(oneOf("filterby",
		withToken("MODULE", str("module-name")), withToken("ACLCAT", str("category")),
		withToken("PATTERN", pattern()))))
	argHello = optional(blockOf("arguments", num("protover"),
		withToken("AUTH", optional(blockOf("username_password", str("username"), str("password")))),
		withToken("SETNAME", optional(str("clientname")))))
	argConfig = oneOf("set_or_get",
		withToken("SET", multiple(blockOf("set_param_value", str("parameter"), str("value")))),
		withToken("GET", multiple(str("parameter"))))
)
