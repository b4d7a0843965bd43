//go:build linux

package systemd

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// proxyTLSOptions let a standalone proxy connect to the nodes of "sentinelctl init --tls".
const proxyTLSOptions = "--tls-cluster yes --tls-ca-cert-file /etc/sentineld/tls/ca.crt " +
	"--tls-cert-file /etc/sentineld/tls/node.crt --tls-key-file /etc/sentineld/tls/node.key"

// checkShippedUnits runs every other unit of the package on the master's host, with the files and the owners of
// "sentinelctl init --install". It reboots that host, and returns the new master.
func (l *lab) checkShippedUnits(t *testing.T, h *host, proxyOptions string) *host {
	t.Helper()
	sh(t, h, "systemctl", "start", "sentineld-backup.service")

	poll.For(t, h.name+" can be drained", func(ctx context.Context) error {
		_, err := h.run(ctx, "sentinelctl", "host", "drain", h.addr, "--dry-run")
		return err
	})
	must(t, h.write(dataBackupDefaults, "REDISCLI_AUTH="+h.redisPassword+"\n", 0o600))
	sh(t, h, "systemctl", "start", dataBackupService)
	onlyDataBackup(t, h)

	options := fmt.Sprintf("--endpoints %s --password-file /etc/sentineld/app-password --proxy %s %s %s",
		h.name, masterName, proxyPort, proxyOptions)
	must(t, h.write(proxyDefaults, fmt.Sprintf("OPTIONS=%q\n", options), 0o644))
	sh(t, h, "systemctl", "start", proxyUnit)
	poll.For(t, "the proxy routes writes", func(ctx context.Context) error {
		_, err := h.run(ctx, "redis-cli", "-e", "-p", proxyPort, "-a", h.redisPassword, "SET", "proxied", h.name)
		return err
	})

	must(t, h.write("/etc/default/sentineld-host-drain", "HOST="+h.addr+"\n", 0o644))
	sh(t, h, "systemctl", "enable", "--now", drainUnit)
	sh(t, h, "systemctl", "enable", redisUnit, "ssh")
	must(t, h.reboot(t.Context()))
	out := sh(t, h, "journalctl", "--quiet", "--boot=-1", "--output=cat", "--unit="+drainUnit)
	if !strings.Contains(out, "master moves to") {
		t.Fatalf("%s: the journal before the boot does not show a drain:\n%s", h.name, out)
	}
	master := l.awaitNewMaster(t, h, l.hosts...)
	l.awaitReplication(t, master)
	awaitUnit(t, h, undrainUnit, "ActiveState=inactive", "Result=success", "ExecMainCode=1", "ExecMainStatus=0")
	paste(t, h, "sudo sentinelctl status --wait healthy")
	return master
}
