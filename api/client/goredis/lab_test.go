package goredis_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftsentinel/raftsentinel/internal/harness"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/programs"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// lab is what the example runs against; it is made when that begins.
var lab struct {
	stage  *harness.Harness
	master *harness.Redis
	nodes  *harness.Cluster
}

func TestMain(m *testing.M) {
	if why := passOverExample(); why != nil {
		fmt.Fprintln(os.Stderr, why)
		os.Exit(1)
	}
	code := m.Run()
	if err := endLab(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// passOverExample where there is no Redis server: an example cannot skip itself.
func passOverExample() error {
	dir, err := os.MkdirTemp("", "goredis-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if _, err := harness.FindRedis(dir); err != nil {
		fmt.Fprintf(os.Stderr, "Example is skipped: %v; make test brings one\n", err)
		return flag.Set("test.skip", "^Example$")
	}
	return nil
}

func endLab() error {
	if lab.stage == nil {
		return nil
	}
	return lab.stage.Close()
}

// startLab starts a master with a replica and three nodes that watch them as mymaster, and gives the nodes' gRPC ports once
// a failover could happen. Without them the example fails.
func startLab() []string {
	if err := setUp(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return nil
	}
	return lab.nodes.GRPCAddrs()
}

func setUp() error {
	err := endLab() // of the run before, with -count
	if err != nil {
		return err
	}
	if lab.stage, err = harness.New(""); err != nil {
		return err
	}
	binary, err := programs.Sentineld()
	if err != nil {
		return err
	}
	if lab.master, err = lab.stage.Redis(harness.RedisOptions{}); err != nil {
		return err
	}
	replica, err := lab.stage.Redis(harness.RedisOptions{ReplicaOf: lab.master.Addr()})
	if err != nil {
		return err
	}
	lab.nodes, err = lab.stage.Cluster(3, harness.ClusterOptions{Binary: binary, Config: []string{
		fmt.Sprintf("sentinel monitor mymaster 127.0.0.1 %d 2", lab.master.Port()),
		"sentinel down-after-milliseconds mymaster 1000",
	}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(lab.master.Start(ctx), replica.Start(ctx), lab.nodes.Start(ctx)); err != nil {
		return err
	}
	conn, err := grpc.NewClient("passthrough:///"+lab.nodes.Nodes[0].GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	poll := wait.Poller{Limit: time.Minute, Interval: 20 * time.Millisecond, CheckLimit: time.Second}
	return poll.Until(ctx, func(ctx context.Context) error {
		r, err := sentinelv1.NewAdminServiceClient(conn).ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: "mymaster"})
		if err == nil && !r.GetCanFailover() {
			return fmt.Errorf("the cluster cannot fail over yet: %v", r.GetObstacles())
		}
		return err
	})
}

// crash kills the master's process.
func crash() {
	if err := lab.master.Kill(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
