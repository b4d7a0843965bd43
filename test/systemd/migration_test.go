//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

const migrationGuide guide = "migrate-from-sentinel.md"

const sentinelConf = "/etc/redis/sentinel.conf"

// migration runs the guide for Sentinels with a password and a floating address, while a client writes.
func migration(t *testing.T, l *lab) {
	l.replaceHosts(t)
	l.startGroup(t)
	l.clients.password = "a password of the Sentinels"
	l.startSentinels(t, "requirepass "+strconv.Quote(l.clients.password)+"\n"+l.installAddressScript(t))
	l.installForMigration(t)
	l.addPrintedDropIn(t)

	w := l.startWriter(t)
	awaitWrites(t, w)
	l.migrate(t)
	// A new client has to look up the master.
	l.checkNoWriteLost(t, w, l.hosts[0])
	w = l.startWriter(t)
	awaitWrites(t, w)

	// The master's down-after is 30 s, so only crash detection can replace it this quickly.
	stopped := time.Now()
	sh(t, l.hosts[0], "systemctl", "stop", redisUnit)
	master := l.awaitNewMaster(t, l.hosts[0], l.hosts...)
	if took := time.Since(stopped); took > 15*time.Second {
		t.Errorf("the failover took %v; want crash detection", took)
	}
	l.checkAddressMoved(t, master)
	l.checkNoWriteLost(t, w, master)
}

// migrationWithTLS runs the guide for Sentinels that accept only TLS, and only users from an ACL file.
func migrationWithTLS(t *testing.T, l *lab) {
	l.replaceHosts(t)
	l.startGroup(t)
	dir := t.TempDir()
	authority, _, err := certs.OpenAuthority(dir, "site")
	must(t, err)
	// Redis does not verify host names, so many sites have one certificate without any.
	must(t, authority.Issue(dir+"/redis.crt", dir+"/redis.key", "redis"))
	store, err := certs.New(certs.Files{
		Server: certs.Pair{Cert: dir + "/redis.crt", Key: dir + "/redis.key"}, CAFile: dir + "/ca.crt",
	})
	must(t, err)
	l.clients = clientSettings{port: "26380", user: "app", password: "of-the-app", tls: store.Client("")}
	for _, h := range l.hosts {
		for _, name := range []string{"/ca.crt", "/redis.crt", "/redis.key"} {
			must(t, h.copyIn(dir+name, "/etc/redis-tls"+name))
		}
		must(t, h.write("/etc/redis/sentinel.acl", "user default off\nuser peer on >of-the-peers &* +@all\n"+
			"user app on >of-the-app &* +ping +sentinel|get-master-addr-by-name\n", 0o644))
		sh(t, h, "sh", "-ec", "chown -R root:redis /etc/redis-tls; chmod 640 /etc/redis-tls/redis.key")
	}
	l.startSentinels(t, `port 0
tls-port 26380
tls-cert-file /etc/redis-tls/redis.crt
tls-key-file /etc/redis-tls/redis.key
tls-ca-cert-file /etc/redis-tls/ca.crt
aclfile /etc/redis/sentinel.acl
sentinel sentinel-user peer
sentinel sentinel-pass of-the-peers
`)
	l.installForMigration(t)

	// Without access to the key, the installation fails and restores the packaged file.
	first := l.hosts[0]
	packaged := sh(t, first, "sh", "-c", "ls /etc/sentineld; cat "+configFile)
	sh(t, first, "sentinelctl", "init", "--from-sentinel-conf", sentinelConf, "--dir", "/root/early", "n1", "n2", "n3")
	f := mustFail(t, first, "sentinelctl", "init", "--install", "/root/early/n1")
	if now := sh(t, first, "sh", "-c", "ls /etc/sentineld; cat "+configFile); now != packaged ||
		!strings.Contains(f.stderr, "redis.key: permission denied") {
		t.Fatalf("got %v, and these files:\n%s\nwant an error about the key, and the packaged file", f, now)
	}
	for _, h := range l.hosts {
		sh(t, h, "chown", "sentineld", "/etc/redis-tls/redis.key")
	}
	l.migrate(t)
}

