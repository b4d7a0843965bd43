package lab

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// Limit is how long [Poll] waits. It is not a promise of the product: anything slower is considered
// stuck.
const Limit = 60 * time.Second

// Poll waits for a condition of real processes.
var Poll = wait.Poller{
	Limit: Limit, Interval: 20 * time.Millisecond, MaxInterval: 250 * time.Millisecond, CheckLimit: 3 * time.Second,
}

// Lab owns processes, their ports and files, and the connections to them.
type Lab struct {
	*launcher.Launcher

	mu    sync.Mutex
	owned []io.Closer
}

// New creates an empty lab with a directory under parent, or under the temporary directory if
// parent is empty. The caller closes it.
func New(parent string) (*Lab, error) {
	h, err := launcher.New(parent)
	if err != nil {
		return nil, err
	}
	return &Lab{Launcher: h}, nil
}

// ForTest creates an empty lab that is closed when the test ends. If the test fails, the logs of
// all processes are kept.
func ForTest(t testing.TB) *Lab {
	t.Helper()
	l, err := New("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			l.KeepLogs(t)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// KeepLogs copies every file named *.log or log into a new directory under $TEST_LOGS, which the
// test runner sets.
func (l *Lab) KeepLogs(t testing.TB) {
	t.Helper()
	//nolint:usetesting // the logs must outlive the test
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv("TEST_LOGS"), os.TempDir()), strings.ReplaceAll(t.Name(), "/", "-")+"-")
	if err != nil {
		t.Errorf("keep the logs: %v", err)
		return
	}
	ofProcesses, _ := filepath.Glob(filepath.Join(l.Dir(), "*", "log")) // the patterns are valid
	others, _ := filepath.Glob(filepath.Join(l.Dir(), "*.log"))
	for _, path := range append(ofProcesses, others...) {
		name := strings.Replace(strings.TrimPrefix(path, l.Dir()+"/"), "/", ".", 1)
		text, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), text, 0o600)
		}
		if err != nil {
			t.Errorf("keep the logs: %v", err)
		}
	}
	t.Logf("process logs: %s", dir)
}

// Own makes the lab close c when it is closed.
func (l *Lab) Own(c io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owned = append(l.owned, c)
}

// Close closes all connections, kills all processes and removes the directory. It may be called
// more than once.
func (l *Lab) Close() error {
	l.mu.Lock()
	owned := l.owned
	l.owned = nil
	l.mu.Unlock()
	for _, c := range owned {
		_ = c.Close() // a test may have closed it already
	}
	return l.Launcher.Close()
}

// Plain returns the options of a client that adds nothing of its own: no handshake and no retries.
func Plain(addr string) *redis.Options {
	return &redis.Options{
		Addr: addr, Protocol: 2, DisableIdentity: true, MaxRetries: -1, ContextTimeoutEnabled: true,
		DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second, DialerRetries: 1,
		PoolSize:                 neverFull,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// neverFull is a pool size for go-redis. After that many failed dials in a row, go-redis dials only
// once a second, which would make a server that is back look dead.
const neverFull = 1000

// Connect returns a Redis client that the lab closes.
func (l *Lab) Connect(o *redis.Options) *redis.Client {
	c := redis.NewClient(o)
	l.Own(c)
	return c
}

// Login returns a [Plain] client of a Redis server, a proxy or the Sentinel port of a node. The
// credentials may be empty.
func (l *Lab) Login(addr, user, password string) *redis.Client {
	o := Plain(addr)
	o.Username, o.Password = user, password
	return l.Connect(o)
}

// enterHostNamespace makes a process start in the network namespace of its host, if the host
// belongs to package network.
func enterHostNamespace(p *launcher.Process, host string) error {
	if !strings.HasPrefix(host, network.Subnet) {
		return nil
	}
	return p.Via(network.On(host)...)
}

// Each calls do for all items concurrently, and returns their errors.
func Each[T any](items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = do(item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
