package resp

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Periods holds the intervals of this node that SENTINEL DEBUG shows.
type Periods struct {
	// Info is the interval between INFO requests, Ping is the longest interval between probes, and
	// Election is the Raft election timeout.
	Info, Ping, Election time.Duration
}

// Scripts gives SENTINEL PENDING-SCRIPTS, SENTINEL DEBUG and INFO access to this node's scripts.
type Scripts interface {
	Pending() []Script
	// Counts returns the numbers of running and queued scripts. queued includes the running ones.
	Counts() (running, queued int)
	ScriptMaxRuntime() time.Duration
	SetScriptMaxRuntime(d time.Duration)
	ScriptRetryDelay() time.Duration
	SetScriptRetryDelay(d time.Duration)
}

// Script is a running or queued script.
type Script struct {
	Argv    []string
	Running bool
	// PID is set if the script is running.
	PID int
	// RunTime is how long a running script has run. RunDelay is the time until a queued script is
	// due.
	RunTime, RunDelay time.Duration
	// Runs is how often the script has been started.
	Runs int
}

// pendingScripts handles SENTINEL PENDING-SCRIPTS. It lists the running and the scheduled scripts
// of this node only.
func (s *Server) pendingScripts(context.Context, *conn, []string) reply {
	out := array{}
	for _, job := range s.o.Scripts.Pending() {
		argv := array{}
		for _, word := range job.Argv {
			argv = append(argv, bulk(word))
		}
		entry := mapping{
			bulk("argv"), argv, bulk("flags"), bulk(choose(job.Running, "running", "scheduled")), bulk("pid"),
			decimal(int64(job.PID)),
		}
		if job.Running {
			entry = append(entry, bulk("run-time"), decimal(job.RunTime.Milliseconds()))
		} else {
			entry = append(entry, bulk("run-delay"), decimal(job.RunDelay.Milliseconds()))
		}
		out = append(out, append(entry, bulk("retry-num"), decimal(int64(job.Runs))))
	}
	return out
}

func decimal(n int64) bulk { return bulk(strconv.FormatInt(n, 10)) }

// debugSetting is a duration that SENTINEL DEBUG shows.
type debugSetting struct {
	name string
	get  func(*Server) time.Duration
	// set changes the value. If it is nil, the setting is read-only, and readOnlyReason explains
	// why.
	set            func(Scripts, time.Duration)
	readOnlyReason string
}

func zeroDuration(*Server) time.Duration { return 0 }

// debugSettings lists the settings in Redis Sentinel's order. Those without an equivalent are 0.
var debugSettings = []debugSetting{
	{name: "INFO-PERIOD", get: func(s *Server) time.Duration {
		return s.o.Periods.Info
	}, readOnlyReason: "the interval is fixed, and INFO is also read immediately when needed"},
	{
		name:           "PING-PERIOD",
		get:            func(s *Server) time.Duration { return s.o.Periods.Ping },
		readOnlyReason: "each instance is probed ten times per down-after-milliseconds, and at least once per this period",
	},
	{
		name: "ASK-PERIOD", get: zeroDuration,
		readOnlyReason: "nodes do not poll each other; they report failures through the Raft log",
	},
	{
		name: "PUBLISH-PERIOD", get: zeroDuration,
		readOnlyReason: "sentineld does not publish hello messages; nodes discover each other through Raft",
	},
	{
		name: "DEFAULT-DOWN-AFTER", get: func(*Server) time.Duration { return raftfsm.DefaultOptions().DownAfter },
		readOnlyReason: "set it per master with SENTINEL SET down-after-milliseconds",
	},
	{
		name: "DEFAULT-FAILOVER-TIMEOUT", get: func(*Server) time.Duration {
			return raftfsm.DefaultOptions().FailoverTimeout
		},
		readOnlyReason: "set it per master with SENTINEL SET failover-timeout",
	},
	{
		name: "TILT-TRIGGER", get: zeroDuration,
		readOnlyReason: "there is no TILT mode; a node restarts its failure timers after a stall",
	},
	{
		name: "TILT-PERIOD", get: zeroDuration,
		readOnlyReason: "there is no TILT mode; a node restarts its failure timers after a stall",
	},
	{
		name: "SLAVE-RECONF-TIMEOUT", get: zeroDuration,
		readOnlyReason: "reconfiguring a replica is retried until the master's failover-timeout expires",
	},
	{
		name: "MIN-LINK-RECONNECT-PERIOD", get: zeroDuration,
		readOnlyReason: "broken connections are reestablished immediately",
	},
	{name: "ELECTION-TIMEOUT", get: func(s *Server) time.Duration {
		return s.o.Periods.Election
	}, readOnlyReason: "this is the Raft election timeout, which is the same on all " +
		"nodes; see raft-timing"},
	{
		name: "SCRIPT-MAX-RUNTIME", set: Scripts.SetScriptMaxRuntime,
		get: func(s *Server) time.Duration { return s.o.Scripts.ScriptMaxRuntime() },
	},
	{
		name: "SCRIPT-RETRY-DELAY", set: Scripts.SetScriptRetryDelay,
		get: func(s *Server) time.Duration { return s.o.Scripts.ScriptRetryDelay() },
	},
}

