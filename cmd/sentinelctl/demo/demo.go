// Package demo implements "sentinelctl demo", which shows failovers, a switchover and a network
// partition with real processes on this machine. It prints only what the cluster, Redis and clients
// actually reported, and fails if an expected result is missing.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	masterName = "demo"
	quorum     = 2
	downAfter  = time.Second
	// demoTimeout is the timeout of the whole demo, which usually takes less than half as long.
	demoTimeout = 90 * time.Second
	// logTailBytes is how many bytes of each node's log are shown if the demo fails.
	logTailBytes = 3000
	// pollInterval is the interval at which [await] checks its condition.
	pollInterval = 50 * time.Millisecond
)

// Options configure [Run].
type Options struct {
	// Out receives the report. Logf prints diagnostics, such as node logs, if the demo fails.
	Out  io.Writer
	Logf func(format string, args ...any)
	// Node is the path of sentineld. If it is empty, sentineld is found next to this program or in
	// PATH.
	Node string
	// Programs is the path prefix for the programs in suggested commands, or "" if they are in
	// PATH.
	Programs string
	// Keep leaves all processes running after the demo, until the context is canceled.
	Keep bool
	// Show, if not nil, displays the cluster live until the partitions begin. The report is buffered
	// meanwhile and is written to Out afterwards.
	Show ShowFunc
}

// ShowFunc displays a cluster and one of its masters, with captions that describe the current step.
// It returns when ctx is canceled or the user quits.
type ShowFunc func(ctx context.Context, cluster *client.Client, master string, captions <-chan string) error

// Run starts a temporary cluster with real Redis servers, and demonstrates a crash, a switchover,
// an empty restart, fast crash detection, and a partition without and with synchronous mode. With
// o.Keep, it then blocks until signals is canceled. If signals is canceled before the demo finishes,
// the error is [context.Canceled].
//
// All processes that Run started have exited when it returns. It disables the logging of go-redis
// for the whole process.
func Run(signals context.Context, o Options) (err error) {
	signals, interrupt := context.WithCancel(signals)
	defer interrupt()
	ctx, cancel := context.WithTimeoutCause(signals, demoTimeout,
		fmt.Errorf("the demo did not finish within %v", demoTimeout))
	defer cancel()
	redis.SetLogger(discardLogger{})
	s, err := launcher.New("")
	if err != nil {
		return err
	}
	d := &demo{out: o.Out, launcher: s}
	endShow := func() {}
	defer func() {
		endShow()
		if err != nil && signals.Err() == nil && d.nodes != nil {
			for _, n := range d.nodes.Nodes {
				if text := n.Log(logTailBytes); text != "" {
					o.Logf("last log output of %s:\n%s", n.Name(), text)
				}
			}
		}
		err = errors.Join(err, d.close(), s.Close())
		if err == nil {
			d.printf("\nThe demo succeeded. All processes were stopped, and their files were removed.\n")
		}
	}()
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return d.start(ctx, o.Node) },
		d.monitorAndAwaitHealthy, // The live view needs a monitored master.
		func(context.Context) error {
			if o.Show != nil {
				endShow = d.startLiveView(signals, o.Show, interrupt)
			}
			return nil
		},
		d.pauseForViewer, d.crash, d.pauseForViewer, d.rejoinOldMaster, d.switchover, d.pauseForViewer, d.emptyRestart,
		d.pauseForViewer, d.quickCrash, d.pauseForViewer,
		func(context.Context) error {
			endShow() // The partitions use masters that the live view does not show.
			return nil
		},
		d.partitions,
	} {
		if err := step(ctx); err != nil {
			if cause := context.Cause(ctx); cause != nil {
				err = errors.Join(cause, err)
			}
			if signals.Err() != nil {
				return context.Canceled
			}
			return err
		}
	}
	d.printNextSteps(ctx, o)
	if o.Keep {
		<-signals.Done()
	}
	return nil
}

// demo is the state of the demonstration.
type demo struct {
	out      io.Writer
	launcher *launcher.Launcher

	redis []*launcher.Redis
	nodes *launcher.Cluster
	// nodeClients has one client per node, and clusterClient is a client that may use any node.
	nodeClients   []*client.Client
	clusterClient *client.Client
	// viewClosed is closed when the live view exits. It is nil if there is no live view.
	viewClosed <-chan struct{}
}

