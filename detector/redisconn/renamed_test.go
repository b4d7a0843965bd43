package redisconn

import "testing"

func TestReplyErrorsShowStandardNames(t *testing.T) {
	rename := map[string]string{"config": "Hush", "client": "a"}
	for reply, want := range map[string]string{
		"ERR unknown command 'Hush', with args beginning with: 'SET' ": "ERR unknown command 'CONFIG'",
		"ERR unknown command `Hush`, with args beginning with: `SET`":  "ERR unknown command `CONFIG`",
		"ERR unknown subcommand 'x'. Try HUSH HELP.":                   "ERR unknown subcommand 'x'. Try CONFIG HELP.",
		"NOPERM cannot run 'hush|get'":                                 "NOPERM cannot run 'CONFIG|get'",
		"BUSY Redis is busy running a script":                          "BUSY Redis is busy running a script",
	} {
		if got := newReplyError(rename, reply).Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
