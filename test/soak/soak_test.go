package soak

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/programs"
)

// workload is a sort of thing that comes and goes.
type workload struct {
	name string
	// round has some of them come and go, and says how many.
	round func(ctx context.Context, l *fixture) (int, error)
	// minCount is how many have to, so that what each leaves is told from what is always there.
	minCount int
	// maxLogBytes is how many bytes a node may log about one of them.
	maxLogBytes int
}

var workloads = []workload{
	{"options", churnOptions, 300, 1000}, // the first, for its events are the longest, and as many are kept as there were in the beginning
	{"masters", churnMasters, 300, 500},
	{"fenced replicas", churnFencedReplicas, 300, 500},
	{"replicas", churnReplicas, 300, 500},
	{"clients", churnClients, 1000, 5},
	{"nodes", churnNodes, 10, 2000},
	{"leaders", churnLeaders, 20, 500},
	{"reloads", churnReloads, 120, 200},
	{"users", churnUsers, 100, 300},
	{"proxies", churnProxies, 50, 100},
	{"hooks", churnHooks, 100, 400},
}

// TestSoak takes SOAK, such as 2m or 8h, in equal parts for the kinds.
func TestSoak(t *testing.T) {
	text := os.Getenv("SOAK")
	if text == "" {
		t.Skip("it takes minutes or hours: make soak runs it")
	}
	whole, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("SOAK: %v", err)
	}
	logging.Disable()
	binary, err := programs.Sentineld("grpcnotrace", "profile")
	must(t, err)
	var results []*result
	var l *fixture
	defer func() { l.close(t) }()
	for _, k := range workloads {
		if !t.Run(k.name, func(t *testing.T) {
			defer func() {
				if t.Failed() && l.lab != nil {
					l.lab.KeepLogs(t)
				}
			}()
			end := time.Now().Add(whole / time.Duration(len(workloads)))
			if l == nil {
				l = &fixture{}
				l.start(t, binary)
			}
			r := &result{kind: k.name}
			results = append(results, r)
			l.soak(t, k, end, r)
		}) { // what it left must not be taken for the next one's
			l.close(t)
			l = nil
		}
	}
	t.Logf("left at the node that holds most, for each that came and went:\n%s", table(results))
}

// soak has things of one kind come and go until there is just time to see what is left of them.
func (l *fixture) soak(t *testing.T, k workload, end time.Time, r *result) {
	t.Helper()
	ctx := t.Context()
	logged := l.maxLogSize(t)
	for r.n < k.minCount || time.Now().Add(l.checkDuration).Before(end) {
		n, err := k.round(ctx, l)
		if err != nil {
			t.Fatalf("after %d %s: %v", r.n, k.name, err)
		}
		r.n += n
	}
	if r.logged = l.maxLogSize(t) - logged; r.logged > r.n*k.maxLogBytes {
		t.Errorf("%d %s: a node logged %d bytes for each; want %d at most", r.n, k.name, r.logged/r.n, k.maxLogBytes)
	}
	r.before = l.usage
	l.check(t, fmt.Sprintf("after %d %s", r.n, k.name))
	r.after = l.usage
}
