package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const seedLine = "sentinel monitor m 10.9.0.1 6379 2"

var (
	first  = raftfsm.Addr{Host: "10.9.0.1", Port: 6379}
	second = raftfsm.Addr{Host: "10.9.0.2", Port: 6379}
)

// This tests the crash-after default of a master from a file and from SENTINEL MONITOR, and how
// SENTINEL SET changes it.
func TestCrashAfterOfNewMasters(t *testing.T) {
	tier.Extended(t)
	const monitor, long = "SENTINEL MONITOR m 10.9.0.1 6379 2", "SENTINEL SET m down-after-milliseconds 30001"
	for _, c := range []struct {
		name           string
		file, commands []string
		want           time.Duration
	}{
		{"a file", []string{seedLine}, nil, 2 * time.Second},
		{"a file that turns it off", []string{seedLine, "sentinel crash-after-milliseconds m 0"}, nil, 0},
		{"a file with a long down-after", []string{seedLine, "sentinel down-after-milliseconds m 30001"}, nil, 0},
		{
			"a file with both", []string{
				seedLine, "sentinel down-after-milliseconds m 30001", "sentinel crash-after-milliseconds m 500",
			}, nil, 500 * time.Millisecond,
		},
		{"monitor, twice", nil, []string{monitor, monitor}, 2 * time.Second},
		{
			"then a short down-after", nil,
			[]string{monitor, "SENTINEL SET m down-after-milliseconds 5000"},
			2 * time.Second,
		},
		{"then a long down-after", nil, []string{monitor, long, monitor}, 0},
		{
			"then both", nil, []string{
				monitor, long + " crash-after-milliseconds 2000", "SENTINEL SET m down-after-milliseconds 60000",
			}, 2 * time.Second,
		},
		{
			"then an explicit value", nil,
			[]string{monitor, "SENTINEL SET m crash-after-milliseconds 500", long},
			500 * time.Millisecond,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				w.redis.Add(first.String())
				nodes := w.runThreeNodes(c.file...)
				for _, n := range nodes {
					defer n.stopAndCheck()
				}
				n := nodes[0]
				for _, command := range c.commands {
					n.mustCommand(strings.Fields(command)...)
				}
				if got := n.verifiedMaster().Options.CrashAfter; got != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}
}

// A seed is added once, however many nodes list it and however often they start. A removed master
// stays removed.
func TestSeedIsProposedOnce(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.redis.Add(first.String())
		var nodes []*runner
		for i := range 3 {
			nodes = append(nodes, w.run(w.config(i+1, 3, seedLine, "sentinel down-after-milliseconds m 4321")))
		}
		m := nodes[2].verifiedMaster()
		if m.Address != first || m.Pause != nil || m.Options.Quorum != 2 ||
			m.Options.DownAfter != 4321*time.Millisecond {
			t.Errorf("seeded as %+v; want an unpaused master at %v, with quorum 2 and a down-after of %v",
				m, first, 4321*time.Millisecond)
		}
		log := &logBuffer{}
		restart := func() {
			t.Helper()
			log.take()
			for i, n := range nodes {
				n.stopAndCheck()
				nodes[i] = w.run(n.config, func(o *Options) { o.Stderr = log })
			}
			time.Sleep(30 * time.Second)
		}
		restart()
		if n := nodes[0].count(raftfsm.EventMonitor); n != 1 {
			t.Errorf("monitored %d times; want 1", n)
		}
		nodes[1].mustCommand("SENTINEL", "SET", "m", "down-after-milliseconds", "5000")
		restart()
		if m := nodes[0].master(); m.Options.DownAfter != 5*time.Second {
			t.Errorf("got down-after %s from the file, want the cluster's 5s", m.Options.DownAfter)
		}
		if text := log.take(); strings.Count(text, "option=down-after-milliseconds") != 3 ||
			strings.Count(text, `to_apply="sentinelctl apply `) != 3 {
			t.Errorf("want one line from each of 3 nodes with the option that differs and how to apply it, got\n%s",
				text)
		}
		nodes[1].mustCommand("SENTINEL", "REMOVE", "m")
		restart()
		for _, n := range nodes {
			if _, known := n.State().Master("m"); known {
				t.Error("a removed master was added again from the file")
			}
			n.stopAndCheck()
		}
	})
}