// close closes the gRPC clients. It does not stop any process.
func (d *demo) close() error {
	var errs []error
	for _, c := range append(d.nodeClients, d.clusterClient) {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

func (d *demo) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(d.out, format, args...)
}

// start starts three Redis servers, the first as the master, and three nodes, and creates their
// clients. It does not wait for the cluster to form. node is the path of sentineld, or "" for the
// default.
func (d *demo) start(ctx context.Context, node string) error {
	for i := range 3 {
		o := launcher.RedisOptions{Name: fmt.Sprintf("redis-%d", i+1)}
		if i > 0 {
			o.ReplicaOf = d.redis[0].Addr()
		}
		r, err := d.launcher.Redis(o) //nolint:contextcheck // it only looks for a free port
		if err != nil {
			return err
		}
		d.redis = append(d.redis, r)
	}
	nodes, err := d.launcher.Cluster(
		3,
		launcher.ClusterOptions{Prefix: "node-", Binary: node},
	) //nolint:contextcheck // it only looks for free ports
	if err != nil {
		return err
	}
	d.nodes = nodes
	d.printf("Starting three Redis servers and three sentineld nodes on this machine.\n\n")
	for _, r := range d.redis {
		if err := r.Start(ctx); err != nil {
			return err
		}
	}
	if err := nodes.Start(ctx); err != nil {
		return err
	}
	for _, n := range nodes.Nodes {
		c, err := client.Dial([]string{n.GRPCAddr()})
		if err != nil {
			return err
		}
		d.nodeClients = append(d.nodeClients, c)
	}
	d.clusterClient, err = client.Dial(nodes.GRPCAddrs())
	return err
}

// addrs returns the addresses of the Redis servers.
func (d *demo) addrs() []string {
	out := make([]string, len(d.redis))
	for i, r := range d.redis {
		out[i] = r.Addr()
	}
	return out
}

// errorMessage returns the text of an error without the gRPC prefix.
func errorMessage(err error) string { return status.Convert(err).Message() }

// errDied makes [await] give up immediately.
var errDied = errors.New("a node has died")

// await calls check until it succeeds or returns errDied. After limit, or when ctx is canceled, it
// returns a timeout error with the last failure. what describes the awaited condition in that
// error.
func await(ctx context.Context, what string, limit time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		err := check(ctx)
		if err == nil || errors.Is(err, errDied) {
			return err
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting until %s: timed out after %v: %s", what, limit, errorMessage(last))
		case <-time.After(pollInterval):
		}
	}
}

// monitorAndAwaitHealthy waits until the cluster has formed, starts monitoring the master, waits until every
// node sees all instances up, and prints the topology.
func (d *demo) monitorAndAwaitHealthy(ctx context.Context) error {
	if err := await(ctx, "the cluster has formed", 15*time.Second, d.checkFormed); err != nil {
		return err
	}
	if err := d.monitor(ctx, masterName, d.redis[0].Addr()); err != nil {
		return err
	}
	status, err := sentinelv1.NewClusterServiceClient(d.clusterClient).GetStatus(ctx, &sentinelv1.GetStatusRequest{})
	if err != nil {
		return err
	}
	t := render.NewTable()
	t.Add("  master", d.redis[0].Addr())
	t.Add("  replicas", d.redis[1].Addr()+", "+d.redis[2].Addr()+", in sync")
	for i, n := range d.nodes.Nodes {
		role := ""
		if n.Name() == status.GetLeaderNodeId() {
			role = ", leader"
		}
		t.Add("  "+n.Name(),
			fmt.Sprintf("gRPC %s, Sentinel protocol %s%s", n.GRPCAddr(), d.nodes.Nodes[i].Addr(), role))
	}
	t.Add("  monitored as",
		fmt.Sprintf("%s, quorum %d, down-after %d ms", masterName, quorum, downAfter.Milliseconds()))
	if err := t.Write(d.out); err != nil {
		return err
	}
	d.printf("\nAll green: every node sees the master up and both replicas in sync.\n")
	return nil
}

// monitor waits until the master at addr has two replicas, starts monitoring it under name, and waits
// until every node sees all instances up.
func (d *demo) monitor(ctx context.Context, name, addr string) error {
	master, err := netip.ParseAddrPort(addr)
	if err != nil {
		return err
	}
	if err := await(ctx, "the replicas are in sync", 15*time.Second, func(ctx context.Context) error {
		return checkReplicasOnline(ctx, addr)
	}); err != nil {
		return err
	}
	if _, err := sentinelv1.NewAdminServiceClient(d.clusterClient).MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: name, Address: &sentinelv1.Address{Host: master.Addr().String(), Port: uint32(master.Port())},
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(quorum)), DownAfterMs: new(downAfter.Milliseconds())},
	}); err != nil {
		return fmt.Errorf("monitor the master: %w", err)
	}
	return await(ctx, "every node sees all instances up", 20*time.Second, func(ctx context.Context) error {
		return d.checkEveryNode(ctx, name, func(m *sentinelv1.Master) error { return checkAllUp(m, addr, 2) })
	})
}

// checkReplicasOnline returns nil if the master at addr lists both replicas as online in INFO
// replication.
func checkReplicasOnline(ctx context.Context, addr string) error {
	text, err := replicationInfo(ctx, addr)
	if err != nil {
		return err
	}
	if n := strings.Count(text, "state=online"); n != 2 {
		return fmt.Errorf("%d of 2 replicas are in sync", n)
	}
	return nil
}

// replicationInfo returns the output of INFO replication from the server at addr.
func replicationInfo(ctx context.Context, addr string) (string, error) {
	c := redis.NewClient(redisOptions(addr))
	text, err := c.Info(ctx, "replication").Result()
	return text, errors.Join(err, c.Close())
}

