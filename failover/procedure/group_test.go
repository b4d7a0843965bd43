package procedure

import (
	"errors"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// closable is a connection that supports only Close.
type closable struct {
	Conn
	closed bool
}

func (c *closable) Close() error {
	c.closed = true
	return nil
}

// The state of instances that have left the group is dropped, and the state of the others is kept.
func TestFormerInstancesAreForgotten(t *testing.T) {
	m := &raftfsm.Master{Name: "m", Address: addr(1), Instances: []raftfsm.Instance{{Addr: addr(1)}, {Addr: addr(2)}}}
	s, now := newLeader(t).NewGroup("m"), time.Now()
	conns := map[raftfsm.Addr]*closable{}
	for _, a := range []raftfsm.Addr{addr(1), addr(2), addr(3)} {
		conns[a] = &closable{}
		s.keepConn(a, conns[a])
		s.noteLockout(a, errors.New("refused"))
		s.recordInfo(a, &detector.Info{})
		only := []raftfsm.Addr{a}
		s.remember(result{
			notReconfigured: only, limitsFailed: only, limitsRestored: only,
			repointedAt: map[raftfsm.Addr]time.Time{a: now},
		}, now)
		s.redialAt[a] = now
	}
	shared := s.memory
	s.pruneRemoved(m)
	kept := func(mem observed.Memory) []int {
		return []int{
			len(mem.Follow.RetryAt), len(mem.Follow.RepointedAt), len(mem.Fence.HasOwnLimits), len(mem.Fence.RetryAt),
		}
	}
	for _, n := range append(kept(s.memory), len(s.conns), len(s.lockouts), len(s.readings), len(s.repointFailures),
		len(s.redialAt)) {
		if n != 2 {
			t.Errorf("%d entries in a map; want those of the two instances", n)
		}
	}
	for _, n := range kept(shared) {
		if n != 3 {
			t.Errorf("%d entries in a map that others may read; want it unchanged", n)
		}
	}
	if conns[addr(1)].closed || conns[addr(2)].closed || !conns[addr(3)].closed {
		t.Error("want only the connection to the former instance closed")
	}
}
