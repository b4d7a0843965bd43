package doctor

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// checkDefaultUser reports a default user whose password, which applications have, is also that of an administrator.
//
// The users of a migrated Sentinel keep their SENTINEL commands by design. A default user that can only change masters
// is therefore reported only if the node has no separate administrator.
func checkDefaultUser(rep *reporter, users acl.Users) {
	u := users.Default()
	if !u.On || u.NoPass || len(u.Hashes()) == 0 {
		return
	}
	hasAdministrator := slices.ContainsFunc(users.Names(), func(name string) bool {
		other, _ := users.Get(name)
		return other.On && mayGetSecrets(other) && mayChangeMasters(other)
	})
	switch {
	case mayGetSecrets(u):
		rep.add("default_user_privileged", "the password of its default user gives access to the Redis passwords")
	case mayChangeMasters(u) && !hasAdministrator:
		rep.add("default_user_privileged", "the password of its default user allows changes to masters")
	}
}

// mayGetSecrets reports whether the user has any of the permissions that [acl.WithoutSecrets] removes.
func mayGetSecrets(u acl.User) bool {
	return slices.ContainsFunc(strings.Fields(acl.WithoutSecrets), func(rule string) bool {
		return u.May(strings.TrimPrefix(rule, "-"))
	})
}

func mayChangeMasters(u acl.User) bool {
	return slices.ContainsFunc([]string{
		"sentinel|monitor", "sentinel|remove", "sentinel|set", "sentinel|reset", "sentinel|failover",
	}, u.May)
}
