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

// Clients are the clients of the Sentinel port. Connections and Subscribers are of now, the others count since the port was opened.
type Clients struct {
	Connections, Subscribers   int
	Accepted, Rejected         int64
	Commands, Errors, Messages int64
}

// Scripts are the scripts of this node. Running and Waiting are of now, Runs and Failures count since it started.
type Scripts struct {
	Running, Waiting int
	Runs, Failures   uint64
}

// Outlook is what stands in the way of an automatic failover, if the master were down now, and of a switchover.
type Outlook struct {
	// FailoverBlockers and SwitchoverBlockers are the codes of the blockers, each once; none where it could happen.
	FailoverBlockers, SwitchoverBlockers []string
	// LossBytes is how far the replica that a failover would promote is behind; negative for unknown.
	LossBytes int64
}

// metrics gathers all metrics at each scrape, from the state and from what this node sees. Nothing is kept between scrapes but the
// counts of failovers.
type metrics struct {
	o     Options
	began time.Time
	// process has the usual metrics of Go and of the process.
	process   *prometheus.Registry
	failovers failoverCounter
}

func newMetrics(o Options, began time.Time) *metrics {
	m := &metrics{o: o, began: began, process: prometheus.NewRegistry(), failovers: failoverCounter{startedAtMs: began.UnixMilli()}}
	m.process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// handler answers scrapes. One that is cut off ends with its first metric that cannot be sent, and is not logged: Prometheus reports it.
func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, EnableOpenMetrics: true})
}

// Gather implements [prometheus.Gatherer]. It makes the families itself: a registry would check every sample of every master
// against every other one, at each scrape.
func (m *metrics) Gather() ([]*dto.MetricFamily, error) {
	out, err := m.process.Gather()
	s := m.scrape()
	return appendFamilies(out, s, families), err
}

// appendFamilies adds families in the order of their names.
func appendFamilies(out []*dto.MetricFamily, s *scrape, families []*family) []*dto.MetricFamily {
	for _, f := range families {
		if made := f.build(s); made != nil {
			out = append(out, made)
		}
	}
	slices.SortFunc(out, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return out
}

// WriteMetrics writes what /metrics answers, in Prometheus's text format.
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

// scrape is what one scrape is made from, all of one state.
type scrape struct {
	now    time.Time
	o      Options
	status api.NodeStatus
	// st is nil while the node may not answer from it. Then there are only metrics of the node itself.
	st         *raftfsm.State
	masters    []masterView
	instances  struct{ masters, replicas, probed, connected, unseen int }
	clients    Clients
	hasClients bool
	scripts    Scripts
	proxies    []proxy.Status
	verdict    *sentinelv1.Verdict
}

func (m *metrics) scrape() *scrape {
	verdict := m.fetchVerdict() // first, because it may wait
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

// family is a metric. It has either values of the node, one value of each master, or several of each master.
type family struct {
	name, help string
	kind       dto.MetricType
	node       func(s *scrape, add addSample)
	master     func(r *masterView) float64 // NaN: not known, and left out
	masters    func(r *masterView, add addSample)
}

// addSample takes a value, and names and values of its labels in turn, in the order of the names.
type addSample func(v float64, labels ...string)

// newSample returns one value of a metric.
func newSample(kind dto.MetricType, v float64, labels []*dto.LabelPair) *dto.Metric {
	if kind == dto.MetricType_COUNTER {
		return &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &v}}
	}
	return &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: &v}}
}

// build returns the family with its samples; nil where there is none.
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

// labelPairs are labels in the order of their names.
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

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
