package redisacl

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestParseSeparatesUsersAndRoles(t *testing.T) {
	l := Parse([]string{"user b on nopass", "role reader +@read", "group x", "user a off"})
	if want := (Users{{"a", "off"}, {"b", "on nopass"}}); !slices.Equal(l.Users, want) {
		t.Errorf("got the users %v; want %v", l.Users, want)
	}
	if !slices.Equal(l.Roles, []string{"reader"}) {
		t.Errorf("got the roles %q; want reader", l.Roles)
	}
}

func TestWithAddsReplacesAndDeletes(t *testing.T) {
	before := Users{{"b", "1"}, {"c", "1"}, {"d", "1"}}
	got := before.With(Users{{"a", "2"}, {"b", ""}, {"d", "2"}, {"e", ""}, {"f", "2"}})
	if want := (Users{{"a", "2"}, {"c", "1"}, {"d", "2"}, {"f", "2"}}); !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
}

func TestArgumentsKeepEachSelectorTogether(t *testing.T) {
	got := Rules("on ~a(b) ~c\u00a0d +get (~x) +set) (~y +del)").Arguments()
	if want := []string{
		"reset",
		"on",
		"~a(b)",
		"~c\u00a0d",
		"+get",
		"(~x) +set)",
		"(~y +del)",
	}; !slices.Equal(
		got,
		want,
	) {
		t.Errorf("got %q; want %q", got, want)
	}
}

func TestTheLastMatchingRuleDecides(t *testing.T) {
	for rules, want := range map[string]bool{
		"on +@all": true, "on +@all -@dangerous": false, "on +@all -@admin +acl": true, "on -@all +acl|list": true,
		"on -@all +acl -acl|list": false, "on +@all -@write": true, "on -@all (~a -@all +@slow)": true,
		"on ~acl -@all": false, "": false,
	} {
		if got := Rules(rules).Allows("acl|list"); got != want {
			t.Errorf("%q: got %v; want %v", rules, got, want)
		}
	}
}

func TestAcceptsNeedsAnEnabledUserWithThePassword(t *testing.T) {
	hash := HashRule("secret")
	for rules, want := range map[string][2]bool{
		"on " + hash: {true, false}, "off " + hash: {}, "on nopass": {true, true}, "off nopass": {}, "on": {},
		"on " + HashRule("other"): {},
	} {
		got := [2]bool{Rules(rules).Accepts(NewLogin("", "secret")), Rules(rules).Accepts(NewLogin("app", ""))}
		if got != want {
			t.Errorf("%q: got %v with and without the password; want %v", rules, got, want)
		}
	}
}

func TestHashesAreNeverPrinted(t *testing.T) {
	hash := HashRule("secret")
	users := Users{{"app", Rules("on " + hash)}}
	encoded, err := json.Marshal(users)
	printed := fmt.Sprintf("%v %s %#v %q", users, encoded, users, users[0].Rules) +
		Redact("ERR Error in ACL SETUSER modifier '"+hash+"'") + Redact("ERR unknown command, with args "+hash[:30])
	if err != nil || strings.Contains(printed, hash[1:20]) {
		t.Errorf("got %s, %v; want no hash", printed, err)
	}
}

func TestNormalizeReturnsPlainRules(t *testing.T) {
	_, got := Rules("on #aa ~* -@all +set +del -@admin +info").Normalize(true)
	if want := "on ~* -@all +del +set -@admin +info"; got != want {
		t.Errorf("got %q; want %q", got, want)
	}
}

func TestUnreadableUsers(t *testing.T) {
	for u, want := range map[User][2]bool{
		{"o'b", "on"}:                          {true, false},
		{"o'b", ""}:                            {},
		{"", "on"}:                             {true, false},
		{"u", `on ~"a"`}:                       {true, false},
		{"#u", `on ~f(x) ~a\* +select|0 +get`}: {},
		{"u", "on (~f(x)y +get)"}:              {},
		{"u", "on (~f(x) +get)"}:               {true, true},
		{"u", "on (~o'b +get)"}:                {true, true},
		{"u", "on +select|a b=c"}:              {true, true},
		{"u", "on +select|a ~*"}:               {true, true},
		{"u", "on +acl|list db=0"}:             {},
		{"u", "on +select|a b"}:                {true, true},
		{"u", "on ~* ~app:* +get"}:             {true, true},
		{"u", "on ~a (~* %W~b +get)"}:          {true, true},
		{"u", "on ~a ~* &c +get (~b +set)"}:    {},
		{"u", "on %R~* ~app:* +get"}:           {},
	} {
		if got := [2]bool{u.WhyUnreadable() != "", u.WhyUnreadableInACLFile() != ""}; got != want {
			t.Errorf("%s %s: got %v for any file and for an aclfile; want %v", u.Name, string(u.Rules), got, want)
		}
	}
}

func TestCommandsNeverMoveToAnotherSelector(t *testing.T) {
	got := Rules("on #new ~a +get (~b +get) (~c +get)").WithCommandsOf("off #old ~z +@read (~b +set) (~d +del)")
	if want := "on #new ~a +@read (~b +set) (~c +get)"; string(got) != want {
		t.Errorf("got %q; want %q", string(got), want)
	}
}

func TestOnlyEarlierAccessIsReinstated(t *testing.T) {
	const earlier = "on #a ~k +@read"
	for now, want := range map[Rules]bool{
		earlier: false, "on #a #local ~k +@read +set": false, "": true, "off #a ~k +@read": true,
		"on ~k +@read": true, "on #a +@read": true, "on #a ~k": true, earlier + " -keys": true,
	} {
		if got := Rules("on #a #new ~k +@read").Reinstates(earlier, now, true); got != want {
			t.Errorf("%q: got %t; want %t", string(now), got, want)
		}
	}
}
