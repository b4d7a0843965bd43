package doctor

import (
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// defaultUserFindings returns the findings about the default user of a node with the given ACL file.
func defaultUserFindings(t *testing.T, aclFile string) []Finding {
	t.Helper()
	users, err := acl.Parse(aclFile)
	if err != nil {
		t.Fatal(err)
	}
	f := healthyFacts()
	f.Users = users
	return slices.DeleteFunc(Diagnose(f).Findings, func(x Finding) bool { return x.Code != "default_user_privileged" })
}

func TestPrivilegedDefaultUserIsReported(t *testing.T) {
	const admin = "\nuser sentinelctl on >q &* +@all"
	for aclFile, want := range map[string]int{
		"user default on >p &* +@all":                               1,
		"user default on >p &* +@all" + admin:                       1,
		"user default on >p +acl|setuser" + admin:                   1,
		"user default on >p +sentinel|remove":                       1,
		"user default on >p &* +@all " + acl.WithoutSecrets + admin: 0, // A migration.
		"user default on >p " + acl.ApplicationRules + admin:        0,
		"user default off >p +@all" + admin:                         0,
		"":                                                          0,
	} {
		if got := defaultUserFindings(t, aclFile); len(got) != want {
			t.Errorf("%q: got %+v; want %d findings", aclFile, got, want)
		}
	}
}
