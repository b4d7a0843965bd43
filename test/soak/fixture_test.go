package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// fixture is a real three-node cluster that monitors a real master with two replicas.
type fixture struct {
	*lab.Site
	lab     *lab.Lab
	cluster *lab.Cluster
	nodes   []*node
	// usage is the latest measurement of each node.
	usage []resourceUsage
	// checkDuration is how long the latest check took.
	checkDuration time.Duration
	counter       atomic.Int64
	binary        string
	// sparePort is a port that is free on all hosts.
	sparePort int
}

type node struct {
	*lab.Node
	config []byte
}

// hosts gives each node its own address, because a cluster-wide proxy uses the same port on all
// nodes.
var hosts = []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}

// start starts the cluster and Redis, warms them up, and takes the first measurement.
func (l *fixture) start(t *testing.T, binary string) {
	t.Helper()
	s, err := lab.New("")
	must(t, err)
	l.lab, l.binary = s, binary
	must(t, l.writeHooks())
	l.sparePort, err = s.Port()
	must(t, err)
	l.cluster, err = s.NewCluster(len(hosts),
		launcher.ClusterOptions{
			Binary: binary, Hosts: hosts,
			Config: []string{"failover-brake 0", "scripts-dir " + s.Dir(), "deny-scripts-reconfig no"},
		})
	must(t, err)
	for _, member := range l.cluster.Nodes {
		text, err := os.ReadFile(member.ConfigPath())
		must(t, err)
		n := &node{member, text}
		n.SetEnv("SENTINELD_PPROF="+profileSocket(n), "TMPDIR="+n.Dir(), "GODEBUG=memprofilerate=4096")
		l.nodes = append(l.nodes, n)
	}
	l.Site, err = s.StartSite(t.Context(), &lab.Sentineld{Cluster: l.cluster})
	must(t, err)
	must(t, l.Settle(t.Context()))
	must(t, l.warmUp(t.Context()))
	l.check(t, "at the beginning")
}

// warmUp runs one round of every workload, because much is allocated on first use. It then fills
// the event ring to its limit.
func (l *fixture) warmUp(ctx context.Context) error {
	for _, k := range workloads {
		if _, err := k.round(ctx, l); err != nil {
			return fmt.Errorf("the first %s: %w", k.name, err)
		}
	}
	for events := 0; events < raftfsm.RingSize; {
		n, err := churnOptions(ctx, l)
		if err != nil {
			return err
		}
		events += 3 * n // Each change is undone and followed by a reset.
	}
	return nil
}

func (l *fixture) set(ctx context.Context, master string, o *sentinelv1.MasterOptions) error {
	_, err := l.nextNode().Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{Name: master, Options: o})
	return err
}

// configure reloads every node with its initial configuration and the additional lines.
func (l *fixture) configure(lines ...string) error {
	return runConcurrently(len(l.nodes), func(i int) error { return l.nodes[i].configure(lines...) })
}

// configure reloads the node with its initial configuration and additional lines.
func (n *node) configure(lines ...string) error {
	return errors.Join(n.WriteConfig([]byte(string(n.config)+strings.Join(lines, "\n")+"\n")), n.Reload())
}

// close stops everything that was started. It does nothing if l is nil.
func (l *fixture) close(t *testing.T) {
	t.Helper()
	if l == nil || l.lab == nil {
		return
	}
	must(t, l.lab.Close())
}

// next returns a unique number.
func (l *fixture) next() int {
	return int(l.counter.Add(1))
}

// nextNode returns a node, cycling through all of them.
func (l *fixture) nextNode() *node { return l.nodes[l.next()%len(l.nodes)] }

// runConcurrently calls do for 0 to n-1, at most 32 at a time, and returns the error with the
// lowest index.
func runConcurrently(n int, do func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	turn := make(chan struct{}, 32)
	for i := range n {
		turn <- struct{}{}
		wg.Go(func() {
			errs[i] = do(i)
			<-turn
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}
