package proxy

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// These tests cover the safety rules of synchronous mode.

func isTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

func TestSyncFrozenMemberHoldsReplies(t *testing.T) {
	s := newSyncSite(t, "", "")
	s.serve(s.replicas...)
	writer, reader := s.client(), s.client()
	must(t, s.replicas[1].Freeze())
	writer.send("SET k v").expectHeld()
	reader.send("GET k").expectHeld()
	s.untilError("no acknowledgement from in-sync replica " + s.replicas[1].Addr())
	must(t, s.replicas[1].Thaw())
	writer.expect("+OK")
	reader.expect("$1", "v")

	// Removing the member releases the reply.
	must(t, s.replicas[1].Freeze())
	writer.send("SET k w").expectHeld()
	s.commit(s.syncGroup(1, s.replicas[0]))
	writer.expect("+OK")
}

func TestSyncIgnoresAcknowledgementsOfNonMembers(t *testing.T) {
	s := newSyncSite(t, "", "replica-priority 0", "")
	s.serve(s.replicas[0])
	c := s.client()
	must(t, s.replicas[0].Freeze())
	before, began := s.calls("wait"), time.Now()
	c.send("SET k v").expectHeld()
	// The other replicas' acknowledgements must not end each WAIT immediately.
	if n, most := s.calls("wait")-before, 5+2*int(time.Since(began)/waitTimeout); n > most {
		t.Errorf("got %d WAIT commands while the reply was held; want at most %d", n, most)
	}
	must(t, s.replicas[0].Thaw())
	c.expect("+OK")
}

func TestSyncAddressListedTwiceNeedsBothAcknowledgements(t *testing.T) {
	set := &SyncSet{Replicas: []string{one}}
	for _, c := range []struct {
		acks []Ack
		want bool
	}{
		{nil, false},
		{[]Ack{{two, 10}}, false},
		{[]Ack{{one, 9}, {two, 10}}, false},
		{[]Ack{{one, 10}, {two, 9}}, true},
		{[]Ack{{one, 10}, {one, 9}}, false},
		{[]Ack{{one, 9}, {one, 10}}, false},
		{[]Ack{{one, 11}, {one, 10}}, true},
	} {
		if got := len(set.lagging(c.acks, 10)) == 0; got != c.want {
			t.Errorf("%v: got acknowledged = %v; want %v", c.acks, got, c.want)
		}
	}
}

// Once the leader sees the new version, no reply is released without the new replica. That includes
// a reply whose round began under the old version.
func TestSyncUsesTheNewSetBeforeAnnouncingItsVersion(t *testing.T) {
	s := newSyncSite(t, "", "")
	s.serve(s.replicas[0])
	c := s.client()
	must(t, s.replicas[0].Freeze())
	must(t, s.replicas[1].Freeze())
	c.send("SET k v").expectHeld()
	s.commit(s.syncGroup(2, s.replicas...))
	s.untilNamed(2)
	must(t, s.replicas[0].Thaw())
	c.expectHeld()
	must(t, s.replicas[1].Thaw())
	c.expect("+OK")
	s.until("the new version", func(st Status) bool { return st.SyncVersion == 2 })
}