// A seed whose instance responds is monitored, and is paused if Sentinels are active. If the seed
// is a replica, its master is monitored.
func TestSeedIsVerifiedAndPausedIfSentinelsAreActive(t *testing.T) {
	for _, c := range []struct {
		name   string
		redis  func(w *harness)
		at     raftfsm.Addr
		reason string // of the pause; "" for none
	}{
		{"replica", func(w *harness) {
			a := w.redis.Add(first.String())
			w.redis.Add(second.String())
			a.Replicate(second)
		}, second, ""},
		{"loading", func(w *harness) { w.redis.Add(first.String()).SetLoading(true) }, first, ""},
		{
			"Sentinels are active", func(w *harness) {
				w.redis.Add(first.String())
				w.sentinel("10.8.0.3", first, "sentinel-0cdc4d47")
				w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
			}, first,
			"Redis Sentinels are still monitoring this master: 10.8.0.2 (63db1fac), 10.8.0.3 (0cdc4d47); stop them, then resume",
		},
		{
			"Sentinels that send hellos", func(w *harness) {
				w.redis.Add(first.String())
				w.sentinel("10.8.0.3", first, "sentinel-0cdc4d47")
				w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
				w.hello(first, "nonsense", "10.8.0.9,0,,0,m,10.0.0.1,6379,0",
					"10.7.0.2,26380,63db1fac11,0,m,10.0.0.1,6379,0")
			}, first,
			"Redis Sentinels are still monitoring this master: 10.7.0.2:26380, 10.8.0.3 (0cdc4d47); stop them, then resume",
		},
		{"Sentinels without names", func(w *harness) {
			w.redis.Add(first.String())
			w.sentinel("10.8.0.2", first, "")
		}, first, "Redis Sentinels are still monitoring this master: 10.8.0.2; stop"},
		{"Sentinels by name, PUBSUB NUMSUB denied", func(w *harness) {
			w.redis.Add(first.String()).Deny("pubsub|numsub")
			w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
		}, first, "10.8.0.2 (63db1fac)"},
		{"Sentinels by the channel, CLIENT LIST denied", func(w *harness) {
			w.redis.Add(first.String()).Deny("client|list")
			w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
		}, first, "one at an unknown address"},
		{"Sentinels that send hellos, CLIENT LIST denied", func(w *harness) {
			w.redis.Add(first.String()).Deny("client|list")
			w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
			w.hello(first, "10.7.0.2,26379,63db1fac11,0,m,10.0.0.1,6379,0", "10.7.0.3,26379,77,0,m,10.0.0.1,6379,0")
		}, first, "monitoring this master: 10.7.0.2:26379, 10.7.0.3:26379; stop"},
		{"another node that listens to Sentinels", func(w *harness) {
			w.redis.Add(first.String())
			c, err := (&redisconn.Dialer{DialContext: w.redis.From("10.8.0.1")}).Dial(context.Background(),
				redisconn.Target{Addr: first}, listenerName)
			if err == nil {
				_, err = c.Do(context.Background(), "SUBSCRIBE", helloChannel)
			}
			if err != nil {
				w.t.Fatal(err)
			}
			w.t.Cleanup(func() { _ = c.Close() })
		}, first, ""},
		{"Sentinels, with the ACL that Redis documents for Sentinel", func(w *harness) {
			w.redis.Add(first.String()).Allow("multi", "slaveof", "ping", "exec", "subscribe", "config|rewrite",
				"publish", "info", "client|setname", "client|kill")
			w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
		}, first, "one at an unknown address"},
		{"no permission to detect Sentinels", func(w *harness) {
			w.redis.Add(first.String()).Deny("client|list", "pubsub|numsub", "publish")
			w.sentinel("10.8.0.2", first, "sentinel-63db1fac")
		}, first, ""},
		{"Sentinels at the master of the replica", func(w *harness) {
			a := w.redis.Add(first.String())
			w.redis.Add(second.String())
			a.Replicate(second)
			w.sentinel("10.8.0.2", second, "sentinel-63db1fac")
		}, second, "10.8.0.2 (63db1fac)"},
		{"Sentinels that come back to an instance that was just started", func(w *harness) {
			w.redis.Add(first.String())
			time.AfterFunc(1500*time.Millisecond, func() { w.sentinel("10.8.0.2", first, "sentinel-63db1fac") })
			time.Sleep(time.Second)
		}, first, "10.8.0.2 (63db1fac)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				c.redis(w)
				n := w.run(w.config(1, 1, strings.Replace(seedLine, "6379 2", "6379 1", 1)))
				defer n.stopAndCheck()
				m := n.verifiedMaster()
				reason := ""
				if m.Pause != nil {
					reason = m.Pause.Reason
				}
				if m.Address != c.at || (reason == "") != (c.reason == "") || !strings.Contains(reason, c.reason) {
					t.Errorf("master %s, paused %q; want %s, %q", m.Address, reason, c.at, c.reason)
				}
			})
		})
	}
}

