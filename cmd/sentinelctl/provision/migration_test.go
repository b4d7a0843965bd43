package provision

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
)

const sentinelTLS = "tls-port 26380\ntls-cert-file /a.crt\ntls-key-file /a.key\ntls-ca-cert-file /ca.crt\n"

// migrate runs init for a Sentinel with the given lines, adds the host 10.0.0.4, and returns the directory.
func migrate(t *testing.T, lines string) string {
	t.Helper()
	dir := t.TempDir()
	conf := writeFile(t, filepath.Join(t.TempDir(), "sentinel.conf"), "sentinel myid a\n"+lines+"\n")
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, SentinelConf: conf})
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.4"}})
	return dir
}

func TestMigrationKeepsTheAddressesClosed(t *testing.T) {
	for lines, want := range map[string]string{
		"":                                "[*]",
		"bind * -::*":                     "[*]",
		"bind 10.0.0.1":                   "[HOST]",
		"bind 127.0.0.1 192.168.0.7 -::1": "[HOST 127.0.0.1 -::1]",
		"bind 0.0.0.0":                    "[0.0.0.0/0]",
		"bind * ::1":                      "[0.0.0.0/0 ::1]",
		"bind 10.0.0.1 ::":                "[HOST ::/0]",
	} {
		dir := migrate(t, lines)
		for _, host := range append(slices.Clone(threeHosts), "10.0.0.4") {
			got := fmt.Sprint(parse(t, readHost(t, dir, host)).Bind)
			if want := strings.ReplaceAll(want, "HOST", host); got != want {
				t.Errorf("with %q, %s binds %s; want %s", lines, host, got, want)
			}
		}
	}
}

func TestMigrationAllowsOnlyTheSentinelsScripts(t *testing.T) {
	dir := migrate(t, `dir /var/lib/redis
sentinel deny-scripts-reconfig no
sentinel client-reconfig-script a "/opt/move address"
sentinel client-reconfig-script b "/opt/move address"
SENTINEL Notification-Script a page.sh`)
	c := parse(t, readHost(t, dir, "10.0.0.4"))
	want := []string{"/opt/move address", "/var/lib/redis/page.sh"}
	if !slices.Equal(c.AllowedScripts, want) || c.ScriptsReconfig {
		t.Errorf(
			"the node allows %q, and any other script: %v; want only %q",
			c.AllowedScripts,
			c.ScriptsReconfig,
			want,
		)
	}
}

func TestMigrationKeepsProtectedMode(t *testing.T) {
	set := readHost(t, migrate(t, "protected-mode yes\nbind 10.0.0.1"), "10.0.0.4")
	c, _, err := config.Parse(set.input())
	must(t, err)
	if !c.ProtectedMode || fmt.Sprint(c.Bind) != "[10.0.0.4 127.0.0.1]" ||
		!strings.Contains(set[ctlConf], "\nendpoints "+localEndpoint+"\n") {
		t.Errorf("got %q and this sentinelctl.conf; want protected mode, and local access:\n%s", c.Show(), set[ctlConf])
	}
}

func TestMigrationKeepsTheOtherPortsClosed(t *testing.T) {
	const closed, plain, secure = "closed", "plain", "TLS"
	for _, c := range []struct {
		lines, cluster, http string
		proxyTLS             bool
	}{
		{"", config.ClusterNo, plain, false},
		{"requirepass p", config.ClusterNo, closed, false},
		{"user default on nopass +ping", config.ClusterNo, closed, false},
		{sentinelTLS, config.ClusterOptional, plain, false},
		{sentinelTLS + "tls-replication yes", config.ClusterYes, plain, false},
		{sentinelTLS + "port 0", config.ClusterYes, closed, true},
		{sentinelTLS + "port 0\ntls-auth-clients optional", config.ClusterYes, secure, false},
	} {
		set := readHost(t, migrate(t, c.lines), threeHosts[1])
		node, http := parse(t, set), plain
		switch {
		case node.HTTPPort == 0:
			http = closed
		case node.TLS.HTTP:
			http = secure
		}
		if node.TLS.Cluster != c.cluster || http != c.http || node.TLS.Proxy != c.proxyTLS ||
			strings.Contains(set[ctlConf], "\ntls-from ") != (c.cluster == config.ClusterYes) {
			t.Errorf("got %q and this sentinelctl.conf; want %+v:\n%s", node.Show(), c, set[ctlConf])
		}
	}
}

func TestMigratedUsersCannotGetSecrets(t *testing.T) {
	aclFile := writeFile(t, filepath.Join(t.TempDir(), "users.acl"), "user ada on >p +@all\n")
	for _, lines := range []string{"", "requirepass p", "user ada on >p allcommands", "aclfile " + aclFile} {
		users := parse(t, readHost(t, migrate(t, lines), threeHosts[0])).Users
		for _, name := range users.Names() {
			u, _ := users.Get(name)
			if isAdmin := name == adminUser; !u.May("sentinel|set") || u.May("shutdown") != isAdmin ||
				u.May("acl|setuser") != isAdmin {
				t.Errorf("with %q, got %q; want SENTINEL commands, and secrets only for %s", lines, u, adminUser)
			}
		}
	}
}
