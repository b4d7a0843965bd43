package ctl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

func TestMistakenInputChangesNothing(t *testing.T) {
	empty, huge := fileOf(t, "\n"), filepath.Join(t.TempDir(), "huge")
	f, err := os.Create(huge)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(1<<40), f.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"user", "set", "app", "--new-password-file", empty}, exit.Usage, "is empty"},
		{[]string{"user", "set", "app", "on", ">"}, exit.Usage, "is empty"},
		{[]string{"set", "cache", "auth-pass=@" + empty}, exit.Usage, "is empty"},
		{[]string{"monitor", "new", "10.0.0.9", "6379", "2", "--set", "auth-pass=@" + empty}, exit.Usage, "is empty"},
		{[]string{"set", "cache", "auth-pass=@" + huge}, exit.Usage, "limit of 64 MiB"},
		{[]string{"apply", fileOf(t, "# no master\n"), "--prune", "--yes"}, exit.Usage, "has no master"},
		{
			[]string{"apply", fileOf(t, "sentinel monitor m 10.0.0.9 6379 2\ninclude more/*"), "--prune", "--yes"},
			exit.Usage, "matches no file",
		},
		{[]string{"lost-writes", "show", huge}, exit.Failed, "not a lost-writes file"},
		{[]string{"instances", "--zone", "a", "--zone", "b"}, exit.Usage, "only one value"},
		{[]string{"set", "cache", "down-after-milliseconds=1,5s"}, exit.Usage, "1.5s"},
		{[]string{"set", "cache", "down-after-milliseconds=5", "s"}, exit.Usage, "5s"},
		{[]string{"pause", "cache", "--for", "5 s"}, exit.Usage, "1h30m"},
		{[]string{"data", "verify", huge}, exit.CheckFailed, "not an RDB file"},
	} {
		k := applyTo()
		r := ctl(t.Context(), t, serveNode(t, k), nil, c.args...)
		if r.status != c.code || !strings.Contains(r.stderr, c.want) || k.changesAsked() != 0 {
			t.Errorf("%q: got exit %d, %s; want %d, %q and no change", c.args, r.status, r.stderr, c.code, c.want)
		}
	}
}

func TestConfigFileHasTheSyntaxOfANodesFile(t *testing.T) {
	for content, want := range map[string]string{
		"endpoints a:1, b:1\nUSER 'an admin'\ntimeout 1d": "",
		"endpoints new:1 # was old:1":                     "comments must be on their own line",
		"password-file /my files/password":                "quote a value",
		`user "open`:                                      "quotes",
		"timout 10s":                                      "unknown setting",
		"timeout 10":                                      "expected a duration",
		"output yaml":                                     "table or json",
	} {
		user, err := checkConfigFile("file", content)
		if want == "" && (err != nil || user != "an admin") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got the user %q, %v; want the error %q", content, user, err, want)
		}
	}
}
