package probe

import (
	"context"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// stalled simulates a connection of a paused process. A read in progress returns only after the
// pause, with a timeout, and data that arrived meanwhile is left for the next read.
type stalled struct {
	net.Conn
	until *atomic.Int64
	// arrived is the data for the next read. Only one goroutine reads a connection.
	arrived []byte
}

func (s *stalled) Read(b []byte) (int, error) {
	if len(s.arrived) > 0 {
		n := copy(b, s.arrived)
		s.arrived = s.arrived[n:]
		return n, nil
	}
	n, err := s.Conn.Read(b)
	left := time.Until(time.Unix(0, s.until.Load()))
	if left <= 0 {
		return n, err
	}
	time.Sleep(left)
	s.arrived = append(s.arrived, b[:n]...)
	return 0, os.ErrDeadlineExceeded
}

func stalling(until *atomic.Int64) func(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
	return func(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := n.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &stalled{Conn: c, until: until}, nil
		}
	}
}

func TestReplyReceivedDuringAProcessPausePreventsSDown(t *testing.T) {
	var until atomic.Int64
	withHarness(t, stalling(&until), func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master)
		r.start()
		time.Sleep(time.Second)
		for range 5 {
			until.Store(time.Now().Add(3 * time.Second).UnixNano())
			time.Sleep(4 * time.Second)
			if o := r.observe(master); o.Down {
				t.Fatalf("got %+v; want it up", o)
			}
		}
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
	})
}

// A reply that arrived during a pause counts, even if the pause was too short to restart the
// timers.
func TestReplyReceivedDuringAShortPausePreventsSDown(t *testing.T) {
	var until atomic.Int64
	withHarness(t, stalling(&until), func(r *harness) {
		i := r.net.Add(master)
		r.fakeCluster.monitor("m", master)
		r.start()
		time.Sleep(time.Second)
		i.Hang()
		wait.Poller{Interval: time.Millisecond}.True(r.t, "a PING is unanswered", func() bool {
			return !r.observe(master).LastPingSent.IsZero()
		})
		sent := r.observe(master).LastPingSent
		time.Sleep(time.Until(sent.Add(600 * time.Millisecond)))
		until.Store(sent.Add(1050 * time.Millisecond).UnixNano())
		time.Sleep(100 * time.Millisecond)
		i.Resume()
		time.Sleep(2 * time.Second)
		if o := r.observe(master); o.Down || r.sdowns.n.Load() != 0 {
			t.Errorf("got %+v, %d SDOWNs; want it up, and no SDOWN", o, r.sdowns.n.Load())
		}
	})
}

// The part of an outage that overlaps a pause of this process does not count.
func TestProcessPauseDoesNotCountTowardDownAfter(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		time.Sleep(900 * time.Millisecond)
		pr, _ := r.fleet.probers.lookup(addrOf(master))
		pr.handleProcessPause(99 * time.Millisecond)
		pr.handleProcessPause(300 * time.Millisecond)
		if took := r.downAfter(master, 2*time.Second); took != time.Second {
			t.Errorf("SDOWN came %v after the pause, want down-after", took)
		}
	})
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.downAfter(master, 2*time.Second)
		pr, _ := r.fleet.probers.lookup(addrOf(master))
		pr.handleProcessPause(time.Minute)
		synctest.Wait()
		if !r.observe(master).Down {
			t.Error("a process pause cleared an SDOWN")
		}
	})
}

// A deadline that fires late, or while the process's heartbeat is overdue, restarts the timers
// instead of causing an SDOWN.
func TestLateDeadlineRestartsTheTimers(t *testing.T) {
	for name, stall := range map[string]func(*Fleet) (planned time.Time){
		"late": func(*Fleet) time.Time { return time.Now().Add(-101 * time.Millisecond) },
		"no pulse": func(f *Fleet) time.Time {
			f.pulse.Lock()
			defer f.pulse.Unlock()
			f.pulse.Beat(time.Now().Add(-250 * time.Millisecond))
			return time.Now()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGroup(t, func(r *harness) {
				time.Sleep(time.Millisecond) // The heartbeat comes at full tenths of a second.
				pr, _ := r.fleet.probers.lookup(addrOf(master))
				pr.mu.Lock()
				pr.track.RecordBreak(time.Now().Add(-2*time.Second), raftfsm.CauseRefused)
				pr.updateDownState(time.Now(), stall(r.fleet))
				deadline, ok := pr.track.Deadline(pr.plan.limits)
				pr.mu.Unlock()
				if !ok || time.Until(deadline) != time.Second || r.sdowns.n.Load() != 0 {
					t.Errorf("deadline in %v %v, %d SDOWNs; want a deadline in 1s, and no SDOWN", time.Until(deadline),
						ok, r.sdowns.n.Load())
				}
			})
		})
	}
}

// A firewall that drops an established flow causes no SDOWN, because a second connection is tried
// at half of down-after.
func TestSecondConnectionPreventsSDownOnADroppedFlow(t *testing.T) {
	var mute atomic.Pointer[net.Conn]
	withHarness(t, func(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := n.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return muted{c, &mute}, nil
		}
	}, func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master)
		r.start()
		time.Sleep(3 * inspectTick / 2) // Wait for the inspection, which opens an extra connection.
		for range 10 {
			time.Sleep(time.Second)
			mute.Store(new(net.Conn)) // The next connection to be used is partitioned permanently.
			time.Sleep(650 * time.Millisecond)
			if o := r.observe(master); o.Down || time.Since(o.LastReply) > 150*time.Millisecond {
				t.Fatalf("no reply for %v: %+v; want it up, and a reply of the last %v", time.Since(o.LastReply), o,
					150*time.Millisecond)
			}
			if n := len(r.at(master).Clients()); n != 1 {
				t.Fatalf("got %d connections; want 1", n)
			}
		}
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
	})
}

// muted drops all writes of the first connection that writes after mute is set.
type muted struct {
	net.Conn
	mute *atomic.Pointer[net.Conn]
}

func (m muted) Write(b []byte) (int, error) {
	if c := m.mute.Load(); c != nil {
		if *c == nil {
			own := m.Conn
			m.mute.Store(&own)
			return len(b), nil
		}
		if *c == m.Conn {
			return len(b), nil
		}
	}
	return m.Conn.Write(b)
}

// A slow reply is attributed to this process only if the process was stalled during that probe.
func TestObservationReportsAStallDuringAProbe(t *testing.T) {
	for _, stall := range []time.Duration{0, 200 * time.Millisecond} {
		withGroups(t, 1, func(r *harness, masterOf func(int) string) {
			check := func(field string, got time.Duration) {
				t.Helper()
				if got < stall || stall == 0 && got != 0 {
					t.Errorf("after a stall of %v: %s is %v", stall, field, got)
				}
			}
			r.start()
			time.Sleep(3 * time.Second)
			r.at(masterOf(0)).Hang()
			// A longer wait would start a second connection, whose reply could replace that of the probe.
			for r.observe(masterOf(0)).LastPingSent.IsZero() {
				time.Sleep(10 * time.Millisecond)
			}
			if stall > 0 {
				r.fleet.pulse.Lock()
				r.fleet.pulse.Beat(time.Now().Add(gridStep + stall))
				r.fleet.pulse.Unlock()
			}
			check("PendingStall", r.observe(masterOf(0)).PendingStall)
			r.at(masterOf(0)).Resume()
			time.Sleep(10 * time.Millisecond)
			check("PingStall", r.observe(masterOf(0)).PingStall)
		}, "down-after-milliseconds", "30000")
	}
}
