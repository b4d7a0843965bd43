package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// group is a master with its replicas, in the lab of a test.
type group struct {
	*testLab
	*lab.Group
}

// emptyGroup returns a group to which the test adds servers itself.
func (l *testLab) emptyGroup(name string) *group { return &group{l, l.stage.NewGroup(name)} }

// groupOptions configure a group. The zero value is a master with two replicas.
type groupOptions struct {
	replicas  int
	password  string
	downAfter time.Duration
	// defaultCrashAfter keeps the default of crash-after-milliseconds, which is otherwise set to 0
	// in a group with a long down-after.
	defaultCrashAfter bool
	// quorum defaults to a majority of the nodes.
	quorum int32
	// masterHost and replicaHost are the addresses of the hosts on which the servers run. Empty
	// means the local host.
	masterHost, replicaHost string
	// config has additional configuration lines for every server.
	config []string
	// proxied, if set, maps the master's address to the address that the nodes and replicas use.
	proxied func(addr string) string
}

// newGroup starts a group, monitors it, and waits until it is settled.
func (l *testLab) newGroup(name string, o groupOptions) *group {
	l.t.Helper()
	s := l.newServers(name, o)
	s.monitor(l.Nodes[0], o)
	s.waitSettled(s.Servers[0])
	return s
}

// newServers starts the servers of a group and waits until they are in sync, but does not monitor
// them.
func (l *testLab) newServers(name string, o groupOptions) *group {
	l.t.Helper()
	if o.replicas == 0 {
		o.replicas = 2
	}
	if o.password != "" {
		o.config = append(o.config, "requirepass "+o.password, "masterauth "+o.password)
	}
	s := l.emptyGroup(name)
	s.Password = o.password
	master := s.add(launcher.RedisOptions{Name: name + "-0", Host: o.masterHost, Config: o.config})
	if o.proxied != nil {
		master.At = o.proxied(master.Addr())
		// As a replica, the server must announce the same address. A second address would replace
		// the first while a node still considers the first one down, and the record of the first
		// would not be corrected.
		_, port, err := net.SplitHostPort(master.At)
		l.must(err)
		l.must(master.Client.ConfigSet(l.t.Context(), "replica-announce-port", port).Err())
	}
	for i := range o.replicas {
		s.add(launcher.RedisOptions{
			Name: fmt.Sprintf("%s-%d", name, i+1), Host: o.replicaHost, ReplicaOf: master.At, Config: o.config,
		})
	}
	s.replicateFirstWrite(master)
	return s
}

// replicateFirstWrite writes a key, and waits until all replicas have it. Until then, a group is not
// ready for most tests: after a diskless resync, Redis may send a connected replica no writes for up to
// a second. A switchover in that period is rolled back.
func (s *group) replicateFirstWrite(master *server) {
	s.t.Helper()
	replicas := len(s.Servers) - 1
	s.eventually(s.Name+"'s replicas are in sync", waitLimit, func(ctx context.Context) error {
		if err := s.Replicating(ctx, master); err != nil {
			return err
		}
		if err := master.Client.Set(ctx, "key", "value", 0).Err(); err != nil {
			return err
		}
		if n, err := master.Client.Wait(ctx, replicas, time.Second).Result(); err != nil || n < int64(replicas) {
			return fmt.Errorf("%d replicas have the write, %w", n, err)
		}
		return nil
	})
}

func (s *group) add(o launcher.RedisOptions) *server {
	s.t.Helper()
	v, err := s.Add(o)
	s.must(err)
	s.must(v.Start(s.t.Context()))
	return v
}

