package web

import (
	"cmp"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Clients holds the statistics of the Sentinel port. Connections and Subscribers are current
// values, and the others are totals since the port was opened.
type Clients struct {
	Connections, Subscribers   int
	Accepted, Rejected         int64
	Commands, Errors, Messages int64
}

// Scripts holds the script statistics of this node. Running and Waiting are current values, and
// Runs and Failures are totals since startup.
type Scripts struct {
	Running, Waiting int
	Runs, Failures   uint64
}

// Outlook describes what would block a switchover, or an automatic failover if the master were down
// now.
type Outlook struct {
	// FailoverBlockers and SwitchoverBlockers hold the distinct blocker codes. They are empty if
	// the operation is possible.
	FailoverBlockers, SwitchoverBlockers []string
	// LossBytes is the replication lag of the replica that a failover would promote. It is negative
	// if unknown.
	LossBytes int64
}

// metrics computes all metrics at each scrape, from the state and this node's observations. Only
// the failover counts are kept between scrapes.
type metrics struct {
	o     Options
	began time.Time
	// process holds the standard Go and process metrics.
	process   *prometheus.Registry
	failovers failoverCounter
}

// newMetrics creates the source of /metrics, including the Go runtime and process metrics.
// Failovers that ended before began are not counted.
func newMetrics(o Options, began time.Time) *metrics {
	m := &metrics{
		o: o, began: began, process: prometheus.NewRegistry(),
		failovers: failoverCounter{startedAtMs: began.UnixMilli()},
	}
	m.process.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// handler returns the handler for /metrics. If the client disconnects, the scrape stops at the
// first failed write. The failure is not logged, because Prometheus reports failed scrapes.
func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, EnableOpenMetrics: true})
}

// Gather implements [prometheus.Gatherer], and may wait up to statusTimeout for other nodes. It
// builds the families without a registry, which would check all samples of all masters for
// duplicates at each scrape.
func (m *metrics) Gather() ([]*dto.MetricFamily, error) {
	out, err := m.process.Gather()
	s := m.scrape()
	return appendFamilies(out, s, families), err
}

// appendFamilies appends the families that have samples to out, and sorts the result by name.
func appendFamilies(out []*dto.MetricFamily, s *scrape, families []*family) []*dto.MetricFamily {
	for _, f := range families {
		if made := f.build(s); made != nil {
			out = append(out, made)
		}
	}
	slices.SortFunc(out, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return out
}

// WriteMetrics writes the contents of /metrics in the Prometheus text format. It may wait up to
// statusTimeout for other nodes. It must not be called on a server from [NewStandalone].
func (s *Server) WriteMetrics(w io.Writer) error {
	families, err := s.metrics.Gather()
	if err != nil {
		return err
	}
	enc := expfmt.NewEncoder(w, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range families {
		if err := enc.Encode(f); err != nil {
			return err
		}
	}
	return nil
}

// scrape holds the data for one scrape, all taken from the same state.
type scrape struct {
	now    time.Time
	o      Options
	status api.NodeStatus
	// st is nil while the node cannot serve from its state. Only the node's own metrics are then
	// exported.
	st         *raftfsm.State
	masters    []masterView
	instances  struct{ masters, replicas, probed, connected, unseen int }
	clients    Clients
	hasClients bool
	scripts    Scripts
	proxies    []proxy.Status
	verdict    *sentinelv1.Verdict
}

// scrape collects the data for one scrape and updates the failover counts. It may wait up to
// statusTimeout for other nodes. If this node cannot serve from its state, the result has no state
// and no masters.
func (m *metrics) scrape() *scrape {
	verdict := m.fetchVerdict() // Fetch it first, because the call may block.
	s := &scrape{now: time.Now(), o: m.o, status: m.o.Node.Status(), verdict: verdict}
	if m.o.Clients != nil {
		s.clients, s.hasClients = m.o.Clients()
	}
	if m.o.Scripts != nil {
		s.scripts = m.o.Scripts()
	}
	if m.o.Proxies != nil {
		s.proxies = m.o.Proxies()
	}
	st, _, err := m.o.Node.Local()
	if err != nil {
		return s
	}
	s.st = st
	s.masters = make([]masterView, 0, st.MasterCount())
	for master := range st.Masters() {
		s.masters = append(s.masters, s.viewOf(master))
	}
	m.failovers.update(s.masters)
	return s
}

// family defines a metric. Exactly one of node, master and masters is set: they yield the samples
// of the node, one sample per master, or several samples per master.
type family struct {
	name, help string
	kind       dto.MetricType
	node       func(s *scrape, add addSample)
	master     func(r *masterView) float64 // NaN means unknown, and omits the sample.
	masters    func(r *masterView, add addSample)
}

// addSample adds a sample. labels alternates names and values, sorted by name.
type addSample func(v float64, labels ...string)

// newSample returns one counter or gauge sample.
func newSample(kind dto.MetricType, v float64, labels []*dto.LabelPair) *dto.Metric {
	if kind == dto.MetricType_COUNTER {
		return &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &v}}
	}
	return &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: &v}}
}

// build returns the family with its samples, or nil if it has none.
func (f *family) build(s *scrape) *dto.MetricFamily {
	var out []*dto.Metric
	add := func(base []*dto.LabelPair) addSample {
		return func(v float64, labels ...string) {
			out = append(out, newSample(f.kind, v, labelPairs(base, labels...)))
		}
	}
	switch {
	case f.node != nil:
		f.node(s, add(nil))
	case f.master != nil:
		out = make([]*dto.Metric, 0, len(s.masters))
		for i := range s.masters {
			if v := f.master(&s.masters[i]); !math.IsNaN(v) {
				out = append(out, newSample(f.kind, v, s.masters[i].labels))
			}
		}
	case f.masters != nil:
		for i := range s.masters {
			f.masters(&s.masters[i], add(s.masters[i].labels))
		}
	}
	if len(out) == 0 {
		return nil
	}
	return &dto.MetricFamily{Name: &f.name, Help: &f.help, Type: &f.kind, Metric: out}
}

// labelPairs merges base with labels, which alternates names and values, and sorts the result by
// name.
func labelPairs(base []*dto.LabelPair, labels ...string) []*dto.LabelPair {
	if len(labels) == 0 {
		return base
	}
	out := slices.Clone(base)
	for i := 0; i < len(labels); i += 2 {
		out = append(out, &dto.LabelPair{Name: &labels[i], Value: &labels[i+1]})
	}
	slices.SortFunc(out, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out
}

// boolValue returns the sample value of a condition: 1 for true and 0 for false.
func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
