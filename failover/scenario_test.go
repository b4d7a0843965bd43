package failover_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestScenarios plays the scenarios in testdata. They have these commands:
//
//	group [OPTION=VALUE ...]   starts a new group, with one instance per line and the master first
//	next [DURATION]            shows the cluster's next action, or all actions in that time
//	explain [switchover]       shows what a failover, or a switchover, would do now
//	without ZONE               shows what the loss of a zone would do
//	failback                   shows why the replicas in the home zone are rejected
//	ckquorum                   shows the reply to SENTINEL CKQUORUM
//	instances                  shows the real role and data of each instance
//
// The options of group are those of sentinel.conf, the number of nodes, and
// unverified for a master that has not been seen yet.
// Without any line, group reuses the previous instances. The argument
// node=b queries that node instead of the leader. The events that happen first are listed below a
// command, one per line.
//
// `go test ./failover -run TestScenarios -rewrite` writes the actual output into the files.
func TestScenarios(t *testing.T) { play(t, "testdata") }

// play runs the scenarios in a folder.
func play(t *testing.T, folder string) {
	datadriven.Walk(t, folder, func(t *testing.T, path string) {
		var c *cluster
		last := ""
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "group" {
				if d.Input == "" {
					d.Input = last
				}
				last = d.Input
				c = group(t, d.CmdArgs, d.Input)
				return ""
			}
			c.t = t
			c.log.Reset()
			for line := range strings.Lines(d.Input) {
				c.play(strings.TrimSpace(line))
			}
			switch d.Cmd {
			case "next":
				return c.named(c.runNext(d))
			case "explain":
				return c.named(c.explain(d))
			case "without":
				return c.named(c.withoutZone(d.CmdArgs[0].Key))
			case "failback":
				return c.named(c.failbackStatus())
			case "ckquorum":
				return c.named(c.checkQuorum(d))
			case "instances":
				return c.named(c.instances())
			}
			t.Fatalf("%s: no command %q", d.Pos, d.Cmd)
			return ""
		})
	})
}

// group creates the cluster of a scenario.
func group(t testing.TB, args []datadriven.CmdArg, instances string) *cluster {
	var options []string
	nodes := 3
	for _, a := range args {
		switch a.Key {
		case "nodes":
			nodes, _ = strconv.Atoi(a.Vals[0])
		default:
			options = append(options, a.Key, strings.Join(a.Vals, ","))
		}
	}
	var servers []*redis
	for n, line := range strings.Split(strings.TrimSpace(instances), "\n") {
		name, traits, _ := strings.Cut(line, " ")
		r := &redis{
			name: name, addr: addr(n + 1), version: "7.2.4", moves: noFailover, priority: 100,
			resyncTime: 5 * time.Second, config: conf{role: raftfsm.RoleMaster},
		}
		if n > 0 {
			r.config = conf{raftfsm.RoleReplica, servers[0].addr}
		}
		for trait := range strings.SplitSeq(traits, ", ") {
			first, rest, _ := strings.Cut(trait, " ")
			switch {
			case trait == "master" && n == 0, trait == "replica" && n > 0:
			case trait == "master of another group":
				r.config = conf{role: raftfsm.RoleMaster}
			case trait == "not started yet":
				r.absent = true
			case trait == "listed as known-replica":
				options = append(options, "known-replica", r.addr.String())
			case trait == "AOF":
				r.aof = true
			case trait == "save points":
				r.saves = true
			case trait == "leftover RDB file":
				r.leftover = true
			case trait == "counts no writes without a backlog":
				r.offsetNeedsBacklog = true
			case trait == "read-only config file":
				r.fixed = true
			case trait == "restarts as a replica of an unused address":
				r.startsUnassigned = true
			case first == "at":
				r.addr, _ = raftfsm.ParseAddr(rest)
			case first == "Redis":
				r.version = rest
			case first == "zone":
				r.zone = rest
			case first == "module":
				r.modules = append(r.modules, rest)
			case first == "priority":
				r.priority, _ = strconv.Atoi(rest)
			case trait == "maxmemory of 500 keys":
				r.maxKeys = 500
			case first == "min-replicas-to-write":
				n, _ := strconv.ParseUint(rest, 10, 32)
				r.limits = raftfsm.WriteLimits{ToWrite: uint32(n), MaxLag: 10}
			case rest == "keys":
				keys, _ := strconv.ParseInt(first, 10, 64)
				r.record(name, []batch{{write: name, keys: keys}})
			default:
				t.Fatalf("instance %s has the unknown property %q", name, trait)
			}
		}
		servers = append(servers, r)
	}
	return newCluster(t, nodes, servers, options...)
}

