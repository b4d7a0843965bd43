package main

import (
	"slices"
	"testing"
	"time"
)

func TestProgressChecksValidateRolesAndSelectWritersToServe(t *testing.T) {
	newServer := func(addr string) *server { return &server{addr: addr} }
	a, b, c := newServer("a"), newServer("b"), newServer("c")
	leader, follower := &node{}, &node{}
	writers := []*application{
		{name: "leader", route: byProxy, node: leader},
		{name: "follower", route: byProxy, node: follower},
		{name: "sentinel", route: bySentinel, node: leader},
	}
	master := func(s *server) serverState { return serverState{server: s, acceptsWrites: true} }
	replica := func(s, of *server) serverState { return serverState{server: s, masterAddr: of.addr, linkUp: true} }
	both := []string{"leader", "follower"}
	for name, tc := range map[string]struct {
		guards  guards
		running []serverState
		cut     [2]*member
		// served is nil if the roles must fail the check.
		served []string
	}{
		"an intact group": {running: []serverState{master(a), replica(b, a), replica(c, a)}, served: both},
		"no master":       {running: []serverState{replica(b, a), replica(c, a)}},
		"two masters, and a follower cannot reach one": {
			running: []serverState{master(a), master(b), replica(c, b)}, cut: [2]*member{&follower.member, &b.member},
		},
		"two masters, and the leader cannot reach the old one": {
			running: []serverState{master(a), master(b), replica(c, b)}, cut: [2]*member{&leader.member, &a.member},
		},
		"a replica of the old master": {running: []serverState{master(b), replica(c, a)}},
		"a disconnected replica":      {running: []serverState{master(a), {server: b, masterAddr: "a"}}},
		"a replica that cannot reach the master": {
			running: []serverState{master(a), {server: b, masterAddr: "a"}}, cut: [2]*member{&a.member, &b.member},
			served: both,
		},
		"the leader cannot reach the master": {
			running: []serverState{master(a), replica(b, a)}, cut: [2]*member{&leader.member, &a.member},
			served: []string{"follower"},
		},
		"strict with a second copy": {
			guards: syncStrict, running: []serverState{master(a), replica(b, a)}, served: both,
		},
		"strict without a second copy": {
			guards: syncStrict, running: []serverState{master(a), replica(b, a)},
			cut: [2]*member{&a.member, &b.member}, served: []string{},
		},
	} {
		s := groupState{
			group:  &group{guards: tc.guards, writers: writers},
			leader: leader, links: brokenLinks{}, running: tc.running,
		}
		s.links.add(tc.cut[0], tc.cut[1])
		if err := s.checkRoles(); (err == nil) != (tc.served != nil) {
			t.Errorf("%s: checkRoles returned %v", name, err)
		} else if err == nil {
			var served []string
			for _, w := range s.writersToServe() {
				served = append(served, w.name)
			}
			if !slices.Equal(served, tc.served) {
				t.Errorf("%s: the writers to serve are %q, want %q", name, served, tc.served)
			}
		}
	}
}

func TestOnlyLongRunsHaveLastingFaults(t *testing.T) {
	for _, tc := range []struct {
		options
		want int
	}{
		{options{}, 0},
		{options{sync: true}, 0},
		{options{sites: fullSitesRun}, 0},
		{options{sites: shortSitesRun, length: time.Hour}, 0},
		{options{redisSentinel: true, length: time.Hour}, 0},
		{options{length: longRun}, 4},
		{options{length: longRun, sync: true}, 4},
		{options{length: longRun, sites: fullSitesRun}, 3},
		{options{lasting: time.Second}, 4},
		{options{only: "lasting: slow"}, 1},
	} {
		tc.seed = 1
		all, err := selectFaults(tc.options)
		if got := len(slices.DeleteFunc(all, func(f fault) bool { return !f.lasting })); err != nil || got != tc.want {
			t.Errorf("%+v: got %d lasting faults and error %v, want %d", tc.options, got, err, tc.want)
		}
	}
}
