package ctl

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

func TestShellCompletionSuggestsArgumentsFromCluster(t *testing.T) {
	endpoint := sample().serve(t)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"__complete", "master", ""}, "cache\nqueue-with-a-longer-name\n:4\n"},
		{[]string{"__complete", "doctor", "cache", ""}, "queue-with-a-longer-name\n:4\n"},
		{[]string{"__complete", "node", "remove", ""}, "n1\nn2\nn3-cc\nn4\n:4\n"},
		{[]string{"__complete", "node", "drain", ""}, "n1\nn2\nn3-cc\nn4\n:4\n"},
		{[]string{"__complete", "node", "undrain", ""}, "n1\n:4\n"},
		{[]string{"__complete", "set", "cache", "tl"}, "tls=\n"},
		{[]string{"__complete", "backup", ""}, ":0\n"},
		{[]string{"__complete", "inspect", ""}, ":0\n"},
		{[]string{"__complete", "restore", ""}, ":0\n"},
		{[]string{"__complete", "restore", "a", ""}, ":4\n"},
		{[]string{"__complete", "forget", ""}, "10.0.0.2:6379\n[fe80::1]:6380\n:4\n"},
		{[]string{"__complete", "failover", "cache", "--to", ""}, "10.0.0.2:6379\n[fe80::1]:6380\n:4\n"},
		{[]string{"__complete", "switchover", "cache", "--to", ""}, "10.0.0.2:6379\n[fe80::1]:6380\n:4\n"},
		{[]string{"__complete", "operation", ""}, "OP1\tcache 2026-11-22T12:00:01.001Z\n:36\n"},
		{[]string{"__complete", "--endpoints", "127.0.0.1:1", "master", ""}, ":4\n"},
	} {
		r := ctl(t.Context(), t, endpoint, nil, c.args...)
		if r.status != exit.OK || !strings.Contains(r.stdout, c.want) {
			t.Errorf(
				"%v: got exit %d, %q; want exit %d and output that contains %q",
				c.args,
				r.status,
				r.stdout,
				exit.OK,
				c.want,
			)
		}
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if r := ctl(t.Context(), t, endpoint, nil, "completion", shell); r.status != exit.OK ||
			!strings.Contains(r.stdout, "sentinelctl") {
			t.Errorf(
				"%s: got exit %d; want exit %d and output that contains %q",
				shell,
				r.status,
				exit.OK,
				"sentinelctl",
			)
		}
	}
	if r := ctl(t.Context(), t, endpoint, nil, "version", "-o", "json"); r.status != exit.OK ||
		!strings.Contains(r.stdout, `"version"`) {
		t.Errorf("version: got exit %d, %q; want exit %d and output that contains %q",
			r.status, r.stdout, exit.OK, `"version"`)
	}
}
