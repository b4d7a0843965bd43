package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (w *harness) lookUp(ctx context.Context, host string) ([]string, error) {
	w.mu.Lock()
	ips, known := w.hosts[host]
	w.lookups = append(w.lookups, host)
	w.mu.Unlock()
	switch {
	case !known:
		return nil, errors.New("no such host")
	case ips == nil:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return ips, nil
}

// resolves makes a name resolve to the given addresses from now on.
func (w *harness) resolves(host string, ips ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts[host] = ips
}

// lookedUp returns how often a name was looked up.
func (w *harness) lookedUp(host string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.lookups {
		if h == host {
			n++
		}
	}
	return n
}

func (w *harness) resolutions() int {
	return w.count(func(c *raftlogv1.Command) bool { return c.GetResolveHosts() != nil })
}

func named(host string) raftfsm.Addr { return raftfsm.Addr{Host: host, Port: 6379} }

// watch monitors a master that need not be reachable.
func (w *harness) watch(name, host string) {
	w.t.Helper()
	w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: name, Address: named(host).Proto(), Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
	}}})
}

func (w *harness) announced(host string) string {
	return w.nodes["a"].State().Announced(named(host)).Host
}

func TestHostNamesAreResolvedAndCommitted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		const host = "redis.example"
		w.resolves(host, "not an address", "127.0.1.1", "fe80::1%eth0", "::1", "10.1.0.9", "fd00::1", "10.1.0.1")
		w.watch("m", host)
		w.lead("a", nil)
		w.until("committed", 100*time.Millisecond, func() bool { return w.announced(host) == "10.1.0.9" })
		for _, step := range []struct {
			what    string
			do      func()
			want    string
			commits int
		}{
			{"nothing happens", func() {}, "10.1.0.9", 0},
			{"another address is listed first", func() { w.resolves(host, "10.0.0.1", "10.1.0.9") }, "10.1.0.9", 0},
			{"the address is no longer listed", func() { w.resolves(host, "10.0.0.8", "10.0.0.7") }, "10.0.0.8", 1},
			{"only loopback", func() { w.resolves(host, "127.0.1.1", "::ffff:127.0.0.1") }, "10.0.0.8", 0},
			{"no answer", func() { w.resolves(host) }, "10.0.0.8", 0},
			{"nothing usable", func() { w.resolves(host, "rubbish") }, "10.0.0.8", 0},
			{"an answer again", func() { w.resolves(host, "::ffff:10.2.0.1") }, "10.2.0.1", 1},
			{"only IPv6", func() { w.resolves(host, "FD00:0::1") }, "fd00::1", 1},
		} {
			commits, lookups := w.resolutions(), w.lookedUp(host)
			step.do()
			w.pass(3 * resolveInterval)
			if got := w.announced(host); got != step.want {
				t.Errorf("%s: announced %s, want %s", step.what, got, step.want)
			}
			if got := w.resolutions() - commits; got != step.commits {
				t.Errorf("%s: %d commits, want %d", step.what, got, step.commits)
			}
			// A commit changes the group, which causes another lookup.
			if got := w.lookedUp(host) - lookups; got < 2 || got > 4+step.commits {
				t.Errorf("%s: looked up %d times; want at least 2 and at most %v", step.what, got, 4+step.commits)
			}
		}
	})
}

// If all nodes are on one machine, any loopback address is accepted. Otherwise only those of
// localhost are. An address that other machines can reach is preferred.
func TestLoopbackAddressesFromDNS(t *testing.T) {
	for _, c := range []struct {
		name, host, server string
		want               bool
	}{
		{"one machine", "redis.example", "127.0.0.1:7000", false},
		{"more machines", "redis.example", "10.0.0.1:7000", true},
		{"a member known by name", "redis.example", "node-a:7000", true},
		{"localhost", "LocalHost", "10.0.0.1:7000", false},
	} {
		st := raftfsm.ApplyServers(raftfsm.New(), 1,
			[]raftfsm.Server{{ID: "a", Address: "127.0.0.1:1"}, {ID: "b", Address: c.server}})
		if got := excludesLoopback(c.host, st); got != c.want {
			t.Errorf("%s: got %v; want %v", c.name, got, c.want)
		}
	}
	for _, c := range []struct {
		committed string
		ips       []string
		want      string
	}{
		{"", []string{"127.0.1.1", "10.0.0.1"}, "127.0.1.1"},
		{"127.0.0.1", []string{"127.0.1.1"}, "127.0.1.1"},
		{"127.0.0.1", []string{"10.0.0.1", "127.0.0.1"}, ""},
		{"10.0.0.1", []string{"127.0.1.1"}, ""},
		{"10.0.0.1", []string{"127.0.1.1", "10.0.0.2"}, "10.0.0.2"},
	} {
		if got := replacementIP(c.committed, c.ips); got != c.want {
			t.Errorf("%s, then %v: %q, want %q", c.committed, c.ips, got, c.want)
		}
	}
}

