package sim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// simNode is a node with its host and data directory. A node that has lost its data or was rolled
// back is represented by a new simNode.
type simNode struct {
	w      *harness
	number int
	host   string
	dir    string
	zone   string
	// expect is the node's bootstrap-expect setting.
	expect int
	disk   disk
	// damaged is set once the node's log, snapshot, term or vote has been damaged. repaired is set
	// once the node has reported a repair.
	damaged, repaired bool
	// mayHideDamage is set while the node may be running without having read its damaged data.
	mayHideDamage bool
	// image is the copy that the node was restored from, or nil. outdated is set if that copy has the
	// Raft ID of a former member.
	image    *image
	outdated bool
	// ahead is set while the node's state may include lost entries. wasAhead stays set.
	ahead, wasAhead bool
	// logSuffix follows the node's name in the log.
	logSuffix string
	// misapplies makes the node apply parallel-syncs with this value, whatever the log says. 0 means
	// that the node is correct.
	misapplies atomic.Int64
	// daemon and process belong to the latest start. A repair replaces the daemon.
	daemon  atomic.Pointer[daemon.Daemon]
	process *process
	up      bool
	stop    context.CancelFunc
	done    chan error
}

// nodeHost returns the address of host i, counting from 1.
func nodeHost(i int) string { return fmt.Sprintf("10.1.0.%d", i) }

// newHost returns an address that no node has used.
func (w *harness) newHost() string {
	w.hosts++
	return nodeHost(w.hosts)
}

// newNode creates a node with an empty directory, but does not start it.
func (w *harness) newNode(number int, host string) *simNode {
	w.t.Helper()
	dir, err := os.MkdirTemp(w.dir, fmt.Sprint("n", number, "-"))
	if err != nil {
		w.t.Fatal(err)
	}
	n := &simNode{w: w, number: number, host: host, dir: dir, expect: w.size/2 + 1}
	w.created = append(w.created, n)
	return n
}

func (n *simNode) String() string { return fmt.Sprint("n", n.number) }

func (n *simNode) config() *config.Config {
	n.w.t.Helper()
	var peers []string
	for _, o := range n.w.nodes[:n.w.size] {
		peers = append(peers, o.host+":26479")
	}
	lines := []string{
		"bind " + n.host, "dir " + n.dir, "node-id " + n.String(), "cluster-name sim", "announce-ip " + n.host,
		"cluster-peers " + strings.Join(peers, " "), fmt.Sprint("bootstrap-expect ", n.expect), "protected-mode no",
		"loglevel debug", "cluster-secret-file " + filepath.Join(n.w.dir, "secret"),
		"user admin on >door &* +@all",
	}
	if n.w.useProxies {
		lines = append(lines, fmt.Sprint("proxy m ", proxyPort))
	}
	if n.w.raftTiming != "" {
		lines = append(lines, "raft-timing "+n.w.raftTiming)
	}
	if n.zone != "" {
		lines = append(lines, "zone "+n.zone)
	}
	parsed, _, err := config.Parse(config.Input{
		Args: []string{"sim.conf"}, HostName: "sim", WorkDir: n.dir,
		Read: func(string) (string, error) {
			return strings.Join(lines, "\n"), nil
		},
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	return parsed
}

func (n *simNode) start() {
	n.w.t.Helper()
	p := newProcess(n.host, &n.w.links)
	n.w.net.Revive(n.host)
	// A node that had adopted the leader's state returns to the state of its own log.
	if lost := n.w.losses.lost; lost != nil && n.disk.log.has(lost) {
		n.ahead = true
	}
	o := daemon.Options{
		Config: n.config(), Stderr: prefixed{n.w.log, n.String() + n.logSuffix + " "},
		Dialer: redisconn.Dialer{DialContext: p.dialer(n.w.redis.From(n.host))},
		Listen: p.listen(n.w.net), DialContext: p.dialer(n.w.net.From(n.host)), WrapStores: n.wrapStores(p),
		AlterCommand: n.alterCommand, Stalled: p.timePaused,
	}
	d, err := daemon.New(o)
	if err != nil {
		n.w.t.Fatalf("%v: %v", n, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	n.daemon.Store(d)
	n.process, n.stop, n.done, n.up = p, stop, done, true
	go func() { done <- n.run(ctx, p, o) }()
	if n.w.useProxies {
		go n.w.runProxyClient(ctx, n)
	}
}

// run runs the node's daemon. Like the program, it starts a new one when the node repairs itself.
func (n *simNode) run(ctx context.Context, p *process, o daemon.Options) error {
	for {
		err := n.daemon.Load().Run(ctx)
		if _, restart := errors.AsType[*daemon.RestartError](err); !restart {
			return err
		}
		if p.isKilled() {
			return nil
		}
		d, err := daemon.New(o)
		if err != nil {
			return err
		}
		n.daemon.Store(d)
	}
}

func (n *simNode) State() *raftfsm.State { return n.daemon.Load().State() }

func (n *simNode) Status() api.NodeStatus { return n.daemon.Load().Status() }

func (n *simNode) API() grpc.ClientConnInterface { return n.daemon.Load().API() }

// running reports whether the node has been started, and neither halted nor killed since.
func (n *simNode) running() bool { return n.up && !n.process.isKilled() }

// impaired reports whether the node is killed, is paused or has a disk fault. Such a node cannot
// shut down cleanly in time.
func (n *simNode) impaired() bool {
	return n.process.isKilled() || n.process.isPaused() || n.disk.fault.Load() != nil
}

// halt stops a node as SIGTERM does, and checks that it exits cleanly within 3 s and closes its
// ports.
func (n *simNode) halt() {
	n.w.t.Helper()
	began := time.Now()
	n.stop()
	err := <-n.done
	n.up = false
	if err != nil {
		n.w.t.Errorf("%v: Run: %v", n, err)
	}
	if took := time.Since(began); took > 3*time.Second {
		n.w.t.Errorf("%v: Run took %s to return; want at most %v", n, took, 3*time.Second)
	}
	if open := n.w.net.Listening(n.host); len(open) > 0 {
		n.w.t.Errorf("%v: ports %v are open after Run has returned; want none", n, open)
	}
}

// kill resets a node's connections without notifying the node. The daemon keeps running until halt,
// but can no longer reach other hosts or write to its stores.
func (n *simNode) kill() {
	n.w.net.Crash(n.host)
	n.process.kill()
}

// crash stops a node in a way that other hosts cannot distinguish from SIGKILL.
func (n *simNode) crash() {
	n.w.t.Helper()
	n.kill()
	n.halt()
}

func (n *simNode) restart() {
	n.w.t.Helper()
	if n.up {
		n.crash()
	}
	n.start()
}

// glob returns the paths in the node's directory that match a pattern, given as path elements.
func (n *simNode) glob(pattern ...string) []string {
	n.w.t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.dir, filepath.Join(pattern...)))
	if err != nil {
		n.w.t.Fatal(err)
	}
	return paths
}

// dirSize returns the total size in bytes of the files in the node's directory.
func (n *simNode) dirSize() (total int64) {
	_ = filepath.WalkDir(n.dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	return total
}
