package users

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
)

// Each Redis 7.0 process lists the commands of a user in a different order.
func TestPreviewReportsOnlyRulesWithDifferentMeaning(t *testing.T) {
	master := redisacl.Users{{Name: "app", Rules: "on #aa ~* &* -@all +@read +set -keys"}}
	for _, c := range []struct {
		name    string
		replica redisacl.Rules
		changed bool
	}{
		{"order of commands", "on #aa ~* &* -@all +@read -keys +set", false},
		{"default of newer releases", "on sanitize-payload #aa ~* &* -@all +@read +set -keys", false},
		{"payload flag", "on skip-sanitize-payload #aa ~* &* -@all +@read +set -keys", true},
		{"category overrides a command", "on #aa ~* &* -@all -keys +@read +set", true},
		{"command", "on #aa ~* &* -@all +@read +del -keys", true},
		{"channel", "on #aa ~* &news -@all +@read +set -keys", true},
		{"password", "on #bb ~* &* -@all +@read +set -keys", true},
	} {
		if got := Preview(redisacl.Users{{Name: "app", Rules: c.replica}}, master).Overwrites(); got != c.changed {
			t.Errorf("%s: the user counts as changed: %t; want %t", c.name, got, c.changed)
		}
	}
}
