//go:build linux

package systemd

import (
	"context"
	"fmt"
	"testing"
)

const (
	proxyUnit     = "sentineld-proxy.service"
	proxyDefaults = "/etc/default/sentineld-proxy"
	proxyPort     = "6400"
)

// standaloneProxy checks that the proxy works within the restrictions of its unit: it routes writes
// to the master, survives a reload, and stops cleanly.
func standaloneProxy(t *testing.T, l *lab) {
	master := l.groupState(t, l.hosts[0]).master
	h := l.others(master)[0]
	options := fmt.Sprintf("--endpoints %s --proxy %s %s", master.addr, masterName, proxyPort)
	must(t, h.write(proxyDefaults, fmt.Sprintf("OPTIONS=%q\n", options), 0o644))
	defer sh(t, h, "rm", proxyDefaults)

	since := journalCursor(t, h)
	sh(t, h, "systemctl", "enable", "--now", proxyUnit)
	poll.For(t, "the proxy accepts connections", func(ctx context.Context) error {
		_, err := h.run(ctx, "redis-cli", "-e", "-p", proxyPort, "PING")
		return err
	})
	sh(t, h, "systemctl", "reload", proxyUnit)
	journalLine(t, h, proxyUnit, since, "configuration reloaded")

	sh(t, h, "redis-cli", "-e", "-p", proxyPort, "SET", "proxied", h.name)
	if got := sh(t, master, "redis-cli", "GET", "proxied"); got != h.name {
		t.Errorf("after a write through the proxy, the master returns %q; want %q", got, h.name)
	}
	checkUnit(t, h, proxyUnit, "ActiveState=active", "NRestarts=0")

	sh(t, h, "systemctl", "disable", "--now", proxyUnit)
	checkUnit(t, h, proxyUnit, "ActiveState=inactive", "Result=success")
}
