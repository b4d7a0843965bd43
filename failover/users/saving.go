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

// KeepsOriginalFile reports whether the process skips the ACL SAVE that a leader otherwise sends at first contact.
// Redis 7.0 would replace the operator's categories with their expansion, although no user has ever changed.
func (p Process) KeepsOriginalFile(m *raftfsm.Master, listed redisacl.Users) bool {
	return m.RedisUsers.Commands.IsOriginal && p.Release.IsRedis(7, 0) &&
		slices.ContainsFunc(listed, func(u redisacl.User) bool { return u.Rules.UsesCategories() })
}
