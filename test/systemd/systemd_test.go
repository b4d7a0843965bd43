//go:build linux

package systemd

import (
	"testing"
	"time"
)

// TestSystemd covers the life of a cluster from installation to removal. Each chapter starts from
// the state that the previous chapter left.
func TestSystemd(t *testing.T) {
	if *rootfs == "" {
		t.Skip("no hosts are booted: make test-systemd, as root, gives this test a root file system and packages")
	}
	l := newLab(t)
	for _, chapter := range []struct {
		name string
		run  func(*testing.T, *lab)
	}{
		{"install", install},
		{"unconfigured", unconfigured},
		{"bad configuration", badConfiguration},
		{"form", form},
		{"form by names", formByNames},
		{"failover", failover},
		{"examine", doctor},
		{"back up", backUp},
		{"back up data", backUpData},
		{"standalone proxy", standaloneProxy},
		{"kill", kill},
		{"freeze", freeze},
		{"stall", stall},
		{"reload", reload},
		{"restart the leader", restartLeader},
		{"drain a node", drainNode},
		{"reboot", reboot},
		{"power cut", powerCut},
		{"partition", partition},
		{"replace", replace},
		{"upgrade", upgrade},
		{"safe restarts", safeRestarts},
		{"journals", checkJournals},
		{"purge", purge},
		// Each of the following chapters starts with new hosts.
		{"quickstart", quickstart},
		{"init with TLS", initWithTLS},
		{"migration", migration},
		{"migration with TLS and users", migrationWithTLS},
		{"Ansible new cluster", ansibleNewCluster},
		// This chapter must be the last, because it changes the address of a host.
		{"Ansible upgrade", ansibleUpgrade},
	} {
		begun := time.Now()
		out := t.Run(chapter.name, func(t *testing.T) { chapter.run(t, l) })
		l.logf(t, "%s: %.1f s", chapter.name, time.Since(begun).Seconds())
		if !out {
			t.FailNow()
		}
	}
}
