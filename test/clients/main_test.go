package clients

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/harness"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// theirs has everything run against redis-sentinel, from which the expectations of these tests come.
var theirs = flag.Bool("redis-sentinel", false, "run against three redis-sentinel instead of sentineld")

// programs is where everything is that the tests run.
var programs struct {
	node     string // sentineld
	provided string // what make clients provides
	// lacking: there is no Redis server, or make clients has not run, or not since the clients changed.
	lacking bool
}

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	flag.Parse()
	dir, err := os.MkdirTemp("", "sentineld-clients-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := prepare(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	redis.SetLogger(quiet{})
	return m.Run()
}

func prepare(dir string) error {
	if _, err := harness.FindRedis(dir); err != nil {
		programs.lacking = true
		return nil
	}
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		return err
	}
	programs.node, programs.provided = filepath.Join(dir, "sentineld"), filepath.Join(root, "bin", "clients")
	want, err := os.ReadFile(filepath.Join("node", "package-lock.json"))
	if err != nil {
		return err
	}
	// The last thing that make clients writes.
	if have, err := os.ReadFile(filepath.Join(programs.provided, "complete.json")); err != nil || !bytes.Equal(have, want) {
		programs.lacking = true
		return nil
	}
	if _, err := os.Stat(filepath.Join(programs.provided, "php")); err != nil {
		programs.lacking = true
		return nil
	}
	if out, err := exec.Command("go", "build", "-o", programs.node, "../../cmd/sentineld").CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// quiet keeps go-redis from telling of each dial that fails while a master is dead.
type quiet struct{}

// Printf is dropped.
func (quiet) Printf(context.Context, string, ...any) {}

// newStage is for tests that need real clients and a Redis server.
func newStage(t *testing.T) *harness.Harness {
	t.Helper()
	if programs.lacking {
		t.Skip("real clients or a Redis server are not here; make test brings them")
	}
	s, err := harness.New("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			var b strings.Builder
			_ = s.WriteLogs(&b, 4<<10)
			t.Log(b.String())
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// newGroup stages a group at rest with what watches it.
func newGroup(t *testing.T) (*harness.Harness, *lab.Site) {
	t.Helper()
	s := newStage(t)
	var w lab.Watcher
	var err error
	if *theirs {
		w, err = lab.NewRedisSentinel(s)
	} else {
		w, err = lab.NewSentineld(s, programs.node)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, watched(t, s, w)
}

// watched is a group at rest with a watcher.
func watched(t *testing.T, s *harness.Harness, w lab.Watcher) *lab.Site {
	t.Helper()
	l, err := lab.NewSite(t.Context(), s, w)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := l.Settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	return l
}

// start starts one of the programs that are provided.
func start(t *testing.T, s *harness.Harness, name string, args ...string) *harness.Process {
	t.Helper()
	p, err := s.Program(harness.ProgramOptions{Name: name, Path: filepath.Join(programs.provided, name), Args: args})
	if err == nil {
		err = p.Launch()
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// eventually asks until the answer is no error.
func eventually(t *testing.T, what string, ask func() error) {
	t.Helper()
	err := lab.Until(t.Context(), func(context.Context) error { return ask() })
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// alive reports whether a process that should run has ended.
func alive(p *harness.Process) error {
	if p.Running() {
		return nil
	}
	return errors.New(p.Name() + " has ended; it wrote:\n" + p.Log(4<<10))
}
