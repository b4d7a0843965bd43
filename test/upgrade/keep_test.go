package upgrade

import (
	"context"
	"errors"
	"flag"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// archives is the directory with the stored data of releases: VERSION.tar.gz, which is a data
// directory, and VERSION.backup.
var archives = filepath.Join("..", "..", "raftfsm", "node", "testdata")

var keep = flag.String("keep", "",
	"the `VERSION` whose data directory and backup are written to raftfsm/node/testdata")

// TestArchiveDataOfRelease writes the data directory and a backup of a release to [archives]. The data has a master
// that has failed over once, a removed master, a cluster user, a snapshot, and
// log entries after the snapshot.
func TestArchiveDataOfRelease(t *testing.T) {
	if *keep == "" {
		tier.Elsewhere(t, "pass -args -keep VERSION to archive the data directory and a backup of a release")
	}
	c := newCluster(t)
	n := c.add(*keep, launcher.NodeOptions{Name: "kept", Config: []string{"cluster-name kept"}})
	c.start(n)
	c.nodes = []*node{n}
	c.waitFormed()
	c.waitCommonLevel()
	g := c.lab.NewGroup("mymaster")
	master := must(g.Add(launcher.RedisOptions{Port: 36001}))(t)
	must(g.Add(launcher.RedisOptions{Port: 36002, ReplicaOf: master.At}))(t)
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	quorum, after := int32(1), lab.DownAfter.Milliseconds()
	for name, port := range map[string]uint32{"mymaster": 36001, "other": 36003} {
		_, err := n.Admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: name, Address: &sentinelv1.Address{Host: "127.0.0.1", Port: port},
			Options: &sentinelv1.MasterOptions{Quorum: &quorum, DownAfterMs: &after},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.Admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "other"}); err != nil {
		t.Fatal(err)
	}
	lab.Poll.For(c.t, "the replica is known to be in sync", func(ctx context.Context) error {
		return n.Settled(ctx, g, master)
	})
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	lab.Poll.For(c.t, "the failover is over", func(ctx context.Context) error {
		m, err := getMaster(ctx, n, "mymaster", linearizable)
		if err == nil && (m.GetAddress().GetPort() != 36002 || m.GetFailover() != nil) {
			err = errors.New("the failover is still open")
		}
		return err
	})
	if err := n.Client.Do(t.Context(), "ACL", "SETUSER", "ada", "on", ">"+password, "&*", "+@all").Err(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan struct{})
	go func() { defer close(done); c.churnLog(ctx, "mymaster") }()
	c.waitSnapshot(n)
	stop()
	<-done
	file, err := filepath.Abs(filepath.Join(archives, *keep))
	if err != nil {
		t.Fatal(err)
	}
	if code, _, errs := c.ctl("backup", "--force", file+".backup"); code != 0 {
		t.Fatalf("exit %d: %s; want exit code 0", code, errs)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("tar", "--owner=0", "--group=0", "--numeric-owner", "--exclude=lock", "-czf",
		file+".tar.gz", "-C", filepath.Join(n.Dir(), "data"), ".").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
