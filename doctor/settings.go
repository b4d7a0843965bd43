package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkSettings reports Redis settings of the inspected instances that are unreadable or put writes
// at risk, such as a missing masterauth, an unmet min-replicas-to-write or a reached maxmemory. It
// also compares each replica that is not quarantined with the master, to find what would go wrong
// if the replica were promoted.
func checkSettings(rep *reporter, g Group) {
	master := g.master()
	passwords := slices.ContainsFunc(g.Instances, func(in Instance) bool { return in.Settings["requirepass"] != "" })
	for _, in := range g.Instances {
		if !in.inspected() {
			continue
		}
		if in.SettingsUnknown != "" {
			rep.withACLRules("config get").addForInstance(in.Addr, "settings_unknown",
				"does not let sentineld read some of its settings: %s", in.SettingsUnknown)
		}
		if v, known := in.Settings["masterauth"]; known && v == "" && passwords {
			rep.addForInstance(in.Addr, "masterauth_missing", "has no masterauth, but the group uses requirepass")
		}
		checkMinReplicas(rep, g, in)
		checkSaveRules(rep, g, in)
		if in.Addr == g.Master.Address {
			checkRestartSafety(rep, g, in)
			checkSmallerMaster(rep, g, in)
			checkMaxMemory(rep, g, in)
			continue
		}
		if g.Master.Quarantined(in.Addr) {
			// The instance is not a candidate, and its extra keys have a finding of their own.
			continue
		}
		checkWritableReplica(rep, master, in)
		if master.inspected() {
			checkReplicaAgainstMaster(rep, g, in)
		}
	}
}

// checkRestartSafety reports a master that has no persistence and starts a full resync without
// delay. If such a master restarts, its replicas immediately resync from its empty dataset.
func checkRestartSafety(rep *reporter, g Group, master Instance) {
	if g.startsSafely(master) {
		return // It restarts as a replica without a master, and so refuses resyncs.
	}
	save, known := master.Settings["save"]
	diskless, delay := master.Settings["repl-diskless-sync"], master.Settings["repl-diskless-sync-delay"]
	// The delay ends early once this many replicas are waiting; 0 disables that.
	waiting := master.Settings["repl-diskless-sync-max-replicas"]
	maxReplicas, err := strconv.Atoi(waiting)
	delayEndsEarly := err == nil && maxReplicas > 0 && maxReplicas < len(g.Instances)
	noPersistence := known && save == "" && master.Settings["appendonly"] == "no"
	syncKnown := diskless != "" && delay != ""
	syncDelayed := diskless == "yes" && delay != "0" && !delayEndsEarly
	if !noPersistence || !syncKnown || syncDelayed || len(g.Instances) < 2 {
		return
	}
	if delayEndsEarly {
		delay += ", but repl-diskless-sync-max-replicas " + waiting + " ends that delay early"
	}
	rep.addForInstance(master.Addr, "restart_unsafe",
		"has no persistence, and uses repl-diskless-sync %s and repl-diskless-sync-delay %s", diskless, delay)
}

// checkWritableReplica reports a replica that has replica-read-only no, or that has more keys than
// replication lag can explain. Keys that were written to it stay at risk even after it is made
// read-only.
func checkWritableReplica(rep *reporter, master, in Instance) {
	// The two instances were not read at the same moment. Each key that was added or removed in
	// between took at least this many bytes of the replication stream.
	const leastBytes = 7
	more := in.Keys - master.Keys
	surplus := master.inspected() && in.Role == raftfsm.RoleReplica && !in.LinkDown &&
		more*leastBytes > max(in.Offset-master.Offset, master.Offset-in.Offset)
	switch writable := in.Settings["replica-read-only"] == "no"; {
	case writable && len(in.Writers) > 0:
		rep.addForInstance(in.Addr, "replica_written",
			"is a replica with replica-read-only no, and clients are writing to it: %s", describeCallers(in.Writers))
	case surplus && (writable || in.Offset >= master.Offset):
		rep.addForInstance(in.Addr, "replica_written",
			"is a replica, but has %s more than the master; no writing client is connected now",
			text.Count(more, "key"))
	case writable:
		rep.addForInstance(in.Addr, "replica_writable", "has replica-read-only no")
	}
}

// writeBuffers is a generous estimate of the memory that Redis needs to receive an ordinary write.
const writeBuffers = 1 << 20

