package probe

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// resetHosts is a network on which hosts lose power. Unlike [fakeredis.Net.Drop], it never delivers the
// requests of an old connection, and repeats a SYN only once per second.
type resetHosts struct {
	off           atomic.Bool
	resets, dials atomic.Int64
}

func (h *resetHosts) powerOff() {
	h.off.Store(true)
	h.resets.Add(1)
}

func (h *resetHosts) dialer(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		h.dials.Add(1)
		for h.off.Load() {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(time.Second + time.Millisecond):
			}
		}
		conn, err := n.From("a")(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return resetConn{conn, h, h.resets.Load()}, nil
	}
}

type resetConn struct {
	net.Conn
	hosts  *resetHosts
	resets int64
}

func (c resetConn) Write(b []byte) (int, error) {
	if c.resets != c.hosts.resets.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestReturnOfAHostIsNoticedWithinTwoSeconds(t *testing.T) {
	for _, closes := range []bool{false, true} {
		var hosts resetHosts
		withHarness(t, hosts.dialer, func(r *harness) {
			r.net.Add(master)
			r.fakeCluster.monitor("m", master, "down-after-milliseconds", "30000")
			r.start()
			for away := 2 * time.Second; away < 45*time.Second; away += 1300 * time.Millisecond {
				time.Sleep(5 * time.Second)
				hosts.powerOff()
				if closes {
					r.at(master).Restart(false)
				}
				time.Sleep(away)
				hosts.off.Store(false)
				back := time.Now()
				time.Sleep(2 * time.Second)
				if r.observe(master).InfoAt.Before(back) {
					r.t.Fatalf("away for %v, connection closed: %t: got no INFO within 2 s", away, closes)
				}
			}
		})
	}
}

func TestDialsToManyResetHostsAreRateLimited(t *testing.T) {
	tier.Extended(t)
	var hosts resetHosts
	withHarness(t, hosts.dialer, func(r *harness) {
		const masters, seconds = 600, 25
		for i := range masters {
			a := fmt.Sprintf("10.9.%d.%d:6379", i/200, 1+i%200)
			r.net.Add(a)
			r.fakeCluster.monitor(a, a, "down-after-milliseconds", "60000")
		}
		r.start()
		time.Sleep(5 * time.Second)
		hosts.dials.Store(0)
		hosts.powerOff()
		time.Sleep(seconds * time.Second)
		if got := hosts.dials.Load(); got > seconds*redialsPerSecond {
			t.Errorf("got %d dials in %d s; want at most %d per second", got, seconds, redialsPerSecond)
		}
		hosts.off.Store(false)
		time.Sleep(maxProbeInterval)
		if got := r.fleet.overdue.Load(); got != 0 {
			t.Errorf("%d replies are still overdue; want 0", got)
		}
	})
}
