package main

import (
	"math/rand/v2"
	"slices"
)

// drawComplications adds the parts of a story that a race-free run omits. They have their own random numbers, so
// that a change to them leaves the race-free stories as they are.
func (s *story) drawComplications(v variant) {
	r := rand.New(rand.NewPCG(s.seed, 1))
	s.restartArgument, s.splitsClients, s.smallBacklog = r.IntN(3) > 0, r.IntN(3) > 0, r.IntN(4) == 0
	if user := pick(r, nil, nil, nil, nil, sentinelUser, userWithoutPSYNC); !s.needsAllPermissions() {
		s.user = user
	}
	if r.IntN(6) == 0 {
		s.insertEvent(r, event{fault: networkPartition, length: seconds(r, 20, 35)})
	}
	if r.IntN(4) == 0 && !v.redisSentinel {
		s.drawNodeOutages(r)
	}
}

// drawNodeOutages stops the nodes together with some of the stopped instances, or alone, or both.
func (s *story) drawNodeOutages(r *rand.Rand) {
	for i, e := range s.events {
		if stopsInstance := e.repair == starts || e.repair == boots; stopsInstance && (e.hitsAll || r.IntN(2) == 0) {
			all := e.hitsAll || r.IntN(2) == 0
			s.events[i].nodes = &nodeOutage{all: all, clean: e.clean, returnLast: r.IntN(2) == 0}
		}
	}
	if !s.restartsNodes() || r.IntN(2) == 0 {
		outage := &nodeOutage{all: r.IntN(3) > 0, clean: r.IntN(2) == 0}
		s.insertEvent(r, event{fault: onlyNodes, nodes: outage, length: seconds(r, 0, 1, 4, 8)})
	}
}

func (s *story) insertEvent(r *rand.Rand, e event) {
	e.pause, e.overlaps, e.order = seconds(r, 0, 2, 8, 15), r.IntN(3) == 0, r.Perm(len(s.instances))
	s.events = slices.Insert(s.events, r.IntN(len(s.events)+1), e)
}
