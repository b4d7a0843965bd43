package node

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyAnEntryThatRaftRulesOutIsAContradiction(t *testing.T) {
	const committed = 10
	entry := func(index, term uint64, sum string) *raft.Log {
		return &raft.Log{Index: index, Term: term, Extensions: []byte(sum)}
	}
	for _, c := range []struct {
		name         string
		leaders, own *raft.Log
		want         bool
	}{
		{"repeated entry", entry(10, 2, "a"), entry(10, 2, "a"), false},
		{"previous entry, of which only the term is sent", entry(10, 2, ""), entry(10, 2, "a"), false},
		{"uncommitted entry is replaced", entry(11, 3, "b"), entry(11, 2, "a"), false},
		{"committed entry is replaced", entry(10, 3, "b"), entry(10, 2, "a"), true},
		{"two leaders in one term", entry(11, 2, "b"), entry(11, 2, "a"), true},
	} {
		if got := contradicts(c.leaders, c.own, committed); got != c.want {
			t.Errorf("%s: got %t; want %t", c.name, got, c.want)
		}
	}
}
