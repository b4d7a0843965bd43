package acl

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestACLRulesAreNormalizedOrRejectedAsInRedis checks the ACL LIST line of a user, and Redis's wording of errors.
func TestACLRulesAreNormalizedOrRejectedAsInRedis(t *testing.T) {
	p1, p2 := Hash("p1"), Hash("p2")
	for _, tt := range []struct{ rules, want string }{
		{"", "user u off resetchannels -@all"},
		{"on nopass ~* &* +@all", "user u on nopass ~* &* +@all"},
		{"on >p1 ~* &* +@all -sentinel|set", "user u on #" + p1 + " ~* &* +@all -sentinel|set"},
		{
			"on nopass resetchannels &x* -@all +@connection +sentinel|masters +subscribe",
			"user u on nopass resetchannels &x* -@all +@connection +sentinel|masters +subscribe",
		},
		{"on >p1 >p2 >p1", "user u on #" + p1 + " #" + p2 + " resetchannels -@all"},
		{">p1 >p2 <p1", "user u off #" + p2 + " resetchannels -@all"},
		{">p1 nopass", "user u off nopass resetchannels -@all"},
		{"nopass >p1", "user u off #" + p1 + " resetchannels -@all"},
		{"#" + p1 + " !" + p1, "user u off resetchannels -@all"},
		{"+sentinel|set +sentinel|masters -sentinel +ping", "user u off resetchannels -@all -sentinel +ping"},
		{"~a %R~b &* ", "user u off ~a %R~b &* -@all"},
		{"on allkeys allchannels allcommands reset", "user u off sanitize-payload resetchannels -@all"},
		{"ON AllCommands +PING", "user u on resetchannels +@all +ping"},
		{"on nopass ~* &* alldbs +@all -@array", "user u on nopass ~* &* +@all"}, // of Valkey 9.1 and Redis 8
		{"on resetdbs db=0,12 +ping", "user u on resetchannels -@all +ping"},
	} {
		u, err := New("u").With(strings.Fields(tt.rules)...)
		if err != nil || u.String() != tt.want {
			t.Errorf("%q: got %q, %v; want %q", tt.rules, u, err, tt.want)
		}
		// The printed line parses back to the same user.
		if again, err := Parse(u.String()); err != nil ||
			again.byName["u"].String() != tt.want {
			t.Errorf("%q is read back as %q, %v", tt.want, again.byName["u"], err)
		}
	}
	for _, tt := range []struct{ rules, want string }{
		{"+get", "'+get': Unknown command or category name in ACL"},
		{"+client|xx", "'+client|xx': Unknown command or category name in ACL"},
		{"-@foo", "'-@foo': Unknown command or category name in ACL"},
		{"xyz", "'xyz': Syntax error"},
		{">hush <hushed", "'<***': The password you are trying to remove from the user does not exist"},
		{
			"#abc",
			"'#***': The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
		},
		{"&* &a", "'&a': Adding a pattern after the * pattern (or the 'allchannels' flag)"},
		{"allkeys ~a", "'~a': Adding a pattern after the * pattern (or the 'allkeys' flag)"},
		{"(+ping)", "selectors are not supported"},
		{"%R", "'%R': Syntax error"},
		{"db=x", "'db=x': Syntax error"},
	} {
		_, err := New("u").With(strings.Fields(tt.rules)...)
		if rule, is := errors.AsType[*RuleError](err); !is || !strings.Contains(rule.Error(), tt.want) ||
			strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: got %v, want %q", tt.rules, err, tt.want)
		}
	}
}

// The rules are shown as in ACL GETUSER of a Redis 8.0 Sentinel: in order, and without overridden
// rules. Redis 7.0 instead shows the closest categories and the differences from them.
func TestCommandRulesAreShownAsInRedis8(t *testing.T) {
	for _, tt := range []struct{ rules, want string }{
		{"+@all -@dangerous +info", "+@all -@dangerous +info"},
		{"+ping +ping", "-@all +ping"},
		{"+ping -ping", "-@all -ping"},
		{"+ping -ping +ping", "-@all +ping"},
		{"+sentinel +sentinel|masters", "-@all +sentinel +sentinel|masters"},
		{"+sentinel|masters +sentinel", "-@all +sentinel"},
		{"+@all -sentinel|set +sentinel|set", "+@all +sentinel|set"},
		{"+@all +ping", "+@all +ping"},
		{"+@admin +sentinel|set -@admin", "-@all +sentinel|set -@admin"},
		{"-@dangerous +@all", "+@all"},
		{"-@all +ping -@all", "-@all"},
		{"+client +client|kill -client|list", "-@all +client +client|kill -client|list"},
		{"+client|list +client|kill -client", "-@all -client"},
		{"+sentinel|masters -sentinel -sentinel|masters", "-@all -sentinel -sentinel|masters"},
		{"+PING +Sentinel|Masters +@ADMIN", "-@all +ping +sentinel|masters +@admin"},
		{"+subscribe +@connection +sentinel +@connection", "-@all +subscribe +sentinel +@connection"},
		{
			"+ping +@all -sentinel +sentinel|get-master-addr-by-name",
			"+@all -sentinel +sentinel|get-master-addr-by-name",
		},
	} {
		u, err := New("u").With(strings.Fields(tt.rules)...)
		if err != nil || u.Commands() != tt.want {
			t.Errorf("%s: got %q, %v; want %q", tt.rules, u.Commands(), err, tt.want)
		}
	}
}

