package data

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/promotion"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// RestoreRequest asks for the data of a master to be replaced with a file.
type RestoreRequest struct {
	Master string
	File   FileInfo
	// To is the replica that loads the file, or nil to choose one.
	To *sentinelv1.Address
	// SkipBackup is set if the caller will not back up the present data.
	SkipBackup bool
}

// RestorePlan is a restore that has passed its checks.
type RestorePlan struct {
	group *sentinelv1.Master
	file  FileInfo
	// target loads the file. It is the master if the group has no replica.
	target instance
	// releases has the release of each reachable instance, by address.
	releases map[string]release.Release
	// presentKeys is the master's key count.
	presentKeys int64
	// warnings are the consequences that the operator must accept.
	warnings []string
	// previousData is the path of the backup of the present data, or "".
	previousData string
	// reason is the reason of this restore's pause. It is empty if another process began the restore.
	reason string
	// begun is set before the first request that changes the group.
	begun bool
	// repointed is set before REPLICAOF points the target to the listener.
	repointed bool
	// failedWhileLoading is set if the target stopped responding after it had received the file.
	failedWhileLoading bool
	// promoted is set once the target has the restored data and the master role.
	promoted bool
	// promotedID is the target's replication ID from then on, and loadTime is how long it took to get the data.
	promotedID string
	loadTime   time.Duration
}

// isInPlace reports whether the master itself loads the file.
func (p *RestorePlan) isInPlace() bool { return p.target.is(p.group.GetAddress()) }

// usesMaintenance reports whether the target is put into maintenance mode. The cluster does not allow
// that for a master, or for the last member of a strict in-sync set.
func (p *RestorePlan) usesMaintenance() bool { return !p.isInPlace() && !p.strictModeNeedsTarget() }

// strictModeNeedsTarget reports whether sync-replication strict acknowledges no write without the target.
func (p *RestorePlan) strictModeNeedsTarget() bool {
	m := p.group
	isMember := func(in *sentinelv1.Instance) bool { return render.IsSyncMember(m, in.GetAddress()) }
	return m.GetOptions().GetSyncReplication() == "strict" && !slices.ContainsFunc(p.otherReplicas(m), isMember)
}

