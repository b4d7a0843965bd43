package candidates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Harm is a problem that clients would have if a replica replaced a working master.
type Harm struct {
	// Code is one of the Harm constants. Detail is a clause about the replica.
	Code, Detail string
}

// The codes of harms.
const (
	HarmUnread      = "unread"       // the replica or the master has no current profile
	HarmMemory      = "maxmemory"    // the data does not fit
	HarmEviction    = "eviction"     // it is full, and handles that differently than the master
	HarmModules     = "modules"      // it is missing modules
	HarmPersistence = "persistence"  // it rejects writes because it cannot write to its disk
	HarmMinReplicas = "min_replicas" // it would have too few replicas to accept writes
	HarmMaxClients  = "maxclients"   // it has no room for the master's clients
	HarmDatabases   = "databases"    // it is missing a database that is in use
	HarmCredentials = "credentials"  // it rejects credentials that the master accepts
	HarmUnsuitable  = "unsuitable"   // it may be missing acknowledged writes (synchronous mode)
)

// Harms returns the problems that clients would have if the replica at address a replaced the master
// in a switchover. A problem that the master has just as badly is omitted, because it is no reason
// to stay. Without a profile of both current processes, the only result is [HarmUnread].
//
// Every planned change of master asks this function. A failover does not, because a replica with
// problems is better than no master.
func Harms(v observed.View, a raftfsm.Addr) (harms []Harm) {
	target, targetErr := CurrentProfile(v, a)
	master, masterErr := CurrentProfile(v, v.Master.Address)
	switch {
	case target == nil:
		return []Harm{{HarmUnread, "its settings " + unreadReason(targetErr)}}
	case master == nil:
		return []Harm{{HarmUnread, "the master's settings " + unreadReason(masterErr)}}
	}
	return append(CompareProfiles(v.Master.Options, master, target), actualHarms([]Harm{
		{HarmCredentials, cmp.Or(usersHarm(master, target), passwordHarm(v, a, master, target))},
		{HarmUnsuitable, unsuitableReason(v, a, nil)},
	})...)
}

// CompareProfiles returns the [Harms] that follow from the settings and the load of the two instances. The health
// checks report each of them, so add a new harm here if possible.
func CompareProfiles(o raftfsm.Options, master, target *detector.Profile) []Harm {
	return actualHarms([]Harm{
		{HarmMemory, memoryHarm(master, target)},
		{HarmEviction, evictionHarm(master, target)},
		{HarmModules, modulesHarm(master, target)},
		{HarmPersistence, persistenceHarm(master, target)},
		{HarmMinReplicas, minReplicasHarm(o, master, target)},
		{HarmMaxClients, maxClientsHarm(master, target)},
		{HarmDatabases, databasesHarm(master, target)},
	})
}

// actualHarms removes the harms whose check has found nothing.
func actualHarms(checked []Harm) []Harm {
	return slices.DeleteFunc(checked, func(h Harm) bool { return h.Detail == "" })
}

// DescribeHarms joins the details of harms into one text.
func DescribeHarms(harms []Harm) string {
	details := make([]string, len(harms))
	for i, h := range harms {
		details[i] = h.Detail
	}
	return strings.Join(details, "; ")
}

// CurrentProfile returns the profile of the process that now runs at address a, or nil if there is
// no recent one. If the last reading failed, failure is the reason.
func CurrentProfile(v observed.View, a raftfsm.Addr) (p *detector.Profile, failure string) {
	o, _ := v.Observe(a)
	switch p = o.Profile; {
	case p == nil || v.Now.Sub(p.At) > observed.IdleInfoAge:
		return nil, ""
	case p.Err != "" || o.Info == nil || p.RunID != o.Info.RunID:
		return nil, p.Err
	}
	return p, ""
}

func unreadReason(failure string) string {
	if failure == "" {
		return "have not been read yet"
	}
	return "cannot be read: " + failure
}

// nearLimit reports whether used is at least 90% of a limit. A limit of 0 is unlimited.
func nearLimit(used, limit int64) bool { return limit > 0 && used >= limit-limit/10 }

// hasNoRoom reports whether a target that needs used is worse off than the master. That is so near a
// limit that is lower than the master's. With any other limit, the target must have reached it while
// the master has room, so that two instances which hover at the same limit count as equal.
func hasNoRoom(used, limit, masterUsed, masterLimit int64) bool {
	if masterLimit == 0 || limit < masterLimit {
		return nearLimit(used, limit)
	}
	return used >= limit && !nearLimit(masterUsed, masterLimit)
}

