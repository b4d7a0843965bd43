package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// New nodes must monitor the master of their configuration, although its script is missing.
func TestMissingScriptIsReportedAndMasterIsMonitored(t *testing.T) {
	tier.Extended(t)
	const code = "script_cannot_run"
	script := filepath.Join(t.TempDir(), "notify.sh")
	l := newLab(t)
	s := l.newServers("orders", groupOptions{replicas: 1})
	for _, n := range l.Nodes {
		l.must(n.Stop())
		l.wipe(n)
		l.must(n.AppendConfig("sentinel monitor orders "+strings.Replace(s.Servers[0].At, ":", " ", 1)+" 2",
			"sentinel notification-script orders "+script))
	}
	l.must(l.Start(t.Context()))
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	l.eventually("doctor reports the script", waitLimit, func(context.Context) error {
		_, out, _ := execute(t, paths.ctl, "--endpoints", l.Nodes[0].GRPCAddr(), "doctor", "-o", "json")
		if !strings.Contains(out, code) || !strings.Contains(out, "cannot run a script of orders") {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
	if status, _, stderr := execute(t, paths.node, "--check-config", l.Nodes[0].ConfigPath()); status != 2 {
		t.Errorf("--check-config: got exit %d: %s; want 2", status, stderr)
	}
	l.must(os.WriteFile(script, []byte("#!/bin/sh\n"), 0o700))
	s.waitDoctorOmits(code)
}

// A pod must register its group with shared nodes, although they refuse the script in masterOptions.
func TestPodRegistersItsGroupWithoutARefusedScript(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for name, config := range map[string]string{"denied": "yes", "missing": "no"} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, "sentinel deny-scripts-reconfig "+config)
			s := l.newServers("m", groupOptions{replicas: 1})
			group := filepath.Join(t.TempDir(), "group.json")
			l.must(os.WriteFile(group, fmt.Appendf(nil, `{"master": "m", "instances": [%q, %q],
				"options": {"quorum": "2", "notification-script": %q}}`,
				s.Servers[0].At, s.Servers[1].At, group+".missing"), 0o600))
			host, port, _ := strings.Cut(s.Servers[0].At, ":")
			// The nodes share one host, so they cannot have a proxy. Port 0 makes that last step fail.
			l.startProgram("env", "POD_HOST="+host, "SENTINELD_POD_GROUP_FILE="+group, "SENTINELD_POD_PROXY_PORT=0",
				paths.ctl, "--endpoints", l.Nodes[0].GRPCAddr(), "pod", "ready", s.Name, port).
				expectExit(5, "registering m without its scripts", "sharedNodes.proxyPort")
			s.waitSettled(s.Servers[0])
		})
	}
}
