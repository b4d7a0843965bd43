//go:build linux

package systemd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// ansibleNewCluster forms a cluster with TLS, and then changes its configuration and its masters.
func ansibleNewCluster(t *testing.T, l *lab) {
	c, first := newController(t, l), l.hosts[0]
	c.enableTLS(t)
	redis := l.processes(t, redisUnit)
	c.apply(t, 3, "--check")
	sh(t, first, "test", "!", "-e", "/etc/sentineld")

	c.apply(t, 3, "-vvv")
	c.apply(t, 0)
	l.checkProcesses(t, redisUnit, redis)
	l.checkRoleSetup(t)

	sh(t, first, "sentinelctl", "status", "--wait", "healthy")
	sh(t, first, "systemctl", "stop", redisUnit)
	master := l.awaitNewMaster(t, first, l.hosts...)
	sh(t, first, "systemctl", "start", redisUnit)
	l.awaitReplication(t, master)
	redis = l.processes(t, redisUnit)
	c.apply(t, 0)
	c.apply(t, 0, "--check")

	c.changeConfiguration(t)
	l.checkProcesses(t, redisUnit, redis)
	l.checkLookups(t, master)

	c.vars["sentineld_masters"] = map[string]any{masterName: map[string]string{"state": "absent"}}
	c.apply(t, 1)
	_ = mustFail(t, first, "sentinelctl", "master", masterName)
	checkUnit(t, first, dataBackupTimer, "ActiveState=inactive", "UnitFileState=disabled")
	for _, h := range l.hosts {
		if strings.Contains(sh(t, h, "journalctl", "--quiet", "--output=cat"), secretMark) {
			t.Errorf("%s: the journal contains a secret", h.name)
		}
	}
}

// enableTLS creates the certificates on the controller, for the role and for the test's clients.
func (c *controller) enableTLS(t *testing.T) {
	t.Helper()
	c.mustRun(t, "dpkg-deb", "--extract", *deb, "package")
	c.mustRun(t, append([]string{c.path("package/usr/bin/sentinelctl"), "tls", "init"}, c.lab.hostAddrs()...)...)
	c.vars["sentineld_tls_dir"] = c.path("sentineld-tls")
	client := c.path("sentineld-tls/client")
	store, err := certs.New(certs.Files{
		Server: certs.Pair{Cert: client + "/client.crt", Key: client + "/client.key"}, CAFile: client + "/ca.crt",
	})
	must(t, err)
	c.lab.clients = clientSettings{
		port: "26380", password: fmt.Sprint(c.vars["vault_app_password"]), tls: store.Client(""),
	}
}

// checkRoleSetup checks safe restarts and the units, and makes both kinds of backups.
func (l *lab) checkRoleSetup(t *testing.T) {
	t.Helper()
	for _, h := range l.hosts {
		sh(t, h, "test", "-e", safeRestartDropIn)
		for _, unit := range []string{sentineld, drainUnit, "sentineld-backup.timer"} {
			checkUnit(t, h, unit, "ActiveState=active", "UnitFileState=enabled")
		}
	}
	first := l.hosts[0]
	sh(t, first, "sentinelctl", "status", "--wait", "healthy")
	checkUnit(t, first, dataBackupTimer, "ActiveState=active", "UnitFileState=enabled")
	checkUnit(t, l.hosts[1], dataBackupTimer, "ActiveState=inactive")
	sh(t, first, "systemctl", "start", "sentineld-backup.service", dataBackupService)
	onlyDataBackup(t, first)
}

// changeConfiguration checks that a change needs valid input, and a healthy cluster or the override.
func (c *controller) changeConfiguration(t *testing.T) {
	t.Helper()
	l, first := c.lab, c.lab.hosts[0]
	c.vars["sentineld_config"] = "loglevel deafening"
	c.mustRefuse(t, "invalid configuration")

	// A paused master makes the cluster unhealthy. The role must not remove it, although it is no longer listed.
	sh(t, first, "sentinelctl", "pause", masterName, "--reason", "test")
	c.vars["sentineld_config"] = "user extra on >extra-" + secretMark + " +ping"
	c.vars["sentineld_masters"] = map[string]any{}
	c.apply(t, 3, "--check")
	c.mustRefuse(t, "The run stops", "-e", "sentineld_wait_seconds=2")
	for _, h := range l.hosts {
		_ = mustFail(t, h, "grep", "user extra", configFile)
	}

	cursors := l.journalCursors(t)
	c.apply(t, 3, "-e", "sentineld_ignore_health=true")
	l.checkRestartedInTurn(t, cursors)
	for _, h := range l.hosts {
		sh(t, h, "grep", "user extra", configFile)
	}
	sh(t, first, "sentinelctl", "resume", masterName)
}

func (l *lab) journalCursors(t *testing.T) map[*host]string {
	t.Helper()
	cursors := map[*host]string{}
	for _, h := range l.hosts {
		cursors[h] = journalCursor(t, h)
	}
	return cursors
}

// restartEvent matches the time at which systemd begins or finishes a restart of the node.
var restartEvent = regexp.MustCompile(`(?m)^([\d.]+) \S+ systemd\[1\]: (?:Stopping|Started) sentineld\.service`)

