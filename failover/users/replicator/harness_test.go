package replicator_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/probe"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/failover/users/replicator"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

const (
	// propagationTime is how soon a change must be on every instance.
	propagationTime = 5 * time.Second
	// discoveryTime is enough for the probes to find and read every replica.
	discoveryTime = 15 * time.Second
	moduleRule    = "+json.get"
	// probeHost is the host of the probes. Every other host is that of a replicator.
	probeHost = "probes"
)

// cluster is the real state machine with real probes, in virtual time. Nothing fails over automatically.
type cluster struct {
	*fakenode.Node[struct{}]
	t       *testing.T
	ctx     context.Context
	net     *fakeredis.Net
	fleet   *probe.Fleet
	term    atomic.Uint64
	running sync.WaitGroup
	groups  int
}

func (*cluster) RaftID() string           { return "a" }
func (*cluster) Leading() bool            { return true }
func (*cluster) Removed() <-chan struct{} { return nil }

func (c *cluster) Verify(_ context.Context, term uint64) error {
	if term != c.term.Load() {
		return errors.New("not the leader")
	}
	return nil
}

func (c *cluster) ProposeIn(ctx context.Context, term uint64, command *raftlogv1.Command) (raftfsm.Result, error) {
	if err := c.Verify(ctx, term); err != nil {
		return raftfsm.Result{}, err
	}
	return c.Propose(ctx, command)
}

// play runs a test in virtual time.
func play(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		status := doctor.NodeStatus{RaftID: "a", ClusterID: "c"}
		c := &cluster{
			Node: fakenode.New[struct{}](t, "test", fakenode.Behavior{Status: status}),
			t:    t, ctx: ctx, net: fakeredis.NewNet(),
		}
		defer func() {
			cancel()
			c.running.Wait()
			c.net.Close()
		}()
		c.SetVoters("a")
		c.Register(t, &raftlogv1.RegisterNode{RaftId: "a", NodeId: "a"})
		var err error
		c.fleet, err = probe.New(probe.Options{
			Cluster: c,
			Dialer:  redisconn.Dialer{DialContext: c.net.From(probeHost)},
			Log:     slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		c.running.Go(func() { _ = c.fleet.Run(ctx) })
		test(t, c)
	})
}

// addGroup monitors a master with two replicas, and returns the master first. Each has an aclfile.
func (c *cluster) addGroup(name, replicateUsers string) (all []*fakeredis.Instance) {
	c.groups++
	for n := range 3 {
		i := c.net.Add(fmt.Sprintf("10.0.%d.%d:6379", c.groups, n+1))
		i.Configure("aclfile", "users.acl")
		if all = append(all, i); n == 0 {
			i.Write(1000)
		} else {
			i.Replicate(all[0].Addr())
		}
	}
	c.MustCommit(c.t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: name, Address: all[0].Addr().Proto(), Options: []*raftlogv1.OptionValue{
			{Name: "quorum", Value: "1"}, {Name: raftfsm.ReplicateUsersOption, Value: replicateUsers},
		},
	}}})
	return all
}

// leader is the replicator of one term. It does not notice that a later term has begun.
type leader struct {
	*replicator.Replicator
	// beforeSending, if set, is called with each request.
	beforeSending atomic.Pointer[func(to string, request []byte)]
}

// lead starts a new term, whose replicator connects from the given host.
func (c *cluster) lead(host string) *leader {
	l, term := &leader{}, c.term.Add(1)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := c.net.From(host)(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn, l}, nil
	}
	l.Replicator = replicator.New(
		c,
		c.fleet.Observe,
		&redisconn.Dialer{DialContext: dial},
		slog.New(slog.DiscardHandler),
	)
	c.running.Go(func() { _ = l.Duties(c.ctx, term) })
	return l
}

// start monitors the group "m" with the option, and waits until its users are replicated.
func (c *cluster) start() (*leader, []*fakeredis.Instance) {
	all, l := c.addGroup("m", "yes"), c.lead("first")
	c.pass(discoveryTime)
	return l, all
}

type watchedConn struct {
	net.Conn
	leader *leader
}

func (c watchedConn) Write(request []byte) (int, error) {
	if hook := c.leader.beforeSending.Load(); hook != nil {
		(*hook)(c.RemoteAddr().String(), request)
	}
	return c.Conn.Write(request)
}

// before calls do each time that the leader is about to send an ACL subcommand to an instance.
func (l *leader) before(subcommand string, i *fakeredis.Instance, do func()) {
	hook := func(to string, request []byte) {
		if to == i.Addr().String() && bytes.Contains(request, []byte(subcommand)) {
			do()
		}
	}
	l.beforeSending.Store(&hook)
}

func (c *cluster) pass(d time.Duration) {
	select {
	case <-c.ctx.Done():
	case <-time.After(d):
	}
	synctest.Wait()
}

func (c *cluster) set(option, value string) {
	c.MustCommit(c.t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: "m", Options: []*raftlogv1.OptionValue{{Name: option, Value: value}},
	}}})
}

// promote makes a replica the committed master.
func (c *cluster) promote(i *fakeredis.Instance) {
	i.Promote()
	c.MustCommit(c.t, &raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
		Master: "m", Generation: c.Master(c.t, "m").Generation, Address: i.Addr().Proto(), Reason: "a test",
	}}})
}

// acl runs an operator's ACL command.
func (c *cluster) acl(i *fakeredis.Instance, command string) {
	i.EditACL(func(a *fakeredis.ACL) {
		if err := a.Change(strings.Fields(command)...); err != nil {
			c.t.Errorf("ACL %s: %v", command, err)
		}
	})
}

// checkLogin checks whether each of the instances accepts a password.
func (c *cluster) checkLogin(user, password string, want bool, instances ...*fakeredis.Instance) {
	c.t.Helper()
	for _, i := range instances {
		if acl := i.ACL(); acl.Accepts(user, password) != want {
			c.t.Errorf("%s accepts user %s with password %s: %t, want %t", i.Addr(), user, password, !want, want)
		}
	}
}

// checkProblems compares the problems of the group "m", without their details.
func (c *cluster) checkProblems(l *leader, want ...users.Problem) {
	c.t.Helper()
	got := slices.Clone(l.Problems()["m"])
	for i := range got {
		got[i].Detail = ""
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("problems %+v, want %+v", l.Problems()["m"], want)
	}
}

// commandsTo returns the commands that the replicators have sent to an instance, from an index of the log on.
func (c *cluster) commandsTo(i *fakeredis.Instance, first int) (commands []string) {
	for _, command := range c.net.LogFrom(first) {
		if command.Host != probeHost && command.Instance == i.Addr() {
			commands = append(commands, strings.Join(command.Args, " "))
		}
	}
	return commands
}

// sync calls [replicator.Replicator.Sync] as a switchover to the instance does.
func (c *cluster) sync(l *leader, candidate *fakeredis.Instance) error {
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	return l.Sync(ctx, "m", candidate.Addr())
}