// startSentinels starts the distribution's Sentinel on every host, and waits until each knows both replicas.
func (l *lab) startSentinels(t *testing.T, settings string) {
	t.Helper()
	for _, h := range l.hosts {
		// The packaged file monitors a master on loopback.
		conf := strings.ReplaceAll(sh(t, h, "cat", sentinelConf), " 127.0.0.1 6379 ", " "+l.hosts[0].addr+" 6379 ")
		conf += "\nsentinel auth-pass " + masterName + " " + guideRedisPassword + "\n" + settings
		must(t, h.write(sentinelConf, conf, 0o640))
		sh(t, h, "systemctl", "enable", "--now", "redis-sentinel")
	}
	for _, h := range l.hosts {
		poll.For(t, "the Sentinel on "+h.name+" knows the replicas", func(ctx context.Context) error {
			conf, err := h.run(ctx, "cat", sentinelConf)
			if n := strings.Count(conf, "\nsentinel known-replica "); err == nil && n != 2 {
				err = fmt.Errorf("it knows %d", n)
			}
			return err
		})
	}
	l.checkLookups(t, l.hosts[0])
}

func (l *lab) installForMigration(t *testing.T) {
	t.Helper()
	for _, h := range l.hosts {
		paste(t, h, quickstartGuide.block(t, "1. Install the package"))
	}
}

// expectedExit matches the comment with which the guide announces that a command fails.
var expectedExit = regexp.MustCompile(`expect exit (\d)`)

// migrate runs the steps of the guide. Afterwards, the nodes serve the clients of the Sentinels.
func (l *lab) migrate(t *testing.T) {
	t.Helper()
	first, g := l.hosts[0], migrationGuide
	install := g.blocks(t, "1. Install sentineld alongside the Sentinels", 2)
	l.openPrintedPorts(t, paste(t, first, install[0]))
	paste(t, first, install[1])
	if out := sh(
		t,
		first,
		"sh",
		"-c",
		"sentineld --check-config "+configFile+" 2>&1",
	); out != "configuration is valid" {
		t.Errorf("the configuration check printed %q; want no warning", out)
	}
	takeOver := g.block(t, "4. Take over from the Sentinels")
	if f := mustFail(t, first, operatorShell(takeOver)...); !strings.Contains(f.stderr, masterName) {
		t.Errorf("the takeover before the import failed with %v; want an error about the master", f)
	}
	checkUnit(t, first, "redis-sentinel.service", "ActiveState=active")
	paste(t, first, strings.ReplaceAll(g.block(t, "2. Import the masters"), ":26379", ":"+l.clients.port))

	for command := range strings.Lines(g.block(t, "3. Verify the import")) {
		got, want := "0", "0"
		if comment := expectedExit.FindStringSubmatch(command); comment != nil {
			want = comment[1]
		}
		out, err := first.run(t.Context(), operatorShell(command)...)
		if f, failed := errors.AsType[*commandError](err); failed {
			got = strconv.Itoa(f.code)
		}
		if got != want {
			t.Fatalf("%s exited with %s; want %s\n%s\n%v", strings.TrimSpace(command), got, want, out, err)
		}
	}

	begun := time.Now()
	paste(t, first, takeOver)
	l.checkLookups(t, first)
	l.logf(t, "the takeover took %.1f s", time.Since(begun).Seconds())
	paste(t, first, takeOver) // The guide says that the command can be repeated.
	for _, h := range l.hosts {
		checkUnit(t, h, "redis-sentinel.service", "ActiveState=inactive", "UnitFileState=masked")
	}

	finish := g.blocks(t, "5. Turn on crash detection and safe restarts", 3)
	paste(t, first, finish[0])
	for _, h := range l.hosts {
		paste(t, h, finish[1])
	}
	l.checkDoctorIsClean(t, finish[2])
}
