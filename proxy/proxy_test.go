package proxy

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A change of master immediately closes the connections to the old master, and new connections go
// to the new one.
func TestMasterChangeClosesConnectionsToTheOldMaster(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		s.instance(two)
		s.source.set(group(one, two))
		old := s.client()
		s.wants(old.ask(), one)
		s.source.set(Group{Master: Backend{Addr: one}, Unavailable: true})
		s.wants(old.ask(), one) // It may be unreachable only from this node.
		s.source.set(group(two, one))
		if !old.closed() {
			t.Error("the connection to the former master is still open; want it closed")
		}
		next := s.client()
		s.wants(next.ask(), two)
		s.source.set(Group{Master: Backend{Addr: two}, Leaving: true})
		synctest.Wait()
		later := time.AfterFunc(time.Second, func() { s.source.set(group(two)) }) // it has stayed the master
		defer later.Stop()
		s.wants(next.ask(), "") // A master that is being replaced gets no more commands.
		_ = next.Close()
		s.wants(s.client().ask(), two)
		_ = old.Close()
		synctest.Wait()
		if got := s.Status()[0]; got.Switched != 2 || got.Open != 1 || got.Waiting != 0 {
			t.Errorf("got %+v; want 2 closed by a switch, 1 open", got)
		}
		s.source.set(Group{}) // The master is removed. Connected clients stay connected.
		last := s.client()
		_, _ = last.Write([]byte("who\n"))
		if last.closed() {
			t.Error("a client is refused immediately while no master is known; want it held")
		}
	})
}

func TestUntrustedSourceClosesConnections(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		s.source.set(group(one))
		c := s.client()
		s.wants(c.ask(), one)
		s.source.set(Group{})
		s.wants(c.ask(), one)
		s.source.set(Group{Untrusted: true})
		if !c.closed() {
			t.Error("the connection is still open; want it closed")
		}
		_ = c.Close()
	})
}

// A client waits for a master, but no longer than Settings.Wait.
func TestClientWaitsForAMasterUpToTheLimit(t *testing.T) {
	for _, c := range []struct {
		name   string
		before Group
		after  time.Duration // until the master is available
		took   time.Duration
		want   string
	}{
		{"a master appears in time", Group{}, 4 * time.Second, 4 * time.Second, two},
		{
			"the current master is unavailable",
			Group{Master: Backend{Addr: one}, Unavailable: true},
			time.Second,
			time.Second, two,
		},
		{"the current master refuses connections", group(one), time.Second, time.Second, two},
		{
			"the current master is unresponsive", group("10.1.0.9:6379"), 1100 * time.Millisecond,
			1100 * time.Millisecond, two,
		},
		{"no master appears in time", Group{}, time.Minute, holdFor, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			withProxy(t, Master, func(s *stage) {
				s.net.Cut("10.0.0.1", "10.1.0.9")
				s.source.set(c.before)
				began := time.Now()
				later := time.AfterFunc(c.after, func() {
					s.instance(two)
					s.source.set(group(two))
				})
				defer later.Stop()
				s.wants(s.client().ask(), c.want)
				if took := time.Since(began); took != c.took {
					t.Errorf("it took %v; want %v", took, c.took)
				}
			})
		})
	}
}

// Waiting clients query the source only after a change, instead of polling it.
func TestWaitingClientsDoNotPollTheSource(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		var asked atomic.Int64
		s.source.asked = func() { asked.Add(1) }
		all := make([]*client, 50)
		for i := range all {
			all[i] = s.client()
		}
		for range 40 { // changes of another group
			time.Sleep(holdFor / 50)
			s.source.set(Group{})
		}
		if n := asked.Load(); n > int64(2*len(all)) {
			t.Errorf("%d clients queried the source %d times while nothing changed; want once each", len(all), n)
		}
		s.source.set(group(one))
		for _, c := range all {
			s.wants(c.ask(), one)
		}
	})
}

// A master that comes back is found even if the source signals no change.
func TestRestartedMasterIsFoundWithoutAChangeSignal(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.source.set(group(one))
		later := time.AfterFunc(time.Second, func() { s.instance(one) })
		defer later.Stop()
		began := time.Now()
		s.wants(s.client().ask(), one)
		if took := time.Since(began); took > time.Second+reconnectBackoff.Max {
			t.Errorf("it took %v; want at most a second plus one retry delay", took)
		}
	})
}