// checkFormed returns nil if every node knows all three voters and reports the same leader.
func (d *demo) checkFormed(ctx context.Context) error {
	leader := ""
	for i, c := range d.nodeClients {
		s, err := sentinelv1.NewClusterServiceClient(c).GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		switch name := d.nodes.Nodes[i].Name(); {
		case !d.nodes.Nodes[i].Running():
			return fmt.Errorf("%s: %w", name, errDied)
		case err != nil:
			return fmt.Errorf("%s: %s", name, errorMessage(err))
		case s.GetVoters() != 3 || s.GetLeaderNodeId() == "" || s.GetAgeMs() < 0:
			return fmt.Errorf("%s knows %d of 3 voters and leader %q", name, s.GetVoters(), s.GetLeaderNodeId())
		case leader != "" && leader != s.GetLeaderNodeId():
			return fmt.Errorf("%s reports %s as the leader, but another node reports %s", name,
				s.GetLeaderNodeId(), leader)
		default:
			leader = s.GetLeaderNodeId()
		}
	}
	return nil
}

// checkEveryNode runs check on the named master as each node reports it from its local state, and
// returns the first error.
func (d *demo) checkEveryNode(ctx context.Context, name string, check func(*sentinelv1.Master) error) error {
	for i, c := range d.nodeClients {
		r, err := sentinelv1.NewSentinelServiceClient(c).GetMaster(ctx,
			&sentinelv1.GetMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
		if err == nil {
			err = check(r.GetMaster())
		}
		if err != nil {
			return fmt.Errorf("%s: %s", d.nodes.Nodes[i].Name(), errorMessage(err))
		}
	}
	return nil
}

// checkAllUp returns nil if m, one node's report, has the given master address and number of
// replicas, with all instances up and in sync.
func checkAllUp(m *sentinelv1.Master, master string, replicas int) error {
	if got := client.HostPort(m.GetAddress()); got != master {
		return fmt.Errorf("the node reports %s as the master, expected %s", got, master)
	}
	if s := m.GetStatus(); s != sentinelv1.MasterStatus_MASTER_STATUS_OK {
		return fmt.Errorf("the master is %s", render.Enum(s))
	}
	if int(m.GetReplicaCount()) != replicas {
		return fmt.Errorf("the node has discovered %d of %d replicas", m.GetReplicaCount(), replicas)
	}
	for _, in := range m.GetInstances() {
		addr, follows := client.HostPort(in.GetAddress()), client.HostPort(in.GetObservation().GetFollows())
		switch {
		case in.GetState() != inventory.StateOK:
			return fmt.Errorf("the state of %s is %s", addr, render.InstanceState(in))
		case in.GetReportedRole() != in.GetRole():
			return fmt.Errorf("%s is not yet a %s", addr, render.Enum(in.GetRole()))
		case in.GetRole() == sentinelv1.Role_ROLE_REPLICA && follows != master:
			return fmt.Errorf("%s does not replicate from %s yet", addr, master)
		case in.GetRole() == sentinelv1.Role_ROLE_REPLICA && in.GetSyncedReplId() == "":
			return fmt.Errorf("%s has not been seen in sync yet", addr)
		}
	}
	return nil
}

// printNextSteps prints commands for the user to try next. With o.Keep, the commands address the
// demo's running cluster.
func (d *demo) printNextSteps(ctx context.Context, o Options) {
	ctl := text.Shell(o.Programs+"sentinelctl") + " "
	if !o.Keep {
		d.printf("\nWhat to try next\n")
		for _, next := range [][2]string{
			{ctl + "demo --keep", "run the demo and keep the cluster running until Ctrl-C"},
			{
				text.Shell(o.Programs+"sentineld") + " --dev",
				"run one in-memory node for your own Redis; then, in another terminal:",
			},
			{ctl + "monitor mymaster 127.0.0.1 6379 1", "monitor a master"},
			{ctl + "masters", "list the monitored masters and their status"},
			{ctl + "explain mymaster", "show which replica would be promoted, and why"},
			{ctl + "events -f", "stream events"},
		} {
			d.printf("  %-50s # %s\n", next[0], next[1])
		}
		return
	}
	node := d.nodes.Nodes[0]
	d.printf("\nThe cluster runs until you press Ctrl-C. Try these commands in another terminal:\n")
	for _, line := range []string{
		"export SENTINELCTL_ENDPOINTS=" + strings.Join(d.nodes.GRPCAddrs(), ","),
		"# open the dashboard in a browser: http://" + node.HTTPAddr() + "/",
		ctl + "masters", ctl + "replicas " + masterName, ctl + "explain " + masterName,
		ctl + "history " + masterName + " --steps", ctl + "events -f",
		"redis-cli -p " + node.Addr()[strings.LastIndex(node.Addr(), ":")+1:] +
			" SENTINEL GET-MASTER-ADDR-BY-NAME " + masterName,
		fmt.Sprintf("kill -9 %d   # kill the current master", d.masterPID(ctx)),
	} {
		d.printf("  %s\n", line)
	}
}

// masterPID returns the process ID of the current master, or 0 if the master cannot be determined.
func (d *demo) masterPID(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	m, err := d.clusterClient.Master(ctx, masterName)
	for _, r := range d.redis {
		if err == nil && r.Addr() == m.Addr {
			return r.PID()
		}
	}
	return 0
}
