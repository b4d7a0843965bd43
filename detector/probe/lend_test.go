package probe

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func (r *harness) lend(a string) (*redisconn.Conn, func(), error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 300*time.Millisecond)
	defer cancel()
	return r.fleet.Lend(ctx, addrOf(a))
}

// Lending and returning a connection causes no SDOWN, even if no new connection can be opened.
func TestLendingAConnectionCausesNoSDown(t *testing.T) {
	withGroup(t, func(r *harness) {
		time.Sleep(20 * time.Second)
		r.at(replica).SetMaxClients(1)
		for range 20 {
			c, giveBack, err := r.lend(replica)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.SetName(r.t.Context(), "order"); err != nil ||
				!slices.Equal(r.at(replica).Clients(), []string{"order"}) {
				t.Fatalf("got %v, %v; want one connection named order", err, r.at(replica).Clients())
			}
			if _, _, err := r.lend(replica); err == nil {
				t.Fatal("lent twice at a time")
			}
			time.Sleep(900 * time.Millisecond)
			giveBack()
			time.Sleep(time.Second)
			if o := r.observe(replica); o.Down || !o.Connected || time.Since(o.LastReply) > 200*time.Millisecond {
				t.Fatalf("got %+v; want it up and connected, with a reply of the last 200ms", o)
			}
			if names := r.at(replica).Clients(); !slices.Equal(names, []string{clientName}) {
				t.Fatalf("connections %v; want %q", names, []string{clientName})
			}
		}
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
		r.at(replica).Crash()
		if took := r.downAfter(replica, 3*time.Second); took != time.Second {
			t.Errorf("a crash afterwards is known after %v; want %v", took, time.Second)
		}
	})
}

// A connection that comes back broken is replaced, and a later hang causes an SDOWN after
// down-after.
func TestBrokenLentConnectionIsReplaced(t *testing.T) {
	withGroup(t, func(r *harness) {
		c, giveBack, err := r.lend(replica)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
		giveBack()
		if o := r.observe(replica); o.Down || !o.Connected {
			t.Errorf("got %+v; want it up and connected", o)
		}
		c, giveBack, err = r.lend(replica)
		if err != nil {
			t.Fatal(err)
		}
		r.at(replica).Hang()
		time.Sleep(500 * time.Millisecond)
		_ = c.Close()
		giveBack()
		if took := r.downAfter(replica, 3*time.Second); took != time.Second {
			t.Errorf("SDOWN came %v after it came back; want %v", took, time.Second)
		}
	})
}

// Lend fails quickly for an instance that is unresponsive, dead or unknown.
func TestLendFailsQuicklyWithoutAConnection(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Crash()
		r.at(replica).Hang()
		time.Sleep(200 * time.Millisecond)
		for _, a := range []string{master, replica, "10.0.0.9:6379"} {
			began := time.Now()
			if _, _, err := r.lend(a); err == nil || time.Since(began) > 300*time.Millisecond {
				t.Errorf("%s: got %v after %v; want an error and after at most %v", a, err, time.Since(began),
					300*time.Millisecond)
			}
		}
		r.at(replica).Resume()
		synctest.Wait()
		_, giveBack, err := r.lend(replica)
		if err != nil {
			t.Fatal(err)
		}
		r.fakeCluster.setOption("m", "auth-pass", "another") // This makes the prober reconnect.
		time.Sleep(100 * time.Millisecond)
		giveBack()
		time.Sleep(time.Second)
		if o := r.observe(replica); o.Down || !o.Connected {
			t.Errorf("got %+v; want it up and connected", o)
		}
	})
}

// Repeatedly closing the connections of all nodes does not look like a crash.
func TestKilledConnectionsCauseNoSDown(t *testing.T) {
	tier.Extended(t)
	withGroup(t, func(r *harness) {
		ctx := r.t.Context()
		killer, err := (&redisconn.Dialer{DialContext: r.net.From("b")}).Dial(ctx,
			redisconn.Target{Addr: addrOf(replica)}, "b")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = killer.Close() }()
		for i := range 2000 {
			if _, err := killer.KillUser(ctx, "default"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Duration(1+i%97) * time.Millisecond)
		}
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want 0", n)
		}
		if o := r.observe(replica); o.Down || !o.Connected || len(r.fakeCluster.reports()) != 0 {
			t.Errorf("got %+v; want it up and connected, and no vote reported", o)
		}
	})
}
