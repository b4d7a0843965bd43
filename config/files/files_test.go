package files

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
)

// parse writes files into a new working directory, and parses the named one.
func parse(t *testing.T, name string, contents map[string]string) (*config.Config, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	for path, content := range contents {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	in, err := Input(name, "--node-id", "n1")
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := config.Parse(in)
	return c, err
}

func TestOnlyIncludeTakesAPattern(t *testing.T) {
	c, err := parse(t, "main[1]", map[string]string{
		"main[1]": "\ufeffinclude d/*\ninclude none/*.conf\naclfile users[1]", "main1": "invalid",
		"d/1": "port 7\nloglevel debug", "d/2": "\ufeffinclude deep", "deep": "port 8",
		"users[1]": "\ufeffuser named on", "users1": "user other on",
	})
	if err != nil || c.Port != 8 || c.LogLevel != "debug" || !c.Users.Defines("named") {
		t.Errorf("got %+v, %v; want port 8, loglevel debug and the user from users[1]", c, err)
	}
}

func TestRelativeIncludeIsAlsoFoundInAnEarlierDir(t *testing.T) {
	c, err := parse(t, "main", map[string]string{
		"main":          "dir state[1]\ninclude port\ninclude *.conf\ninclude both\ninclude outer",
		"state[1]/port": "port 7", "state[1]/a.conf": "loglevel debug",
		"state[1]/both": "zone inner", "both": "zone outer", "outer": "cluster-name outer",
	})
	if err != nil || c.Port != 7 || c.LogLevel != "debug" || c.Zone != "inner" || c.ClusterName != "outer" {
		t.Errorf("got %+v, %v; want port 7, loglevel debug, zone inner and cluster-name outer", c, err)
	}
}

func TestWrongFilesGiveFewErrors(t *testing.T) {
	var users strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&users, "user u%d on\n", i)
	}
	log := strings.Repeat("1:X 05 Jan 2027 15:23:27.761 # +sdown master m 127.0.0.1 6379\n", 5000)
	for _, c := range []struct{ main, other, want string }{
		{"include other", "bogus", `other:1: unknown directive "bogus"`},
		{"include missing", "", `cannot read "missing"`},
		{"include other", "include main", "includes itself"},
		{strings.Repeat("include other\n", 300), "", "256 files"},
		{strings.Repeat("include other\n", 65), strings.Repeat(strings.Repeat("#", 1023)+"\n", 1024), "64 MiB in total"},
		{log, "", "and 4980 more errors"},
		{"aclfile other", log, "and 4980 more"},
		{users.String(), "", "main:1001: the limit of 1000 users"},
		{"aclfile other", users.String(), "line 1001: the limit of 1000 users"},
	} {
		_, err := parse(t, "main", map[string]string{"main": c.main, "other": c.other})
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Count(err.Error(), "\n") > 20 {
			t.Errorf("%.30q: got %.3000v; want a few errors with %q", c.main, err, c.want)
		}
	}
}
