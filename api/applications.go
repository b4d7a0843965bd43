package api

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// applicationMemory is how long an application counts as a client after its last lookup.
	applicationMemory = 10 * time.Minute
	// allMasters stands for the name in a call that covers every master.
	allMasters = ""
	// ctlAgent starts the user agent of sentinelctl.
	ctlAgent = "sentinelctl"
)

// applications tracks which masters are looked up over gRPC by applications and standalone proxies.
type applications struct {
	fromNode func(context.Context) bool

	mu       sync.Mutex
	watches  map[string]int
	lastCall map[string]time.Time
	prunedAt time.Time
}

func newApplications(fromNode func(context.Context) bool) *applications {
	return &applications{fromNode: fromNode, watches: map[string]int{}, lastCall: map[string]time.Time{}}
}

// isCaller reports whether a call comes from an application, and not from this process, another node or
// sentinelctl.
func (a *applications) isCaller(ctx context.Context) bool {
	if _, remote := grpc.Method(ctx); !remote || a.fromNode != nil && a.fromNode(ctx) {
		return false
	}
	agent := metadata.ValueFromIncomingContext(ctx, "user-agent")
	return len(agent) == 0 || !strings.HasPrefix(agent[0], ctlAgent)
}

// trackLookup records a lookup of an existing master, or of allMasters.
func (a *applications) trackLookup(ctx context.Context, name string) {
	if !a.isCaller(ctx) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.lastCall[name] = now
	if now.Sub(a.prunedAt) > applicationMemory {
		a.prunedAt = now
		maps.DeleteFunc(a.lastCall, func(_ string, at time.Time) bool { return now.Sub(at) > applicationMemory })
	}
}

// trackWatch records a watch until done is called. Without names, the watch covers every master.
func (a *applications) trackWatch(ctx context.Context, names []string) (done func()) {
	if !a.isCaller(ctx) {
		return func() {}
	}
	if len(names) == 0 {
		names = []string{allMasters}
	}
	count := func(change int) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, name := range names {
			if a.watches[name] += change; a.watches[name] == 0 {
				delete(a.watches, name)
			}
		}
	}
	count(1)
	return func() { count(-1) }
}

// MastersWithClients returns the names of the masters that applications or standalone proxies watch on this
// node over gRPC, or have looked up recently.
func (s *Server) MastersWithClients(st *raftfsm.State) (names []string) {
	a := s.sentinel.applications
	a.mu.Lock()
	defer a.mu.Unlock()
	used := func(name string) bool { return a.watches[name] > 0 || time.Since(a.lastCall[name]) < applicationMemory }
	for m := range st.Masters() {
		if used(allMasters) || used(m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}
