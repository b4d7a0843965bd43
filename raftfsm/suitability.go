package raftfsm

import (
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Compatibility records which replicated commands an instance can execute, and whether it has skipped any. A
// replica acknowledges a command even if it rejects it, so offsets do not show that. The record is kept up
// to date only in synchronous mode.
type Compatibility struct {
	// RunID identifies the process that Release, Modules and ErrorReplies describe.
	RunID   string
	Release release.Release
	// Modules are the names of the loaded modules, separated by spaces. It is empty unless ModulesKnown is set.
	Modules      string
	ModulesKnown bool
	// ErrorReplies is the value of unexpected_error_replies that Skipped accounts for. It does not follow
	// further errors while Skipped is set.
	ErrorReplies int64
	// Exposed is set if the process may have rejected commands that ErrorReplies does not count yet, because
	// its master has had a newer release or more modules. A restart would erase the evidence.
	Exposed bool
	// Skipped outlasts the process, because only a full resync restores skipped writes.
	Skipped SkippedWrites
}

// SkippedWrites is the reason why a replica needs a full resync.
type SkippedWrites = raftlogv1.SkippedWrites

// These are the values of [SkippedWrites].
const (
	SkippedNone             = raftlogv1.SkippedWrites_SKIPPED_WRITES_UNSPECIFIED
	SkippedByProcess        = raftlogv1.SkippedWrites_SKIPPED_WRITES_BY_PROCESS
	SkippedByEarlierProcess = raftlogv1.SkippedWrites_SKIPPED_WRITES_BY_EARLIER_PROCESS
)

// Unsuitability is the reason why a replica may acknowledge writes without having them. It is zero for a
// suitable replica.
type Unsuitability struct {
	// Code is one of the Unsuitable constants. Detail is a clause about the replica.
	Code, Detail string
}

// IsZero reports whether the replica is suitable.
func (u Unsuitability) IsZero() bool { return u.Code == "" }

// NeedsOperator reports whether the replica stays unsuitable until an operator acts.
func (u Unsuitability) NeedsOperator() bool { return !u.IsZero() && u.Code != UnsuitableRestarted }

// The codes of [Unsuitability]. They are part of the API.
const (
	UnsuitableRelease   = "release"   // its release may not have all of the master's commands
	UnsuitableModules   = "modules"   // it is missing modules
	UnsuitableRejected  = "rejected"  // it has rejected commands since its last full resync
	UnsuitableRestarted = "restarted" // its previous process may have; the leader begins a full resync
)

// Unsuitability returns why the instance is unsuitable as a replica of the given master. A cause that a full
// resync would not fix comes first.
func (c Compatibility) Unsuitability(master Compatibility) Unsuitability {
	switch u := c.Incompatibility(master); {
	case !u.IsZero():
		return u
	case c.Skipped == SkippedByProcess && c.ErrorReplies == 0 && !c.Release.CountsAllErrors():
		return Unsuitability{UnsuitableRejected, "it may have rejected commands of an earlier master"}
	case c.Skipped == SkippedByProcess:
		return Unsuitability{UnsuitableRejected, "it has rejected replicated commands (unexpected_error_replies)"}
	case c.Skipped == SkippedByEarlierProcess:
		return Unsuitability{UnsuitableRestarted, "it may have rejected replicated commands before its restart"}
	}
	return Unsuitability{}
}

// Incompatibility is the part of [Compatibility.Unsuitability] that compares releases and modules. An
// unknown value is no reason, because ErrorReplies still shows rejected commands.
func (c Compatibility) Incompatibility(master Compatibility) Unsuitability {
	if !c.Release.HasCommandsOf(master.Release) {
		return Unsuitability{
			UnsuitableRelease, fmt.Sprintf("it runs %s, which may reject commands of %s", c.Release, master.Release),
		}
	}
	if !c.ModulesKnown || c.Modules == master.Modules {
		return Unsuitability{}
	}
	if missing := release.MissingModules(strings.Fields(master.Modules), strings.Fields(c.Modules)); len(missing) > 0 {
		return Unsuitability{
			UnsuitableModules, "it rejects the commands of modules that it has not loaded: " +
				text.JoinFirstFew(missing, ", "),
		}
	}
	return Unsuitability{}
}

// WithModules returns c with the given module names. A list that is too long to record counts as unknown.
func (c Compatibility) WithModules(names []string) Compatibility {
	c.Modules, c.ModulesKnown = strings.ToValidUTF8(strings.Join(names, " "), "?"), true
	if len(c.Modules) > maxTextBytes {
		c.Modules, c.ModulesKnown = "", false
	}
	return c
}

// RecordedUnsuitability returns why the replica at a is unsuitable according to the state alone. Both
// instances are recorded before either is promoted, so the result applies from the moment of a switch.
func (m *Master) RecordedUnsuitability(a Addr) Unsuitability {
	in, master := m.InstanceRef(a), m.InstanceRef(m.Address)
	if m.Sync == nil || in == nil || master == nil || in == master {
		return Unsuitability{}
	}
	return in.Compatibility.Unsuitability(master.Compatibility)
}

// setCompatibility replaces the records of the given instances.
func (d *draft) setCompatibility(c *raftlogv1.SetCompatibility) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	for _, r := range c.GetInstances() {
		if a := AddrOf(r.GetAddress()); m.InstanceRef(a) == nil {
			return refuse(NotFound, "%s is not an instance of master %s", a, m.Name)
		}
	}
	e := d.edit(m.Name)
	for _, r := range c.GetInstances() {
		in, _ := e.Instance(AddrOf(r.GetAddress()))
		in.Compatibility = compatibilityOf(r.GetCompatibility())
		d.putInstance(e, in)
	}
	return accept()
}

// Proto returns c as the log and snapshots store it, or nil if c is zero.
func (c Compatibility) Proto() *raftlogv1.Compatibility {
	if c == (Compatibility{}) {
		return nil
	}
	return &raftlogv1.Compatibility{
		RunId: c.RunID, RedisVersion: c.Release.Redis, ValkeyVersion: c.Release.Valkey, Modules: c.Modules,
		ModulesKnown: c.ModulesKnown, ErrorReplies: c.ErrorReplies, Exposed: c.Exposed, Skipped: c.Skipped,
	}
}

// compatibilityOf is the inverse of [Compatibility.Proto].
func compatibilityOf(r *raftlogv1.Compatibility) Compatibility {
	return Compatibility{
		RunID:   truncateText(r.GetRunId()),
		Release: release.Release{Redis: truncateText(r.GetRedisVersion()), Valkey: truncateText(r.GetValkeyVersion())},
		Modules: truncateText(r.GetModules()), ModulesKnown: r.GetModulesKnown(), ErrorReplies: r.GetErrorReplies(),
		Exposed: r.GetExposed(), Skipped: r.GetSkipped(),
	}
}
