package probe

import (
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Unjudged returns the sorted names of the masters for which this node has no evidence yet: they
// have not replied and are not SDOWN. This node would not notice if one of them failed.
func (f *Fleet) Unjudged(s *raftfsm.State) []string {
	var out []string
	for m := range s.Masters() {
		if o, ok := f.Observe(m.Address); !ok || !o.HasEvidence() {
			out = append(out, m.Name)
		}
	}
	return out
}

// CountUnprobed returns the number of instances that this node has not yet tried to connect to
// since it started. Once the result is 0 it stays 0, so that instances added later do not make the
// node look newly started. On an observer, the result is always 0.
func (f *Fleet) CountUnprobed(s *raftfsm.State) int {
	if f.allTried.Load() || f.opts.Observer {
		return 0
	}
	n := 0
	for m := range s.Masters() {
		for i := range m.Instances {
			if pr, ok := f.probers.lookup(m.Instances[i].Addr); !ok || !pr.tried.Load() {
				n++
			}
		}
	}
	f.allTried.Store(n == 0)
	return n
}
