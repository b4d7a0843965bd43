package sim

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/daemon"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
)

// simNode is one node with its host and its data directory. A node that has lost its data is another simNode.
type simNode struct {
	w      *harness
	number int
	host   string
	dir    string
	// expect is its bootstrap-expect.
	expect int
	disk   disk
	// Daemon and process are those of the last start.
	*daemon.Daemon
	process *process
	up      bool
	stop    context.CancelFunc
	done    chan error
}

// nodeHost returns the address of the host number i, from 1.
func nodeHost(i int) string { return fmt.Sprintf("10.1.0.%d", i) }

// newHost returns an address that no node has had.
func (w *harness) newHost() string {
	w.hosts++
	return nodeHost(w.hosts)
}

// newNode makes a node with an empty directory, and does not start it.
func (w *harness) newNode(number int, host string) *simNode {
	w.t.Helper()
	dir, err := os.MkdirTemp(w.dir, fmt.Sprint("n", number, "-"))
	if err != nil {
		w.t.Fatal(err)
	}
	return &simNode{w: w, number: number, host: host, dir: dir, expect: w.size/2 + 1}
}

func (n *simNode) String() string { return fmt.Sprint("n", n.number) }

func (n *simNode) config() *conf.Config {
	n.w.t.Helper()
	var peers []string
	for _, o := range n.w.nodes[:n.w.size] {
		peers = append(peers, o.host+":26479")
	}
	lines := []string{
		"bind " + n.host, "dir " + n.dir, "node-id " + n.String(), "cluster-name sim", "announce-ip " + n.host,
		"cluster-peers " + strings.Join(peers, " "), fmt.Sprint("bootstrap-expect ", n.expect), "protected-mode no",
		"loglevel debug", "cluster-secret-file " + filepath.Join(n.w.dir, "secret"),
	}
	if n.w.useProxies {
		lines = append(lines, fmt.Sprint("proxy m ", proxyPort))
	}
	config, _, err := conf.Parse(conf.Input{
		Args: []string{"sim.conf"}, HostName: "sim", WorkDir: n.dir,
		Open: func(name string) ([]conf.File, error) {
			return []conf.File{{Path: name, Text: strings.Join(lines, "\n")}}, nil
		},
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	return config
}

func (n *simNode) start() {
	n.w.t.Helper()
	p := newProcess(n.host, &n.w.links)
	n.w.net.Revive(n.host)
	d, err := daemon.New(daemon.Options{
		Config: n.config(), Stderr: prefixed{n.w.log, n.String() + " "}, Dialer: redisconn.Dialer{DialContext: p.dialer(n.w.redis.From(n.host))},
		Listen: p.listen(n.w.net), DialContext: p.dialer(n.w.net.From(n.host)), WrapStores: n.disk.wrapStores(p),
	})
	if err != nil {
		n.w.t.Fatalf("%v: %v", n, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	n.Daemon, n.process, n.stop, n.done, n.up = d, p, stop, make(chan error, 1), true
	go func() { n.done <- d.Run(ctx) }()
	if n.w.useProxies {
		go n.w.runProxyClient(ctx, n.host, d)
	}
}

// impaired reports whether the node is paused or its disk is faulty. It cannot stop in time then.
func (n *simNode) impaired() bool {
	return n.process.isPaused() || n.disk.fault.Load() != nil
}

// halt stops a node as SIGTERM does.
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
		n.w.t.Errorf("%v: Run took %s to end; want at most %v", n, took, 3*time.Second)
	}
	if open := n.w.net.Listening(n.host); len(open) > 0 {
		n.w.t.Errorf("%v: ports %v are open after Run has ended; want none", n, open)
	}
}

// kill resets a node's connections before it learns anything. What its process still does reaches neither another host nor its log.
func (n *simNode) kill() {
	n.w.net.Crash(n.host)
	n.process.kill()
}

// crash ends a node as SIGKILL does, as far as anybody else can tell.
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

// dirSize is what a node's dir holds, bytes.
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
