package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// group is a master with its replicas and writers.
type group struct {
	*lab.Group
	groupConfig
	proxyPort int
	servers   []*server
	writers   []*application
	// master is the server that was the master when the group was last stable.
	master *server

	// carried holds the writes of earlier steps that are to be verified again.
	carried []write
	reads   readLog
	objects objectLog
	// durability counts the group's writes, reads and losses in the whole run.
	durability durability
	tracker    masterTracker
	// restart is the master that this step restarted in a case that no guard covers, or nil. wiped
	// is true if that master lost its disk.
	restart *server
	wiped   bool
	// outagesJudged counts the checks of the nodes' verdict while all writers were failing.
	outagesJudged atomic.Int64
	// siteResults has one entry for each fault of a run with -sites.
	siteResults []siteResult
}

// server is one Redis instance. Its port is unique in the run, so that a writer can identify the
// server that responded.
type server struct {
	member
	port   int
	client *redis.Client
}

// newGroup creates the servers of a group without starting them. place is the index of the
// group, and determines its name and ports.
func (w *world) newGroup(ctx context.Context, place int, p groupConfig) (*group, error) {
	g := &group{Group: w.lab.NewGroup(fmt.Sprint("g", place+1)), groupConfig: p, proxyPort: 6401 + place}
	for i, site := range p.serverSites() {
		s := &server{site: site, port: 7011 + 10*place + i}
		var err error
		if s.host, err = w.newHost(site); err != nil {
			return nil, err
		}
		name := fmt.Sprint(g.Name, "-", s.port)
		data := filepath.Join(w.lab.Dir(), name, "data")
		o := launcher.RedisOptions{
			Name: name, Binary: p.program.path, Host: s.host, Port: s.port,
			Config: []string{fmt.Sprintf("dir %q", data), "save 86400 1"},
		}
		if p.appendOnly {
			o.Config = append(o.Config[:1], "appendonly yes", "auto-aof-rewrite-min-size 4mb")
		}
		if p.guards.synchronous() {
			o.Config = append(o.Config, "repl-backlog-size 16mb")
			s.beforeRestart = func() error { return configureUnusedMaster(filepath.Join(w.lab.Dir(), name)) }
		}
		if p.deniesPublish {
			o.Config = append(o.Config, "user default on nopass ~* &* +@all -spublish")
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

// configureUnusedMaster makes the server in dir start as a replica of an unused address, as the pods
// of the Helm chart do. The last replicaof line of a configuration file applies.
func configureUnusedMaster(dir string) error {
	path := filepath.Join(dir, "redis.conf")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, "\nreplicaof 127.0.0.1 1\n"...), 0o600)
}

// replicas returns the servers that were replicas when the group was last stable.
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
	return "an unknown server at port " + port
}

func (s *server) replication(ctx context.Context) (map[string]string, error) {
	info, err := s.client.InfoMap(ctx, "replication").Result()
	return info["Replication"], err
}

// intactMaster returns the master if all servers are running and the others replicate from it.
func (g *group) intactMaster(ctx context.Context) (*server, error) {
	master, err := g.Intact(ctx)
	if err != nil {
		return nil, err
	}
	return g.servers[slices.Index(g.Servers, master)], nil
}

// checkFence returns an error unless min-replicas-to-write is the number of replicas on a master
// with a fence, and 0 on every other server.
func (g *group) checkFence(ctx context.Context, master *server) error {
	for _, s := range g.servers {
		want := "0"
		if s == master && g.guards.has(fence) {
			want = strconv.Itoa(len(g.servers) - 1)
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

// recoverFromFullDisk repairs a server after its disk was full. It restarts a server that has
// exited, as a replica does when it cannot write. If the last RDB save failed, it triggers another,
// as the next save point would.
func (s *server) recoverFromFullDisk(ctx context.Context) error {
	if !s.Running() {
		// See fillMasters.
		if strings.Contains(s.Log(400), "Bad file format reading the append only file") {
			return errors.Join(s.disk.wipe(), s.Start(ctx))
		}
		return s.Start(ctx)
	}
	if s.client.InfoMap(ctx, "persistence").Item("Persistence", "rdb_last_bgsave_status") == "err" {
		s.client.BgSave(ctx) // This fails while a save is running.
	}
	return nil
}

// rewriteAOF runs BGREWRITEAOF and waits until the rewrite has finished.
func (s *server) rewriteAOF(ctx context.Context) error {
	if err := until(ctx, "BGREWRITEAOF is accepted", func() error {
		return s.client.BgRewriteAOF(ctx).Err()
	}); err != nil {
		return err
	}
	return until(ctx, "the append-only file is written", func() error {
		info, err := s.client.InfoMap(ctx, "persistence").Result()
		if p := info["Persistence"]; err == nil &&
			(p["aof_rewrite_in_progress"] != "0" || p["aof_rewrite_scheduled"] != "0") {
			return errors.New("the rewrite is in progress")
		}
		return err
	})
}
