package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Server is a Redis process with a connection to it.
type Server struct {
	*launcher.Redis
	// At is the address that the cluster knows the server by: its own, unless a test puts a proxy
	// in front of it.
	At     string
	Client *redis.Client
}

// Role returns "master", or "slave HOST:PORT STATE".
func (s *Server) Role(ctx context.Context) (string, error) {
	r, err := s.Client.Do(ctx, "ROLE").Slice()
	if err != nil {
		return "", err
	}
	if len(r) < 4 || r[0] != "slave" {
		return fmt.Sprint(r[0]), nil
	}
	return fmt.Sprintf("slave %v:%v %v", r[1], r[2], r[3]), nil
}

// CaughtUp checks that the server has reached the replication offset of its paused master.
func (s *Server) CaughtUp(ctx context.Context, master *Server) error {
	want, err := master.Info(ctx, "replication", "master_repl_offset")
	if err != nil {
		return err
	}
	got, err := s.Info(ctx, "replication", "slave_repl_offset")
	if err == nil && got != want {
		err = fmt.Errorf("%s is at offset %s, want %s", s.Name(), got, want)
	}
	return err
}

// Info returns one field of INFO.
func (s *Server) Info(ctx context.Context, section, field string) (string, error) {
	sections, err := s.Client.InfoMap(ctx, section).Result()
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.Name(), err)
	}
	for _, fields := range sections {
		if value, ok := fields[field]; ok {
			return value, nil
		}
	}
	return "", fmt.Errorf("%s has no %s in INFO %s", s.Name(), field, section)
}

// ReplicaOf sends REPLICAOF, as an operator would. A nil master promotes the server.
func (s *Server) ReplicaOf(ctx context.Context, master *Server) error {
	if master == nil {
		return s.Client.Do(ctx, "REPLICAOF", "NO", "ONE").Err()
	}
	host, port, err := net.SplitHostPort(master.At)
	if err != nil {
		return err
	}
	return s.Client.Do(ctx, "REPLICAOF", host, port).Err()
}

// Group is a Redis master with its replicas. The first server is the initial master. Checks ignore
// servers that do not run.
type Group struct {
	Name string
	// Password is used by the clients of the servers that are added next.
	Password string
	Servers  []*Server

	lab *Lab
}

// NewGroup returns a group without servers.
func (l *Lab) NewGroup(name string) *Group { return &Group{Name: name, lab: l} }

// StartGroup starts a master and its replicas with the same configuration lines, and waits until
// they replicate.
func (l *Lab) StartGroup(ctx context.Context, name string, replicas int, config ...string) (*Group, error) {
	g := l.NewGroup(name)
	for i := range 1 + replicas {
		o := launcher.RedisOptions{Config: config}
		if i > 0 {
			o.ReplicaOf = g.Servers[0].At
		}
		s, err := g.Add(o)
		if err != nil {
			return nil, err
		}
		if err := s.Start(ctx); err != nil {
			return nil, err
		}
	}
	return g, Poll.Until(ctx, func(ctx context.Context) error { return g.Replicating(ctx, g.Servers[0]) })
}

// Add creates a server that does not run yet.
func (g *Group) Add(o launcher.RedisOptions) (*Server, error) {
	r, err := g.lab.Redis(o)
	if err != nil {
		return nil, err
	}
	if err := enterHostNamespace(r.Process, o.Host); err != nil {
		return nil, err
	}
	s := &Server{Redis: r, At: r.Addr(), Client: g.lab.Login(r.Addr(), "", g.Password)}
	g.Servers = append(g.Servers, s)
	return s, nil
}

