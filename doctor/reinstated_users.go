package doctor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxReinstatedFindings limits the findings of a master. An instance that restarts without a file loses every user.
const maxReinstatedFindings = 5

// checkReinstatedUsers reports the users that have regained access that may have been revoked. Each has its own
// finding, so that no printed command deletes several users.
func checkReinstatedUsers(rep *reporter, m *raftfsm.Master, now time.Time) {
	if m.RedisUsers == nil || len(m.RedisUsers.Reinstated) == 0 {
		return
	}
	byName := map[string]raftfsm.ReinstatedUser{}
	for _, r := range m.RedisUsers.Reinstated {
		isExpired := r.IsOlderThan(raftfsm.ReinstatedUserLifetime, now.UnixMilli())
		if !isExpired && (r.WasMissing || !byName[r.Name].WasMissing) {
			byName[r.Name] = r
		}
	}
	names := slices.SortedFunc(maps.Keys(byName), func(a, b string) int {
		return cmp.Or(cmp.Compare(byName[b].AtMs, byName[a].AtMs), cmp.Compare(a, b))
	})
	for i, name := range names {
		if i == maxReinstatedFindings {
			rep.add("users_reinstated", "more Redis users were put back: %s", raftfsm.JoinUserNames(names[i:])).
				Commands = nil
			return
		}
		reportReinstatedUser(rep.withValue(name), m, byName[name])
	}
}

// reportReinstatedUser puts the command into the message, because status prints no advice for a warning.
func reportReinstatedUser(rep *reporter, m *raftfsm.Master, r raftfsm.ReinstatedUser) {
	shown := raftfsm.QuoteUserName(r.Name)
	subject, fix := "Redis user "+shown, "repeat that on the master"
	var commands []string
	var caveats string
	if !r.WasMissing {
		subject = "a password or permission of " + subject
	} else if shown == r.Name && r.Name != cmp.Or(m.Options.AuthUser, redisacl.DefaultUser) {
		commands = rep.expandCommands(m.Address, deleteUserCommand)
		fix, caveats = "run: "+commands[0], deletionCaveats(m.RedisUsers.Users, r.Name)
	}
	rep.add("users_reinstated", "%s was put back on %s%s; if you had revoked it, %s",
		subject, r.Instance, caveats, fix).
		Commands = commands
}

// deletionCaveats returns the clauses that an operator must read before running [deleteUserCommand], or "".
func deletionCaveats(all redisacl.Users, name string) (caveats string) {
	if all.Rules(name).Allows("psync") {
		caveats += "; deleting it stops replication if it is a masteruser"
	}
	if rules := all.Rules(redisacl.DefaultUser); !rules.IsEnabled() || !rules.Allows("acl|deluser") {
		caveats += "; redis-cli also needs --user with an administrator's name"
	}
	return caveats
}
