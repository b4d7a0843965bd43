package failover_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// syncChances are the events that only schedules in synchronous mode have.
var syncChances = []string{
	"a client writes through proxy P", "a client writes through proxy P", "a client writes through proxy Q",
	"a client writes through proxy Q", "proxy Q is disconnected from the nodes", "proxy Q reconnects to the nodes",
	"no node can reach A", "no node can reach B",
}

// outsidePromise lists the parts of events with which an operator chooses a master or discards data,
// and so overrules synchronous mode.
var outsidePromise = []string{"manually", "--adopt", "--enforce", "removes the group"}

// TestSyncSchedules is [TestSchedules] in synchronous mode, with clients that write through current
// and stale proxies. [cluster.checkPromise] checks that no acknowledged write is lost.
func TestSyncSchedules(t *testing.T) { playSchedules(t, randomSync) }

// randomSync returns the schedule in synchronous mode for a seed.
func randomSync(seed uint64) schedule {
	s := random(seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	s.options += " sync-replication=" + []string{"on", "on", "strict"}[rnd.IntN(3)]
	events := []string{"a client writes through proxy Q"}
	for _, event := range s.events {
		if !slices.ContainsFunc(outsidePromise, func(part string) bool { return strings.Contains(event, part) }) {
			events = append(events, event)
		}
		for rnd.IntN(2) == 0 {
			events = append(events, syncChances[rnd.IntN(len(syncChances))])
		}
	}
	s.events = events
	return s
}
