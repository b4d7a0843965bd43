package acl

import (
	"strings"
	"testing"
)

func TestClearance(t *testing.T) {
	const lookUp = " +subscribe +sentinel|get-master-addr-by-name"
	for _, c := range []struct {
		rules         string
		with, without Clearance // credentials
	}{
		{"+@all", AllSecrets, LegacyNames},
		{"+shutdown", AllSecrets, LegacyNames},
		{"+sentinel|set", AllNames, LegacyNames},
		{lookUp, ToolNames, LegacyNames},
		{"+@all -@admin" + lookUp, ToolNames, LegacyNames},
		{"+@all " + WithoutSecrets, NoSecrets, NoSecrets},
		{"+@all " + WithoutSecrets + " +shutdown", AllSecrets, LegacyNames},
		{ApplicationRules, LegacyNames, LegacyNames},
		{"+ping +sentinel|sentinels" + lookUp, LegacyNames, LegacyNames},
	} {
		u, err := New("ada").With(strings.Fields(c.rules)...)
		with, without := u.Clearance(true), u.Clearance(false)
		if err != nil || with != c.with || without != c.without {
			t.Errorf("%s: got %d and %d, %v; want %d and %d", c.rules, with, without, err, c.with, c.without)
		}
	}
}

func TestWithoutSecretsKeepsTheSentinelCommands(t *testing.T) {
	u, err := Open().With(strings.Fields(WithoutSecrets)...)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		if strings.HasPrefix(c.name, "sentinel") && !u.May(c.name) {
			t.Errorf("%s is denied", c.name)
		}
	}
}
