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

// kind is a sort of thing that comes and goes.
type kind struct {
	name string
	// round has some of them come and go, and says how many.
	round func(ctx context.Context, l *life) (int, error)
	// least is how many have to, so that what each leaves is told from what is always there.
	least int
	// log is how many bytes a node may log about one of them.
	log int
}

var kinds = []kind{
	{"options", options, 300, 1000}, // the first, for its events are the longest, and as many are kept as there were in the beginning
	{"masters", masters, 300, 500},
	{"fenced replicas", fencedReplicas, 300, 500},
	{"replicas", replicas, 300, 500},
	{"clients", clients, 1000, 5},
	{"nodes", nodes, 10, 2000},
	{"leaders", leaders, 20, 500},
	{"reloads", reloads, 120, 200},
	{"users", users, 100, 300},
	{"proxies", proxies, 50, 100},
	{"hooks", hooks, 100, 400},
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
	var l *life
	defer func() { l.close(t) }()
	for _, k := range kinds {
		if !t.Run(k.name, func(t *testing.T) {
			defer func() {
				if t.Failed() && l.lab != nil {
					l.lab.KeepLogs(t)
				}
			}()
			end := time.Now().Add(whole / time.Duration(len(kinds)))
			if l == nil {
				l = &life{}
				l.begin(t, binary)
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
func (l *life) soak(t *testing.T, k kind, end time.Time, r *result) {
	t.Helper()
	ctx := t.Context()
	logged := l.logged(t)
	for r.n < k.least || time.Now().Add(l.checked).Before(end) {
		n, err := k.round(ctx, l)
		if err != nil {
			t.Fatalf("after %d %s: %v", r.n, k.name, err)
		}
		r.n += n
	}
	if r.logged = l.logged(t) - logged; r.logged > r.n*k.log {
		t.Errorf("%d %s: a node logged %d bytes for each; want %d at most", r.n, k.name, r.logged/r.n, k.log)
	}
	r.before = l.held
	l.check(t, fmt.Sprintf("after %d %s", r.n, k.name))
	r.after = l.held
}
