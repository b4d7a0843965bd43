package web

import (
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// proxyFamilies lists the proxy metrics, which both nodes and standalone proxies export.
var proxyFamilies = []*family{
	proxyMetric("sentineld_proxy_up", "1 while the proxy's port is open.",
		func(p proxy.Status) float64 { return boolValue(p.ListenError == "") }),
	proxyMetric("sentineld_proxy_connections", "Open client connections to the proxy.",
		func(p proxy.Status) float64 { return float64(p.Open) }),
	proxyMetric("sentineld_proxy_connections_held", "Open client connections that are waiting for an instance.",
		func(p proxy.Status) float64 { return float64(p.Waiting) }),
	proxyMetric("sentineld_proxy_connections_accepted_total", "Client connections received by the proxy.",
		func(p proxy.Status) float64 { return float64(p.Accepted) }),
	proxyMetric(
		"sentineld_proxy_connections_refused_total",
		"Client connections refused because of a lack of file descriptors, a disallowed source network or a failed TLS handshake.",
		func(p proxy.Status) float64 { return float64(p.Refused) },
	),
	proxyMetric("sentineld_proxy_connections_unserved_total",
		"Client connections for which no instance became available within proxy-wait.",
		func(p proxy.Status) float64 { return float64(p.Unserved) }),
	proxyMetric("sentineld_proxy_connections_switched_total",
		"Connections closed because the master changed or a replica became unresponsive.",
		func(p proxy.Status) float64 { return float64(p.Switched) }),
	proxyMetric("sentineld_proxy_sent_bytes_total", "Bytes sent by clients.",
		func(p proxy.Status) float64 { return float64(p.Sent) }),
	proxyMetric("sentineld_proxy_received_bytes_total", "Bytes received by clients.",
		func(p proxy.Status) float64 { return float64(p.Received) }),
	proxyMetric("sentineld_proxy_sync_blocked", "1 while the proxy cannot release replies in synchronous mode.",
		func(p proxy.Status) float64 { return boolValue(p.SyncError != "") }),
	proxyMetric("sentineld_proxy_sync_replies_held", "Client connections whose replies are waiting for a barrier.",
		func(p proxy.Status) float64 { return float64(p.HeldReplies) }),
	proxyMetric("sentineld_proxy_sync_barriers_total", "Barriers that the in-sync replicas acknowledged.",
		func(p proxy.Status) float64 { return float64(p.Barriers) }),
	proxyMetric("sentineld_proxy_sync_stalls_total", "Periods in which an open barrier connection released no replies.",
		func(p proxy.Status) float64 { return float64(p.Stalls) }),
}

// proxyMetric defines a metric with one sample per proxy port of this process, labelled with
// master, port and to.
func proxyMetric(name, help string, value func(proxy.Status) float64) *family {
	return nodeMetric(name, help, func(s *scrape, add addSample) {
		for _, p := range s.proxies {
			add(value(p), "master", p.Name, "port", p.Address(), "to", p.To)
		}
	})
}

// StandaloneOptions configures the HTTP server of a standalone proxy. All fields are required.
type StandaloneOptions struct {
	Proxies func() []proxy.Status
	// Ready returns nil if the masters are known, and otherwise the reason.
	Ready     func() error
	Access    *access.Gate
	Protected bool
	Limiter   *access.Limiter
	Version   string
	Log       *slog.Logger
}

// NewStandalone returns the HTTP server of a standalone proxy. It serves metrics and health checks
// at the same paths as a node, but no dashboard. /livez always passes, and /proxyz also checks
// that replies are released in synchronous mode.
func NewStandalone(o StandaloneOptions) *Server {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s := &Server{
		o: Options{
			Access: o.Access, Protected: o.Protected, Limiter: o.Limiter, Version: o.Version,
			Log: o.Log.With("component", "web"),
		},
	}
	metrics := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		out, err := process.Gather()
		return appendFamilies(out, &scrape{o: s.o, proxies: o.Proxies()}, append(nodeFamilies[:1:1], proxyFamilies...)),
			err
	})
	readyz := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := requestedProxies(r, o.Proxies)
		writeCheckResults(w, r, []checkResult{{"masters", o.Ready()}, {"proxies", err}})
	})
	proxyz := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		all, err := requestedProxies(r, o.Proxies)
		writeCheckResults(w, r,
			[]checkResult{{"masters", o.Ready()}, {"proxies", err}, {"replies", checkRepliesReleased(all)}})
	})
	mux := http.NewServeMux()
	for path, h := range map[string]http.Handler{
		"/metrics": promhttp.HandlerFor(metrics, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes}),
		"/livez":   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { writeCheckResults(w, r, nil) }),
		"/readyz":  readyz,
		"/proxyz":  proxyz, // The proxy keeps working without the nodes.
	} {
		mux.Handle(path, allowMethods(h, http.MethodGet, http.MethodHead))
	}
	s.handler = mux
	return s
}
