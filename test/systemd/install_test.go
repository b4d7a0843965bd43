//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	configFile = "/etc/sentineld/sentineld.conf"
	secretFile = "/etc/sentineld/secret"
	stateDir   = "/var/lib/sentineld"
	secret     = "correct horse battery staple"
)

// config returns the node configuration, which is the same on every host.
func config(peers ...string) string {
	return "bind *\nprotected-mode no\ncluster-peers " + strings.Join(peers, " ") + "\nbootstrap-expect 3\n" +
		"cluster-secret-file " + secretFile + "\n"
}

// configure writes a host's configuration and secret, and makes both readable by the service's
// user.
func configure(t *testing.T, h *host, config string) {
	t.Helper()
	must(t, errors.Join(h.write(configFile, config, 0o640), h.write(secretFile, secret+"\n", 0o640)))
	sh(t, h, "chgrp", "sentineld", configFile, secretFile)
}

// dpkg installs a package.
func dpkg(t *testing.T, h *host, file string) {
	t.Helper()
	must(t, h.copyIn(file, "/root/sentineld.deb"))
	sh(t, h, "dpkg", "--install", "/root/sentineld.deb")
}

// install checks that the package installs all its files and starts nothing.
func install(t *testing.T, l *lab) {
	for _, h := range l.hosts {
		begun := time.Now()
		dpkg(t, h, *deb)
		l.logf(t, "%s: dpkg -i, %.1f s", h.name, time.Since(begun).Seconds())
		checkUnit(t, h, sentineld, "LoadState=loaded", "ActiveState=inactive", "UnitFileState=disabled")
	}
	h := l.hosts[0]
	l.logf(t, "%s: %s, and nothing was started", h.name, sh(t, h, "sentineld", "--version"))
	// systemd 253 and later can wait until a reload has finished.
	kind := "notify"
	if _, err := h.run(t.Context(), "sh", "-c",
		"test $(systemctl --version | awk 'NR == 1 {print int($2)}') -ge 253"); err == nil {
		kind = "notify-reload"
	}
	checkUnit(t, h, sentineld, "Type="+kind)
	sh(t, h, "getent", "passwd", "sentineld")
	for path, want := range map[string]string{
		"/usr/bin/sentineld":                        "755 root root",
		"/usr/bin/sentinelctl":                      "755 root root",
		"/usr/lib/systemd/system/sentineld.service": "644 root root",
		configFile: "640 root sentineld",
	} {
		if got := sh(t, h, "stat", "--format=%a %U %G", path); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
	if out := sh(t, h, "dpkg-query", "--show", "--showformat=${Conffiles}",
		"sentineld"); !strings.Contains(out, configFile) {
		t.Errorf("the configuration is no conffile: %q", out)
	}
	units := strings.Fields(sh(t, h, "sh", "-c",
		"dpkg -L sentineld | grep -E '/systemd/system/[^/]*[.](service|timer)$'"))
	sh(t, h, append([]string{"systemd-analyze", "verify", "--man=no", "--recursive-errors=yes"}, units...)...)
	exposure, err := h.run(t.Context(), "systemd-analyze", "security", "--no-pager", "--threshold=15", sentineld)
	exposure = lastLine(exposure)
	if err != nil {
		t.Errorf("%s: want at most 1.5", exposure)
	}
	l.logf(t, "%s: systemd-analyze verify found no problem in %d units; %s", h.name, len(units), exposure)
}

// unconfigured checks that systemd skips a node that has not been configured, and that the journal
// explains why.
func unconfigured(t *testing.T, l *lab) {
	h := l.hosts[1]
	since := journalCursor(t, h)
	sh(t, h, "systemctl", "start", sentineld)
	checkUnit(t, h, sentineld, "ActiveState=inactive")
	l.logf(t, "%s: %s", h.name, journalLine(t, h, sentineld, since, "^not configured"))
}

// badConfiguration checks that a node with an invalid configuration reports the line and is not
// restarted in a loop.
func badConfiguration(t *testing.T, l *lab) {
	h := l.hosts[0]
	since := journalCursor(t, h)
	configure(t, h, "bind *\nbootstrap-expect many\n")
	f := mustFail(t, h, "systemctl", "start", sentineld)
	checkUnit(t, h, sentineld, "ActiveState=failed", "SubState=failed", "ExecMainStatus=2", "NRestarts=0")
	l.logf(t, "%s: systemctl start exits with %d; %s", h.name, f.code,
		journalLine(t, h, sentineld, since, regexp.QuoteMeta(configFile)+":2:"))
	sh(t, h, "systemctl", "reset-failed", sentineld)
}

// upgrade installs a newer package on each node in turn, the leader last. Configuration and state
// must be preserved, each node must restart once, and the master must not change.
func upgrade(t *testing.T, l *lab) {
	leader := l.leader(t)
	before := l.groupState(t, leader)
	for _, h := range append(l.others(leader), leader) {
		was, err := h.api.status(t.Context())
		must(t, err)
		configured := sh(t, h, "md5sum", configFile)
		since := journalCursor(t, h)
		begun := time.Now()
		dpkg(t, h, *newer)
		var is *sentinelv1.GetStatusResponse
		poll.For(t, h.name+" runs the newer version", func(ctx context.Context) error {
			if is, err = h.api.status(ctx); err == nil && is.GetVersion() == was.GetVersion() {
				err = fmt.Errorf("it still runs %s", is.GetVersion())
			}
			return err
		})
		if is.GetRaftId() != was.GetRaftId() || is.GetClusterId() != was.GetClusterId() ||
			sh(t, h, "md5sum", configFile) != configured {
			t.Fatalf("%s has another identity or configuration after the upgrade: got %v, want %v", h.name, is, was)
		}
		checkUnit(t, h, sentineld, "ActiveState=active", "UnitFileState=enabled", "NRestarts=0")
		if n := countJournalLines(t, h, sentineld, since, "^Started "); n != 1 {
			t.Errorf("%s was started %d times; want 1", h.name, n)
		}
		l.logf(t, "%s: dpkg -i, %s to %s, %.1f s", h.name, was.GetVersion(), is.GetVersion(),
			time.Since(begun).Seconds())
		l.awaitHealthy(t, h)
	}
	l.checkNoFailover(t, leader, before)
}

// purge removes a node from the cluster and checks that purging its package leaves no files behind,
// except for backups.
func purge(t *testing.T, l *lab) {
	leader := l.leader(t)
	before := l.groupState(t, leader)
	gone := l.others(leader)[0]
	must(t, gone.write(dataBackupDefaults+"-"+masterName, "KEEP=1\n", 0o600))
	sh(t, gone, "systemctl", "start", dataBackupService)
	backup := onlyDataBackup(t, gone)
	sh(t, gone, "systemctl", "enable", "--now", dataBackupTimer)
	sh(t, leader, "sentinelctl", "node", "remove", gone.name, "--yes")
	since := journalCursor(t, gone)
	sh(t, gone, "dpkg", "--remove", "sentineld")
	l.logf(t, "%s: dpkg -r; %s", gone.name, journalLine(t, gone, sentineld, since, "^Stopped "))
	sh(t, gone, "test", "-e", configFile, "-a", "-d", stateDir)
	checkUnit(t, gone, dataBackupTimer, "ActiveState=inactive")
	sh(t, gone, "test", "!", "-L", "/etc/systemd/system/timers.target.wants/"+dataBackupTimer)
	sh(t, gone, "dpkg", "--purge", "sentineld")
	sh(t, gone, "test", "-s", backup, "-a", "-s", backup+".json")
	left := sh(t, gone, "sh", "-c", "ls -d /etc/sentineld "+stateDir+
		" /etc/default/sentineld* /var/lib/systemd/timers/stamp-sentineld*"+
		" /usr/lib/systemd/system/sentineld* /etc/systemd/system/*/sentineld* /etc/systemd/system/sentineld* /usr/bin/sentinel* 2>/dev/null || true")
	if left != "" {
		t.Errorf("%s: dpkg -P leaves %s; want none", gone.name, left)
	}
	if status := sh(t, leader, "sentinelctl", "status"); !strings.Contains(status, "only two voters") {
		t.Errorf("%s is purged, but status shows:\n%s\nwant a warning about two voters", gone.name, status)
	}
	l.checkNoFailover(t, leader, before)

	// The drop-in for safe restarts does not depend on the package.
	sh(t, gone, "test", "-e", safeRestartDropIn)
	sh(t, gone, "systemctl", "restart", redisUnit)
}
