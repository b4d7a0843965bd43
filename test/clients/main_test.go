package clients

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/programs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// useRedisSentinel runs the tests against redis-sentinel, which is the source of their
// expectations.
var useRedisSentinel = flag.Bool("redis-sentinel", false, "run against three redis-sentinel instead of sentineld")

func TestMain(m *testing.M) {
	logging.Disable() // go-redis would log every failed dial while a master is down
	os.Exit(m.Run())
}

// clientsDir is the directory that "make clients" fills. It is absolute, because clients run in
// directories of their own.
var clientsDir = func() string {
	dir, err := filepath.Abs(filepath.Join("..", "..", "bin", "clients"))
	if err != nil {
		panic(err)
	}
	return dir
}()

// needClients puts a test into the extended tier, and fails it if the clients are missing or
// outdated.
func needClients(t *testing.T) {
	t.Helper()
	tier.Extended(t)
	// complete.json and the compiled script are the last files that "make clients" writes.
	installed, err := os.ReadFile(filepath.Join(clientsDir, "complete.json"))
	_, noBullMQ := os.Stat(bullMQ.script)
	if err != nil || noBullMQ != nil || string(installed) != read(t, filepath.Join("node", "package-lock.json")) {
		t.Fatalf("The clients in %s are missing or outdated. Install them with: make clients", clientsDir)
	}
}

// sentineld returns the path of the program.
func sentineld(t *testing.T) string {
	t.Helper()
	path, err := programs.Sentineld()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// newLab returns an empty lab for a test that needs the real clients.
func newLab(t *testing.T) *lab.Lab {
	t.Helper()
	needClients(t)
	return lab.ForTest(t)
}

// newGroup starts a group and the cluster that monitors it, and waits until they are settled.
func newGroup(t *testing.T) (*lab.Lab, *lab.Site) {
	t.Helper()
	s := newLab(t)
	var w lab.Watcher
	var err error
	if *useRedisSentinel {
		w, err = s.NewRedisSentinel()
	} else {
		w, err = s.NewSentineld(sentineld(t))
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, startSite(t, s, w)
}

// startSite starts a group that w monitors, and waits until it is settled.
func startSite(t *testing.T, s *lab.Lab, w lab.Watcher) *lab.Site {
	t.Helper()
	l, err := s.StartSite(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	return l
}

// setOptions changes options of the site's master through a node, and returns the warnings.
func setOptions(t *testing.T, node *lab.Node, o *sentinelv1.MasterOptions) string {
	t.Helper()
	r, err := node.Admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{Name: lab.MasterName, Options: o})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(r.GetWarnings(), "\n")
}

// start launches a program from [clientsDir].
func start(t *testing.T, s *lab.Lab, name string, args ...string) *launcher.Process {
	t.Helper()
	return launch(t, s, launcher.ProgramOptions{Name: name, Path: filepath.Join(clientsDir, name), Args: args})
}

// launch starts any program, and does not wait for it.
func launch(t *testing.T, s *lab.Lab, o launcher.ProgramOptions) *launcher.Process {
	t.Helper()
	p, err := s.Program(o)
	if err == nil {
		err = p.Launch()
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// checkRunning returns an error with the end of the log if the process has exited.
func checkRunning(p *launcher.Process) error {
	if p.Running() {
		return nil
	}
	return errors.New(p.Name() + " has exited; its output was:\n" + p.Log(4<<10))
}