// named wraps dial so that the first instance's name does not resolve while w.unknown is set.
func (w *harness) named(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if w.unknown.Load() && address == first.String() {
			return nil, &net.OpError{
				Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: first.Host, IsNotFound: true},
			}
		}
		return dial(ctx, network, address)
	}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// A seed exists from the start at its configured address, whatever the state of its instance. The
// cluster reports what it is waiting for, reconfigures nothing, and finds the master as soon as
// there is one.
func TestSeedIsServedBeforeItsInstanceResponds(t *testing.T) {
	for _, c := range []struct {
		name   string
		before func(w *harness)
		waits  string // The reason that the cluster reports.
		flags  string
		after  func(w *harness)
		at     raftfsm.Addr
	}{
		{
			"it starts later", func(*harness) {},
			"10.9.0.1:6379 does not respond: connection refused",
			"s_down,o_down,master,disconnected", func(w *harness) { w.redis.Add(first.String()) }, first,
		},
		{
			"its name does not resolve", func(w *harness) { w.redis.Add(first.String()); w.unknown.Store(true) },
			"10.9.0.1:6379 does not respond",
			"s_down,o_down,master,disconnected", func(w *harness) { w.unknown.Store(false) }, first,
		},
		{
			"it rejects the password", func(w *harness) { w.redis.Add(first.String()).SetAuth("", "another") },
			"10.9.0.1:6379 rejects sentineld (wrong credentials", "master,disconnected", func(w *harness) {
				w.redis.Instance(first).SetAuth("", "given")
			}, first,
		},
		{
			"it is frozen", func(w *harness) { w.redis.Add(first.String()).Hang() },
			"10.9.0.1:6379 does not respond: timeout", "s_down,o_down,master,disconnected", func(w *harness) {
				w.redis.Instance(first).Resume()
			}, first,
		},
		{
			"its master comes back later", func(w *harness) {
				a, b := w.redis.Add(first.String()), w.redis.Add(second.String())
				a.Replicate(second)
				time.Sleep(5 * time.Second)
				b.Crash()
			},
			"10.9.0.1:6379 is a replica of 10.9.0.2:6379, which does not respond: connection refused",
			"s_down,master", func(w *harness) { w.redis.Instance(second).Restart(false) }, second,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				c.before(w)
				lines := []string{"sentinel monitor m 10.9.0.1 6379 1", "sentinel down-after-milliseconds m 1000"}
				if strings.Contains(c.waits, "credentials") {
					lines = append(lines, "sentinel auth-pass m given")
				}
				n := w.run(w.config(1, 1, lines...), func(o *Options) {
					o.Dialer.DialContext = w.named(o.Dialer.DialContext)
				})
				defer n.stopAndCheck()
				began := time.Now()
				if m := n.master(); m.Address != first || m.Pause != nil || time.Since(began) > 2*time.Second {
					t.Errorf("after %v: master %s, pause %+v; want %s within 2s, no pause", time.Since(began),
						m.Address, m.Pause, first)
				}
				time.Sleep(time.Minute)
				if got, err := n.command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m"); err != nil ||
					fmt.Sprint(got) != "[10.9.0.1 6379]" {
					t.Errorf("clients are given %v, %v; want the address of the file", got, err)
				}
				if got, err := n.command("SENTINEL", "MASTER", "m"); err != nil ||
					!strings.Contains(fmt.Sprint(got), " flags "+c.flags+" ") {
					t.Errorf("got %v, %v; want flags %s", got, err, c.flags)
				}
				if _, err := n.command("SENTINEL", "CKQUORUM", "m"); err == nil ||
					!strings.Contains(err.Error(), c.waits) {
					t.Errorf("got %v; want an error with %q", err, c.waits)
				}
				before := n.State().Index()
				time.Sleep(time.Minute)
				if grown := n.State().Index() - before; grown > 0 {
					t.Errorf("got %d log entries in a minute of waiting, want none", grown)
				}
				n.mustCommand("SENTINEL", "SET", "m", "parallel-syncs", "3")
				for _, x := range w.redis.Log() {
					if x.Args[0] == "REPLICAOF" || x.Args[0] == "CONFIG" && x.Args[1] != "GET" {
						t.Errorf("%s got %v while its master is not known", x.Instance, x.Args)
					}
				}
				c.after(w)
				began = time.Now()
				if m := n.verifiedMaster(); m.Address != c.at || m.Pause != nil || m.Options.ParallelSyncs != 3 ||
					time.Since(began) > 6*time.Second {
					t.Errorf("after %v: master %s, pause %+v, parallel-syncs %d; "+
						"want %v within 6s, unpaused and with 3 parallel syncs",
						time.Since(began), m.Address, m.Pause, m.Options.ParallelSyncs, c.at)
				}
			})
		})
	}
}

