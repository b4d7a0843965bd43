//go:build linux

package systemd

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

const quickstartGuide guide = "quickstart.md"

// maxQuickstartCommands limits the commands up to the first switchover. A command that runs on each host counts once.
const maxQuickstartCommands = 8

// countCommands counts the commands in a code block. A loop and ssh only repeat a command for each host, and a
// pipeline is one command.
func countCommands(block string) (n int) {
	for line := range strings.Lines(strings.ReplaceAll(block, "&&", "\n")) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "for" && words[0] != "done" {
			n++
		}
	}
	return n
}

// quickstart runs the guide with a writing client, and then powers off the host on which the cluster was created.
func quickstart(t *testing.T, l *lab) {
	l.replaceHosts(t)
	l.startGroup(t)
	first, g := l.hosts[0], quickstartGuide
	install, create := g.block(t, "1. Install the package"), g.block(t, "2. Create the configuration")
	start, monitor := g.block(t, "3. Start the cluster"), g.block(t, "4. Monitor the master")
	switchover := g.block(t, "5. Test a switchover")
	if n := countCommands(install + create + start + monitor + switchover); n > maxQuickstartCommands {
		t.Errorf("the quickstart needs %d commands up to the switchover; want at most %d", n, maxQuickstartCommands)
	}

	for _, h := range l.hosts {
		paste(t, h, install)
	}
	checkPortsInQuickstart(t, l.openPrintedPorts(t, paste(t, first, create)))
	paste(t, first, start)
	paste(t, l.hosts[1], monitor)
	l.clients.password = sh(t, first, "cat", "/etc/sentineld/app-password")
	w := l.startWriter(t)
	awaitWrites(t, w)
	paste(t, l.hosts[2], switchover)
	master := l.awaitNewMaster(t, first, l.hosts...)
	for _, h := range l.hosts {
		paste(t, h, g.block(t, "6. Make restarts safe"))
	}
	check := g.blocks(t, "7. Check the setup and test a failover", 2)
	l.checkDoctorIsClean(t, check[0])
	checkInstalledFiles(t, first)
	master = l.checkShippedUnits(t, master, "")

	// The stopped master returns as a replica, which shows that Redis starts with the drop-in.
	sh(t, master, "systemctl", "stop", redisUnit)
	next := l.awaitNewMaster(t, master, l.hosts...)
	sh(t, master, "systemctl", "start", redisUnit)
	l.awaitReplication(t, next)
	l.checkNoWriteLost(t, w, next)
	paste(t, first, "sudo sentinelctl status --wait healthy")

	must(t, first.crash(t.Context()))
	for _, h := range l.others(first) {
		poll.For(t, h.name+" shows the history", func(ctx context.Context) error {
			out, err := h.run(ctx, operatorShell(check[1])...)
			if err == nil && !strings.Contains(out, next.redis()) {
				err = fmt.Errorf("it does not name %s:\n%s", next.redis(), out)
			}
			return err
		})
	}
	must(t, first.boot(t.Context()))
}

// checkPortsInQuickstart checks that the guide's table has the same ports as the output of init.
func checkPortsInQuickstart(t *testing.T, printed []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/" + string(quickstartGuide))
	must(t, err)
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| (\d+) \|`).FindAllStringSubmatch(string(page), -1) {
		listed = append(listed, row[1])
	}
	if len(printed) == 0 || !slices.Equal(listed, printed) {
		t.Fatalf("the quickstart lists the ports %v, but init prints %v", listed, printed)
	}
}

// checkInstalledFiles checks the owners and modes on a member, and that its files cannot be replaced.
func checkInstalledFiles(t *testing.T, h *host) {
	t.Helper()
	for path, want := range map[string]string{
		configFile:                        "640 root sentineld",
		configFile + ".bak.1":             "640 root sentineld",
		secretFile:                        "600 sentineld sentineld",
		"/etc/sentineld/password":         "600 sentineld sentineld",
		"/etc/sentineld/app-password":     "600 sentineld sentineld",
		"/etc/sentineld/access.conf":      "600 sentineld sentineld",
		"/etc/sentineld/sentinelctl.conf": "644 root root",
		safeRestartDropIn:                 "644 root root",
	} {
		if got := sh(t, h, "stat", "--format=%a %U %G", path); got != want {
			t.Errorf("%s has the mode and owner %s; want %s", path, got, want)
		}
	}
	sh(t, h, "systemctl", "start", "sentineld-backup.service")

	before := sh(t, h, "cat", secretFile)
	paste(t, h, "sentinelctl init --dir other "+h.addr+" n2 n3")
	f := mustFail(t, h, operatorShell("sudo sentinelctl init --install other/"+h.addr)...)
	if f.code != 4 || !strings.Contains(f.stderr, "already belongs to a cluster") ||
		sh(t, h, "cat", secretFile) != before {
		t.Errorf("installing another cluster's files gave %v; want exit code 4 and an unchanged secret", f)
	}
}

// printedInstall matches a command with which init says to install a host.
var printedInstall = regexp.MustCompile(`(?m)^scp .*\n.*`)

// initWithTLS runs the commands that init prints, for a cluster with TLS and host names. It then adds a host.
func initWithTLS(t *testing.T, l *lab) {
	l.replaceHosts(t)
	l.startGroup(t)
	first, last := l.hosts[0], l.hosts[2]
	for _, h := range l.hosts {
		paste(t, h, quickstartGuide.block(t, "1. Install the package"))
	}
	install := func(output string, hosts int) {
		l.openPrintedPorts(t, output)
		commands := printedInstall.FindAllString(output, -1)
		if len(commands) != hosts {
			t.Fatalf("init printed %d commands; want %d:\n%s", len(commands), hosts, output)
		}
		for _, command := range commands {
			paste(t, first, command)
		}
	}
	install(paste(t, first, "sentinelctl init --tls n1 n2 n3"), 3)
	paste(t, last, quickstartGuide.block(t, "4. Monitor the master"))
	l.checkDoctorIsClean(t, "sudo sentinelctl doctor")

	client := first.path(operatorHome + "/sentineld-cluster/client/")
	store, err := certs.New(certs.Files{
		Server: certs.Pair{Cert: client + "/client.crt", Key: client + "/client.key"}, CAFile: client + "/ca.crt",
	})
	must(t, err)
	l.clients = clientSettings{
		port: "26380", password: sh(t, first, "cat", "/etc/sentineld/app-password"), tls: store.Client(""),
	}
	l.checkLookups(t, first)
	master := l.checkShippedUnits(t, first, proxyTLSOptions)

	// The last host leaves the cluster, and is added again under its IP address.
	paste(t, first, "sudo sentinelctl node remove n3 --yes")
	sh(t, last, "sh", "-ec", "systemctl stop sentineld; dpkg --purge sentineld")
	paste(t, last, quickstartGuide.block(t, "1. Install the package"))
	install(paste(t, first, "sentinelctl init "+last.addr), 1)
	poll.For(t, "the added host is a voter", func(ctx context.Context) error {
		out, err := last.run(ctx, "sentinelctl", "nodes", "-o", "json")
		if voters := len(regexp.MustCompile(`"voter": ?true`).FindAllString(out, -1)); err == nil && voters != 3 {
			err = fmt.Errorf("the nodes are %s", out)
		}
		return err
	})
	paste(t, last, "sudo sentinelctl status --wait healthy")
	l.checkLookups(t, master)
}
