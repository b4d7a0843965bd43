package upgrade

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestRollingUpgradeFromOlderReleaseIsRefused starts this build next to older voters, which use a cluster
// secret, and TLS if they support it.
func TestRollingUpgradeFromOlderReleaseIsRefused(t *testing.T) {
	needOlderReleases(t)
	t.Parallel()
	for _, old := range []string{olderReleases[0], olderReleases[len(olderReleases)-1]} {
		t.Run(old, func(t *testing.T) {
			c := newCluster(t)
			c.create(old, c.securityConfig(old)...)
			c.startAll()
			c.waitFormed()
			level := c.waitCommonLevel()
			n := c.nodes[2]
			data := filepath.Join(n.Dir(), "data")

			for _, loseAppliedIndex := range []bool{false, true} {
				c.stop(n)
				if loseAppliedIndex {
					if err := os.Truncate(filepath.Join(data, "applied"), 0); err != nil {
						t.Fatal(err)
					}
				}
				before := readData(t, data)
				c.setVersion(n, present)
				c.checkRefusal(n, c.nodes[:2])
				if after := readData(t, data); !maps.Equal(before, after) {
					t.Errorf("the refused node has changed its data from\n%q\nto\n%q", before, after)
				}
				c.setVersion(n, old)
				c.start(n)
				c.waitFormed()
				c.waitLevel(level)
			}
		})
	}
}

// TestBlankNodeDoesNotJoinOlderVoters starts a new node whose cluster-peers lists only one member. It finds
// the older voters even if that member runs v0.16.0.
func TestBlankNodeDoesNotJoinOlderVoters(t *testing.T) {
	needOlderReleases(t)
	c := newCluster(t)
	c.create(olderReleases[len(olderReleases)-1])
	c.startAll()
	c.waitFormed()
	peer := c.nodes[2]
	blank := c.add(present, launcher.NodeOptions{
		Name: "blank", Peers: []string{peer.GRPCAddr()}, Config: []string{"bootstrap-expect 0"},
	})
	c.checkRefusal(blank, []*node{peer})

	c.stop(peer)
	c.setVersion(peer, "v0.16.0")
	c.start(peer)
	c.waitFormed()
	c.checkRefusal(blank, c.nodes[:2])
	members := must(peer.Cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{Consistency: linearizable}))(t)
	if len(members.GetNodes()) != len(c.nodes) {
		t.Errorf("the members are %v; want the blank node not admitted", members.GetNodes())
	}
}

// securityConfig returns the directives for a cluster secret and for TLS between the nodes. Clients need
// no TLS.
func (c *cluster) securityConfig(version string) []string {
	c.t.Helper()
	secret := filepath.Join(c.t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat(password, 3)), 0o600); err != nil {
		c.t.Fatal(err)
	}
	if version == "v0.5.0" { // It has no TLS.
		return []string{"cluster-secret-file " + secret}
	}
	return append(c.tlsConfig(), "cluster-secret-file "+secret)
}

// tlsConfig creates a CA and a certificate, and returns the directives for TLS between the nodes.
func (c *cluster) tlsConfig() []string {
	c.t.Helper()
	dir := c.t.TempDir()
	if code, _, errs := c.ctl("tls", "init", "127.0.0.1", "--dir", dir); code != 0 {
		c.t.Fatalf("tls init: exit %d: %s; want 0", code, errs)
	}
	return []string{
		"tls-cluster optional", "tls-ca-cert-file " + dir + "/ca.crt",
		"tls-cert-file " + dir + "/127.0.0.1/node.crt", "tls-key-file " + dir + "/127.0.0.1/node.key",
	}
}

// checkRefusal starts n, and checks that it exits with the names of the old voters and both ways to upgrade.
func (c *cluster) checkRefusal(n *node, old []*node) {
	c.t.Helper()
	log := c.runUntilExit(n)
	wanted := []string{"Upgrade every node to v0.16.0 first", "or stop all nodes and upgrade them together"}
	for _, o := range old {
		wanted = append(wanted, o.Name()+" runs version "+strings.TrimPrefix(o.version, "v"))
	}
	for _, want := range wanted {
		if n.ExitCode() != 4 || !strings.Contains(log, want) {
			c.t.Fatalf("%s exited with %d; want 4 and %q:\n%s", n.Name(), n.ExitCode(), want, log)
		}
	}
}

// readData returns the content of each file in a data directory, apart from the lock and the local key. For
// raft.db, it returns each key with its value, because opening that file raises bbolt's transaction counter.
func readData(t *testing.T, dir string) map[string]string {
	t.Helper()
	data := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !slices.Contains([]string{"lock", localkey.File, "raft.db"}, e.Name()) {
			data[path] = string(must(os.ReadFile(path))(t))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	db := must(bbolt.Open(filepath.Join(dir, "raft.db"), 0, &bbolt.Options{ReadOnly: true}))(t)
	defer func() { _ = db.Close() }()
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(bucket []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(key, value []byte) error {
				data[string(bucket)+"/"+string(key)] = string(value)
				return nil
			})
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	return data
}
