package goredis_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

// fixture is what the example runs against. It is created when the example begins.
var fixture struct {
	lab  *lab.Lab
	site *lab.Site
}

func TestMain(m *testing.M) {
	if why := skipExampleWithoutRedis(); why != nil {
		fmt.Fprintln(os.Stderr, why)
		os.Exit(1)
	}
	code := m.Run()
	if err := stopLab(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// skipExampleWithoutRedis skips the example if there is no Redis server, because an example cannot
// skip itself.
func skipExampleWithoutRedis() error {
	dir, err := os.MkdirTemp("", "goredis-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if _, err := launcher.FindRedis(dir); err != nil {
		fmt.Fprintf(os.Stderr, "Example is skipped: %v; make test installs a Redis server\n", err)
		return flag.Set("test.skip", "^Example$")
	}
	return nil
}

func stopLab() error {
	if fixture.lab == nil {
		return nil
	}
	return fixture.lab.Close()
}

// startLab starts a master with replicas and three nodes that monitor it as mymaster. It returns
// the nodes' gRPC addresses once a failover is possible. Without them, the example fails.
func startLab() []string {
	endpoints, err := setUp(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return endpoints
}

func setUp(ctx context.Context) ([]string, error) {
	if err := stopLab(); err != nil { // Stop the lab of the previous run, with -count.
		return nil, err
	}
	binary, err := programs.Sentineld()
	if err != nil {
		return nil, err
	}
	if fixture.lab, err = lab.New(""); err != nil {
		return nil, err
	}
	nodes, err := fixture.lab.NewSentineld(binary)
	if err != nil {
		return nil, err
	}
	if fixture.site, err = fixture.lab.StartSite(ctx, nodes); err != nil {
		return nil, err
	}
	return nodes.GRPCAddrs(), fixture.site.Settle(ctx)
}

// crash kills the master's process.
func crash() {
	if err := fixture.site.Master.Kill(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
