package doctor

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestHealthDependsOnTheNumberOfVoters(t *testing.T) {
	for name, c := range map[string]struct {
		voters, observers int
		status            NodeStatus
		want              string
	}{
		"meant to have one node":   {voters: 1, status: NodeStatus{Planned: 1}},
		"one node and an observer": {voters: 1, observers: 1, status: NodeStatus{Planned: 2}},
		"one of three":             {voters: 1, status: NodeStatus{Planned: 3}, want: "member_missing!"},
		"one of three, with a promise": {
			voters: 1, status: NodeStatus{Planned: 3, Forming: true, Awaited: []string{"b"}}, want: "node_awaited!",
		},
		"two":                     {voters: 2, status: NodeStatus{Planned: 2}, want: "voters_even!"},
		"two and an observer":     {voters: 2, observers: 1, status: NodeStatus{Planned: 3}, want: "voters_even!"},
		"three of five, forming":  {voters: 3, status: NodeStatus{Planned: 5, Forming: true}, want: "member_missing!"},
		"three of five, shrunken": {voters: 3, status: NodeStatus{Planned: 5}},
		"four":                    {voters: 4, status: NodeStatus{Planned: 4}},
	} {
		var servers []raftfsm.Server
		for i := range c.voters + c.observers {
			servers = append(servers, raftfsm.Server{ID: string(rune('a' + i)), Voter: i < c.voters})
		}
		st := stateWithVoters("a", "b", "c")
		st = raftfsm.ApplyServers(st, st.Index()+1, servers)
		c.status.Role, c.status.LeaderID = "leader", "a"
		if got := codesOf(CheckRaftStatus(st, c.status)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