// However the source changes between two queries, a client is connected only to the master of the
// latest query.
func TestClientConnectsOnlyToTheLatestMaster(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		for _, a := range []string{one, two, three} {
			s.instance(a)
		}
		asked := 0
		s.source.asked = func() {
			// The master changes on every query except the last few.
			if asked++; asked < 40 {
				s.source.mu.Lock()
				s.source.now = group([]string{one, two}[asked%2])
				s.source.mu.Unlock()
			} else {
				s.source.mu.Lock()
				s.source.now = group(three)
				s.source.mu.Unlock()
			}
		}
		s.wants(s.client().ask(), three)
		if n := s.linesReceived(one) + s.linesReceived(two); n > 0 || asked < 40 {
			t.Errorf("%d lines reached former masters, after %d queries; want none after 40",
				n, asked)
		}
	})
}

// After each of many changes of master, with clients coming and going, all clients are connected to
// the current master.
func TestNoClientReachesAFormerMasterAfterManySwitches(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		all := []string{one, two, three}
		for _, a := range all {
			s.instance(a)
		}
		s.source.set(group(one))
		stop := make(chan struct{})
		for first := range 20 {
			go func() {
				for round := first; ; round++ {
					select {
					case <-stop:
						return
					default:
					}
					c, err := s.net.From("10.2.0.1")(context.Background(), "tcp", at)
					if err != nil {
						return
					}
					for line := range round % 5 {
						_, _ = c.Write([]byte("who\n"))
						time.Sleep(time.Duration((round+line)%3) * time.Millisecond)
					}
					_ = c.Close()
					time.Sleep(time.Millisecond)
				}
			}()
		}
		for n := range 150 {
			master := all[n%3]
			s.source.set(group(master))
			synctest.Wait()
			before := map[string]int{}
			for _, a := range all {
				before[a] = s.linesReceived(a)
			}
			time.Sleep(time.Duration(1+n%5) * time.Millisecond)
			synctest.Wait()
			for _, a := range all {
				if a != master && s.linesReceived(a) != before[a] {
					t.Fatalf("after switch %d clients still send to %s; want none", n, a)
				}
			}
		}
		if s.linesReceived(one) == 0 || s.linesReceived(two) == 0 || s.linesReceived(three) == 0 {
			t.Errorf("lines per instance: %v; want some at every instance", s.lines)
		}
		close(stop)
		time.Sleep(time.Second)
	})
}

// Readers go to the replica with the fewest connections. Without a replica, they go to the master
// if the role allows it.
func TestReadersAreBalancedAcrossReplicas(t *testing.T) {
	withProxy(t, ReplicasOrMaster, func(s *stage) {
		s.instance(one)
		s.instance(two)
		stop := s.instance(three)
		s.source.set(group(one, two, three))
		count := map[string]int{}
		var first []*client
		for range 6 {
			c := s.client()
			first = append(first, c)
			count[c.ask()]++
		}
		if count[two] != 3 || count[three] != 3 {
			t.Errorf("got %v; want 3 for each replica", count)
		}
		s.source.set(group(one, two))
		s.wants(s.client().ask(), two) // three lags, so it gets no new clients but keeps its current ones
		for _, c := range first {
			if c.closed() {
				t.Error("a connection to a replica is closed; want it open")
			}
		}
		s.source.set(group(one, three, two))
		stop()
		s.wants(s.client().ask(), two) // three has fewer clients, but refuses connections
		s.source.set(group(one))
		reader := s.client()
		s.wants(reader.ask(), one)
		s.source.set(group(two, one))
		synctest.Wait()
		// 5 readers of two, which is the master now, and the reader of the old master
		if n := s.Status()[0]; n.Switched != 6 {
			t.Errorf("got %+v; want 6 closed by the switch", n)
		}
		if !reader.closed() {
			t.Error("the reader of the former master is connected; want it closed")
		}
	})
	withProxy(t, Replicas, func(s *stage) {
		s.instance(one)
		s.source.set(group(one))
		began := time.Now()
		s.wants(s.client().ask(), "")
		if took := time.Since(began); took != holdFor {
			t.Errorf("without a replica it took %v; want %v", took, holdFor)
		}
	})
}

