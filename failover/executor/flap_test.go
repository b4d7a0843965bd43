package executor

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The masters of a group die one after another. Two failovers happen without delay, the third waits
// for failover-cooldown after the second, and a manual one does not wait. Each failover records the
// lag of its candidates.
func TestThirdAutomaticFailoverWaitsForCooldown(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name    string
		options []string
		manual  bool
		// least and most limit the time between the second switch and the third.
		least, most time.Duration
	}{
		{name: "default cooldown", least: 10 * time.Second, most: 11 * time.Second},
		{
			name: "configured cooldown", options: []string{"failover-cooldown", "20000"},
			least: 20 * time.Second, most: 21 * time.Second,
		},
		{name: "off", options: []string{"failover-cooldown", "0"}, most: 3 * time.Second},
		{name: "manual failover", manual: true, most: 4 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := map[raftfsm.Addr]*fakeredis.Instance{}
				for n, i := range w.redis(3, c.options...) {
					all[addr(n+1)] = i
				}
				w.lead("a", nil)
				w.pass(6 * time.Second)
				crash := func() {
					was := w.master().Address
					all[was].Crash()
					w.until("down", 5*time.Second, func() bool {
						return w.master().IsODown() || w.master().Address != was
					})
				}
				for range 2 {
					was := w.master().Address
					crash()
					w.until("switched", 5*time.Second, func() bool { return w.master().Address != was })
					w.pass(500 * time.Millisecond)
				}
				second, was := w.last().SwitchedAtMs, w.master().Address
				crash()
				if c.manual {
					w.mu.Lock()
					o := &leadership{member: w.nodes["a"], term: w.term}
					w.mu.Unlock()
					e, err := New(Options{
						Cluster: o, Fleet: o.fleet, Log: w.log, Dial: noDial, LookupHost: w.lookUp,
						VotersReaching: w.votersReaching,
					})
					if err != nil {
						t.Fatal(err)
					}
					if _, err := e.Begin(w.ctx,
						failover.Order{
							Master: "m", Kind: raftfsm.KindForced, OperationID: "op", Actor: "ann",
						}); err != nil {
						t.Fatal(err)
					}
				}
				w.until("the third switch", 30*time.Second, func() bool { return w.master().Address != was })
				w.until("the failover has ended", time.Minute, func() bool { return w.master().Failover == nil })
				took := time.Duration(w.last().SwitchedAtMs-second) * time.Millisecond
				if took < c.least || took > c.most {
					t.Errorf("the third switch came %v after the second, want %v to %v", took, c.least, c.most)
				}
				if c := w.last().Candidates[0]; c.BehindBytes < 0 {
					t.Errorf("got %+v; want its lag to be known", c)
				}
			})
		})
	}
}
