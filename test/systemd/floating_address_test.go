//go:build linux

package systemd

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/network"
)

const (
	floatingAddress = network.Subnet + "200"
	addressScript   = "/usr/local/bin/move-address"
	// announcedFile shows that the script has run to its end.
	announcedFile = "/var/lib/sentineld/announced"
)

// addressScriptText is a typical client-reconfig-script, with the first line that the guide gives for sudo.
const addressScriptText = `#!/bin/sh -e
[ "$USER" = sentineld ] && sudo() { "$@"; }
device=$(ip -o address show to "$6" | cut -d ' ' -f 2)
[ -n "$device" ] || exit 0
sudo ip address replace ` + floatingAddress + `/32 dev "$device"
sudo arping -q -c 1 -A -I "$device" ` + floatingAddress + `
touch ` + announcedFile + "\n"

// installAddressScript puts the script on every host, and returns its line for sentinel.conf.
func (l *lab) installAddressScript(t *testing.T) string {
	t.Helper()
	for _, h := range l.hosts {
		must(t, h.write(addressScript, addressScriptText, 0o755))
		// Debian's unit lets the Sentinel run no script.
		const dropIn = "/etc/systemd/system/redis-sentinel.service.d/scripts.conf"
		must(t, h.write(dropIn, "[Service]\nNoExecPaths=\n", 0o644))
		sh(t, h, "systemctl", "daemon-reload")
	}
	return "sentinel client-reconfig-script " + masterName + " " + addressScript + "\n"
}

var printedDropIn = regexp.MustCompile(`(?m)^\[Service\]\n(.+\n)+`)

// addPrintedDropIn gives every host the drop-in that init prints, which must be the same as in the guide.
func (l *lab) addPrintedDropIn(t *testing.T) {
	t.Helper()
	out := sh(t, l.hosts[0], "sh", "-c",
		"sentinelctl init --dir /root/preview --from-sentinel-conf "+sentinelConf+" n1 n2 n3 2>&1")
	dropIn := printedDropIn.FindString(out)
	documented := guide("systemd.md").blocks(t, "Sandbox for notification scripts", 2)[1]
	if strings.TrimSpace(dropIn) != strings.TrimSpace(documented) {
		t.Fatalf("init printed:\n%s\nwant this drop-in:\n%s", out, documented)
	}
	for _, h := range l.hosts {
		must(t, h.write("/etc/systemd/system/"+sentineld+".d/override.conf", dropIn, 0o644))
		sh(t, h, "systemctl", "daemon-reload")
	}
}

// checkAddressMoved waits until the master's host has the floating address, and has announced it.
func (l *lab) checkAddressMoved(t *testing.T, master *host) {
	t.Helper()
	poll.For(t, master.name+" has the floating address", func(ctx context.Context) error {
		out, err := master.run(ctx, "sh", "-c", "ip -o address show; ls "+announcedFile)
		if err == nil && !strings.Contains(out, floatingAddress+"/") {
			err = fmt.Errorf("its addresses are:\n%s", out)
		}
		return err
	})
}
