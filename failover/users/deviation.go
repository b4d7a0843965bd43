package users

import (
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// split separates the rules that decide who can authenticate as a user from all other rules.
func split(r redisacl.Rules) (credentials, permissions []string) {
	for rule := range strings.SplitSeq(string(r), " ") {
		if rule == "on" || rule == "off" || rule == "nopass" || strings.HasPrefix(rule, "#") {
			credentials = append(credentials, rule)
		} else {
			permissions = append(permissions, rule)
		}
	}
	return credentials, permissions
}

func join(rules ...[]string) redisacl.Rules {
	return redisacl.Rules(strings.Join(slices.Concat(rules...), " "))
}

// haveSameCredentials reports whether two users accept the same passwords, or both do not exist.
func haveSameCredentials(a, b redisacl.Rules) bool {
	ofA, _ := split(a)
	ofB, _ := split(b)
	slices.Sort(ofA)
	slices.Sort(ofB)
	return slices.Equal(ofA, ofB)
}

// digest identifies how a process lists a user. It starts with the [permissionsDigest].
func digest(listed redisacl.Rules) string { return permissionsDigest(listed) + listed.Digest() }

func permissionsDigest(r redisacl.Rules) string {
	_, permissions := split(r)
	return join(permissions).Digest()
}

// changedRules returns the rules to commit for a user with the deviation x, after it was changed on the source. A
// source that rejected the committed rules still has older permissions, which may have been revoked. If only the
// credentials were changed there, the committed permissions therefore stay. So do the committed command rules of a
// source that only lists them differently.
func changedRules(x raftfsm.UserDeviation, committed, listed redisacl.Rules) redisacl.Rules {
	if committed == "" || listed == "" || !strings.HasPrefix(x.Digest, permissionsDigest(listed)) {
		return listed
	}
	if x.Rejection == "" {
		return listed.WithCommandsOf(committed)
	}
	credentials, _ := split(listed)
	_, permissions := split(committed)
	return join(credentials, permissions)
}

// deviationsByName returns the deviations of the source.
func deviationsByName(m *raftfsm.Master) map[string]raftfsm.UserDeviation {
	deviations := map[string]raftfsm.UserDeviation{}
	for _, x := range m.RedisUsers.Deviations {
		deviations[x.Name] = x
	}
	return deviations
}