// A new instance does not wait for the next round of lookups, or for a lookup that never returns.
func TestNewHostNameIsResolvedImmediately(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.resolves("silent.example")
		w.watch("m", "silent.example")
		w.lead("a", nil)
		w.pass(resolveInterval + 5*time.Second)
		w.resolves("b.example", "10.1.0.2")
		w.watch("n", "b.example")
		w.until("the master of another name", 50*time.Millisecond, func() bool {
			return w.announced("b.example") == "10.1.0.2"
		})
		// The same host at another port, a moment after it was looked up.
		m, _ := w.nodes["a"].State().Master("n")
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
			Master: "n", Generation: m.Generation,
			Instances: []*raftlogv1.InstanceFacts{{Address: &raftlogv1.Address{Host: "b.example", Port: 7000}}},
		}}})
		other := raftfsm.Addr{Host: "b.example", Port: 7000}
		w.until("the replica", 50*time.Millisecond, func() bool {
			return w.nodes["a"].State().Announced(other).Host == "10.1.0.2"
		})
		if got := w.lookedUp("b.example"); got != 1 {
			t.Errorf("a host was looked up %d times in one second; want 1", got)
		}
		if got := w.announced("silent.example"); got != "silent.example" {
			t.Errorf("announced %s for a name without an address", got)
		}
	})
}

// Many lookups that never return do not delay each other for long, and do not delay a failover.
func TestHangingDNSLookupsDoNotDelayFailover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		for i := range 3 * resolveParallel {
			host := fmt.Sprint("silent-", i, ".example")
			w.resolves(host)
			w.watch(fmt.Sprint("m", i), host)
		}
		w.lead("a", nil)
		w.pass(11 * time.Second)
		all[0].Crash()
		w.until("switched", 1200*time.Millisecond, func() bool { return w.master().Address != addr(1) })
		w.mu.Lock()
		slices.Sort(w.lookups)
		asked := len(slices.Compact(w.lookups))
		w.mu.Unlock()
		if asked != 3*resolveParallel {
			t.Errorf("%d names were looked up", asked)
		}
	})
}

func TestOnlyTheLeaderResolvesHostNames(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		const host = "redis.example"
		w.resolves(host, "10.1.0.1")
		w.watch("m", host)
		end := w.lead("a", nil)
		w.until("committed", time.Second, func() bool { return w.announced(host) == "10.1.0.1" })
		end()
		w.depose()
		w.pass(time.Second)
		w.resolves(host, "10.1.0.2")
		before := w.lookedUp(host)
		w.pass(3 * resolveInterval)
		if got := w.lookedUp(host); got != before || w.announced(host) != "10.1.0.1" {
			t.Errorf("looked up %d times without a leader, announced %s; want no look-up, and 10.1.0.1", got-before,
				w.announced(host))
		}
		w.lead("b", nil)
		w.until("the next leader", time.Second, func() bool { return w.announced(host) == "10.1.0.2" })
	})
}

// A name has two addresses, and Redis listens on one. Replicas are given that address, because they
// would try only the other.
func TestReachableAddressOfAHostNameIsPreferred(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(1)
		const host = "redis.example"
		o, _ := w.newLeadership("a", nil)
		d := o.e.newDuties(o.term)
		for _, c := range []struct {
			ips  []string
			want string
		}{
			{[]string{"fd00::9", addr(1).Host}, addr(1).Host},
			{[]string{addr(1).Host, addr(2).Host}, host},
			{[]string{addr(1).Host}, host},
			{[]string{"fd00::9", "fd00::8"}, host},
			{[]string{}, host},
		} {
			w.resolves(host, c.ips...)
			if got := d.replicaOfAddr(t.Context(), w.master(), named(host)); got.Host != c.want || got.Port != 6379 {
				t.Errorf("%v: got %s; want %s", c.ips, got, c.want)
			}
		}
		const both = "both.example" // clients are given the same one
		w.resolves(both, "fd00::9", addr(1).Host)
		w.watch("other", both)
		w.until("committed", 20*time.Second, func() bool { return w.announced(both) != both })
		if got := w.announced(both); got != addr(1).Host {
			t.Errorf("clients are given %s; want %s", got, addr(1).Host)
		}
	})
}

func TestReplicaOfUsesIPDuringDNSOutage(t *testing.T) {
	const host, ip = "redis.example", "10.1.0.1"
	m := &raftfsm.Master{Instances: []raftfsm.Instance{{Addr: named(host), IP: ip}}}
	d := &duties{e: &Executor{o: Options{UseKnownIP: func(context.Context, string, string) bool { return true }}}}
	if got := d.replicaOfAddr(t.Context(), m, named(host)); got != named(ip) {
		t.Errorf("got %s, want %s", got, named(ip))
	}
}
