package executor

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
)

// Each decision sees the observations of one moment, and the next decision sees newer ones. That
// applies to the loop and to explanations.
func TestEachDecisionUsesOneSnapshotOfObservations(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(1)
		o, _ := w.newLeadership("a", nil)
		w.pass(6 * time.Second)
		m := w.master()
		s := o.e.newDuties(o.term).newGroup("m")
		duty := s.View(o.State(), m)
		bare := o.e.baseView(o.State(), m, o.e.o.Fleet.Observe)
		explained := o.e.explainView(o.State(), m)
		for source, observe := range map[string]observed.Observer{
			"duties": duty.Observe, "view": bare.Observe, "explanation": explained.Observe,
		} {
			before, ok := observe(addr(1))
			w.pass(15 * time.Second)
			if after, _ := observe(addr(1)); !ok || after.LastReply != before.LastReply ||
				after.InfoAt != before.InfoAt {
				t.Errorf("%s: the last reply changed from %v to %v; want the same reply and the same INFO", source,
					before.LastReply, after.LastReply)
			}
			if next, _ := s.View(o.State(), m).Observe(addr(1)); next.LastReply.Equal(before.LastReply) {
				t.Errorf("%s: the next decision sees nothing new", source)
			}
		}
	})
}
