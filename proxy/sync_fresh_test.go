package proxy

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// These tests check that a reply is released only on acknowledgements that were sent after it was read.

// forEachBarrierUser runs a test with the default user, and with a user that has only the documented
// ACL permissions. Before Redis 7.2, that user may not publish. The master sends no periodic pings.
func forEachBarrierUser(t *testing.T, test func(t *testing.T, s *syncSite)) {
	t.Parallel()
	for _, user := range []string{"default", "documented"} {
		t.Run(user, func(t *testing.T) {
			s := newSyncSite(t, "")
			s.direct("CONFIG", "SET", "repl-ping-replica-period", "3600")
			if user == "documented" {
				s.useDocumentedUser()
			}
			test(t, s)
		})
	}
}

func (s *syncSite) useDocumentedUser() {
	rules := "on >secret +info +role +wait +client|setname +spublish &" + redisconn.BarrierChannel
	switch version := s.info("redis_version"); {
	case strings.HasPrefix(version, "6."):
		rules = "on >secret +info +role +wait +client|setname"
	case strings.HasPrefix(version, "7.0."):
		rules = "on >secret resetchannels +info +role +wait +client|setname"
	}
	s.direct(strings.Fields("ACL SETUSER barrier " + rules)...)
	s.options.DialBarrier = func(ctx context.Context, _ string, master Backend, version uint64) (BarrierConn, error) {
		target := targetAt(master.Addr)
		target.User, target.Pass = "barrier", raftfsm.NewSecret("secret")
		return new(redisconn.Dialer).DialBarrier(ctx, target, version, "test")
	}
}

// untilAllAcknowledged waits until the only replica has acknowledged the master's whole stream.
func (s *syncSite) untilAllAcknowledged() {
	s.t.Helper()
	poll.True(s.t, "the replica's periodic acknowledgement", func() bool {
		return strings.Contains(s.info("slave0"), ",offset="+s.info("master_repl_offset")+",")
	})
}

// To the master, a frozen replica looks like one that was promoted on the other side of a partition.
func TestSyncOldAcknowledgementsReleaseNothing(t *testing.T) {
	forEachBarrierUser(t, func(t *testing.T, s *syncSite) {
		s.direct("CONFIG", "SET", "hz", "500") // WAIT then times out before the relay gives up its own round.
		s.serve(s.replicas...)
		c := s.client()
		c.send("SET k old").expect("+OK")
		s.untilAllAcknowledged()
		must(t, s.replicas[0].Freeze())
		c.send("GET k").expectHeld()
		must(t, s.replicas[0].Thaw())
		c.expect("$3", "old")
	})
}

// countingConn counts the calls of Wait, each of which is an additional exchange of a round.
type countingConn struct {
	BarrierConn
	waits *atomic.Int64
}

func (c countingConn) Begin(n int, _ time.Duration) (int64, []Ack, error) {
	return c.BarrierConn.Begin(n, limit) // A slow machine must not cause additional exchanges.
}

func (c countingConn) Wait(n int, _ time.Duration) ([]Ack, error) {
	c.waits.Add(1)
	return c.BarrierConn.Wait(n, limit)
}

// A round needs one exchange. Without SPUBLISH, it needs a second one if the replicas have acknowledged
// everything, which they do once a second.
func TestSyncRoundUsuallyNeedsOneExchange(t *testing.T) {
	forEachBarrierUser(t, func(t *testing.T, s *syncSite) {
		var waits atomic.Int64
		dialBarrier := s.options.DialBarrier
		s.options.DialBarrier = func(ctx context.Context, name string, at Backend, v uint64) (BarrierConn, error) {
			conn, err := dialBarrier(ctx, name, at, v)
			return countingConn{conn, &waits}, err
		}
		s.serve(s.replicas...)
		c := s.client()
		s.untilAllAcknowledged()
		waits.Store(0)
		began := time.Now()
		for range 200 {
			c.send("GET k").expect("$-1")
		}
		if n, most := waits.Load(), 2+int64(time.Since(began)/time.Second); n > most {
			t.Errorf("got %d additional exchanges for 200 reads; want at most %d", n, most)
		}
	})
}

// lateConn is a barrier connection to a master whose replicas are far away: no acknowledgement
// arrives within a round's first two exchanges.
type lateConn struct {
	BarrierConn
	waits int
}

func (c *lateConn) Begin(n int, timeout time.Duration) (int64, []Ack, error) {
	c.waits = 0
	offset, _, err := c.BarrierConn.Begin(n, timeout)
	return offset, nil, err
}

func (c *lateConn) Wait(n int, timeout time.Duration) ([]Ack, error) {
	acks, err := c.BarrierConn.Wait(n, timeout)
	if c.waits++; c.waits == 1 {
		return nil, err
	}
	return acks, err
}

// New clients wait during a stall, so a stall must clear without a client's help.
func TestSyncStallClearsWithoutClients(t *testing.T) {
	tier.Extended(t)
	forEachBarrierUser(t, func(t *testing.T, s *syncSite) {
		dialBarrier := s.options.DialBarrier
		s.options.DialBarrier = func(ctx context.Context, name string, at Backend, v uint64) (BarrierConn, error) {
			conn, err := dialBarrier(ctx, name, at, v)
			return &lateConn{BarrierConn: conn}, err
		}
		s.serve(s.replicas...)
		s.untilAllAcknowledged()
		must(t, s.replicas[0].Freeze())
		s.commit(s.syncGroup(2, s.replicas...))
		s.untilError(s.replicas[0].Addr())
		before := s.calls("wait")
		poll.True(t, "another round", func() bool { return s.calls("wait") >= before+4 })
		must(t, s.replicas[0].Thaw())
		s.until("the recovery", func(st Status) bool { return st.SyncError == "" && st.SyncVersion == 2 })
	})
}

// A paused master adds nothing to the replication stream, so no acknowledgement can be new.
func TestSyncWritePauseHoldsReads(t *testing.T) {
	forEachBarrierUser(t, func(t *testing.T, s *syncSite) {
		s.serve(s.replicas...)
		c := s.client()
		s.untilAllAcknowledged()
		const pause = 300 * time.Millisecond
		command := []string{"CLIENT", "PAUSE", strconv.FormatInt(pause.Milliseconds(), 10), "WRITE"}
		if strings.HasPrefix(s.info("redis_version"), "6.0.") {
			command = command[:3] // This version can only pause all commands.
		}
		began := time.Now()
		s.direct(command...)
		c.send("GET k").expect("$-1")
		if took := time.Since(began); took < pause/2 {
			t.Errorf("got the reply after %v; want it after the pause of %v", took, pause)
		}
	})
}
