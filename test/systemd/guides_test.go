//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/docs"
	fixture "github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

const (
	// operator is the user that runs the commands of the guides, and operatorHome is its directory.
	operator     = "op"
	operatorHome = "/home/" + operator
	// guideRedisPassword is the password of Redis in the guides.
	guideRedisPassword = "the-password-of-redis"
)

// guide is a page whose commands a chapter runs.
type guide string

// blocks returns the n code blocks under a heading, with the addresses of the lab.
func (g guide) blocks(t *testing.T, heading string, n int) []string {
	t.Helper()
	blocks := docs.CodeBlocks(t, "../../docs/guides/"+string(g), heading, n)
	for i, block := range blocks {
		blocks[i] = strings.NewReplacer("10.0.0.", network.Subnet, "_amd64", "_"+runtime.GOARCH).Replace(block)
	}
	return blocks
}

// block returns the only code block under a heading.
func (g guide) block(t *testing.T, heading string) string {
	t.Helper()
	return g.blocks(t, heading, 1)[0]
}

// operatorShell returns the command line that runs commands in the operator's login shell. Unlike an interactive
// shell, it stops at the first error.
func operatorShell(commands string) []string {
	return []string{"runuser", "--login", operator, "--command", "set -eo pipefail\n" + commands}
}

// paste runs commands as the operator, and returns their output.
func paste(t *testing.T, h *host, commands string) string {
	t.Helper()
	return sh(t, h, operatorShell(commands)...)
}

// replaceHosts gives all hosts new disks, with an operator that can use sudo, and log in to every host with SSH.
// The package is in the operator's home directory.
func (l *lab) replaceHosts(t *testing.T) {
	t.Helper()
	for _, h := range l.hosts {
		must(t, errors.Join(h.crash(t.Context()), h.resetDisk(), l.writeHostsFile(h, l.hosts)))
		h.redisPassword = guideRedisPassword
	}
	l.clients = clientSettings{port: "26379"}
	boot(t, l.hosts)
	sh(t, l.hosts[0], "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/key")
	key, publicKey := sh(t, l.hosts[0], "cat", "/root/key"), sh(t, l.hosts[0], "cat", "/root/key.pub")
	must(t, fixture.Each(l.hosts, func(h *host) error {
		err := errors.Join(
			h.write(operatorHome+"/.ssh/id_ed25519", key+"\n", 0o600),
			h.write(operatorHome+"/.ssh/authorized_keys", publicKey+"\n", 0o600),
			h.write(operatorHome+"/.ssh/config", "StrictHostKeyChecking accept-new\n", 0o600),
			h.write("/etc/sudoers.d/"+operator, operator+" ALL=(ALL) NOPASSWD: ALL\n", 0o440),
			h.copyIn(*deb, operatorHome+"/sentineld_1_"+runtime.GOARCH+".deb"),
			l.network.AllowOnly(h.name, map[int][]string{6379: l.addrs(), 26379: l.addrs(), 26380: l.addrs()}),
		)
		_, runErr := h.run(t.Context(), "sh", "-ec", fmt.Sprintf(
			"useradd --shell /bin/bash %[1]s; chown -R %[1]s: %[2]s; systemctl start ssh", operator, operatorHome))
		return errors.Join(err, runErr)
	}))
}

// addrs returns the addresses of the hosts and of the test.
func (l *lab) addrs() []string { return append(l.hostAddrs(), l.network.OwnAddr()) }

func (l *lab) hostAddrs() (addrs []string) {
	for _, h := range l.hosts {
		addrs = append(addrs, h.addr)
	}
	return addrs
}

// startGroup starts a master on the first host, and replicas on the others.
func (l *lab) startGroup(t *testing.T) {
	t.Helper()
	startRedis(t, l.hosts[0], nil)
	for _, h := range l.hosts[1:] {
		startRedis(t, h, l.hosts[0])
	}
	l.awaitReplication(t, l.hosts[0])
}

// portRow matches a row of the table of ports that sentinelctl init prints.
var portRow = regexp.MustCompile(`(?m)^(\d+)  +(?:nodes|Redis hosts)  +(.+?)  `)

// openPrintedPorts makes the firewalls allow only SSH and the ports in the output of sentinelctl init. Every host
// runs a node and Redis, and the test is the application. It returns the ports.
func (l *lab) openPrintedPorts(t *testing.T, output string) (ports []string) {
	t.Helper()
	sources := map[int][]string{22: l.hostAddrs()}
	for _, row := range portRow.FindAllStringSubmatch(output, -1) {
		port, err := strconv.Atoi(row[1])
		must(t, err)
		if strings.Contains(row[2], "nodes") {
			sources[port] = l.hostAddrs()
		}
		if strings.Contains(row[2], "applications") {
			sources[port] = append(sources[port], l.network.OwnAddr())
		}
		ports = append(ports, row[1])
	}
	for _, h := range l.hosts {
		must(t, l.network.AllowOnly(h.name, sources))
	}
	return ports
}

// checkDoctorIsClean runs a guide's doctor command on every host.
func (l *lab) checkDoctorIsClean(t *testing.T, command string) {
	t.Helper()
	for _, h := range l.hosts {
		if out := paste(t, h, command); !strings.HasPrefix(lastLine(out), "0 problems, 0 warnings") {
			t.Fatalf("%s: doctor is not clean:\n%s", h.name, out)
		}
	}
}

// awaitWrites waits until the master has acknowledged more writes.
func awaitWrites(t *testing.T, w *writer.Writer) {
	t.Helper()
	poll.For(t, "the client writes", w.Progress(20))
}

// checkNoWriteLost stops a writer, and checks that the master has all of its acknowledged writes.
func (l *lab) checkNoWriteLost(t *testing.T, w *writer.Writer, master *host) {
	t.Helper()
	awaitWrites(t, w)
	w.Stop()
	if missing := master.countMissing(t, w.Acknowledged()); missing > 0 {
		t.Fatalf("%s is missing %d of %d acknowledged writes", master.name, missing, w.Count())
	}
	failures, _ := w.Failures()
	l.logf(t, "%s has all %d acknowledged writes; %d writes got an error", master.name, w.Count(), failures)
}

// checkLookups checks that every node returns a master to Sentinel clients. A reload may still be in progress.
func (l *lab) checkLookups(t *testing.T, master *host) {
	t.Helper()
	for _, h := range l.hosts {
		poll.For(t, h.name+" returns the master "+master.name, func(ctx context.Context) error {
			got, err := l.lookupMaster(ctx, h)
			if err == nil && got != master {
				err = fmt.Errorf("it returns %s", got.name)
			}
			return err
		})
	}
}
