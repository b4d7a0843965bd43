package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// newHosts is like [newLab], but puts each node on a host with its own network, and creates further
// hosts for Redis. The test can reach all hosts during any partition. The caller must run under
// [runInNamespaces].
func newHosts(t *testing.T, further int) (l *testLab, net *network.Network, nodes, hosts []string) {
	t.Helper()
	net, err := network.New()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 + further {
		hosts = append(hosts, fmt.Sprint(network.Subnet, i+1))
		if err := net.Join(hosts[i], i+1); err != nil {
			t.Fatal(err)
		}
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("secret", 8)), 0o600); err != nil {
		t.Fatal(err)
	}
	nodes = slices.Clip(hosts[:3])
	return newLabOn(t, nodes, "protected-mode no", "cluster-secret-file "+secret), net, nodes, hosts[3:]
}

// runInNamespaces runs the current test again in a child process with its own namespaces, in which
// it can create hosts and partition them.
func runInNamespaces(t *testing.T) {
	t.Helper()
	schedule(t)
	for _, name := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("network namespaces need %s: %v", name, err)
		}
	}
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	var out bytes.Buffer
	code, err := network.Enclose(t.Context(), &out, &out,
		[]string{"-test.run=^" + t.Name() + "$", "-test.v", "-test.timeout=0"},
		namespaceEnv+"="+paths.node+string(os.PathListSeparator)+paths.ctl)
	t.Logf("output of the child process:\n%s", &out)
	switch {
	case errors.Is(err, os.ErrPermission):
		t.Skip(err)
	case err != nil:
		t.Fatal(err)
	case code != 0:
		t.Errorf("exit code %d", code)
	}
}

// TestNodeBoundToAllInterfacesAnnouncesReachableAddress checks that a single node that listens on all
// addresses announces the address that other hosts can reach.
func TestNodeBoundToAllInterfacesAnnouncesReachableAddress(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, host := newEmptyLab(t), network.Subnet+"1"
	net, err := network.New()
	l.must(err)
	l.must(net.Join(host, 1))
	n, err := l.stage.NewNode(launcher.NodeOptions{
		Binary: paths.node, Host: host, Config: []string{"bind *", "protected-mode no"},
	})
	l.must(err)
	l.Nodes = []*node{n}
	l.must(l.Start(t.Context()))
	l.waitFormed()
	if out := l.ctl(n, 0, "nodes"); !strings.Contains(out, n.GRPCAddr()) {
		t.Errorf("got\n%swant the address %s", out, n.GRPCAddr())
	}
}
