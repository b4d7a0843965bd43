package api

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// configRewriteWarning states the requirements of config-rewrite no, if a change of options turns the rewrite off.
// Redis does not report the contents of its configuration file, so the requirements cannot be checked in advance.
func configRewriteWarning(name string, was, wanted raftfsm.Options) []string {
	if !was.ConfigRewrite || wanted.ConfigRewrite {
		return nil
	}
	return []string{
		"config-rewrite no is safe only with safe restarts: every instance must start with --replicaof 127.0.0.1 1. " +
			"Run sentinelctl safe-restart enable on every host. If you use an include instead, delete every other " +
			"replicaof line now, including those that sentineld has written. " +
			"With such a line, a promoted master can resync after a crash and lose its data, even in synchronous " +
			"mode. See docs/guides/config-rewrite.md, and then run: sentinelctl doctor " + text.Args(name),
	}
}
