package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestStandaloneProxyReopensItsLog renames the log file and sends SIGHUP, as logrotate does. The file
// is reopened even if the configuration has become invalid.
func TestStandaloneProxyReopensItsLog(t *testing.T) {
	tier.Extended(t)
	l := newEmptyLab(t)
	dir := t.TempDir()
	config, log := filepath.Join(dir, "proxy.conf"), filepath.Join(dir, "proxy.log")
	absentNode, err := l.stage.Port()
	l.must(err)
	l.must(os.WriteFile(config, fmt.Appendf(nil, "bind 127.0.0.1\ncluster-peers 127.0.0.1:%d\nproxy m %s\nlogfile %s\n",
		absentNode, l.newProxyClient().port(), log), 0o600))
	process, err := l.stage.Program(launcher.ProgramOptions{
		Name: "proxy", Path: paths.node, Args: []string{"proxy", config},
	})
	l.must(err)
	l.must(process.Launch())
	waitLogged := func(message string) {
		t.Helper()
		l.eventually("the log file contains "+message, waitLimit, func(context.Context) error {
			text, err := os.ReadFile(log)
			if err == nil && !strings.Contains(string(text), message) {
				err = fmt.Errorf("it contains %q", text)
			}
			return err
		})
	}
	waitLogged("starting standalone proxy")

	l.must(os.Rename(log, log+".1"))
	l.must(process.Signal(syscall.SIGHUP))
	waitLogged("configuration reloaded")

	l.must(os.WriteFile(config, []byte("proxy\n"), 0o600))
	l.must(os.Rename(log, log+".2"))
	l.must(process.Signal(syscall.SIGHUP))
	waitLogged("configuration reload failed")
	l.must(process.Stop())
}
