package web

import (
	"math"
	"strings"
	"sync"

	dto "github.com/prometheus/client_model/go"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// masterView holds the data for the metrics of one master.
type masterView struct {
	m         *raftfsm.Master
	announced raftfsm.Addr
	labels    []*dto.LabelPair
	// observed is this node's observation of the master, or zero if this node does not probe the
	// master.
	observed  api.Observation
	downVotes int
	// replicas counts the known replicas, connected those that this node reaches, and inSync those
	// that also share the master's replication history and have their link up.
	replicas, connected, inSync int
	maintenance                 int
	// maxLag is the largest replication lag in bytes, or NaN if none is known.
	maxLag float64
	// lastFailover is the latest failover that switched the master, or nil.
	lastFailover *raftfsm.Failover
	// outlook is nil if this node cannot determine it.
	outlook *Outlook
	counts  *failoverCounts
}

// viewOf collects the data for the metrics of m, and adds its instances to the scrape's totals.
func (s *scrape) viewOf(m *raftfsm.Master) masterView {
	name := "master"
	r := masterView{
		m: m, announced: s.st.Announced(m.Address), labels: []*dto.LabelPair{{Name: &name, Value: &m.Name}},
		downVotes: s.st.DownVotes(m, m.Address), maxLag: math.NaN(), lastFailover: m.LastSwitch(),
	}
	for _, in := range m.Instances {
		o, probed := s.observe(in.Addr)
		if in.Maintenance != nil {
			r.maintenance++
		}
		if in.Addr == m.Address {
			r.observed = o
			s.instances.masters++
		} else {
			s.countReplica(&r, in.Addr, o)
		}
		if probed {
			s.instances.probed++
			s.instances.connected += int(boolValue(o.Connected && !o.Down))
			s.instances.unseen += int(boolValue(o.LocalError != ""))
		}
	}
	if s.o.Outlook != nil {
		outlook := s.o.Outlook(s.st, m)
		r.outlook = &outlook
	}
	return r
}

// observe returns this node's observation of an instance, and false if this node does not probe the
// instance.
func (s *scrape) observe(a raftfsm.Addr) (api.Observation, bool) {
	if s.o.Fleet == nil {
		return api.Observation{}, false
	}
	return s.o.Fleet.Observe(a)
}

// countReplica adds a replica to the scrape's totals and to the counts in r. It raises r.maxLag
// only for a connected replica that shares the master's replication history.
func (s *scrape) countReplica(r *masterView, a raftfsm.Addr, o api.Observation) {
	s.instances.replicas++
	r.replicas++
	if !o.Connected || o.Down {
		return
	}
	r.connected++
	master, _ := s.observe(r.m.Address)
	if !api.SameHistory(master, o) {
		return
	}
	if bytes, known := api.RecentLag(a, master, o, s.now); known &&
		(math.IsNaN(r.maxLag) || float64(bytes) > r.maxLag) {
		r.maxLag = float64(bytes)
	}
	if o.Info.Role == raftfsm.RoleReplica && o.Info.MasterLinkUp && !o.Info.Loading {
		r.inSync++
	}
}

// up reports whether the master has been reached, and neither the cluster nor this node considers
// it down.
func (r *masterView) up() bool {
	in, _ := r.m.Instance(r.m.Address)
	reached := in.Role != raftfsm.RoleUnknown || r.observed.Info != nil
	return reached && !r.m.IsODown() && !r.sdown()
}

// sdown reports whether this node considers the master down.
func (r *masterView) sdown() bool { return r.observed.Down && raftfsm.CountsAsDown(r.observed.Cause) }

// authRejected reports whether the master rejects the credentials of this node or of any node that
// has voted on it.
func (r *masterView) authRejected() bool {
	if r.observed.AuthRejected {
		return true
	}
	for _, v := range r.m.Votes {
		if v.Instance == r.m.Address && v.Cause == raftfsm.CauseAuth {
			return true
		}
	}
	return false
}

// The label values for failovers. The outcome "removed" is missing, because a removed master has no
// metrics.
var (
	kinds    = [...]raftfsm.FailoverKind{raftfsm.KindAutomatic, raftfsm.KindForced, raftfsm.KindPlanned}
	outcomes = [...]raftfsm.FailoverOutcome{
		raftfsm.OutcomeCompleted, raftfsm.OutcomeTimedOut, raftfsm.OutcomeAborted, raftfsm.OutcomeOvertaken,
	}
	kindNames    = enumLabels("FAILOVER_KIND_", kinds[:])
	outcomeNames = enumLabels("FAILOVER_OUTCOME_", outcomes[:])
)

// enumLabels returns the names of enum values in lower case and without their prefix.
func enumLabels[T interface{ String() string }](prefix string, values []T) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = strings.ToLower(strings.TrimPrefix(v.String(), prefix))
	}
	return out
}

// failoverCounts counts a master's failovers that ended since this process started, by kind and
// outcome.
type failoverCounts struct {
	lastEpoch uint64 // The epoch of the last failover seen. A restore does not change it.
	n         [len(kinds)][len(outcomes)]uint64
}

// failoverCounter counts failovers across scrapes. The state has no such count: its history drops
// the oldest entries, and Prometheus would read a falling counter as many new failovers. Failovers
// that ended before this process started are not counted.
type failoverCounter struct {
	startedAtMs int64 // Unix time in milliseconds.

	mu      sync.Mutex
	masters map[string]*failoverCounts
}

// update counts the failovers that ended since the last scrape, stores the counts in the views, and
// forgets removed masters.
func (t *failoverCounter) update(masters []masterView) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := make(map[string]*failoverCounts, len(masters))
	for i := range masters {
		r := &masters[i]
		c := new(failoverCounts)
		if known := t.masters[r.m.Name]; known != nil {
			*c = *known // Copy it, because another scrape may be reading it.
		}
		for _, f := range r.m.History {
			c.add(f, t.startedAtMs)
		}
		now[r.m.Name], r.counts = c, c
	}
	t.masters = now
}

// add counts a failover, unless it was already seen or ended before began (Unix milliseconds).
// Failovers must be added in the order of their epochs.
func (c *failoverCounts) add(f *raftfsm.Failover, began int64) {
	if f.Epoch <= c.lastEpoch {
		return
	}
	c.lastEpoch = f.Epoch
	if f.EndedAtMs < began {
		return
	}
	for i, k := range kinds {
		for j, o := range outcomes {
			if f.Kind == k && f.Outcome == o {
				c.n[i][j]++
			}
		}
	}
}

// lossKnown reports whether the data loss of the last failover is known exactly.
func (r *masterView) lossKnown() bool { return r.lastFailover.Loss.Kind == raftfsm.LossExact }

// lossBytes returns the exact or minimum data loss of the last failover, or NaN if it is unknown.
// r.lastFailover must not be nil.
func (r *masterView) lossBytes() float64 {
	if r.lossKnown() || r.lastFailover.Loss.Kind == raftfsm.LossLowerBound {
		return float64(r.lastFailover.Loss.Bytes)
	}
	return math.NaN()
}
