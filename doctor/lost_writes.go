package doctor

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/release"
)

// unsavedWritesAdvice is the advice about an old master whose lost writes could not be saved to a file.
const unsavedWritesAdvice = "this instance and the master have each accepted writes that the other is missing. " +
	"The first command copies the keys that only this instance has, and lists the keys that differ. " +
	"If you do not need this instance's writes, discard them. Make it the master only if its writes matter more " +
	"than all writes since the failover. Each command shows which data it would destroy, and asks for confirmation. " +
	"To find out why no file was saved, run sentinelctl history {master} --steps"

// checkLostWritesPermissions reports an instance whose lost writes could not be saved, if it were a replaced master.
func checkLostWritesPermissions(rep *reporter, g Group, in Instance) {
	if !g.Master.Options.KeepsLostWrites() {
		return
	}
	rejected := commandsToStopWrites(in)
	grant := slices.Clone(rejected)
	if in.PSYNCRejected {
		rejected = append(rejected, "psync")
		grant = append(grant, "psync", "publish", "select") // The last two determine the database of the writes.
	}
	if len(rejected) > 0 {
		rep.withACLRules(grant...).addForInstance(in.Addr, "lost_writes_denied",
			"does not allow sentineld to run %s, so its lost writes cannot be saved",
			strings.ToUpper(strings.Join(rejected, ", ")))
	}
}

// commandsToStopWrites returns the commands that an instance must allow before sentineld can stop its writes, with
// either a pause or min-replicas-to-write. It returns nil if one of the two works already.
func commandsToStopWrites(in Instance) []string {
	switch {
	case len(in.Options) == 0:
		return nil
	case !release.Release{Redis: in.Version, Valkey: in.Valkey}.CanPauseWrites():
		return slices.Clone(in.Options)
	case slices.Contains(in.Switchover, "client pause"):
		return []string{"client pause", "client unpause"}
	}
	return nil
}