// A master is chosen even if every instance is configured as a replica and no master responds.
func TestMasterIsChosenIfAllInstancesAreReplicas(t *testing.T) {
	third := raftfsm.Addr{Host: "10.9.0.3", Port: 6379}
	for name, follows := range map[string]raftfsm.Addr{
		"replicas of an unreachable address": third, "replicas of each other": second,
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *harness) {
				a, b := w.redis.Add(first.String()), w.redis.Add(second.String())
				w.redis.Add(third.String())
				a.Replicate(follows)
				b.Replicate(first)
				for _, x := range []*fakeredis.Instance{w.redis.Instance(third), a, b} {
					x.Crash()
				}
				a.Restart(true)
				b.Restart(true)
				n := w.run(w.config(1, 1, "sentinel monitor m 10.9.0.1 6379 1"))
				defer n.stopAndCheck()
				m := n.verifiedMaster()
				if got := a.State(); m.Address != first || !got.Master {
					t.Errorf("the master is %s, the first instance is a master: %v; want %s to stay the master",
						m.Address, got.Master, first)
				}
				w.waitUntil("the second instance is a replica in sync", func() bool {
					in, known := n.master().Instance(second)
					return known && in.SyncedReplID != ""
				})
			})
		})
	}
}

// Three nodes that start before their Redis add the master once, and fail it over when it crashes.
func TestSeedThatStartsLaterIsFailedOver(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		nodes := w.runThreeNodes(seedLine, "sentinel down-after-milliseconds m 1000")
		time.Sleep(5 * time.Second)
		a, b := w.redis.Add(first.String()), w.redis.Add(second.String())
		b.Replicate(first)
		nodes[1].verifiedMaster()
		w.waitUntil("the replica is in sync", func() bool {
			in, known := nodes[1].master().Instance(second)
			return known && in.SyncedReplID != ""
		})
		a.Crash()
		w.waitUntil("the master is failed over", func() bool { return nodes[2].master().Address == second })
		if n := nodes[0].count(raftfsm.EventMonitor); n != 1 {
			t.Errorf("monitored %d times; want 1", n)
		}
		for _, n := range nodes {
			n.stopAndCheck()
		}
	})
}

// A password that is not UTF-8 is accepted once every node can store it, and delays no other
// master.
func TestSeedAcceptsANonUTF8Password(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.redis.Add(first.String()).SetAuth("", "p\xe9ss")
		w.redis.Add(second.String())
		n := w.run(w.config(1, 1, "sentinel monitor m 10.9.0.1 6379 1", "sentinel auth-pass m p\xe9ss",
			"sentinel monitor n 10.9.0.2 6379 1"))
		w.waitUntil("both masters are monitored", func() bool { return n.State().MasterCount() == 2 })
		w.waitUntil("the instance accepts the password", func() bool {
			o, _ := n.fleet.Observe(first)
			return !o.LastAnyReply.IsZero() && !o.AuthRejected
		})
		n.stopAndCheck()
		n = w.run(n.config)
		if m := n.master(); m.Options.AuthPass.Reveal() != "p\xe9ss" {
			t.Error("the password has changed after a restart")
		}
		n.stopAndCheck()
	})
}

