package provision

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

const packagedConf = "# The packaged file.\n"

// newMachine returns the first of threeHosts with the package and Redis, and the directory of its cluster. Other
// owners and the real configuration check need root, so test/systemd covers those.
func newMachine(t *testing.T) (m *Machine, cluster string) {
	t.Helper()
	self := Account{os.Getuid(), os.Getgid()}
	m = &Machine{
		Root: t.TempDir(), Admin: self, Service: self, IPs: []netip.Addr{netip.MustParseAddr(threeHosts[0])},
		CheckConfig:    func(context.Context, string) (string, error) { return "", nil },
		CheckCtlConfig: func(_, content string) (string, error) { return directiveValues(content, "user")[0], nil },
	}
	writeFile(t, m.path("/etc/sentineld/sentineld.conf"), packagedConf)
	writeFile(t, m.path("/etc/redis/redis.conf"), "port 6379\n")
	cluster = t.TempDir()
	mustGenerate(t, Request{Dir: cluster, Hosts: threeHosts, TLS: true})
	return m, cluster
}

func install(t *testing.T, m *Machine, dir string) error {
	t.Helper()
	_, err := capture(func(out *console.Console) error { return Install(t.Context(), out, m, dir, false) })
	return err
}

func TestInstallKeepsEveryReplacedFile(t *testing.T) {
	m, cluster := newMachine(t)
	dir, set := filepath.Join(cluster, threeHosts[0]), readHost(t, cluster, threeHosts[0])
	must(t, install(t, m, dir))
	once := snapshot(t, m.Root)
	must(t, install(t, m, dir))
	if !maps.Equal(snapshot(t, m.Root), once) {
		t.Error("the repeated installation has changed files")
	}
	writeFile(t, m.path("/etc/sentineld/sentineld.conf"), "# An edit.\n")
	must(t, install(t, m, dir))

	got := snapshot(t, m.Root)
	for path, want := range map[string]string{
		"/etc/sentineld/sentineld.conf":       set[nodeConf],
		"/etc/sentineld/sentineld.conf.bak.1": packagedConf,
		"/etc/sentineld/sentineld.conf.bak.2": "# An edit.\n",
		"/etc/sentineld/tls/node.key":         set[nodeKey],
		"/etc/redis/redis.conf":               "port 6379\n",
	} {
		if got[m.path(path)] != want {
			t.Errorf("%s contains %q; want %q", path, got[m.path(path)], want)
		}
	}
}

// openIdentity creates the identity of a node in a data directory of the machine, and keeps the directory locked.
func openIdentity(t *testing.T, m *Machine, dir string) *identity.Identity {
	t.Helper()
	must(t, os.MkdirAll(m.path(dir), 0o700))
	id, err := identity.Open(m.path(dir), "n1", "sentineld")
	must(t, err)
	t.Cleanup(func() { _ = id.Close() })
	return id
}

// foundCluster gives the machine a stopped node that has founded a cluster.
func foundCluster(t *testing.T, m *Machine, dir string) {
	t.Helper()
	id := openIdentity(t, m, dir)
	_, err := id.Promise(id.Get().RaftID)
	must(t, err)
	must(t, id.Found("cluster"))
	must(t, id.Close())
}

func TestInstallAcceptsAStoppedNodeWithoutACluster(t *testing.T) {
	m, cluster := newMachine(t)
	must(t, openIdentity(t, m, dataDir).Close())
	must(t, install(t, m, filepath.Join(cluster, threeHosts[0])))
}

func TestFailedInstallChangesNothing(t *testing.T) {
	for _, c := range []struct {
		name, subdir string
		prepare      func(*testing.T, *Machine)
		code         int
		message      string
	}{
		{name: "parent directory", code: exit.Usage, message: "choose a subdirectory"},
		{name: "missing directory", subdir: "missing", code: exit.Usage, message: "no such file"},
		{name: "another host", subdir: threeHosts[1], code: exit.Refused, message: "this host is 10.0.0.1"},
		{"member", threeHosts[0], func(t *testing.T, m *Machine) {
			t.Helper()
			foundCluster(t, m, dataDir)
		}, exit.Refused, "already belongs to a cluster"},
		{"member with another dir", threeHosts[0], func(t *testing.T, m *Machine) {
			t.Helper()
			writeFile(t, m.path("/etc/sentineld/sentineld.conf"), "dir /srv/state\nunknown-directive 1\n")
			foundCluster(t, m, "/srv/state")
		}, exit.Refused, "empty /srv/state"},
		{"running node", threeHosts[0], func(t *testing.T, m *Machine) {
			t.Helper()
			openIdentity(t, m, dataDir)
		}, exit.Refused, "stop it first"},
		{"log without identity", threeHosts[0], func(t *testing.T, m *Machine) {
			t.Helper()
			writeFile(t, m.path(dataDir+"/raft.db"), "log")
		}, exit.Refused, "cannot tell"},
		{"invalid configuration", threeHosts[0], func(_ *testing.T, m *Machine) {
			m.CheckConfig = func(context.Context, string) (string, error) { return "", exit.Usagef("invalid") }
		}, exit.Usage, "nothing was changed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, cluster := newMachine(t)
			if c.prepare != nil {
				c.prepare(t, m)
			}
			before := snapshot(t, m.Root)
			checkExit(t, install(t, m, filepath.Join(cluster, c.subdir)), c.code, c.message)
			if after := snapshot(t, m.Root); !maps.Equal(after, before) {
				t.Errorf("the files changed from %q to %q", before, after)
			}
		})
	}
}
