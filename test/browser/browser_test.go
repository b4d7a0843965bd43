package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/harness"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

var (
	modules  = flag.String("modules", "", "`DIR` with Playwright and axe, as make test-browser has it; without it nothing is tested")
	pictures = flag.String("pictures", "", "write a screenshot of each page to `DIR`")
)

// limit bounds one scenario.
const limit = 2 * time.Minute

// programs is what the tests run, and why they cannot.
var programs struct{ node, chromium, lacking string }

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	flag.Parse()
	dir, err := os.MkdirTemp("", "sentineld-browser-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := prepare(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

func prepare(dir string) error {
	for _, name := range []string{"chromium", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			programs.chromium = path
			break
		}
	}
	_, noRedis := harness.FindRedis(dir)
	_, noModules := os.Stat(filepath.Join(*modules, "playwright-core"))
	switch {
	case *modules == "":
		programs.lacking = "make test-browser runs this"
	case programs.chromium == "":
		programs.lacking = "no browser: Chromium is not in PATH"
	case noModules != nil:
		programs.lacking = "no Playwright: " + noModules.Error()
	case noRedis != nil:
		programs.lacking = noRedis.Error()
	}
	if programs.lacking != "" {
		return nil
	}
	programs.node = filepath.Join(dir, "sentineld")
	if out, err := exec.Command("go", "build", "-o", programs.node, "../../cmd/sentineld").CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// play runs a scenario of scenarios.mjs in the browser. What that asks of the test, by its name, is done by the commands.
func play(t *testing.T, scenario, url string, commands map[string]func(context.Context) (string, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		do, known := commands[strings.TrimPrefix(r.URL.Path, "/")]
		if !known {
			http.Error(w, "no command "+r.URL.Path, http.StatusNotFound)
			return
		}
		answer, err := do(ctx)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = fmt.Fprint(w, answer)
	}))
	defer control.Close()
	c := exec.CommandContext(ctx, "node", "scenarios.mjs", scenario, url, control.URL, *pictures)
	c.Env = append(os.Environ(), "CHROMIUM="+programs.chromium, "MODULES="+*modules)
	c.Cancel = func() error { return c.Process.Signal(os.Interrupt) } // which has Playwright end the browser
	c.WaitDelay = 5 * time.Second
	out, err := c.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("%s: %v", scenario, err)
	}
}

// newGroup is a master with two replicas, watched by three nodes.
func newGroup(t *testing.T, config ...string) (*harness.Harness, *lab.Site, *lab.Sentineld) {
	t.Helper()
	if programs.lacking != "" {
		t.Skip(programs.lacking)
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
	nodes, err := lab.NewSentineld(s, programs.node, config...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	g, err := lab.NewSite(ctx, s, nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, g, nodes
}

// watchAnother has the cluster watch one more master, which is returned, with a replica.
func watchAnother(t *testing.T, s *harness.Harness, nodes *lab.Sentineld, name string) *harness.Redis {
	t.Helper()
	master, err := s.Redis(harness.RedisOptions{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	replica, err := s.Redis(harness.RedisOptions{Name: name + "-replica", ReplicaOf: master.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []*harness.Redis{master, replica} {
		if err := r.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := nodes.Nodes[0].Admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: name, Address: &sentinelv1.Address{Host: "127.0.0.1", Port: uint32(master.Port())},
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(2)), DownAfterMs: new(int64(5000))},
	}); err != nil {
		t.Fatal(err)
	}
	return master
}

// TestReading: the page as everybody sees it who may read, through the crash of a master and of nodes.
func TestReading(t *testing.T) {
	t.Parallel()
	s, g, nodes := newGroup(t)
	orders := watchAnother(t, s, nodes, "orders")
	for _, name := range []string{"sessions", "cache"} {
		watchAnother(t, s, nodes, name)
	}
	dead := g.Master
	first := nodes.Cluster.Nodes[0]
	other := nodes.Cluster.Nodes[2]
	play(t, "reading", "http://"+first.HTTPAddr(), map[string]func(context.Context) (string, error){
		"crash":   func(context.Context) (string, error) { return dead.Addr(), dead.Kill() },
		"restart": func(ctx context.Context) (string, error) { return "", dead.Start(ctx) },
		// When the last switch was committed.
		"switched": func(ctx context.Context) (string, error) {
			all, err := nodes.Nodes[0].Admin.ListFailovers(ctx, &sentinelv1.ListFailoversRequest{Name: lab.MasterName})
			if err != nil || len(all.GetFailovers()) == 0 {
				return "", fmt.Errorf("no failover: %w", err)
			}
			return fmt.Sprint(all.GetFailovers()[0].GetSwitchedAt().AsTime().UnixMilli()), nil
		},
		"kill-other":  func(context.Context) (string, error) { return other.Name(), other.Kill() },
		"start-other": func(ctx context.Context) (string, error) { return "", other.Start(ctx) },
		"kill-others": func(context.Context) (string, error) {
			return "", errors.Join(nodes.Cluster.Nodes[1].Kill(), other.Kill())
		},
		"start-others": func(ctx context.Context) (string, error) {
			return "", errors.Join(nodes.Cluster.Nodes[1].Start(ctx), other.Start(ctx))
		},
		"kill-orders":  func(context.Context) (string, error) { return "", orders.Kill() },
		"start-orders": func(ctx context.Context) (string, error) { return "", orders.Start(ctx) },
		"kill-own":     func(context.Context) (string, error) { return "", first.Kill() },
		"start-own":    func(ctx context.Context) (string, error) { return "", first.Start(ctx) },
	})
}

// TestOrders: a cluster with users, a login, a user without rights, and orders by click.
func TestOrders(t *testing.T) {
	t.Parallel()
	_, _, nodes := newGroup(t)
	text, err := os.ReadFile("../../docs/dashboard.md")
	if err != nil {
		t.Fatal(err)
	}
	reader := regexp.MustCompile(`(?m)^user reader on >a-long-secret (.*)$`).FindSubmatch(text)
	if reader == nil {
		t.Fatal("docs/dashboard.md has no user reader with the password a-long-secret")
	}
	for _, user := range [][]string{
		append([]string{"reader", "on", ">looks"}, strings.Fields(string(reader[1]))...), {"ada", "on", ">orders", "&*", "+@all"}, {"default", "on", ">door", "&*", "+@all"},
	} {
		if _, err := nodes.Nodes[0].Admin.SetUser(t.Context(), &sentinelv1.SetUserRequest{Name: user[0], Rules: user[1:]}); err != nil {
			t.Fatal(err)
		}
	}
	play(t, "orders", "http://"+nodes.Cluster.Nodes[1].HTTPAddr(), nil)
}

// TestValues: how the page shows what a node tells it. There is no node, and time is the test's.
func TestValues(t *testing.T) {
	t.Parallel()
	if programs.lacking != "" {
		t.Skip(programs.lacking)
	}
	play(t, "values", "http://dashboard.invalid", nil)
}