// debug handles SENTINEL DEBUG. Without arguments, it lists the settings. Otherwise it changes all
// the given settings or none. Only the script settings are writable, and a change lasts until this
// node restarts.
func (s *Server) debug(_ context.Context, _ *conn, args []string) reply {
	if len(args) == 0 {
		var out fields
		for _, v := range debugSettings {
			out.addInt(v.name, v.get(s).Milliseconds())
		}
		return out
	}
	type change struct {
		debugSetting
		to time.Duration
	}
	var changes []change
	for ; len(args) > 0; args = args[2:] {
		v, known := findDebugSetting(args[0])
		if !known || len(args) == 1 {
			return errorReply(fmt.Sprintf("ERR Unknown option or number of arguments for SENTINEL DEBUG '%s'",
				truncateArg(args[0])))
		}
		n, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil || n < 1 || n > math.MaxInt64/int64(time.Millisecond) {
			return errorReply(fmt.Sprintf("ERR Invalid argument '%s' for SENTINEL DEBUG '%s'",
				truncateArg(args[1]), args[0]))
		}
		changes = append(changes, change{v, time.Duration(n) * time.Millisecond})
	}
	for _, c := range changes {
		if c.set == nil {
			return errorReply(fmt.Sprintf("ERR %s cannot be set here: %s", c.name, c.readOnlyReason))
		}
	}
	for _, c := range changes {
		c.set(s.o.Scripts, c.to)
	}
	return simple("OK")
}

// findDebugSetting looks up a parameter of SENTINEL DEBUG by name, ignoring case. The result may be
// read-only.
func findDebugSetting(name string) (debugSetting, bool) {
	for _, v := range debugSettings {
		if strings.EqualFold(v.name, name) {
			return v, true
		}
	}
	return debugSetting{}, false
}

// The flags of SENTINEL SIMULATE-FAILURE, as INFO shows them.
const (
	crashAfterElection  = 1
	crashAfterPromotion = 2
)

// simulateFailure handles SENTINEL SIMULATE-FAILURE, which makes this node crash in the next
// failover that it performs. HELP cancels the simulation, as in Redis Sentinel.
func (s *Server) simulateFailure(_ context.Context, _ *conn, args []string) reply {
	flags := 0
	for _, a := range args {
		switch strings.ToLower(a) {
		case "crash-after-election":
			flags |= crashAfterElection
		case "crash-after-promotion":
			flags |= crashAfterPromotion
		case "help":
			if s.o.Simulate != nil {
				s.setSimulatedFailures(0)
			}
			return array{bulk("crash-after-election"), bulk("crash-after-promotion")}
		default:
			return errorReply("ERR Unknown failure simulation specified")
		}
	}
	if s.o.Simulate == nil {
		return errorReply("ERR failures cannot be simulated on this node")
	}
	s.setSimulatedFailures(flags)
	return simple("OK")
}

// setSimulatedFailures replaces the simulated crash points. Options.Simulate must not be nil.
func (s *Server) setSimulatedFailures(flags int) {
	s.simulatedFailures.Store(int64(flags))
	s.o.Simulate(flags&crashAfterElection != 0, flags&crashAfterPromotion != 0)
}

// flushConfig does nothing, because every change is already written to disk.
func (s *Server) flushConfig(context.Context, *conn, []string) reply { return simple("OK") }
