package config

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// TestUsersFromRequirepassUserLinesAndACLFile checks the users that requirepass, user lines and an ACL file define.
func TestUsersFromRequirepassUserLinesAndACLFile(t *testing.T) {
	const users = "# door keepers\nuser ada on >hush +@all\n"
	door := "#" + acl.Hash("door")
	for _, tt := range []struct {
		text string
		want []string // A prefix of each user's line.
	}{
		{"", []string{"default on nopass "}},
		{"requirepass \"\"", []string{"default on nopass "}},
		{"requirepass door", []string{"default on " + door}},
		{"requirepass door\nrequirepass \"\"", []string{"default on nopass "}},
		{"user default on nopass ~* &* +@all", []string{"default on nopass "}},
		{"user default off\nrequirepass door", []string{"default off "}},
		{"user ada on >hush +@all\nrequirepass door", []string{"ada on #", "default on " + door}},
		{"aclfile users\nrequirepass door", []string{"ada on #", "default on " + door}},
		{"aclfile users\ndir /srv/n1/state", []string{"bob on #", "default on nopass "}},
	} {
		in := input(tt.text)
		in.Read = func(name string) (string, error) {
			text, known := map[string]string{
				"a.conf": tt.text, "/srv/n1/users": users, "/srv/n1/state/users": "user bob on >hush +@all",
			}[name]
			if !known {
				return "", fs.ErrNotExist
			}
			return text, nil
		}
		c, _ := mustParse(t, in)
		lines := c.Users.Lines()
		if !slices.EqualFunc(lines, tt.want, func(line, want string) bool {
			return strings.HasPrefix(line, "user "+want)
		}) {
			t.Errorf("%q: got %q, want %q", tt.text, lines, tt.want)
		}
		if shown := fmt.Sprintf("%+v %#v %v", c, c, c.Show()); strings.Contains(shown, door) ||
			strings.Contains(shown, acl.Hash("hush")) {
			t.Errorf("%q: a password hash appears in %s", tt.text, shown)
		}
	}
}