// atMaxMemory reports whether an instance rejects writes because it is out of memory. Redis up to
// 7.0 then also rejects the commands of the permission check. Redis 8 and Valkey queue those
// commands, so they count as full if they are above their limit and evict nothing. An instance may
// also hover just below its limit, which the buffers of each write then exceed.
func (in Instance) atMaxMemory() bool {
	limit, policy := intOrZero(in.Settings["maxmemory"]), in.Settings["maxmemory-policy"]
	used := in.InfoValues["used_memory"] - in.InfoValues["mem_not_counted_for_evict"]
	oom := in.Symptoms.Of(detector.OutOfMemory) // a single error may come from one oversized write
	failsNearLimit := oom.Confirmed() && used > limit/10*9 && !strings.HasPrefix(policy, "allkeys")
	failsAtLimit := oom.Open() && used > limit-writeBuffers && policy == "noeviction"
	evictsNothing := policy == "noeviction" ||
		strings.HasPrefix(policy, "volatile") && in.InfoValues["evicted_keys"] == 0
	overLimit := used > limit && (evictsNothing || oom.Confirmed())
	return limit > 0 && (overLimit || failsNearLimit || failsAtLimit) || in.OutOfMemory
}

// checkMaxMemory reports a master that has reached maxmemory, with commands that raise the limit by
// a quarter on the master and on the replicas that need it.
func checkMaxMemory(rep *reporter, g Group, master Instance) {
	if !master.atMaxMemory() {
		return
	}
	limit := intOrZero(master.Settings["maxmemory"])
	megabytes := (max(limit, master.InfoValues["used_memory"])/4*5)>>20 + 1
	more := strconv.FormatInt(megabytes, 10) + "mb"
	f := rep.withValue(more).addForInstance(master.Addr, "master_full",
		"has reached maxmemory %s (policy %s), and rejects writes (OOM command not allowed)",
		formatMemoryLimit(limit), master.Settings["maxmemory-policy"])
	for _, in := range g.instancesToConfigure()[1:] {
		if in.maxMemoryBelow(megabytes << 20) {
			f.Commands = append(f.Commands, rep.configSetCommands(in.Addr, "maxmemory", more)...)
		}
	}
}

// maxMemoryBelow reports whether the instance has a maxmemory below limit. A limit of 0 is
// unlimited.
func (in Instance) maxMemoryBelow(limit int64) bool {
	own := intOrZero(in.Settings["maxmemory"])
	return own != 0 && (limit == 0 || own < limit)
}

// checkSmallerMaster reports a master that has reached a memory limit, if the previous master has a
// higher limit or does not evict keys.
func checkSmallerMaster(rep *reporter, g Group, master Instance) {
	all := switchedFailovers(g.Master)
	limit, evicted := intOrZero(master.Settings["maxmemory"]), master.InfoValues["evicted_keys"]
	// evicted_keys counts from the start of the process, so the current usage must be high too.
	evicting := evicted != 0 && master.InfoValues["used_memory"] >= limit/10*9
	if len(all) == 0 || limit == 0 || !master.atMaxMemory() && !evicting {
		return
	}
	former := g.instanceAt(all[0].From)
	had, _, known := settingOfBoth(former, master, "maxmemory")
	hadPolicy, policy, _ := settingOfBoth(former, master, "maxmemory-policy")
	fix := func(in Instance) []string {
		var settings []string
		if known && in.maxMemoryBelow(intOrZero(had)) {
			settings = append(settings, "maxmemory", had)
		}
		if own, read := in.Settings["maxmemory-policy"]; read && hadPolicy == "noeviction" && own != hadPolicy {
			settings = append(settings, "maxmemory-policy", hadPolicy)
		}
		return rep.configSetCommands(in.Addr, settings...)
	}
	if len(fix(master)) == 0 {
		return
	}
	var commands []string
	for _, in := range g.instancesToConfigure() {
		commands = append(commands, fix(in)...)
	}
	f := rep.addForInstance(master.Addr, "master_smaller",
		"has reached maxmemory %s (policy %s) and evicted %s; the former master %s has maxmemory %s (policy %s)",
		formatMemoryLimit(limit), policy, text.Count(evicted, "key"), former.Addr,
		formatMemoryLimit(intOrZero(had)), hadPolicy)
	f.Commands = commands
	if master.atMaxMemory() {
		f.setEffect(effectNoWrites, true)
	}
}

// CheckCandidates returns the problems that the inspected replicas would cause if they were
// promoted, by comparing their version, memory and persistence settings with the master's. It omits
// warnings, and skips replicas that are quarantined or may never be promoted.
func CheckCandidates(g Group) []Finding {
	rep := &reporter{report: &report{examination: true}, subject: Subject{Master: g.Master.Name}, master: g.Master}
	rep.noConfigFile = g.noConfigFile
	for _, in := range g.Instances {
		if g.Master.MayEverPromote(in.Addr, in.Priority) && !g.Master.Quarantined(in.Addr) {
			checkReplicaAgainstMaster(rep, g, in)
		}
	}
	return slices.DeleteFunc(rep.report.findings, func(f Finding) bool { return f.Severity != Problem })
}

