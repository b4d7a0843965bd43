package lineage

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestLostWritesStartAtDivergenceOffset(t *testing.T) {
	old := &detector.Info{ReplID: "a", SecondOffset: -1, Offset: 500}
	next := &detector.Info{ReplID: "b", ReplID2: "a", SecondOffset: 301, Offset: 900}
	from, to := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}, raftfsm.Addr{Host: "10.0.0.2", Port: 6379}
	m := &raftfsm.Master{Instances: []raftfsm.Instance{{Addr: to, ReplID: "b", ReplID2: "a", SecondOffset: 301}}}
	f := &raftfsm.Failover{From: from, To: to, Switched: true, OldReplID: "a", OldOffset: 250}
	for _, c := range []struct {
		name            string
		f               *raftfsm.Failover
		old, master     *detector.Info
		offset, earlier int64
		ok              bool
	}{
		{"an old master", f, old, next, 301, 250, true},
		{"a master that no failover replaced", nil, old, next, 301, -1, true},
		{
			"the new master has failed over since", f, old,
			&detector.Info{ReplID: "c", ReplID2: "b", SecondOffset: 700}, 301, 250, true,
		},
		{"one that was restarted", f, &detector.Info{ReplID: "x", SecondOffset: -1}, next, 0, -1, false},
		{"nothing in common", nil, old, &detector.Info{ReplID: "x", SecondOffset: -1}, 0, -1, false},
	} {
		m.Failover = c.f
		v := observed.View{Master: m, Observe: func(raftfsm.Addr) (*detector.Observation, bool) {
			return &detector.Observation{Info: c.master}, true
		}}
		if w, ok := FindLostWrites(v, raftfsm.Instance{Addr: from}, c.old); ok != c.ok ||
			ok && (w.Offset != c.offset || w.Earlier != c.earlier) {
			t.Errorf("%s: got %+v, %v; want %d, %d, %v", c.name, w, ok, c.offset, c.earlier, c.ok)
		}
	}
}
