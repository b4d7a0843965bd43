package doctor

// stallsExpireAdvice ends the advice about stalls, because a fix does not clear the finding immediately.
const stallsExpireAdvice = "The finding disappears within ten minutes of the last stall"

// clientEntries describes the findings about errors that Redis returns to clients.
var clientEntries = map[string]Entry{
	"master_full": {
		Severity: Problem, Effect: effectNoWrites,
		Condition: "A master has reached `maxmemory` and does not evict keys.",
		Why:       "the master rejects every write that needs memory (OOM)",
		Advice: "if the hosts have enough memory, raise maxmemory on the master and its replicas. " +
			"Otherwise, delete keys that you do not need{persist-setting}",
		Commands: run("{redis-cli} CONFIG SET maxmemory {value}", configRewriteCommand),

		ClientsFailing: true,
		Brief:          "if the hosts have enough memory, raise maxmemory on the master and its replicas",
	},
	"writes_blocked": {
		Severity: Problem,
		Effect:   effectNoWrites,
		Condition: "Writes to the master have been paused for a second or more, by `CLIENT PAUSE WRITE` or by a " +
			"`FAILOVER` command that is waiting for a replica. sentineld's own pauses are not reported.",
		Why: "every write waits until the pause ends. The master still responds to PING, so it is not failed over",
		Advice: "end the pause, unless a backup, a migration or a failover drill is running. " +
			"Such a task relies on the pause, and may lose the writes that follow",
		Commands: run("{redis-cli} CLIENT UNPAUSE"),

		ClientsFailing: true,
		Brief:          "end the pause, unless a backup, migration or drill relies on it and would lose the next writes",
	},
	"master_stalls": {
		Severity: Problem,
		Effect:   effectStalls,
		Condition: "The master has delayed its reply to a probe by a second or more, at least three times in the " +
			"last ten minutes. The finding names the slowest command in `SLOWLOG`, if sentineld may read it.",
		Why: "Redis serves no other client while it runs a slow command. A stall that reaches " +
			"down-after-milliseconds causes a failover",
		Advice: "look for a slow command in SLOWLOG. If there is none, check the master's host for slow forks, " +
			"swapping and CPU starvation, and the network for packet loss. " + stallsExpireAdvice,
		Commands: run("{redis-cli} SLOWLOG GET 10"),
	},
	"max_clients": {
		Severity:  Problem,
		Effect:    effectNoConnections,
		Condition: "The master has reached `maxclients`, and rejects new connections.",
		Why:       "existing connections keep working, but new and restarted clients get errors, and replicas cannot reconnect",
		Advice:    freeConnectionsAdvice,
		Commands:  run(listConnectionsCommand),

		ClientsFailing: true,
		Brief:          freeConnectionsBrief,
	},
	"replica_max_clients": {
		Severity: Warning, Effect: effectSomeClients,
		Condition: "A replica has reached `maxclients`, and rejects new connections.",
		Why:       "new clients cannot read from the replica. If it is promoted, they cannot write either",
		Advice:    freeConnectionsAdvice,
		Commands:  run(listConnectionsCommand),

		ClientsFailing: true,
		Brief:          freeConnectionsBrief,
	},
	"master_loading": {
		Severity:  Problem,
		Effect:    effectNoWrites,
		Condition: "The master is loading its data from disk. The finding shows Redis's estimate of the progress and of the remaining time.",
		Why:       "the master rejects reads and writes (LOADING) until it has loaded all its data",
		Advice:    "wait until loading has finished, because a restart of Redis would start it again from the beginning",
		Commands:  run("{redis-cli} INFO persistence"),

		ClientsFailing: true,
	},
	"readonly_errors": {
		Severity: Warning,
		Effect:   effectSomeClients,
		Condition: "A replica keeps rejecting writes with `READONLY`. These errors are not reported in the first minute " +
			"after a failover or a switchover.",
		Why: "an application treats this replica as the master, so its writes fail",
		Advice: "make the application look up the master through sentineld or connect through a proxy, or " +
			"restart it if it already does",
		Commands: run("sentinelctl get-master-addr {master}"),

		ClientsFailing: true,
	},
}