func (p *RestorePlan) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// Plan checks that the file can be restored, and changes nothing.
func (r *Restorer) Plan(ctx context.Context, req RestoreRequest) (*RestorePlan, error) {
	name, file := req.Master, req.File
	m, err := r.committedMaster(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := checkGroup(m); err != nil {
		return nil, err
	}
	at, err := r.chooseTarget(ctx, m, req.To)
	if err != nil {
		return nil, err
	}
	p := &RestorePlan{group: m, file: file, target: instance{r.Redis, m, at}, releases: map[string]release.Release{}}
	if p.isInPlace() && req.SkipBackup {
		return nil, exit.Usagef("--skip-backup is not allowed, because %s has no replica: "+
			"only the backup of the present data could undo a failed restore", name)
	}
	// This is refused if the user may not change the cluster, or if its feature level is too low.
	_, err = r.Cluster.PauseMaster(ctx,
		&sentinelv1.PauseMasterRequest{Name: name, RestoreInstance: at, ValidateOnly: true})
	if err != nil {
		return nil, err
	}
	for _, in := range m.GetInstances() {
		if err := p.checkInstance(ctx, instance{r.Redis, m, in.GetAddress()}); err != nil {
			return nil, err
		}
	}
	if err := p.checkReleases(); err != nil {
		return nil, err
	}
	if file.Manifest != nil {
		if err := p.checkKeyCount(file.Manifest.Keys); err != nil {
			return nil, err
		}
	}
	p.warnAboutFile()
	p.warnAboutWrites(ctx)
	return p, r.warnAboutTarget(ctx, p)
}

// checkReleases refuses a target with a newer release than another instance. That instance would resync
// in the target's RDB format, whatever the format of the file, and could end up empty.
func (p *RestorePlan) checkReleases() error {
	target := p.releases[p.target.String()]
	for _, at := range slices.Sorted(maps.Keys(p.releases)) {
		switch other := p.releases[at]; {
		case !other.IsOlderThan(target):
		case other.IsIncompatibleWith(target):
			return refusef("%s runs %s, and would have to resync from %s, which runs %s. "+
				"Their RDB formats are incompatible; nothing was changed. "+
				"Choose a replica that runs %[2]s with --to HOST:PORT, or run the same product on every instance",
				at, other, p.target, target)
		default:
			return refusef("%s runs %s, and may be unable to resync from %s, which runs %s; nothing was changed. "+
				"Choose a replica with the oldest release with --to HOST:PORT, or finish the upgrade first",
				at, other, p.target, target)
		}
	}
	return nil
}

// warnAboutTarget adds a warning for each problem that clients would have with the target as their master.
func (r *Restorer) warnAboutTarget(ctx context.Context, p *RestorePlan) error {
	if p.isInPlace() {
		return nil
	}
	explained, err := r.Cluster.Explain(ctx, p.group.GetName())
	for _, c := range explained.GetCandidates() {
		if !p.target.is(c.GetAddress()) {
			continue
		}
		for _, harm := range c.GetHarms() {
			p.warnf("promoting %s harms clients: %s", p.target, render.Printable(harm.GetDetail()))
		}
	}
	return err
}

// checkKeyCount refuses a file with the given number of keys if it is empty. The cluster would
// quarantine the other instances instead of resyncing them from an empty master.
func (p *RestorePlan) checkKeyCount(keys int64) error {
	if keys == 0 && p.presentKeys > 0 && !p.isInPlace() {
		return refusef("the file has no keys; to delete all data, run FLUSHALL on the master")
	}
	return nil
}

// checkGroup refuses a group whose data or master is in doubt.
func checkGroup(m *sentinelv1.Master) error {
	name, arg := m.GetName(), text.Args(m.GetName())
	switch {
	case m.GetPause().GetRestoreInstance() != nil:
		return refusef("another restore of %s is running or was interrupted (%s); to cancel it, run: "+
			"sentinelctl data restore --cancel %s", name, m.GetPause().GetReason(), arg)
	case m.GetPause() != nil || m.GetHold() != nil:
		return refusef("%s is paused or held, and a restore would resume it; see sentinelctl status, "+
			"and resume it first", name)
	case m.GetFailover() != nil:
		return refusef("a failover of %s is in progress; try again when it has finished", name)
	}
	for _, in := range m.GetInstances() {
		if in.GetQuarantine() != nil {
			return refusef("%s is quarantined, and may have newer data than the backup; "+
				"see sentinelctl status, and resolve the quarantine first", client.HostPort(in.GetAddress()))
		}
	}
	return nil
}

// recheck refuses to continue if the group, whose latest state is m, no longer matches the plan.
func (p *RestorePlan) recheck(m *sentinelv1.Master) error {
	if err := checkGroup(m); err != nil {
		return err
	}
	if m.GetEpoch() != p.group.GetEpoch() {
		return refusef("the master of %s has changed since the checks; run the command again", m.GetName())
	}
	if was := masterOf(p.group).GetRunId(); was != "" && was != masterOf(m).GetRunId() {
		return refusef("the master of %s has restarted since the checks, and may have lost data; "+
			"see sentinelctl status, and run the command again", m.GetName())
	}
	return nil
}

// chooseTarget returns the instance that loads the file and becomes the master. If to is nil, it is
// the replica that a switchover would choose.
func (r *Restorer) chooseTarget(
	ctx context.Context, m *sentinelv1.Master, to *sentinelv1.Address,
) (*sentinelv1.Address, error) {
	if !hasReplica(m) && to == nil {
		return m.GetAddress(), nil
	}
	at := to
	if at == nil {
		explained, err := r.Cluster.Explain(ctx, m.GetName())
		if err != nil {
			return nil, err
		}
		at = cmp.Or(explained.GetPlannedWinner(), explained.GetWinner())
	}
	arg := text.Args(m.GetName())
	if at == nil {
		return nil, refusef("no replica of %s can be promoted; see sentinelctl explain %s, "+
			"or choose an in-sync replica with --to HOST:PORT", m.GetName(), arg)
	}
	in := render.InstanceAt(m, at)
	if in == nil || !isInSync(m, in) {
		return nil, refusef("%s is not an in-sync replica of %s; see sentinelctl replicas %s",
			client.HostPort(at), m.GetName(), arg)
	}
	switch promotion.ExclusionOf(m, in) {
	case raftfsm.NotExcluded, raftfsm.ExcludedByPriority: // --to overrides the priority.
	case raftfsm.ExcludedByLoopback:
		return nil, refusef("master %s and replica %s mix loopback and non-loopback addresses; "+
			"choose another replica with --to", client.HostPort(m.GetAddress()), client.HostPort(at))
	case raftfsm.ExcludedByWildcard:
		return nil, refusef("%s is a wildcard address, which clients cannot use; choose another replica with --to",
			client.HostPort(at))
	}
	return at, nil
}

// checkInstance refuses the restore if an instance could not load the file. An unreachable replica
// other than the target causes only a warning.
func (p *RestorePlan) checkInstance(ctx context.Context, in instance) error {
	isMaster := in.is(p.group.GetAddress())
	seen, err := in.info(ctx)
	if err != nil && exit.Code(err, false, false) != exit.Forbidden && !isMaster && !in.is(p.target.at) {
		p.warnf("%s is unreachable, so it was not checked. "+
			"When it returns, its data is replaced too", in)
		return nil
	}
	if err != nil {
		return err
	}
	if isMaster {
		p.presentKeys = seen.keys
	}
	if seen.isMaster() != isMaster {
		return refusef("%s has the role %s, which differs from the cluster state; see sentinelctl status", in,
			seen.fields["role"])
	}
	p.releases[in.String()] = seen.release()
	databases, _ := strconv.Atoi(in.setting(ctx, "databases"))
	if m := p.file.Manifest; databases == 0 && m != nil && m.Databases > 1 {
		p.warnf("the number of databases of %s is unknown, because CONFIG GET failed. "+
			"If it has fewer than %d, it exits when it loads the data", in, m.Databases)
	}
	if reason := whyNotLoadable(p.file, seen, databases); reason != "" {
		return refusef("%s cannot load the file: %s; nothing was changed", in, reason)
	}
	if limit := seen.number("maxmemory"); limit > 0 && p.file.UsedMemory > limit {
		p.warnf("the data used %s of memory, slightly more than the maxmemory of %s. "+
			"As the master, it may evict keys or reject writes", render.Bytes(p.file.UsedMemory), in)
	}
	return nil
}

// memoryTolerance is the share by which the memory use in the file's header may exceed maxmemory.
// A full cache uses slightly more than its limit.
const memoryTolerance = 0.1

// whyNotLoadable returns why a server cannot load the file, or "" if it can. databases is the server's
// number of databases, or 0 if that is unknown.
func whyNotLoadable(f FileInfo, server info, databases int) string {
	if !server.release().LoadsRDB(f.Format, f.Writer) {
		if server.release().IsIncompatibleWith(f.Writer) {
			return fmt.Sprintf("it runs %s, but %s wrote the file. Their RDB formats are incompatible. "+
				"Restore the file into a group that runs %s or later", server.release(), f.Writer, f.Writer.Series())
		}
		return fmt.Sprintf("%s does not support RDB format %d. Upgrade the instance first", server.release(), f.Format)
	}
	if limit := server.number("maxmemory"); limit > 0 && float64(f.UsedMemory) > float64(limit)*(1+memoryTolerance) {
		return fmt.Sprintf("the data used %s of memory, but maxmemory is %s. Raise maxmemory first",
			render.Bytes(f.UsedMemory), render.Bytes(limit))
	}
	if missing := f.Needs.MissingTypes(server.modules); len(missing) > 0 {
		return "no loaded module provides these data types: " + strings.Join(missing, ", ") +
			". Load their modules on every instance first"
	}
	needed := f.Needs.Databases
	if m := f.Manifest; m != nil {
		if missing := release.MissingModules(m.Modules, server.modules); len(missing) > 0 {
			return "the backup's server had modules that are not loaded: " + strings.Join(missing, ", ")
		}
		needed = uint64(m.Databases)
	}
	if databases > 0 && uint64(databases) < needed {
		return fmt.Sprintf("the backup needs %d databases, but the instance has %d", needed, databases)
	}
	return ""
}

func (p *RestorePlan) warnAboutFile() {
	if p.file.IsAOFBase {
		p.warnf("%s", rdbfile.AOFBaseWarning)
	}
	if types := p.file.Needs.ModuleTypes; len(types) > 0 {
		p.warnf("every instance needs the modules for these data types: %s", strings.Join(types, ", "))
	}
	switch m := p.file.Manifest; {
	case m == nil:
		p.warnf("the file has no manifest, so its modules and databases were not fully checked. "+
			"If %s is missing one of them, it exits", p.target)
	case m.Master != p.group.GetName():
		p.warnf("the backup is from another master, %s", m.Master)
	}
}

// warnAboutWrites adds a warning if the master will reject or delay writes during the restore.
func (p *RestorePlan) warnAboutWrites(ctx context.Context) {
	m := p.group
	if p.isInPlace() {
		p.warnf("%s has no replica, so clients get errors until the master has loaded the file", m.GetName())
		if load := p.target.setting(ctx, "repl-diskless-load"); load == "flush-before-load" {
			p.warnf("repl-diskless-load is %s, so an interrupted transfer leaves the master empty", load)
		}
		return
	}
	if p.strictModeNeedsTarget() {
		p.warnf("writes fail during the restore, because sync-replication strict needs %s", p.target)
	}
	if m.GetOptions().GetSyncReplication() == "strict" {
		p.warnf("after the switch, clients of the proxy get no replies until a replica has resynced, " +
			"because sync-replication is strict")
	}
	if n := p.target.minReplicas(ctx); n > 0 {
		p.warnf("writes fail after the switch, until the full resync of %s has finished, because "+
			"min-replicas-to-write is %d on %s", text.Count(n, "replica"), n, p.target)
	} else if seen, err := p.target.info(ctx); err == nil && seen.fields["min_slaves_good_slaves"] != "" {
		// Without CONFIG GET, INFO still shows that the setting is in effect.
		p.warnf("writes fail after the switch, until enough replicas have resynced, because "+
			"min-replicas-to-write is set on %s", p.target)
	}
	configured := p.master()
	if m.GetOptions().GetFence() {
		// The fence lowers the master's setting to the operator's own value, which the replicas still have.
		configured = p.target
	}
	if n := configured.minReplicas(ctx); n > len(p.otherReplicas(m)) {
		p.warnf("writes may fail during the restore, because min-replicas-to-write is %d and needs %s", n, p.target)
	}
}

// master returns the master that the restore replaces.
func (p *RestorePlan) master() instance {
	return instance{p.target.server, p.group, p.group.GetAddress()}
}

// otherReplicas returns the in-sync replicas of m other than the target.
func (p *RestorePlan) otherReplicas(m *sentinelv1.Master) []*sentinelv1.Instance {
	return slices.DeleteFunc(slices.Clone(m.GetInstances()), func(in *sentinelv1.Instance) bool {
		return !isInSync(m, in) || p.target.is(in.GetAddress())
	})
}
