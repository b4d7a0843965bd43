package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/grpc/metadata"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// proxyReportLifetime is how long a report counts. A standalone proxy sends one every second.
	proxyReportLifetime = 3 * time.Second
	// maxProxyReports limits the standalone proxies that one node keeps track of.
	maxProxyReports = 1000
	// maxReportedText limits the bytes of each text in a report.
	maxReportedText = 400
	// oldSDKAgent starts the user agent of the Go SDK up to v0.13.0, which was that of grpc-go.
	oldSDKAgent = "grpc-go/"
)

// standaloneProxies tracks the standalone proxies that are connected to this node. It keeps nothing
// in the replicated state.
type standaloneProxies struct {
	mu sync.Mutex
	// reports holds the latest report from each client address.
	reports map[string]proxyReport
	// unidentified holds the open watches that may belong to a proxy of v0.13.0 or earlier. Such a
	// proxy sends no reports, and cannot be distinguished from an application with the Go SDK of
	// that time.
	unidentified map[*sentinelv1.WatchMastersRequest]string
}

type proxyReport struct {
	at                time.Time
	proxies, exposing []*sentinelv1.StandaloneProxy
}

func newStandaloneProxies() *standaloneProxies {
	return &standaloneProxies{
		reports: map[string]proxyReport{}, unidentified: map[*sentinelv1.WatchMastersRequest]string{},
	}
}

// ReportProxy records the status of a standalone proxy for a few seconds.
func (s *sentinelService) ReportProxy(
	ctx context.Context,
	req *sentinelv1.ReportProxyRequest,
) (*sentinelv1.ReportProxyResponse, error) {
	s.standalone.record(ctx, req, s.watchLoop.node.State(), s.auth.clearance(ctx))
	return &sentinelv1.ReportProxyResponse{}, nil
}

// record stores the report of a client that has the given clearance.
func (all *standaloneProxies) record(
	ctx context.Context,
	req *sentinelv1.ReportProxyRequest,
	st *raftfsm.State,
	c acl.Clearance,
) {
	from := fmt.Sprint(clientAddress(ctx))
	for _, p := range slices.Concat(req.GetProxies(), req.GetExposing()) {
		p.Address, p.Name, p.SyncError = from, printable(p.GetName()), printable(p.GetSyncError())
		p.Exposes, p.Unidentified, p.HiddenCommands = printable(p.GetExposes()), false, nil
	}
	for _, p := range req.GetProxies() {
		if m, ok := st.Master(p.GetMaster()); ok {
			p.HiddenCommands = raftfsm.HiddenProxyCommands(watchNames(st, m, true, c))
		}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.dropExpired()
	if _, known := all.reports[from]; known || len(all.reports) < maxProxyReports {
		all.reports[from] = proxyReport{at: time.Now(), proxies: req.GetProxies(), exposing: req.GetExposing()}
	}
}

// FaultyProxies returns the standalone proxies on this node that expose an instance of one of the masters,
// or that lack the name of a command for a master in synchronous mode. They are sorted by address.
func (s *Server) FaultyProxies(masters []*raftfsm.Master) (out []*sentinelv1.StandaloneProxy) {
	byName := make(map[string]*raftfsm.Master, len(masters))
	for _, m := range masters {
		byName[m.Name] = m
	}
	all := s.sentinel.standalone
	all.mu.Lock()
	defer all.mu.Unlock()
	all.dropExpired()
	for _, from := range slices.Sorted(maps.Keys(all.reports)) {
		for _, p := range slices.Concat(all.reports[from].proxies, all.reports[from].exposing) {
			m := byName[p.GetMaster()]
			if m != nil && (p.GetExposes() != "" || m.Sync != nil && len(p.GetHiddenCommands()) > 0) {
				out = append(out, p)
			}
		}
	}
	return out
}

// printable shortens a client's text and removes its control characters, because operators see it.
func printable(s string) string {
	return strings.Join(strings.FieldsFunc(text.Cut(s, maxReportedText), unicode.IsControl), " ")
}

// trackWatch records a watch that may belong to an old standalone proxy, until done is called.
func (all *standaloneProxies) trackWatch(ctx context.Context, req *sentinelv1.WatchMastersRequest) (done func()) {
	agent := metadata.ValueFromIncomingContext(ctx, "user-agent")
	if len(agent) == 0 || !strings.HasPrefix(agent[0], oldSDKAgent) {
		return func() {}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.unidentified[req] = fmt.Sprint(clientAddress(ctx))
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.unidentified, req)
	}
}

// list returns one entry for each proxy and master, sorted by address.
func (all *standaloneProxies) list() (out []*sentinelv1.StandaloneProxy) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.dropExpired()
	for _, report := range all.reports {
		out = append(out, report.proxies...)
	}
	for watch, from := range all.unidentified {
		for _, name := range watch.GetNames() {
			out = append(out, &sentinelv1.StandaloneProxy{Address: from, Master: name, Unidentified: true})
		}
	}
	slices.SortStableFunc(out, func(a, b *sentinelv1.StandaloneProxy) int {
		return strings.Compare(a.GetAddress(), b.GetAddress())
	})
	return out
}

// dropExpired forgets the proxies that have stopped reporting. The caller must hold mu.
func (all *standaloneProxies) dropExpired() {
	maps.DeleteFunc(all.reports, func(_ string, r proxyReport) bool { return time.Since(r.at) > proxyReportLifetime })
}