// The client of an unresponsive replica is disconnected only if another instance is available.
func TestReaderLeavesAHungReplicaOnlyIfThereIsAnother(t *testing.T) {
	for _, c := range []struct {
		to    Role
		after Group
		moves bool
	}{
		{
			Replicas, Group{
				Master: Backend{Addr: one}, Replicas: []Backend{{Addr: three}}, Unresponsive: []string{two},
			}, true,
		},
		{ReplicasOrMaster, Group{Master: Backend{Addr: one}, Unresponsive: []string{two}}, true},
		{Replicas, Group{Master: Backend{Addr: one}, Unresponsive: []string{two}}, false},
		{ReplicasOrMaster, Group{Master: Backend{Addr: one}, Unavailable: true, Unresponsive: []string{two}}, false},
		{Replicas, Group{Master: Backend{Addr: one}, Replicas: []Backend{{Addr: three}}}, false},
	} {
		withProxy(t, c.to, func(s *stage) {
			s.instance(two)
			s.source.set(group(one, two))
			reader := s.client()
			s.wants(reader.ask(), two)
			if !s.Status()[0].HasTarget {
				t.Error("the proxy has no target; want a replica for new readers")
			}
			s.source.set(c.after)
			if another := len(c.after.Replicas) > 0 ||
				c.to == ReplicasOrMaster && !c.after.Unavailable; s.Status()[0].HasTarget != another {
				t.Errorf("%s, %+v: HasTarget is %t; want %t", c.to, c.after, !another, another)
			}
			if reader.closed() != c.moves {
				t.Errorf("%s, %+v: closed is %t; want %t", c.to, c.after, !c.moves, c.moves)
			}
		})
	}
}

// A removed service and a stopping proxy accept no new clients, and give connected clients a grace
// period.
func TestRemovedServiceGivesClientsAGracePeriod(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		s.source.set(group(one))
		c := s.client()
		s.wants(c.ask(), one)
		s.Set(Settings{Grace: graceFor})
		synctest.Wait()
		if _, err := s.net.From("10.2.0.1")(t.Context(), "tcp", at); err == nil {
			t.Error("a removed port still accepts clients; want it closed")
		}
		s.Set(Settings{Services: []Service{{Name: "m", Port: port, To: Master}}, Wait: holdFor, Grace: graceFor})
		synctest.Wait()
		s.wants(s.client().ask(), one) // it can be served again meanwhile
		time.Sleep(graceFor - time.Millisecond)
		s.wants(c.ask(), one)
		time.Sleep(time.Millisecond)
		if !c.closed() {
			t.Errorf("the connection is still open after %v; want it closed", graceFor)
		}
	})
}

// A client outside the allowlist or over the limit is rejected, without affecting other clients.
func TestClientLimitAndAllowlistRejectClients(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		s.source.set(group(one))
		all := make([]*client, 100)
		for i := range all {
			all[i] = s.client()
			s.wants(all[i].ask(), one)
		}
		s.wants(s.client().readLine(), "-ERR max number of clients reached")
		_ = all[0].Close()
		synctest.Wait()
		s.wants(s.client().ask(), one)

		next := *s.settings.Load()
		next.Allow = []netip.Prefix{netip.MustParsePrefix("10.3.0.0/16")}
		s.Set(next)
		_ = all[1].Close()
		synctest.Wait()
		s.wants(s.client().readLine(), "")
		if got := s.Status()[0]; got.Refused != 2 {
			t.Errorf("got %+v; want 2 refused", got)
		}
	})
}

// A port that is in use is retried, and the other services do not wait for it.
func TestPortInUseIsRetried(t *testing.T) {
	withProxy(t, Master, func(s *stage) {
		s.instance(one)
		s.source.set(group(one))
		taken, err := s.net.Listen(t.Context(), "tcp", "10.0.0.1:7001")
		if err != nil {
			t.Fatal(err)
		}
		next := *s.settings.Load()
		next.Services = append(next.Services, Service{Name: "m", Port: 7001, To: Master})
		s.Set(next)
		synctest.Wait()
		s.wants(s.client().ask(), one)
		if got := s.Status(); len(got) != 2 || got[0].ListenError != "" || got[1].ListenError == "" {
			t.Errorf("got %+v; want a listen error at the second port", got)
		}
		_ = taken.Close()
		time.Sleep(listenRetryDelay)
		synctest.Wait()
		if got := s.Status(); got[1].ListenError != "" {
			t.Errorf("got %+v; want both ports open", got)
		}
	})
}

// New checks the required options.
func TestNewRejectsMissingOptions(t *testing.T) {
	if _, err := New(Options{}, Settings{}); err == nil {
		t.Error("got no error without options; want one")
	}
}
