package scale

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// figure is one row of the result table.
type figure struct {
	id, what string
	unit     string
	target   target
}

// sample contains the results of one run of an experiment, by figure ID.
type sample map[string]float64

func (s sample) String() string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(s)) {
		parts = append(parts, fmt.Sprintf("%s=%s", id, formatNumber(s[id])))
	}
	return strings.Join(parts, " ")
}

// figures lists the rows of the table in order.
var figures = []figure{
	{
		id: "fifty-median", what: "50 of 500 masters killed together (down-after 1000 ms): median failover time",
		unit: "ms", target: atMostTimes(0.67, previous),
	},
	{id: "fifty-max", what: "50 of 500 masters killed together: slowest failover", unit: "ms"},
	{id: "add", what: "Add 500 masters with one call each", unit: "ms"},
	{id: "import", what: "Add 500 masters with one `sentinelctl apply`", unit: "ms"},
	{
		id:     "rest-cpu",
		what:   "500 masters and 500 replicas, idle, default down-after: CPU of the busiest node in the steady state",
		unit:   "% of a core",
		target: atMostTimes(0.6, redisSentinel),
	},
	{id: "first-cpu", what: "500 masters, idle: CPU of the busiest node in the first minute", unit: "% of a core"},
	{id: "short-cpu", what: "500 masters, idle, down-after 1000 ms: CPU of the busiest node", unit: "% of a core"},
	{id: "rest-commands", what: "500 masters, idle: commands that all nodes together send to one instance", unit: "/s"},
	{
		id:     "rest-memory",
		what:   "500 masters, idle: resident memory of the largest node",
		unit:   "MiB",
		target: atMost(50),
	},
	{id: "many-memory-each", what: "Resident memory per additional instance", unit: "KiB", target: atMost(20)},
	{id: "many-import", what: "Grow from 500 to 9,000 masters with one `sentinelctl apply`", unit: "s"},
	{
		id: "many-cpu", what: "9,000 masters and 9,000 replicas, idle: CPU of the busiest node",
		unit: "% of a core", target: atMost(35),
	},
	{
		id: "many-memory", what: "9,000 masters, idle: resident memory of the largest node",
		unit: "MiB", target: atMost(420),
	},
	{id: "many-false", what: "9,000 masters, added and idle: false down events", target: never()},
	{id: "many-elections", what: "9,000 masters, added and idle: leader elections", target: never()},
	{
		id: "rack-median", what: "900 of 9,000 masters killed together: median failover time, including detection",
		unit: "ms",
	},
	{
		id: "rack-max", what: "900 of 9,000 masters killed together: slowest failover, including detection",
		unit: "ms", target: atMost(10000),
	},
	{id: "rack-detection", what: "900 of 9,000 masters killed together: slowest detection", unit: "ms"},
	{
		id: "rack-failover", what: "900 of 9,000 masters killed together: longest time from detection to a new master",
		unit: "ms", target: atMostTimes(0.5, previous),
	},
	{id: "rack-elections", what: "900 of 9,000 masters killed together: leader elections", target: never()},
	{id: "mass-add-elections", what: "Under CPU load, 9,000 masters added and idle: leader elections", target: never()},
	{id: "mass-each-100", what: "Under CPU load, 100 of 9,000 masters killed: time per failover", unit: "ms"},
	{id: "mass-each-300", what: "Under CPU load, 300 more killed: time per failover", unit: "ms"},
	{id: "mass-each-900", what: "Under CPU load, 900 more killed: time per failover", unit: "ms"},
	{id: "mass-median-900", what: "Under CPU load, 900 killed: median failover time, including detection", unit: "ms"},
	{id: "mass-max-900", what: "Under CPU load, 900 killed: slowest failover, including detection", unit: "ms"},
	{id: "mass-failover-900", what: "Under CPU load, 900 killed: slowest failover, without detection", unit: "ms"},
	{id: "mass-elections", what: "Under CPU load, 100, 300 and 900 killed: leader elections", target: never()},
	{
		id:   "file",
		what: "First start of a single node with 9,000 masters in its configuration file: time until all are monitored",
		unit: "s", target: atMost(27),
	},
	{
		id: "log-disk", what: "10,000 failovers (500 masters, 20 times each): peak size of a node's data directory",
		unit: "MiB", target: atMost(64),
	},
	{
		id: "log-restart", what: "After 10,000 failovers: time for a killed node to restart and become ready",
		unit: "ms", target: atMost(1000),
	},
	{
		id:   "reads-local",
		what: "gRPC `GetMaster`, LOCAL, 64 callers over 4 connections: throughput of one node (the slower of leader and follower)",
		unit: "/s",
	},
	{id: "reads-ratio", what: "gRPC `GetMaster`, LOCAL: throughput relative to a bare server", target: atLeast(0.9)},
	{id: "reads-local-p99", what: "gRPC `GetMaster`, LOCAL: p99 latency", unit: "ms"},
	{
		id: "reads-linearizable", what: "gRPC `GetMaster`, LINEARIZABLE: throughput under the same load", unit: "/s",
		target: atLeast(15000),
	},
	{id: "reads-linearizable-p99", what: "gRPC `GetMaster`, LINEARIZABLE: p99 latency", unit: "ms"},
	{
		id:     "watch-shared",
		what:   "5,000 `WatchMasters` streams over 64 connections: time for one node to deliver a master switch to all streams",
		unit:   "ms",
		target: atMost(60),
	},
	{id: "watch-shared-cpu", what: "5,000 streams over 64 connections, idle: CPU of the node", unit: "% of a core"},
	{id: "watch-shared-memory", what: "5,000 streams over 64 connections: additional resident memory", unit: "MiB"},
	{
		id:   "watch-own",
		what: "5,000 `WatchMasters` streams with one connection each: time to deliver a master switch to all streams",
		unit: "ms", target: atMost(400),
	},
	{id: "watch-own-cpu", what: "5,000 streams with one connection each, idle: CPU of the node", unit: "% of a core"},
	{id: "watch-own-memory", what: "5,000 streams with one connection each: additional resident memory", unit: "MiB"},
	{id: "backup", what: "`data backup` of 1 GB: duration", unit: "s"},
	{id: "backup-cli", what: "`redis-cli --rdb` of the same data: duration", unit: "s"},
	{id: "backup-ratio", what: "`data backup`: duration relative to `redis-cli --rdb`", target: atMost(1.05)},
}