// runNext returns what the cluster did during the events, and in the time that the command
// specifies.
func (c *cluster) runNext(d *datadriven.TestData) string {
	wait := longest
	if len(d.CmdArgs) > 0 {
		wait = eventArgs{c, []string{d.CmdArgs[0].Key}}.duration(0)
	}
	c.once = len(d.CmdArgs) == 0
	c.pass(wait)
	c.once = false
	if c.wait != "" {
		c.logf("waiting: %s", c.wait)
	}
	return c.log.String()
}

// longest limits the wait for the cluster's next action.
const longest = 10 * time.Minute

// named replaces the addresses in a text with the names of the instances.
func (c *cluster) named(text string) string {
	for _, r := range c.servers {
		text = strings.ReplaceAll(text, r.addr.String(), r.name)
	}
	return strings.ReplaceAll(text, raftfsm.QuarantineAddr.String(), "the quarantine address")
}

// queryView returns the view of the node that a command names, or of the leader.
func (c *cluster) queryView(d *datadriven.TestData) observed.View {
	v := c.view()
	if !d.HasArg("node") {
		return v
	}
	var id string
	d.ScanArgs(c.t.(*testing.T), "node", &id)
	v.Self, v.Reachable, v.Renewed, v.Memory, v.NotProbing = id, nil, nil, observed.Memory{}, nil
	if !c.hasLeader() {
		v.Leader = ""
	}
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		o, ok := c.node(id).obs[a]
		return &o, ok
	}
	return v
}

// explain describes what a failover or a switchover would do.
func (c *cluster) explain(d *datadriven.TestData) string {
	c.measure()
	e := failover.Explain(c.queryView(d))
	what, sel, blockers := "failover", e.Choice, e.Failover
	if d.HasArg("switchover") {
		what, sel, blockers = "switchover", e.Planned, e.Switchover
	}
	var b strings.Builder
	for _, x := range sel.Candidates {
		if x.Chosen {
			fmt.Fprintf(&b, "a %s would promote %s\n", what, x.Addr)
		} else {
			fmt.Fprintf(&b, "%s is not chosen: %s\n", x.Addr, x.Detail)
		}
	}
	for _, x := range blockers {
		fmt.Fprintf(&b, "blocker (%s): %s\n", x.Code, x.Detail)
	}
	for _, x := range e.Warnings {
		fmt.Fprintf(&b, "warning (%s): %s\n", x.Code, x.Detail)
	}
	return b.String()
}

// checkQuorum returns the reply to SENTINEL CKQUORUM.
func (c *cluster) checkQuorum(d *datadriven.TestData) string {
	v := c.queryView(d)
	v.AllowOldInfo = true
	ok, text := failover.Ready(v).CheckQuorum()
	if ok {
		return "OK " + text + "\n"
	}
	return "NOQUORUM " + text + "\n"
}

// instances describes the real state of the instances, whether or not the cluster knows it.
func (c *cluster) instances() string {
	var b strings.Builder
	for _, r := range c.servers {
		fmt.Fprintf(&b, "%s is ", r.name)
		switch {
		case !r.up:
			b.WriteString("down\n")
			continue
		case r.hangs:
			b.WriteString("hanging, ")
		case r.cut:
			b.WriteString("partitioned, ")
		}
		if r.role == raftfsm.RoleMaster {
			b.WriteString("a master")
		} else {
			fmt.Fprintf(&b, "a replica of %s", r.of)
			if !r.link {
				b.WriteString(", link down")
			}
		}
		fmt.Fprintf(&b, ", %d keys", r.keys)
		if r.libraries > 0 {
			b.WriteString(" and a function library")
		}
		b.WriteString("\n")
	}
	return b.String()
}