// The barrier is named before it confirms the set, and then ignores the older set of a lagging source.
func TestSyncUsesConfirmedSet(t *testing.T) {
	s := newSyncSite(t, "")
	outdated, current := s.syncGroup(1), s.syncGroup(2, s.replicas[0])
	outdated.Revision, current.Revision = 1, 3
	s.source.set(outdated)
	confirm := make(chan struct{})
	s.options.Confirm = func(context.Context, string) (Group, error) {
		select {
		case <-confirm:
			return current, nil
		default:
			return Group{}, errors.New("no leader")
		}
	}
	s.start()
	s.untilNamed(1)
	s.untilError("no leader has confirmed")
	c := s.wrap(dial(t, s.addr)).send("SET k v")
	s.until("a waiting client", func(st Status) bool { return st.Waiting == 1 })
	if got := s.direct("EXISTS", "k"); got != "0" {
		t.Fatal("a client reached the master before the set was confirmed")
	}
	close(confirm)
	c.expect("+OK")
	s.untilNamed(2)

	must(t, s.replicas[0].Freeze())
	outdated.Revision = 2
	s.source.set(outdated)
	c.send("SET k w").expectHeld()
	outdated.Sync = nil
	s.source.set(outdated)
	c.expectHeld()

	// The outdated state does not apply after the barrier has ended either.
	s.killBarrier()
	c.expectClosed()
	s.wrap(dial(t, s.addr)).send("PING")
	s.untilError("the barrier connection failed")
	s.until("a waiting client", func(st Status) bool { return st.Waiting == 1 })
}

func TestSyncKilledBarrierClosesClients(t *testing.T) {
	for _, members := range []int{0, 1} {
		t.Run(strconv.Itoa(members)+" members", func(t *testing.T) {
			s := newSyncSite(t, "")
			s.serve(s.replicas[:members]...)
			writer, idle := s.client(), s.client()
			s.killBarrier()
			_, _ = writer.Write([]byte("SET k v\r\n"))
			writer.expectClosed()
			idle.expectClosed()
			s.client().send("SET k v").expect("+OK")
		})
	}
}

func TestSyncRestartedMasterReleasesNothing(t *testing.T) {
	s := newSyncSite(t, "")
	s.serve(s.replicas...)
	c := s.client()
	must(t, s.replicas[0].Freeze())
	c.send("SET k v").expectHeld()
	previous := s.syncGroup(1)
	must(t, s.master.Kill())
	must(t, s.master.Start(t.Context()))
	s.commit(previous) // An empty set would release anything.
	c.expectClosed()
	s.untilError("has restarted")
	next := s.wrap(dial(t, s.addr)).send("GET k")
	s.until("a waiting client", func(st Status) bool { return st.Waiting == 1 })
	s.commit(s.syncGroup(2))
	next.expect("$-1")
}

func TestSyncDemotedMasterReleasesNothing(t *testing.T) {
	s := newSyncSite(t, "")
	s.serve()
	c := s.client()
	s.direct("REPLICAOF", "127.0.0.1", strconv.Itoa(s.replicas[0].Port()))
	_, _ = c.Write([]byte("PING\r\n"))
	c.expectClosed()
	s.untilError("not a master")
}

// If the option is turned off together with a failover, the old master's replies are not released.
func TestSyncNewMasterDropsHeldReplies(t *testing.T) {
	s := newSyncSite(t, "")
	s.serve(s.replicas...)
	c := s.client()
	must(t, s.replicas[0].Freeze())
	c.send("SET k v").expectHeld()
	s.commit(group(s.replicas[0].Addr()))
	c.expectClosed()
}

func TestSyncBlockedSetClosesClientsAfterWait(t *testing.T) {
	s := newSyncSite(t)
	s.serve()
	c := s.client()
	s.settings.Wait = 100 * time.Millisecond
	s.proxy.Set(s.settings)
	blocked := s.syncGroup(1)
	blocked.Sync.Blocked = true
	s.commit(blocked)
	s.untilError("no replica is in sync")
	c.send("SET k v").expectClosed()
	s.wrap(dial(t, s.addr)).send("SET other v").expectClosed()
	if got := s.direct("EXISTS", "other"); got != "0" {
		t.Error("a new client reached the master of a blocked set")
	}
}

// A blocked set may list a replica that is still joining. Its acknowledgements release nothing.
func TestSyncBlockedSetWithJoiningReplicaHoldsReplies(t *testing.T) {
	s := newSyncSite(t, "")
	s.serve(s.replicas...)
	c := s.client()
	blocked := s.syncGroup(2, s.replicas...)
	blocked.Sync.Blocked = true
	s.commit(blocked)
	s.untilError("no replica is in sync")
	c.send("SET k v").expectHeld()
	s.commit(s.syncGroup(3, s.replicas...))
	c.expect("+OK")
}