func TestSeedWithAWildcardAddressIsNotMonitored(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.redis.Add(first.String())
		n := w.run(w.config(1, 1, "sentinel monitor m 10.9.0.1 6379 1", "sentinel announce-proxy m 0.0.0.0:6400"))
		w.waitUntil("the seed is refused", func() bool {
			return strings.Contains(strings.Join(n.seeder.Pending(), ""), "wildcard")
		})
		if n.State().MasterCount() > 0 {
			t.Error("the master is monitored")
		}
		n.stopAndCheck()
	})
}

// The file provides only the initial values of the cluster settings.
func TestConfigFileOnlySeedsClusterSettings(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		lines := []string{"sentinel resolve-hostnames yes", "sentinel announce-hostnames no"}
		n := w.run(w.config(1, 1, lines...))
		given := func(name string) string {
			v, ok := n.State().Setting(name)
			return fmt.Sprint(v, ok)
		}
		w.waitUntil("the settings are seeded", func() bool { return given("resolve-hostnames") == "yestrue" })
		if got := given("announce-hostnames"); got != "notrue" {
			t.Errorf("announce-hostnames: got %s; want no, then true", got)
		}
		configured := n.count(raftfsm.EventConfigure)
		n.stopAndCheck()
		log := &logBuffer{}
		n = w.run(w.config(1, 1, "sentinel resolve-hostnames no"), func(o *Options) { o.Stderr = log })
		time.Sleep(30 * time.Second)
		if got := strings.Count(log.take(), "setting=resolve-hostnames file=no cluster=yes"); got != 1 {
			t.Errorf("%d lines about settings that differ from the file; want 1", got)
		}
		if given("resolve-hostnames") != "yestrue" || n.count(raftfsm.EventConfigure) != configured {
			t.Errorf("got resolve-hostnames %s from the file, %d events; want the cluster's value",
				given("resolve-hostnames"), n.count(raftfsm.EventConfigure))
		}
		n.stopAndCheck()
	})
}

// A master that two nodes' files describe differently is paused, with the reason.
func TestConflictingSeedsPauseTheMaster(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		w.redis.Add(first.String())
		w.redis.Add(second.String())
		other := strings.Replace(seedLine, first.Host, second.Host, 1)
		nodes := []*runner{w.run(w.config(1, 2, seedLine)), w.run(w.config(2, 2, other))}
		w.waitUntil("the master is paused", func() bool { return nodes[0].master().Pause != nil })
		if m := nodes[0].master(); !strings.Contains(m.Pause.Reason, "disagree") {
			t.Errorf("paused because %q; want it to contain %q", m.Pause.Reason, "disagree")
		}
		for _, n := range nodes {
			n.stopAndCheck()
		}
	})
}

func TestBadOptionInAPodStopsTheNodeOnlyForANewMaster(t *testing.T) {
	const monitor = "sentinel monitor m 10.9.0.1 6379 1"
	for _, bad := range []string{
		"sentinel down-after-millis m 3000",
		"sentinel parallel-syncs m many",
	} {
		simulate(t, func(t *testing.T, w *harness) {
			w.inPod = true
			w.redis.Add(first.String())
			n := w.run(w.config(1, 1, monitor, bad))
			err := <-n.done
			if _, added := n.State().Master("m"); added || !errors.Is(err, setup.ErrConfig) {
				t.Fatalf("%s: got %v, and the master was added: %t; want only a configuration error", bad, err, added)
			}

			n = w.run(w.config(1, 1, monitor))
			n.verifiedMaster()
			n.stopAndCheck()
			n = w.run(w.config(1, 1, monitor, bad))
			defer n.stopAndCheck()
			time.Sleep(time.Minute)
			n.mustCommand("SENTINEL", "SET", "m", "parallel-syncs", "2")
		})
	}
}
