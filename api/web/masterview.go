package web

import (
	"math"
	"slices"
	"strings"
	"sync"

	dto "github.com/prometheus/client_model/go"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// masterView is what the metrics of one master are made from.
type masterView struct {
	m         *raftfsm.Master
	announced raftfsm.Addr
	labels    []*dto.LabelPair
	// observed is the master as this node sees it; zero where it does not.
	observed  api.Observation
	downVotes int
	// replicas are the known ones, then those of them that this node reaches, and those that follow with the master's history.
	replicas, connected, inSync int
	maintenance                 int
	// maxLag is the greatest lag of the replicas in bytes; NaN where none is known.
	maxLag float64
	// lastFailover is the latest failover that switched the master; nil for none.
	lastFailover *raftfsm.Failover
	// outlook is nil where it cannot be known.
	outlook *Outlook
	counts  *failoverCounts
}

func (s *scrape) viewOf(m *raftfsm.Master) masterView {
	name := "master"
	r := masterView{
		m: m, announced: s.st.Announced(m.Address), labels: []*dto.LabelPair{{Name: &name, Value: &m.Name}},
		downVotes: s.st.DownVotes(m, m.Address), maxLag: math.NaN(), lastFailover: lastSwitch(m),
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
			s.instances.unseen += int(boolValue(o.Unseen != ""))
		}
	}
	if s.o.Outlook != nil {
		outlook := s.o.Outlook(s.st, m)
		r.outlook = &outlook
	}
	return r
}

// observe is what this node sees of an instance; zero where it does not probe it.
func (s *scrape) observe(a raftfsm.Addr) (api.Observation, bool) {
	if s.o.Fleet == nil {
		return api.Observation{}, false
	}
	return s.o.Fleet.Observe(a)
}

// countReplica adds a replica to the counts.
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
	if bytes, known := api.RecentLag(a, master, o, s.now); known && (math.IsNaN(r.maxLag) || float64(bytes) > r.maxLag) {
		r.maxLag = float64(bytes)
	}
	if o.Info.Role == raftfsm.RoleReplica && o.Info.MasterLinkUp && !o.Info.Loading {
		r.inSync++
	}
}

// lastSwitch is the latest failover that switched the master, the open one included.
func lastSwitch(m *raftfsm.Master) *raftfsm.Failover {
	if f := m.Failover; f != nil && f.Switched {
		return f
	}
	for _, f := range slices.Backward(m.History) {
		if f.Switched {
			return f
		}
	}
	return nil
}

// up reports whether the master was reached, and neither the cluster nor this node holds it down.
func (r *masterView) up() bool {
	in, _ := r.m.Instance(r.m.Address)
	reached := in.Role != raftfsm.RoleUnknown || r.observed.Info != nil
	return reached && !r.m.IsODown() && !r.sdown()
}

// sdown is this node's own verdict.
func (r *masterView) sdown() bool { return r.observed.Down && raftfsm.Counts(r.observed.Cause) }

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

// The labels of failovers. The outcome removed is not among them, because a removed master has no metrics.
var (
	kinds    = [...]raftfsm.FailoverKind{raftfsm.KindAutomatic, raftfsm.KindForced, raftfsm.KindPlanned}
	outcomes = [...]raftfsm.FailoverOutcome{
		raftfsm.OutcomeCompleted, raftfsm.OutcomeTimedOut, raftfsm.OutcomeAborted, raftfsm.OutcomeOvertaken,
	}
	kindNames    = enumLabels("FAILOVER_KIND_", kinds[:])
	outcomeNames = enumLabels("FAILOVER_OUTCOME_", outcomes[:])
)

// enumLabels are those of the public enums, without their prefix, in lower case.
func enumLabels[T interface{ String() string }](prefix string, values []T) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = strings.ToLower(strings.TrimPrefix(v.String(), prefix))
	}
	return out
}

// failoverCounts are a master's failovers that ended since this process began, by kind and outcome.
type failoverCounts struct {
	lastEpoch uint64 // the epoch of the last of them, which a restore does not change
	n         [len(kinds)][len(outcomes)]uint64
}

// failoverCounter counts failovers. The state keeps no count of them: its history forgets the oldest, and a counter that falls would read as many
// new ones. Failovers that ended before this process began are not counted.
type failoverCounter struct {
	startedAtMs int64 // Unix milliseconds

	mu      sync.Mutex
	masters map[string]*failoverCounts
}

// update adds the failovers that have ended since the last scrape, and forgets removed masters.
func (t *failoverCounter) update(masters []masterView) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := make(map[string]*failoverCounts, len(masters))
	for i := range masters {
		r := &masters[i]
		c := new(failoverCounts)
		if known := t.masters[r.m.Name]; known != nil {
			*c = *known // another scrape may be reading that one
		}
		for _, f := range r.m.History {
			c.add(f, t.startedAtMs)
		}
		now[r.m.Name], r.counts = c, c
	}
	t.masters = now
}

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

// lossKnown and loss are of the last failover.
func (r *masterView) lossKnown() bool { return r.lastFailover.Loss.Kind == raftfsm.LossExact }

func (r *masterView) lossBytes() float64 {
	if r.lossKnown() || r.lastFailover.Loss.Kind == raftfsm.LossLowerBound {
		return float64(r.lastFailover.Loss.Bytes)
	}
	return math.NaN()
}