// memoryHarm counts the master's memory use too, because the target may have lagged when it was read,
// and will need the buffers for the master's clients.
func memoryHarm(master, target *detector.Profile) string {
	needed := max(target.UsedMemory, master.UsedMemory)
	if !hasNoRoom(needed, target.MaxMemory, master.UsedMemory, master.MaxMemory) {
		return ""
	}
	return fmt.Sprintf("it needs %s and has maxmemory %s, so it would %s", text.Bytes(needed),
		text.Bytes(target.MaxMemory), behaviorWhenFull(target))
}

func evictionHarm(master, target *detector.Profile) string {
	bothFull := nearLimit(target.UsedMemory, target.MaxMemory) && nearLimit(master.UsedMemory, master.MaxMemory)
	if !bothFull || behaviorWhenFull(target) == behaviorWhenFull(master) {
		return ""
	}
	return fmt.Sprintf("it is close to maxmemory and has maxmemory-policy %s instead of %s, so it would %s",
		target.EvictionPolicy, master.EvictionPolicy, behaviorWhenFull(target))
}

// behaviorWhenFull describes what a master does at maxmemory.
func behaviorWhenFull(p *detector.Profile) string {
	switch {
	case strings.HasPrefix(p.EvictionPolicy, "allkeys"):
		return "evict keys"
	case strings.HasPrefix(p.EvictionPolicy, "volatile"):
		return "evict keys with a TTL or reject writes (OOM)"
	}
	return "reject writes (OOM)"
}

func modulesHarm(master, target *detector.Profile) string {
	missing := release.MissingModules(master.Modules, target.Modules)
	if len(missing) == 0 {
		return ""
	}
	return "it is missing modules that the master has loaded: " + text.JoinFirstFew(missing, ", ")
}

func persistenceHarm(master, target *detector.Profile) string {
	switch {
	case master.SaveStopsWrites || master.AOFStopsWrites:
		return ""
	case target.SaveStopsWrites:
		return "its last RDB save failed, so it would reject writes (MISCONF)"
	case target.AOFStopsWrites:
		return "it cannot write its AOF, so it would reject writes (MISCONF)"
	}
	return ""
}

// minReplicasHarm relies on a switchover keeping the number of replicas: the old master takes the
// target's place. With the option fence, the cluster manages the setting.
func minReplicasHarm(o raftfsm.Options, master, target *detector.Profile) string {
	if o.Fence || target.MinReplicas <= master.OnlineReplicas || master.MinReplicas > master.OnlineReplicas {
		return ""
	}
	return fmt.Sprintf("it has min-replicas-to-write %d and would have %s, so it would reject writes (NOREPLICAS)",
		target.MinReplicas, text.Count(master.OnlineReplicas, "replica"))
}

// maxClientsHarm does not add the clients of the two instances, because the target's own clients may
// move to the old master.
func maxClientsHarm(master, target *detector.Profile) string {
	needed := max(master.Clients+int64(master.OnlineReplicas), target.Clients)
	if master.MaxClients == 0 || !hasNoRoom(needed, target.MaxClients, master.Clients, master.MaxClients) {
		return ""
	}
	return fmt.Sprintf("it has maxclients %d and would have %d connections, so it would reject new clients",
		target.MaxClients, needed)
}

func databasesHarm(master, target *detector.Profile) string {
	if target.Databases == 0 || master.LastDatabase < target.Databases {
		return ""
	}
	return fmt.Sprintf("it has %s, but the master has keys in database %d", text.Count(target.Databases, "database"),
		master.LastDatabase)
}

// usersHarm names the master's ACL users that could not authenticate with the target.
func usersHarm(master, target *detector.Profile) string {
	if target.Users == nil {
		return ""
	}
	lockedOut := master.Users.LockedOutOf(target.Users)
	if len(lockedOut) == 0 {
		return ""
	}
	return "it would reject ACL users that are missing, disabled or have another password than on the master: " +
		raftfsm.JoinUserNames(lockedOut)
}

// passwordHarm compares requirepass only if there is no better evidence, because ACL SETUSER changes
// the password without updating that setting. Better evidence is the ACL users of both instances, or
// that both accept this node as the default user with the same password.
func passwordHarm(v observed.View, a raftfsm.Addr, master, target *detector.Profile) string {
	ofMaster, _ := v.Observe(v.Master.Address)
	ofTarget, _ := v.Observe(a)
	usesDefaultUser := cmp.Or(v.Master.Options.AuthUser, "default") == "default"
	sameLogin := usesDefaultUser && ofMaster.FormerLogin == ofTarget.FormerLogin
	usersKnown := master.Users != nil && target.Users != nil
	differs := master.PasswordKnown && !target.Password.IsZero() && target.Password != master.Password
	if sameLogin || usersKnown || !differs {
		return ""
	}
	return "its requirepass differs from the master's, so it would reject the clients' password"
}
