package users

import (
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxPreviewedUsers limits how many names a preview shows of each kind.
const maxPreviewedUsers = 50

// Effects has the names of the users that a replica would gain, lose, and get with other rules.
type Effects struct{ Gained, Lost, Changed []string }

// Preview returns the effects of replicating the master's users to a replica. If the two run different
// releases, a user with the same meaning may count as changed.
func Preview(replica, master redisacl.Users) (e Effects) {
	for p := range redisacl.Pairs(replica, master) {
		switch name := raftfsm.QuoteUserName(p.Name); {
		case p.Old == "":
			e.Gained = append(e.Gained, name)
		case p.New == "":
			e.Lost = append(e.Lost, name)
		case !haveSameMeaning(p.Old, p.New):
			e.Changed = append(e.Changed, name)
		}
	}
	return e
}

// CheckDeliverable returns an error if an unreadable user of the master would be withheld from a replica.
func CheckDeliverable(replica, master redisacl.Users) error {
	for _, u := range master {
		if objection := objectToUnreadable(replica.Rules(u.Name), u); objection != "" {
			return fmt.Errorf("user %s would be withheld, because %s", raftfsm.QuoteUserName(u.Name), objection)
		}
	}
	return nil
}

// haveSameMeaning reports whether two users differ at most in how their servers list them.
func haveSameMeaning(a, b redisacl.Rules) bool {
	passwordsOfA, rulesOfA := a.Normalize(true)
	passwordsOfB, rulesOfB := b.Normalize(true)
	return passwordsOfA == passwordsOfB && rulesOfA == rulesOfB
}

// Overwrites reports whether anything that the replica has now would be lost.
func (e Effects) Overwrites() bool { return len(e.Lost)+len(e.Changed) > 0 }

// IsEmpty reports whether the replica already has the master's users.
func (e Effects) IsEmpty() bool { return !e.Overwrites() && len(e.Gained) == 0 }

// String describes the effects as the predicate of a sentence about the replica, or returns "" if there are none.
func (e Effects) String() string {
	var parts []string
	add := func(verb string, names []string) {
		shown := strings.Join(names[:min(len(names), maxPreviewedUsers)], ", ")
		if len(names) > maxPreviewedUsers {
			shown += ", ..."
		}
		if len(names) > 0 {
			parts = append(parts, verb+" "+text.Count(len(names), "user")+" ("+shown+")")
		}
	}
	add("gain", e.Gained)
	add("lose", e.Lost)
	add("get the master's passwords and rules for", e.Changed)
	return strings.Join(parts, ", and ")
}
