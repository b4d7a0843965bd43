package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestEditedConfigFileIsAWarning(t *testing.T) {
	tier.Extended(t)
	const code, secret = "config_not_applied", "hidden-name"
	l := newLab(t)
	s := l.newServers("orders", groupOptions{replicas: 1})
	n := l.Nodes[0]
	restart := func() {
		l.must(n.Restart(t.Context()))
		l.waitFormed()
	}
	l.must(n.AppendConfig("sentinel monitor orders "+strings.Replace(s.Servers[0].At, ":", " ", 1)+" 2",
		"sentinel down-after-milliseconds orders 30000", "sentinel rename-command orders SHUTDOWN "+secret))
	restart()
	s.sentinelctl("set", s.Name, "down-after-milliseconds=20000")
	s.waitDoctorOmits(code)

	l.must(n.Stop())
	text, err := os.ReadFile(n.ConfigPath())
	l.must(err)
	l.must(n.WriteConfig(bytes.Replace(text, []byte("orders 30000"), []byte("orders 5000"), 1)))
	l.must(n.Start(t.Context()))
	l.waitFormed()
	waitWarning := func() {
		s.waitFirstScreen("doctor", "down-after-milliseconds of orders is 5000 in the file, but 20000 in the cluster",
			"sentinelctl apply")
	}
	waitWarning()
	restart()
	waitWarning()

	s.sentinelctl("apply", n.ConfigPath())
	s.waitDoctorOmits(code)
	s.sentinelctl("set", s.Name, "down-after-milliseconds=20000")
	s.waitDoctorOmits(code)

	l.must(n.AppendConfig("sentinel auth-pass orders " + secret))
	out := s.sentinelctl("doctor")
	stored, err := os.ReadFile(filepath.Join(dataDir(n), "file-options"))
	l.must(err)
	if all := out + string(stored); strings.Contains(all, secret) {
		t.Fatalf("a secret is shown or stored: %s", all)
	}
}
