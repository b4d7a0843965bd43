package node

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

func TestOnlyOldVotersOfTheSameClusterAreRefused(t *testing.T) {
	type peer = peerv1.DescribeResponse
	const old, recent = raftfsm.MinLevel - 1, raftfsm.MinLevel
	for _, c := range []struct {
		name, cluster string
		peers         []*peer
		refused       bool
	}{
		{"no peer runs", "c1", nil, false},
		{"old voter", "c1", []*peer{{ClusterId: "c1", MaxLevel: recent}, {ClusterId: "c1", MaxLevel: old}}, true},
		{"previous release", "c1", []*peer{{ClusterId: "c1", MaxLevel: recent}}, false},
		{"old observer", "c1", []*peer{{ClusterId: "c1", MaxLevel: old, Observer: true}}, false},
		{"old removed node", "c1", []*peer{{ClusterId: "c1", MaxLevel: old, Removed: true}}, false},
		{"old node of another cluster", "c1", []*peer{{ClusterId: "c2", MaxLevel: old}}, false},
		{"old blank node", "c1", []*peer{{MaxLevel: old}}, false},
		{"joining an old voter", "", []*peer{{MaxLevel: recent}, {ClusterId: "c1", MaxLevel: old}}, true},
		{"joining with an old blank node", "", []*peer{{MaxLevel: old}, {ClusterId: "c1", MaxLevel: recent}}, false},
		{"founding with an old node", "", []*peer{{MaxLevel: recent}, {MaxLevel: old}}, true},
		{"another cluster-name", "", []*peer{{ClusterName: "other", MaxLevel: old}}, false},
	} {
		err := refuseOldVoters(identity.Record{ClusterID: c.cluster}, raftfsm.New(), c.peers)
		if errors.Is(err, ErrOldVoter) != c.refused {
			t.Errorf("%s: got %v; want a refusal: %v", c.name, err, c.refused)
		}
	}
}

// A voter that is later configured as an observer stays a voter.
func TestOldVoterThatIsConfiguredAsObserverIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		m := h.members[0]
		err := refuseOldVoters(m.server.id.Get(), m.State(), []*peerv1.DescribeResponse{{
			ClusterName: "test", ClusterId: "c1", NodeId: "n2", RaftId: h.members[1].RaftID(), Version: "0.15.0",
			MaxLevel: raftfsm.MinLevel - 1, Observer: true,
		}})
		if err == nil || !strings.Contains(err.Error(), "n2 runs version 0.15.0") {
			t.Errorf("got %v; want a refusal that names n2", err)
		}
	})
}

// timeToLoad restarts m while the other members respond to no call, and returns how long it takes to load.
func (h *harness) timeToLoad(m *member) time.Duration {
	for _, o := range h.others(m) {
		o.hangs.Store(true)
	}
	m.restart()
	begun := time.Now()
	<-m.Loaded()
	return time.Since(begun)
}

func TestUnresponsivePeersDoNotDelayTheStartAtTheCurrentLevel(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.eventually("the level has risen", func() bool { return h.level() == raftfsm.Level })
		m := h.members[0]
		for _, stored := range []progress{m.stores.applied.load(), {committed: 1, published: 1}, {published: indexUnknown}} {
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			m.stores.applied.store(stored)
			if took := h.timeToLoad(m); took != 0 {
				t.Errorf("with the stored progress %+v, loading took %v; want no delay", stored, took)
			}
		}
	})
}

func TestUnresponsivePeersDelayTheStartBrieflyBelowTheMinLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, 3)
		defer h.close()
		if err := h.members[2].halt(); err != nil { // It never registers, so the level stays down.
			t.Fatal(err)
		}
		h.leader()
		m := h.members[0]
		m.peers = []string{h.members[1].o.GRPC.String(), h.members[2].o.GRPC.String()}
		if took := h.timeToLoad(m); took != timing.Request {
			t.Errorf("loading took %v; want %v", took, timing.Request)
		}
	})
}
