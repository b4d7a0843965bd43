package resp

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// TestEveryCommandRequiresAnACLPermission runs every command and subcommand without authentication,
// and as each user from docs/guides/security.md. A new command is denied to all but the administrator,
// and also to that user until ACL rules can name it.
func TestEveryCommandRequiresAnACLPermission(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/security.md")
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	may := map[string][]string{} // the words of each user's line
	for line := range strings.Lines(string(page)) {
		if words := strings.Fields(line); strings.HasPrefix(line, "user ") {
			lines = append(lines, line)
			may[words[1]] = words
		}
	}
	users, err := acl.Parse(strings.Join(lines, ""))
	if err != nil || len(users.Names()) != 4 {
		t.Fatalf("got %v, %v; want 4 users and no error", users.Names(), err)
	}
	// These commands authenticate, or close the connection.
	free := strings.Fields("auth hello quit reset host: post")
	// The categories in the line of the applications' user allow these commands.
	may["default"] = append(may["default"], strings.Fields(`+ping +subscribe +unsubscribe +psubscribe +punsubscribe
		+client|caching +client|getname +client|getredir +client|help +client|id +client|info +client|reply
		+client|setinfo +client|setname +client|tracking +client|trackinginfo +command +command|count +command|docs
		+command|getkeys +command|getkeysandflags +command|help +command|info +command|list`)...)
	passwords := map[string]string{
		"default": "a-long-secret", "sentinelctl": "another-secret", "prometheus": "a-third-secret",
		"proxy": "a-fourth-secret",
	}
	r := newHarness(t, nil, func(o *Options) { o.Access.SetFileUsers(users) })
	try := func(cmd command) {
		if cmd.handler == nil { // The command has only subcommands.
			return
		}
		words := strings.Split(cmd.name, "|")
		for len(words) < max(cmd.arity, -cmd.arity) {
			words = append(words, "x")
		}
		for _, user := range []string{"", "default", "prometheus", "proxy", "sentinelctl"} {
			c := r.client(t)
			if user != "" {
				c.converse(step{"AUTH " + user + " " + passwords[user], "+OK"})
			}
			got := c.do(words...)
			want := user == "sentinelctl" || slices.Contains(free, cmd.name) || slices.Contains(may[user], "+"+cmd.name)
			refused := got == string("-"+errNoAuth) || strings.HasPrefix(got, "-NOPERM ")
			if refused == want || user == "" && refused && got != string("-"+errNoAuth) {
				t.Errorf("%s as %q: got %s; want refused: %v", cmd.name, user, got, want)
			}
			_ = c.conn.Close()
		}
	}
	for _, cmd := range commands {
		try(cmd)
		for _, sub := range cmd.subcommands {
			try(sub)
		}
	}
}