func TestMayAppliesCommandPermissions(t *testing.T) {
	for _, tt := range []struct{ rules, may, not string }{
		{"+@all", "sentinel|set info ping client|list", ""},
		{"-@all", "auth hello quit reset", "ping sentinel|masters info"},
		{"+@all -@admin", "ping info subscribe", "sentinel|get-master-addr-by-name role client|kill"},
		{"+sentinel", "sentinel|set sentinel|help", "ping"},
		{"+sentinel|get-master-addr-by-name +ping", "sentinel|get-master-addr-by-name ping", "sentinel|masters"},
		{"+sentinel -sentinel|set", "sentinel|monitor", "sentinel|set"},
		{"-sentinel|set +sentinel", "sentinel|set", ""},
		{"+@all -@dangerous +info", "info ping", "sentinel|masters"},
	} {
		u, err := New("u").With(strings.Fields(tt.rules)...)
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.FieldsSeq(tt.may) {
			if !u.May(name) {
				t.Errorf("%s: %s is denied", tt.rules, name)
			}
		}
		for name := range strings.FieldsSeq(tt.not) {
			if u.May(name) {
				t.Errorf("%s: %s is allowed", tt.rules, name)
			}
		}
	}
}

// A pattern with whitespace could inject rules or another user into an ACL file.
func TestPatternsWithWhitespaceAreRejected(t *testing.T) {
	for _, rule := range []string{"~a b", "%R~a\tb", "&a\nuser eve on nopass +@all", "&a\u2028b", "~a\x00"} {
		if u, err := New("u").With(rule); err == nil {
			t.Errorf("%q was accepted as %q; want an error", rule, u)
		}
	}
}

func TestMaySubscribeMatchesChannelsByGlobAndPatternsLiterally(t *testing.T) {
	glob := func(pattern, s string) bool { return strings.HasPrefix(s, strings.TrimSuffix(pattern, "*")) }
	for _, tt := range []struct {
		rules, channel string
		pattern, want  bool
	}{
		{"&*", "x", false, true},
		{"&*", "x*", true, true},
		{"&+switch*", "+switch-master", false, true},
		{"&+switch*", "+switch*", true, true},
		{"&+switch*", "+switch-m*", true, false}, // As in Redis, a pattern must match literally.
		{"&+switch*", "+sdown", false, false},
		{"resetchannels", "+sdown", false, false},
	} {
		u, err := New("u").With(tt.rules)
		if err != nil {
			t.Fatal(err)
		}
		if got := u.MaySubscribe(tt.channel, tt.pattern, glob); got != tt.want {
			t.Errorf("%s, subscription to %s (pattern %v): got %v, want %v",
				tt.rules, tt.channel, tt.pattern, got, tt.want)
		}
	}
}

func TestParseACLFileAndAuthenticate(t *testing.T) {
	var none Users
	if u, in := none.Login(DefaultUser, "whatever"); !in || !u.Open() || !u.May("sentinel|set") ||
		!slices.Equal(none.Names(), []string{DefaultUser}) {
		t.Errorf("without users: got %v, %v; want the open default user", u, in)
	}
	users, err := Parse(
		"# operators\nuser ada on >hush +@all\n\nuser default on >door +ping\nuser old off >hush +@all\n",
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, password string
		want           bool
	}{
		{"ada", "hush", true},
		{"ada", "hushed", false},
		{"ada", "", false},
		{"old", "hush", false},
		{"bob", "hush", false},
		{DefaultUser, "door", true},
		{DefaultUser, "", false},
	} {
		if _, in := users.Login(tt.name, tt.password); in != tt.want {
			t.Errorf("%s with %q: got %v, want %v", tt.name, tt.password, in, tt.want)
		}
	}
	again, err := Parse("user default on >door +ping\nuser old off >hush +@all\nuser ada on >hush +@all")
	if err != nil || !slices.Equal(users.Lines(), again.Lines()) {
		t.Errorf("the same users in another order: %v, %v", again.Lines(), err)
	}
	_, err = Parse("user ada on\nuser ada on\nada on\nuser a +get\nuser\nuser b on hush +@all")
	for i, want := range []string{
		"line 2: user ada: Duplicate user found", "line 3: expected lines",
		"line 4: user a: Error in ACL SETUSER modifier '+get'", "line 5: expected lines",
		"line 6: user b: rule 2 is not a valid ACL rule",
	} {
		if lines := strings.Split(err.Error(), "\n"); len(lines) != 5 || strings.Contains(lines[i], "hush") ||
			!strings.Contains(lines[i], want) {
			t.Errorf("got %v, want %q in line %d", err, want, i+1)
		}
	}
}