// checkReplicaAgainstMaster reports differences between a replica and its master in version, memory
// limit, eviction policy, persistence and keyspace notifications.
func checkReplicaAgainstMaster(rep *reporter, g Group, in Instance) {
	master := g.master()
	checkRelease(rep, master, in)
	had, has, known := settingOfBoth(master, in, "maxmemory")
	if most, limit := intOrZero(had), intOrZero(has); known && most != limit {
		code := "maxmemory_differs"
		if limit != 0 && (most == 0 || limit < most) {
			code = "maxmemory_smaller"
		}
		rep.withValue(had).addForInstance(in.Addr, code, "has maxmemory %s, but the master has %s",
			formatMemoryLimit(limit), formatMemoryLimit(most))
	}
	if had, has, known = settingOfBoth(master, in, "maxmemory-policy"); known && had != has {
		code := "eviction_differs"
		if had == "noeviction" {
			code = "eviction_worse"
		}
		rep.addForInstance(in.Addr, code, "has maxmemory-policy %s, but the master has %s", has, had)
	}
	checkPersistence(rep, g, in)
	checkKeyspaceEvents(rep, master, in)
}

// checkRelease reports a replica that runs another release than its master.
func checkRelease(rep *reporter, master, in Instance) {
	own, masters := in.release(), master.release()
	if !own.IsKnown() || !masters.IsKnown() || own == masters {
		return
	}
	code := "version_mixed"
	if own.IsOlderThan(masters) {
		code = "version_older"
	}
	f := rep.addForInstance(in.Addr, code, "runs %s, but the master runs %s", own, masters)
	if own.IsIncompatibleWith(masters) {
		f.Text += "; their RDB formats are incompatible"
		f.Advice = "run the same product on every instance. No upgrade makes the formats compatible"
	}
}

// checkPersistence reports a replica that differs from its master in whether it writes an AOF or
// RDB files.
func checkPersistence(rep *reporter, g Group, in Instance) {
	master := g.master()
	hadLog, hasLog, logKnown := settingOfBoth(master, in, "appendonly")
	hadSave, hasSave, saveKnown := settingOfBoth(master, in, "save")
	if !logKnown || !saveKnown || hadLog == hasLog && (hadSave == "") == (hasSave == "") {
		return
	}
	code := "persistence_differs"
	if hasLog != "yes" && hasSave == "" {
		code = "persistence_missing"
	}
	setting := []string{"save", hadSave}
	if intended, damaged := g.intendedSaveRules(master); damaged {
		setting = []string{"save", intended}
	}
	if hadLog == "yes" {
		setting = []string{"appendonly", "yes"}
	}
	rep.withValue(setting...).addForInstance(in.Addr, code,
		"has appendonly %s and save %q, but the master has appendonly %s and save %q",
		hasLog, text.Shorten(hasSave, text.MaxName), hadLog, text.Shorten(hadSave, text.MaxName))
}

// checkMinReplicas reports a min-replicas-to-write that is not met now, or that would not be met
// after a failover. As the master, an instance has all other instances as replicas, or one fewer
// while the old master is down. It reports nothing with the fence option, because the cluster then
// manages the setting.
func checkMinReplicas(rep *reporter, g Group, in Instance) {
	if g.Master.Options.Fence {
		return // The cluster adjusts the setting to the replicas itself.
	}
	least, err := strconv.Atoi(in.Settings["min-replicas-to-write"])
	others := len(g.Instances) - 1
	limited := in.Addr == g.Master.Address && in.LimitsWrites
	switch {
	case limited && (least > in.GoodReplicas || err != nil && in.Symptoms.Of(detector.NoReplicas).Confirmed()):
		required := "" // it is unknown without CONFIG GET
		if err == nil {
			required = fmt.Sprintf(" (%d)", least)
		}
		rep.addForInstance(in.Addr, "min_replicas_unmet",
			"rejects all writes (NOREPLICAS): it has %s in sync, fewer than min-replicas-to-write requires%s",
			text.Count(in.GoodReplicas, "replica"), required)
	case err != nil || least == 0:
	case least > others:
		f := rep.addForInstance(in.Addr, "min_replicas_unmet",
			"has min-replicas-to-write %d, but the group has only %s", least, text.Count(others, "other instance"))
		if in.Addr != g.Master.Address {
			f.setEffect(effectAfterFailover, false)
		}
	case least > others-1:
		rep.addForInstance(in.Addr, "min_replicas_after_failover",
			"has min-replicas-to-write %d, but after a failover the new master would have only %s",
			least, text.Count(others-1, "replica"))
	}
}

// settingOfBoth returns the values of a setting on two instances. known is true only if both report
// it.
func settingOfBoth(master, in Instance, name string) (had, has string, known bool) {
	had, ok := master.Settings[name]
	has, knownToo := in.Settings[name]
	return had, has, ok && knownToo
}

// intOrZero parses a decimal integer, and returns 0 if v is not one.
func intOrZero(v string) int64 {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// formatMemoryLimit is like text.Bytes, but labels 0 as no limit.
func formatMemoryLimit(n int64) string {
	if n == 0 {
		return "0 (no limit)"
	}
	return text.Bytes(n)
}