// Start starts the servers that do not run.
func (g *Group) Start(ctx context.Context) error {
	for _, s := range g.Servers {
		if s.Running() {
			continue
		}
		if err := s.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Running returns the servers that have a process, including frozen ones.
func (g *Group) Running() []*Server {
	return slices.DeleteFunc(slices.Clone(g.Servers), func(s *Server) bool { return !s.Running() })
}

// Addrs returns the address that the cluster knows each server by.
func (g *Group) Addrs() []string {
	var addrs []string
	for _, s := range g.Servers {
		addrs = append(addrs, s.At)
	}
	return addrs
}

// Server returns the server that the cluster knows by an address, or nil.
func (g *Group) Server(at string) *Server {
	for _, s := range g.Servers {
		if s.At == at {
			return s
		}
	}
	return nil
}

// Promoted returns a running server other than former that reports the master role. Former may be
// nil.
func (g *Group) Promoted(ctx context.Context, former *Server) (*Server, error) {
	for _, s := range g.Running() {
		if s == former {
			continue
		}
		if role, err := s.Role(ctx); err == nil && role == "master" {
			return s, nil
		}
	}
	return nil, errors.New("no server is promoted")
}

// KillAfterReplication kills the master at a moment when the running replicas have all its writes.
// Redis acknowledges a write before it replicates it, so a kill at any other moment can lose a
// write, whatever the cluster does. It needs Redis 6.2 or later.
func (g *Group) KillAfterReplication(ctx context.Context, master *Server) error {
	if err := master.Client.Do(ctx, "CLIENT", "PAUSE", Poll.Limit.Milliseconds(), "WRITE").Err(); err != nil {
		return err
	}
	for _, s := range g.Running() {
		if s == master {
			continue
		}
		if err := Poll.Until(ctx, func(ctx context.Context) error { return s.CaughtUp(ctx, master) }); err != nil {
			return err
		}
	}
	return master.Kill()
}

// Replicating checks that the given server reports the master role, and that all other running
// servers are connected to it.
func (g *Group) Replicating(ctx context.Context, master *Server) error {
	for _, s := range g.Running() {
		role, err := s.Role(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name(), err)
		}
		want := "slave " + master.At + " connected"
		if s == master {
			want = "master"
		}
		if role != want {
			return fmt.Errorf("%s reports %q, want %q", s.Name(), role, want)
		}
	}
	return nil
}

// Intact checks that all servers run and that they are one master with its connected replicas. It
// returns the master.
func (g *Group) Intact(ctx context.Context) (*Server, error) {
	master, err := g.Promoted(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := g.Replicating(ctx, master); err != nil {
		return nil, err
	}
	for _, s := range g.Servers {
		if !s.Running() {
			return nil, fmt.Errorf("%s does not run", s.Name())
		}
	}
	return master, nil
}

// Stable checks a node's record of the group: it has the given master, no open failover, hold or
// pause, and is [Group.InSync].
func (g *Group) Stable(m *sentinelv1.Master, master *Server) error {
	switch {
	case client.HostPort(m.GetAddress()) != master.At:
		return fmt.Errorf("the master is %s, want %s", client.HostPort(m.GetAddress()), master.At)
	case m.GetFailover() != nil:
		return fmt.Errorf("failover %d is open: %v", m.GetFailover().GetEpoch(), m.GetFailover().GetSteps())
	case m.GetHold() != nil || m.GetPause() != nil:
		return fmt.Errorf("held %v, paused %v", m.GetHold(), m.GetPause())
	}
	return g.InSync(m, master)
}

// Complete checks that a node's record of the group has as many instances as the group has servers.
func (g *Group) Complete(m *sentinelv1.Master) error {
	if got := len(m.GetInstances()); got != len(g.Servers) {
		return fmt.Errorf("%d instances are known, want %d", got, len(g.Servers))
	}
	return nil
}

// InSync checks a node's record of the group: no running server has a down vote, and every running
// replica is known to be in sync with the master. Until that is committed, the replica could not
// take over.
func (g *Group) InSync(m *sentinelv1.Master, master *Server) error {
	history := master.In(m).GetReplId()
	for _, s := range g.Running() {
		switch in := s.In(m); {
		case in == nil:
			return fmt.Errorf("%s is unknown", s.Name())
		case len(in.GetVotes()) > 0:
			return fmt.Errorf("%s is considered down: %v", s.Name(), in.GetVotes())
		case s != master && (history == "" || in.GetSyncedReplId() != history):
			return fmt.Errorf("%s is not known to be in sync with %s: %q, want %q", s.Name(), master.Name(),
				in.GetSyncedReplId(), history)
		}
	}
	return nil
}

// In returns the server's entry in a node's record of its group, or nil.
func (s *Server) In(m *sentinelv1.Master) *sentinelv1.Instance {
	for _, in := range m.GetInstances() {
		if client.HostPort(in.GetAddress()) == s.At {
			return in
		}
	}
	return nil
}

// FullSyncs returns the number of full resyncs that the servers have served since each was started.
func (g *Group) FullSyncs(ctx context.Context) (int, error) {
	total := 0
	for _, s := range g.Servers {
		text, err := s.Info(ctx, "stats", "sync_full")
		if err != nil {
			return 0, err
		}
		n, err := strconv.Atoi(text)
		if err != nil {
			return 0, fmt.Errorf("%s: sync_full: %w", s.Name(), err)
		}
		total += n
	}
	return total, nil
}
