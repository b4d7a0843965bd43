package failover_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// If an operator names a replica and accepts the loss, the failover is refused only if it is
// impossible or would lose everything.
func TestForcedFailoverAcceptsNamedReplicaUnlessEmpty(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(o *detector.Observation)
		code   string
		warns  bool
	}{
		{"healthy", func(*detector.Observation) {}, "", false},
		{"another history", func(o *detector.Observation) { o.Info.ReplID = foreignID }, "", true},
		{"restarted with an append-only file of unknown age", func(o *detector.Observation) {
			o.Info.ReplID, o.Info.Offset, o.Info.MasterLinkUp, o.Info.MasterLinkDown, o.Info.AOF = foreignID, 1,
				false, -1, false
		}, "", true},
		{"it replicates from another master", func(o *detector.Observation) {
			o.Info.MasterHost = "10.9.9.9"
			o.Info.ReplID = foreignID
		}, "", true},
		{"an unfinished full resync", func(o *detector.Observation) {
			o.Info.Offset, o.Info.MasterLinkUp, o.Info.MasterLinkDown = 1, false, time.Second
		}, candidates.RejectNeverSynced, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSceneWithAOF(t, 2)
			s.see(addr(3), c.change)
			sel := candidates.SelectNamed(s.view(), addr(3))
			var got raftfsm.Candidate
			for _, x := range sel.Candidates {
				if x.Addr == addr(3) {
					got = x
				}
			}
			if refused := c.code != ""; sel.OK == refused || refused && got.Rejection != c.code &&
				got.Rejection != candidates.RejectNotAsked || (got.Detail != "") != (c.warns || refused) {
				t.Fatalf("%+v, want %q", got, c.code)
			}
			if c.code == "" {
				s.commit(failover.NewBegin(s.view(), sel, raftfsm.KindForced, "ordered by ann"))
				is[steps.Promote](t, s.next())
				if _, why := candidates.CheckPromotable(s.view(), addr(3), s.obs[addr(3)].Info); why != "" {
					t.Errorf("CheckPromotable rejects the replica: %s", why)
				}
			}
		})
	}
}