// monitor adds the group to the cluster through node n.
func (s *group) monitor(n *node, o groupOptions) {
	s.t.Helper()
	if o.downAfter == 0 {
		o.downAfter = downAfter
	}
	quorum, after, timeout := cmp.Or(o.quorum, int32(len(s.Nodes)/2+1)), o.downAfter.Milliseconds(),
		failoverTimeout.Milliseconds()
	cooldown := int64(0) // Tests crash masters repeatedly, which must not count as flapping.
	opts := &sentinelv1.MasterOptions{
		Quorum: &quorum, DownAfterMs: &after, FailoverTimeoutMs: &timeout, FailoverCooldownMs: &cooldown,
	}
	// A slow restart on a busy machine must not count as a crash.
	if o.downAfter > downAfter && !o.defaultCrashAfter {
		opts.CrashAfterMs = new(int64(0))
	}
	if s.Password != "" {
		opts.AuthPass = &s.Password
	}
	s.must(n.Monitor(s.t.Context(), s.Group, opts))
}

// waitSettled waits until the group is stable with the given master: see [lab.Cluster.Settled].
func (s *group) waitSettled(master *server) {
	s.t.Helper()
	s.eventually(s.Name+" is settled with "+master.Name(), waitLimit, func(ctx context.Context) error {
		return s.Settled(ctx, s.Group, master)
	})
}

// waitNewMaster waits until all running nodes agree on a master other than from, and returns it.
func (s *group) waitNewMaster(from *server) *server {
	s.t.Helper()
	var to *server
	s.eventually(s.Name+" has another master than "+from.Name(), waitLimit, func(ctx context.Context) error {
		names := map[string]bool{}
		for _, n := range s.Cluster.Running() {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			names[client.HostPort(m.GetAddress())] = true
		}
		for _, v := range s.Servers {
			if names[v.At] {
				to = v
			}
		}
		if len(names) != 1 || names[from.At] || to == nil {
			return fmt.Errorf("the nodes report the masters %v", names)
		}
		return nil
	})
	return to
}

// waitReplicasListed waits until SENTINEL REPLICAS on every running node lists all servers except
// the master, including those that are down.
func (s *group) waitReplicasListed(master *server) {
	s.t.Helper()
	for _, n := range s.Cluster.Running() {
		c := s.client(n.Addr(), "")
		s.eventually(n.Name()+" lists the replicas of "+s.Name, waitLimit, func(ctx context.Context) error {
			replicas, err := c.Do(ctx, "SENTINEL", "REPLICAS", s.Name).Slice()
			if err != nil {
				return err
			}
			for _, v := range s.Servers {
				if strings.Contains(fmt.Sprint(replicas), "name "+v.At+" ") == (v == master) {
					return fmt.Errorf("the master is %s, its replicas %v", master.At, replicas)
				}
			}
			return nil
		})
	}
}

// failovers returns the group's failovers, newest first.
func (s *group) failovers() []*sentinelv1.Failover {
	s.t.Helper()
	var out []*sentinelv1.Failover
	s.eventually("failovers of "+s.Name, waitLimit, func(ctx context.Context) error {
		var errs []error
		for _, n := range s.Cluster.Running() {
			r, err := n.Admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Name: s.Name})
			if err == nil {
				out = r.GetFailovers()
				return nil
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	return out
}

// checkSwitchCount fails the test unless the group was switched exactly n times and has no open
// failover.
func (s *group) checkSwitchCount(n int) {
	s.t.Helper()
	got := 0
	rows := s.failovers()
	for _, f := range rows {
		if f.GetSwitched() {
			got++
		}
		if f.GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED {
			s.t.Errorf("%s: failover %d is open", s.Name, f.GetEpoch())
		}
	}
	events := s.events(s.Name)
	if got != n || countEvents(events, "+switch-master") != n {
		s.t.Errorf("%s: %d failovers switched and %d +switch-master, want %d: %v%s", s.Name, got,
			countEvents(events, "+switch-master"), n,
			rows, formatEvents(events))
	}
}

// checkNoFailover fails the test if the group was ever objectively down or failed over.
func (s *group) checkNoFailover() {
	s.t.Helper()
	events := s.events(s.Name)
	if countEvents(events, "+odown") > 0 || countEvents(events, "+switch-master") > 0 || len(s.failovers()) > 0 {
		s.t.Errorf("%s: got ODOWN or a failover, although the master was up:%s", s.Name, formatEvents(events))
	}
}