// checkRestartedInTurn checks that every node has restarted since its cursor, and that no two restarts overlap.
func (l *lab) checkRestartedInTurn(t *testing.T, cursors map[*host]string) {
	t.Helper()
	var periods [][]float64
	for h, cursor := range cursors {
		// With a filter such as --unit, journalctl 252 skips the first match after the cursor.
		out := sh(t, h, "journalctl", "--output=short-unix", "--after-cursor="+cursor)
		var times []float64
		for _, event := range restartEvent.FindAllStringSubmatch(out, -1) {
			seconds, err := strconv.ParseFloat(event[1], 64)
			must(t, err)
			times = append(times, seconds)
		}
		if len(times) < 2 {
			t.Fatalf("%s was not restarted:\n%s", h.name, out)
		}
		periods = append(periods, times)
	}
	slices.SortFunc(periods, slices.Compare)
	if !slices.IsSorted(slices.Concat(periods...)) {
		t.Fatalf("the restarts overlap: %f", periods)
	}
}

// ansibleUpgrade takes over and upgrades a cluster of the previous release. It then reboots the master's host, and
// replaces a host, while a client writes.
func ansibleUpgrade(t *testing.T, l *lab) {
	c, first := newController(t, l), l.hosts[0]
	c.formPreviousRelease(t)
	w := l.startWriter(t)
	awaitWrites(t, w)
	c.mustRefuse(t, "sentineld_take_over=true")

	redis, cursors := l.processes(t, redisUnit), l.journalCursors(t)
	c.apply(t, 3, "-e", "sentineld_take_over=true")
	l.checkRestartedInTurn(t, cursors)
	l.checkProcesses(t, redisUnit, redis)
	version := strings.Fields(sh(t, first, "sentineld", "--version"))[1]
	out := sh(t, first, "sentinelctl", "nodes")
	if strings.Count(out, version) != 3 || strings.Contains(out, "0.16.0") {
		t.Fatalf("not all nodes run the new version:\n%s", out)
	}
	l.checkLookups(t, first)
	l.checkRoleSetup(t)

	if r := c.try(t, "reboot", "--limit", first.addr); r.err != nil {
		t.Fatalf("%v\n%s", r.err, r.summary())
	}
	drain := sh(t, first, "journalctl", "--quiet", "--boot=-1", "--output=cat", "--unit="+drainUnit)
	history := sh(t, first, "sentinelctl", "history", masterName, "--output", "json")
	if n := strings.Count(history, "FAILOVER_KIND_PLANNED"); n == 0 || n != strings.Count(history, "FAILOVER_KIND_") ||
		!strings.Contains(drain, "master moves to") {
		t.Fatalf("the reboot did not cause a switchover through the drain unit:\n%s\n%s", drain, history)
	}
	master := l.awaitNewMaster(t, first, l.hosts...)
	l.awaitReplication(t, master)

	c.replaceHost(t, first, master)
	c.apply(t, 0)
	l.checkRoleSetup(t)
	l.checkNoWriteLost(t, w, master)
}

// formPreviousRelease forms a cluster with the commands of the previous release, and gives its secrets to the role.
func (c *controller) formPreviousRelease(t *testing.T) {
	t.Helper()
	l, first := c.lab, c.lab.hosts[0]
	for _, h := range l.hosts {
		dpkg(t, h, *previous)
	}
	sh(t, first, append([]string{"sentinelctl", "init", "--dir", "/root/cluster"}, l.hostAddrs()...)...)
	for _, h := range l.hosts {
		c.mustRun(t, "cp", "-R", first.path("/root/cluster/"+h.addr), h.path("/root/own"))
		sh(t, h, "sentinelctl", "init", "--install", "/root/own")
		l.startNode(t, h)
	}
	sh(t, first, "sentinelctl", "status", "--wait", "healthy")
	sh(t, first, "sentinelctl", "monitor", masterName, first.addr, redisPort, "2", "--set", "auth-pass="+redisPassword)
	sh(t, first, "sentinelctl", "status", "--wait", "healthy")
	l.clients = clientSettings{port: "26379", password: sh(t, first, "cat", "/etc/sentineld/password")}
	c.vars["vault_cluster_secret"], c.vars["vault_app_password"] = sh(t, first, "cat", secretFile), l.clients.password
}

// replaceHost powers a replica's host off, and replaces it with a host that has a new name and address.
func (c *controller) replaceHost(t *testing.T, dead, master *host) {
	t.Helper()
	l := c.lab
	must(t, dead.crash(t.Context()))
	fresh, err := newHost(l.network, len(l.hosts)+1)
	must(t, err)
	l.hosts[slices.Index(l.hosts, dead)] = fresh
	c.prepare(t, fresh)
	startRedis(t, fresh, master)
	nodes, redis := l.processes(t, sentineld), l.processes(t, redisUnit)
	delete(nodes, fresh)

	c.inventory = strings.ReplaceAll(c.inventory, dead.addr, fresh.addr)
	c.vars["sentineld_retired_hosts"] = []string{dead.addr}
	c.apply(t, 3)
	l.checkProcesses(t, sentineld, nodes)
	l.checkProcesses(t, redisUnit, redis)
	l.awaitReplication(t, master)
	for _, h := range l.hosts {
		poll.For(t, h.name+" no longer refers to "+dead.name, func(ctx context.Context) error {
			out, err := h.run(ctx, "sh", "-ec",
				"sentinelctl nodes; sentinelctl instances; cat "+configFile+" /etc/sentineld/sentinelctl.conf")
			if err == nil && strings.Contains(out, dead.addr+":") {
				err = fmt.Errorf("it still does:\n%s", out)
			}
			return err
		})
	}
}
