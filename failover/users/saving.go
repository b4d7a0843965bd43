package users

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckSavable returns an error if ACL SAVE would write a file that Redis cannot read back.
func CheckSavable(listed redisacl.Users) error {
	for _, u := range listed {
		if reason := u.WhyUnreadableInACLFile(); reason != "" {
			return fmt.Errorf("user %s must be changed first, because %s", raftfsm.QuoteUserName(u.Name), reason)
		}
	}
	return nil
}

// UnreadableUsers returns a problem for each of the master's users that Redis could not read back from some file.
// The guard admits no such user, but the first list is committed as a whole.
func UnreadableUsers(m *raftfsm.Master, list redisacl.Users) (problems []Problem) {
	for _, u := range list {
		if reason := u.WhyUnreadable(); reason != "" {
			problems = append(problems, Problem{Unreadable, m.Address, u.Name, reason})
		}
	}
	return problems
}

// KeepsOriginalFile reports whether the process skips the ACL SAVE that a leader otherwise sends at first contact.
// Redis 7.0 would replace the operator's categories with their expansion, although no user has ever changed.
func (p Process) KeepsOriginalFile(m *raftfsm.Master, listed redisacl.Users) bool {
	return m.RedisUsers.Commands.IsOriginal && expandsCategories(p.Release) &&
		slices.ContainsFunc(listed, func(u redisacl.User) bool { return u.Rules.UsesCategories() })
}
