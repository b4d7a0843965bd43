package doctor

import (
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// userReplicationFindings returns the findings for a problem of every kind.
func userReplicationFindings() []Finding {
	a, b := raftfsm.Addr{Host: "a", Port: 1}, raftfsm.Addr{Host: "b", Port: 1}
	return CheckUserReplication(&raftfsm.Master{Name: "m"}, []users.Problem{
		{Kind: users.Withheld, Instance: a, User: "default", Detail: "open"},
		{Kind: users.TooMany, Instance: a, Detail: "6000 users"},
		{Kind: users.Rejected, Instance: a, User: "x", Detail: "ERR 1"},
		{Kind: users.Rejected, Instance: b, User: "x", Detail: "ERR 1"},
		{Kind: users.Rejected, Instance: b, User: "\x1b", Detail: "ERR 2"},
		{Kind: users.NotSaved, Instance: b, Detail: "ERR 3"},
		{Kind: users.Inaccessible, Instance: b, Detail: "NOPERM"},
		{Kind: users.HasRoles, Instance: b, Detail: "reader"},
		{Kind: users.KeepsCommands, Instance: b, Detail: "user x"},
		{Kind: users.Unreadable, Instance: a, User: "x", Detail: "quote"},
	})
}

func TestUserProblemsAreGroupedByInstanceAndKind(t *testing.T) {
	var got []string
	for _, f := range userReplicationFindings() {
		got = append(got, f.What)
	}
	want := []string{
		"a:1 differs from the committed users in user default (open)",
		"a:1 has 6000 users",
		"a:1 does not have the committed rules of user x (ERR 1)",
		`b:1 does not have the committed rules of user x (ERR 1), user "\x1b" (ERR 2)`,
		"b:1 cannot save its users: ERR 3",
		"b:1 does not take part in the replication of users: NOPERM",
		"b:1 has ACL roles, which are not supported: reader",
		"b:1 runs a newer release, and keeps its own command rules for user x",
		"a:1 may fail to restart after it has saved user x (quote)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
}
