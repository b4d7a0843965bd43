package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/harness"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// group is a master with two replicas, and its writers.
type group struct {
	*lab.Group
	groupConfig
	proxyPort int
	servers   []*server
	writers   []*application
	// master is who it was when the group was last at rest.
	master *server

	// carried are the writes of earlier steps that are checked again.
	carried []write
	tracker masterTracker
	// restart is the step's restart of a master that no guard promises to cover; nil for none. wiped: it has lost its disk.
	restart *server
	wiped   bool
}

// server is one Redis. Its port is unique in the run, so that a writer can tell who has answered.
type server struct {
	member
	port   int
	client *redis.Client
}

func (w *world) newGroup(ctx context.Context, place int, p groupConfig) (*group, error) {
	g := &group{Group: w.lab.NewGroup(fmt.Sprint("g", place+1)), groupConfig: p, proxyPort: 6401 + place}
	for i := range 3 {
		s := &server{port: 7011 + 10*place + i}
		var err error
		if s.host, err = w.newHost(); err != nil {
			return nil, err
		}
		name := fmt.Sprint(g.Name, "-", s.port)
		data := filepath.Join(w.lab.Dir(), name, "data")
		o := harness.RedisOptions{Name: name, Binary: p.program.path, Host: s.host, Port: s.port, Config: []string{fmt.Sprintf("dir %q", data), "save 86400 1"}}
		if p.appendOnly {
			o.Config = append(o.Config[:1], "appendonly yes", "auto-aof-rewrite-min-size 4mb")
		}
		if i > 0 {
			o.ReplicaOf = g.servers[0].addr
		}
		r, err := g.Add(o)
		if err != nil {
			return nil, err
		}
		if err := s.attach(ctx, r.Process, r.Addr(), data); err != nil {
			return nil, err
		}
		s.client = r.Client
		g.servers = append(g.servers, s)
	}
	g.master = g.servers[0]
	return g, nil
}

// replicas returns the servers that were replicas when the group was last at rest.
func (g *group) replicas() []*server {
	var out []*server
	for _, s := range g.servers {
		if s != g.master {
			out = append(out, s)
		}
	}
	return out
}

// addrOf returns the address of the server with that port.
func (g *group) addrOf(port string) string {
	for _, s := range g.servers {
		if strconv.Itoa(s.port) == port {
			return s.addr
		}
	}
	return "a stranger at port " + port
}

func (s *server) replication(ctx context.Context) (map[string]string, error) {
	info, err := s.client.InfoMap(ctx, "replication").Result()
	return info["Replication"], err
}

// intactMaster returns the master if all three servers run, and two of them replicate from the third.
func (g *group) intactMaster(ctx context.Context) (*server, error) {
	master, err := g.Intact(ctx)
	if err != nil {
		return nil, err
	}
	return g.servers[slices.Index(g.Servers, master)], nil
}

// checkFence returns an error unless a master with a fence needs both replicas, and every other server needs none.
func (g *group) checkFence(ctx context.Context, master *server) error {
	for _, s := range g.servers {
		want := "0"
		if s == master && g.guards.has(fence) {
			want = "2"
		}
		c, err := s.client.ConfigGet(ctx, "min-replicas-to-write").Result()
		if err != nil {
			return err
		}
		if got := c["min-replicas-to-write"]; got != want {
			return fmt.Errorf("%s has min-replicas-to-write %s, want %s", s.addr, got, want)
		}
	}
	return nil
}

// recoverFromFullDisk does what a full disk leaves to do. It starts a server that has ended, as a replica does that cannot write, and has one save again whose last dump
// has failed, as its next save point would.
func (s *server) recoverFromFullDisk(ctx context.Context) error {
	if !s.Running() {
		if strings.Contains(s.Log(400), "Bad file format reading the append only file") { // see fillMasters
			return errors.Join(s.disk.wipe(), s.Start(ctx))
		}
		return s.Start(ctx)
	}
	if redis.HasErrorPrefix(s.client.Ping(ctx).Err(), "MISCONF") {
		s.client.BgSave(ctx) // refused while it saves
	}
	return nil
}

// rewriteAOF has a server write its append-only file anew, and waits for that.
func (s *server) rewriteAOF(ctx context.Context) error {
	if err := until(ctx, "BGREWRITEAOF is taken", func() error { return s.client.BgRewriteAOF(ctx).Err() }); err != nil {
		return err
	}
	return until(ctx, "the append-only file is written", func() error {
		info, err := s.client.InfoMap(ctx, "persistence").Result()
		if p := info["Persistence"]; err == nil && (p["aof_rewrite_in_progress"] != "0" || p["aof_rewrite_scheduled"] != "0") {
			return errors.New("it is being written")
		}
		return err
	})
}
