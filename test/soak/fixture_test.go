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

	"github.com/raftsentinel/raftsentinel/internal/harness"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// fixture is a cluster of three nodes that watches a master with two replicas, all of them real.
type fixture struct {
	*lab.Site
	lab     *lab.Lab
	cluster *lab.Cluster
	nodes   []*node
	// usage is what each node held when everything was last at rest.
	usage []resourceUsage
	// checkDuration is how long it took to see that all is well.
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

// hosts are the nodes', each with an address of its own: a proxy of the cluster has the same port on all of them.
var hosts = []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}

// start starts it.
func (l *fixture) start(t *testing.T, binary string) {
	t.Helper()
	s, err := lab.New("")
	must(t, err)
	l.lab, l.binary = s, binary
	must(t, l.writeHooks())
	l.sparePort, err = s.Port()
	must(t, err)
	l.cluster, err = s.NewCluster(len(hosts), harness.ClusterOptions{Binary: binary, Hosts: hosts, Config: []string{"failover-brake 0", "scripts-dir " + s.Dir(), "deny-scripts-reconfig no"}})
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

// warmUp has one round of everything come and go, since much is made at its first use, and fills what has bounds: the events that are kept.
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
		events += 3 * n // each change is undone and followed by a reset
	}
	return nil
}

func (l *fixture) set(ctx context.Context, master string, o *sentinelv1.MasterOptions) error {
	_, err := l.nextNode().Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{Name: master, Options: o})
	return err
}

// configure has every node read its file anew, with more lines or without them again.
func (l *fixture) configure(lines ...string) error {
	return runConcurrently(len(l.nodes), func(i int) error { return l.nodes[i].configure(lines...) })
}

// configure reloads the node with its initial configuration and additional lines.
func (n *node) configure(lines ...string) error {
	return errors.Join(n.WriteConfig([]byte(string(n.config)+strings.Join(lines, "\n")+"\n")), n.Reload())
}

// close ends all that was started. A nil life has ended.
func (l *fixture) close(t *testing.T) {
	t.Helper()
	if l == nil || l.lab == nil {
		return
	}
	must(t, l.lab.Close())
}

// next is a number that was never given before.
func (l *fixture) next() int {
	return int(l.counter.Add(1))
}

// nextNode is one node after the other.
func (l *fixture) nextNode() *node { return l.nodes[l.next()%len(l.nodes)] }

// runConcurrently does something n times, some at a time, and gives the first error.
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
