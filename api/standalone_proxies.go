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

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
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
	at      time.Time
	proxies []*sentinelv1.StandaloneProxy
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
	from := fmt.Sprint(clientAddress(ctx))
	for _, p := range req.GetProxies() {
		p.Address, p.Name, p.SyncError = from, printable(p.GetName()), printable(p.GetSyncError())
		p.Unidentified = false
	}
	all := s.standalone
	all.mu.Lock()
	defer all.mu.Unlock()
	all.dropExpired()
	if _, known := all.reports[from]; known || len(all.reports) < maxProxyReports {
		all.reports[from] = proxyReport{at: time.Now(), proxies: req.GetProxies()}
	}
	return &sentinelv1.ReportProxyResponse{}, nil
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
