package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// setup is a cluster of sentineld or redis-sentinel nodes, and the groups that it monitors.
type setup struct {
	o       Options
	subject subject
	lab     *lab.Lab
	lab.Watcher
	nodes  []*redis.Client
	farms  []*farm
	groups []*group
}

// group is a master with one replica.
type group struct {
	name            string
	master, replica string // HOST:PORT, as they were at first
	// process is set for a real master. A simulated master is identified by farm and server.
	process *launcher.Process
	farm    *farm
	server  int
}

// size is the size of a setup.
type size struct {
	// nodes is the number of sentineld nodes. redis-sentinel always runs three processes.
	nodes int
	// groups is the number of groups. The first genuine of them use real Redis servers.
	groups, genuine int
}

// newSetup starts the nodes and the servers. No group is monitored yet.
func newSetup(ctx context.Context, o Options, of subject, n size, config ...string) (*setup, error) {
	w, err := prepare(ctx, o, of, n, config...)
	if err != nil {
		return nil, err
	}
	err = w.startNodes(ctx)
	if err == nil && of != redisSentinel {
		err = poll.Until(ctx, w.Watcher.(*lab.Sentineld).Formed)
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// prepare is like newSetup, but does not start the nodes.
func prepare(ctx context.Context, o Options, of subject, n size, config ...string) (_ *setup, err error) {
	s, err := lab.New("")
	if err != nil {
		return nil, err
	}
	w := &setup{o: o, subject: of, lab: s}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	if of == redisSentinel {
		w.Watcher, err = s.NewRedisSentinel()
	} else {
		var cluster *lab.Cluster
		cluster, err = s.NewCluster(n.nodes,
			launcher.ClusterOptions{Binary: o.program(of, "sentineld"), Config: config})
		w.Watcher = &lab.Sentineld{Cluster: cluster}
	}
	if err != nil {
		return nil, err
	}
	for _, n := range w.profiledNodes() {
		n.EnableProfiling()
	}
	if err := w.startRealGroups(ctx, n.genuine); err != nil {
		return nil, err
	}
	for k := 0; len(w.groups) < n.groups; k++ {
		if err := w.startFarm(ctx, k, min(groupsPerFarm, n.groups-len(w.groups))); err != nil {
			return nil, err
		}
	}
	return w, nil
}

// startNodes starts the nodes and connects to them.
func (w *setup) startNodes(ctx context.Context) error {
	if err := w.Start(ctx); err != nil {
		return err
	}
	for _, a := range w.Addrs() {
		options := lab.Plain(a)
		options.ReadTimeout = limit
		w.nodes = append(w.nodes, w.lab.Connect(options))
	}
	return nil
}

// leaderAndFollower returns the indexes of the leader and of one other node.
func (w *setup) leaderAndFollower(ctx context.Context) (leader, follower int, err error) {
	err = poll.Until(ctx, func(ctx context.Context) error {
		leader, err = w.LeaderIndex(ctx)
		return err
	})
	if err != nil {
		return 0, 0, fmt.Errorf("find the leader: %w", err)
	}
	return leader, (leader + 1) % len(w.nodes), nil
}

// grpcEndpoints returns the gRPC addresses of all nodes, separated by commas.
func (w *setup) grpcEndpoints() string {
	return strings.Join(w.Watcher.(*lab.Sentineld).GRPCAddrs(), ",")
}

// Close stops all processes.
func (w *setup) Close() error { return w.lab.Close() }

// startRealGroups starts n groups of real Redis servers.
func (w *setup) startRealGroups(ctx context.Context, n int) error {
	var servers []*lab.Server
	port, err := w.lab.Port()
	if err != nil {
		return err
	}
	host := hostOf(port, 200)
	for i := range n {
		g := w.lab.NewGroup(fmt.Sprintf("set-%05d", len(w.groups)))
		m, err := g.Add(launcher.RedisOptions{Name: fmt.Sprintf("m%d", i), Host: host, Port: firstPort + 2*i})
		if err != nil {
			return err
		}
		r, err := g.Add(launcher.RedisOptions{
			Name: fmt.Sprintf("r%d", i), Host: host, Port: firstPort + 2*i + 1, ReplicaOf: m.Addr(),
		})
		if err != nil {
			return err
		}
		servers = append(servers, m, r)
		w.groups = append(w.groups, &group{name: g.Name, master: m.Addr(), replica: r.Addr(), process: m.Process})
	}
	for _, s := range servers {
		if err := s.Launch(); err != nil {
			return err
		}
	}
	for _, s := range servers {
		if err := s.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startFarm starts the k-th farm and adds its groups to the setup.
func (w *setup) startFarm(ctx context.Context, k, groups int) error {
	f, err := newFarm(ctx, w.lab, w.o.program(thisBuild, "farm"), k, groups)
	if err != nil {
		return err
	}
	w.farms = append(w.farms, f)
	for i := range groups {
		at := func(n int) string { return net.JoinHostPort(f.host, strconv.Itoa(firstPort+n)) }
		w.groups = append(w.groups, &group{
			name: fmt.Sprintf("set-%05d", len(w.groups)), master: at(2 * i), replica: at(2*i + 1), farm: f,
			server: 2 * i,
		})
	}
	return nil
}

// monitor adds the groups with one SENTINEL MONITOR command each. It sends the commands to one
// sentineld node, or to every redis-sentinel.
func (w *setup) monitor(ctx context.Context, groups []*group) error {
	return w.changeEach(ctx, groups, func(ctx context.Context, n *redis.Client, s *group) error {
		host, port, err := net.SplitHostPort(s.master)
		if err != nil {
			return err
		}
		return n.Do(ctx, "SENTINEL", "MONITOR", s.name, host, port, "2").Err()
	})
}

// changeEach calls change for one group at a time, on every node that needs the change.
func (w *setup) changeEach(
	ctx context.Context,
	groups []*group,
	change func(context.Context, *redis.Client, *group) error,
) error {
	nodes := w.nodes
	if w.subject != redisSentinel {
		nodes = nodes[:1]
	}
	for _, n := range nodes {
		for _, s := range groups {
			if err := change(ctx, n, s); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	return nil
}

// waitUntilKnown waits until every node knows the first and the last of the groups.
func (w *setup) waitUntilKnown(ctx context.Context, groups []*group) error {
	return poll.Until(ctx, func(ctx context.Context) error {
		for i, n := range w.nodes {
			for _, s := range []*group{groups[len(groups)-1], groups[0]} {
				if a, err := w.masterAddr(ctx, n, s.name); err != nil || a == "" {
					return fmt.Errorf("node %d does not know %s yet: %w", i+1, s.name, err)
				}
			}
		}
		return nil
	})
}

// masterAddr returns the master's address according to one node, or "" if the name is unknown.
func (w *setup) masterAddr(ctx context.Context, n *redis.Client, name string) (string, error) {
	addr, err := lab.LookUp(ctx, n, name)
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", fmt.Errorf("address of %s: %w", name, err)
	}
	return addr, nil
}

// settle waits until the masters have settled, and then long enough for another INFO probe of every
// instance.
func (w *setup) settle(ctx context.Context) error {
	if err := w.waitUntilSettled(ctx); err != nil {
		return err
	}
	return sleep(ctx, 12*time.Second)
}

// waitUntilSettled waits until every node reports every master as up and with its replica.
func (w *setup) waitUntilSettled(ctx context.Context) error {
	if err := slowPoll.Until(ctx, w.settled); err != nil {
		return fmt.Errorf("the masters have not settled: %w", err)
	}
	return nil
}

// setDownAfter sets down-after of all groups, and waits until they have settled again.
func (w *setup) setDownAfter(ctx context.Context, d time.Duration) error {
	err := w.changeEach(ctx, w.groups, func(ctx context.Context, n *redis.Client, s *group) error {
		return n.Do(ctx, "SENTINEL", "SET", s.name, "down-after-milliseconds", d.Milliseconds()).Err()
	})
	if err != nil {
		return err
	}
	return w.settle(ctx)
}

func (w *setup) settled(ctx context.Context) error {
	otherNodes := strconv.Itoa(len(w.nodes) - 1)
	for i, n := range w.nodes {
		masters, err := n.Do(ctx, "SENTINEL", "MASTERS").Slice()
		if err != nil {
			return err
		}
		if len(masters) != len(w.groups) {
			return fmt.Errorf("node %d monitors %d of %d masters", i+1, len(masters), len(w.groups))
		}
		for _, m := range masters {
			f := fields(m)
			if f["flags"] != "master" || f["num-slaves"] != "1" || f["num-other-sentinels"] != otherNodes {
				return fmt.Errorf("node %d: %s: flags %s, %s replicas, %s other nodes", i+1, f["name"], f["flags"],
					f["num-slaves"], f["num-other-sentinels"])
			}
		}
	}
	return nil
}

// fields converts a reply of alternating names and values to a map.
func fields(reply any) map[string]string {
	out := map[string]string{}
	list, _ := reply.([]any)
	for pair := range slices.Chunk(list, 2) {
		if len(pair) == 2 {
			out[fmt.Sprint(pair[0])] = fmt.Sprint(pair[1])
		}
	}
	return out
}

// kill kills the masters of the groups simultaneously.
func (w *setup) kill(groups []*group) error {
	var procs []*launcher.Process
	byFarm := map[*farm][]string{}
	for _, s := range groups {
		if s.process != nil {
			procs = append(procs, s.process)
		} else {
			byFarm[s.farm] = append(byFarm[s.farm], strconv.Itoa(s.server))
		}
	}
	var wg sync.WaitGroup
	errs := make([]error, len(w.farms))
	for i, f := range w.farms {
		if words := byFarm[f]; len(words) > 0 {
			wg.Go(func() { _, errs[i] = f.send(append([]string{"CRASH"}, words...)...) })
		}
	}
	err := launcher.KillAll(procs...)
	wg.Wait()
	return errors.Join(append(errs, err)...)
}

// commands returns the number of commands that all simulated servers have executed.
func (w *setup) commands() (total int64, err error) {
	for _, f := range w.farms {
		n, err := f.count()
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}
