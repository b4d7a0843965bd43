package lineage

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestLostWritesReturnOnlyWithAnInstanceThatHadThem(t *testing.T) {
	a, b := raftfsm.Addr{Host: "a"}, raftfsm.Addr{Host: "b"}
	branch := func(id string, master raftfsm.Addr, parent string, offset int64) raftfsm.Branch {
		return raftfsm.Branch{ReplID: id, Master: master, Parent: raftfsm.Position{ReplID: parent, Offset: offset}}
	}
	f := &raftfsm.Failover{From: a, To: b, Switched: true, OldReplID: "first", PromotedOffset: 100}
	for name, c := range map[string]struct {
		later []raftfsm.Branch
		want  bool
	}{
		"no later promotion":          {nil, false},
		"promoted after its resync":   {[]raftfsm.Branch{branch("third", a, "second", 900)}, false},
		"promoted before its resync":  {[]raftfsm.Branch{branch("third", a, "first", 500)}, true},
		"promoted from an older file": {[]raftfsm.Branch{branch("third", a, "first", 50)}, false},
		"and then a switchover": {
			[]raftfsm.Branch{branch("third", a, "first", 500), branch("fourth", b, "third", 900)}, true,
		},
	} {
		l := append(raftfsm.Lineage{branch("first", a, "", 0), branch("second", b, "first", 100)}, c.later...)
		if got := RegainedWritesOf(&raftfsm.Master{Lineage: l}, f); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