// farConn is a barrier connection whose rounds take longer than one WAIT. It counts the calls of TryBegin.
type farConn struct {
	BarrierConn
	tries *atomic.Int64
}

func (c farConn) Begin(n int, timeout time.Duration) (int64, []Ack, error) {
	time.Sleep(2 * timeout) // This is the delay of the link. The test does not wait for an event here.
	return c.BarrierConn.Begin(n, timeout)
}

func (c farConn) TryBegin(n int, timeout time.Duration) (int64, []Ack, bool) {
	c.tries.Add(1)
	return c.BarrierConn.TryBegin(n, timeout)
}

// Over a long link, a relay's own round would always be overdue, and double the latency.
func TestSyncRelayRunsNoRoundOverLongLink(t *testing.T) {
	s := newSyncSite(t, "")
	var tries atomic.Int64
	dialBarrier := s.options.DialBarrier
	s.options.DialBarrier = func(ctx context.Context, name string, at Backend, version uint64) (BarrierConn, error) {
		conn, err := dialBarrier(ctx, name, at, version)
		return farConn{conn, &tries}, err
	}
	s.serve(s.replicas...)
	c := s.client()
	for range 5 {
		c.send("SET k v").expect("+OK")
	}
	if n := tries.Load(); n > 0 {
		t.Errorf("the relay began %d rounds; want none", n)
	}
}

// elsewhere is a connection that reports another remote IP address.
type elsewhere struct{ net.Conn }

func (elsewhere) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)} }

func TestSyncClientMustReachTheBarriersHost(t *testing.T) {
	s := newSyncSite(t)
	var dials atomic.Int64
	s.options.Dial = func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil && dials.Add(1) <= 2 {
			return elsewhere{conn}, nil
		}
		return conn, err
	}
	s.commit(group(s.master.Addr()))
	s.start()
	early := s.client()
	s.commit(s.syncGroup(1))
	early.expectClosed()
	s.client()
	if n := dials.Load(); n != 3 {
		t.Errorf("got %d dials; want 3, because the second one reached another host", n)
	}
}

// The fallback of a replica port shares the barrier of the master port.
func TestSyncPortsShareOneBarrier(t *testing.T) {
	s := newSyncSite(t, "")
	s.settings.Services = []Service{{Name: "m", To: ReplicasOrMaster}, {Name: "m", Port: 1, To: Master}}
	s.serve(s.replicas...)
	c := s.client()
	s.untilNamed(1)
	must(t, s.replicas[0].Freeze())
	c.send("SET k v").expectHeld()
	s.proxy.Set(Settings{})
	c.expectClosed()
	poll.True(t, "the barrier connection to close", func() bool { return len(s.barriers()) == 0 })
}

// Without clients, a stall is reported and cleared, and a healthy master's offset does not move.
func TestSyncIdleChecksReportStallsWithoutWriting(t *testing.T) {
	tier.Extended(t)
	s := newSyncSite(t, "")
	s.direct("CONFIG", "SET", "repl-ping-replica-period", "3600")
	s.serve(s.replicas...)
	must(t, s.replicas[0].Freeze())
	s.direct("SET", "k", "v")
	s.untilError(s.replicas[0].Addr())
	must(t, s.replicas[0].Thaw())
	s.until("the recovery", func(st Status) bool { return st.SyncError == "" })

	offset, before := s.info("master_repl_offset"), s.calls("role")
	poll.True(t, "two idle checks", func() bool { return s.calls("role") >= before+2 })
	if now := s.info("master_repl_offset"); now != offset {
		t.Errorf("the offset of an idle master moved from %s to %s", offset, now)
	}
}
