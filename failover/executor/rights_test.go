package executor

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// documented lists the ACL permissions that the Redis and Valkey documentation grants to Sentinel,
// in the version without ROLE.
var documented = []string{
	"multi", "slaveof", "ping", "exec", "subscribe", "config|rewrite", "publish", "info", "client|setname",
	"client|kill", "script|kill",
}

// withoutKill is the same list without the permission to close the connections of earlier leaders.
var withoutKill = slices.DeleteFunc(slices.Clone(documented), func(r string) bool { return r == "client|kill" })

// restrict makes the nodes authenticate as a user with few permissions. "" means the default user.
func (w *harness) restrict(all []*fakeredis.Instance, user string, permissions ...string) {
	w.t.Helper()
	for _, i := range all {
		i.Allow(permissions...)
		i.SetAuth(user, "pw")
	}
	w.must(
		&raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{Name: "m", Options: []*raftlogv1.OptionValue{
			{Name: "auth-user", Value: user}, {Name: "auth-pass", Value: "pw"},
		}}}},
	)
	w.pass(11 * time.Second)
}

// lockouts returns the details of the steps by which a failover locked former leaders out.
func lockouts(f *raftfsm.Failover) (out []string) {
	for _, s := range f.Steps {
		if s.Name == raftfsm.StepFence {
			out = append(out, s.Detail)
		}
	}
	return out
}

// executed counts the commands that begin with these words, and were not refused.
func (w *harness) executed(words string) (n int) {
	for _, c := range w.net.Log() {
		if c.Err == "" && strings.HasPrefix(strings.ToLower(strings.Join(c.Args, " ")), words) {
			n++
		}
	}
	return n
}

func TestFailoverWithSentinelACL(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name        string
		user        string
		permissions []string
		detail      string // in the history
		kills       int    // how often all connections of the user are killed
	}{
		{"as documented", "sentinel", documented, "", 3},
		{"without CLIENT KILL", "sentinel", withoutKill, "previous leaders could not be locked out: NOPERM", 0},
		{"default user", "", documented, "previous leaders could not be locked out: NOPERM", 0},
		{
			"default user, named explicitly", "default", documented,
			"previous leaders could not be locked out: NOPERM", 0,
		},
		{"no CLIENT at all", "sentinel", slices.DeleteFunc(slices.Clone(documented), func(r string) bool {
			return strings.HasPrefix(r, "client|")
		}), "previous leaders could not be locked out: NOPERM", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				w.lead("a", nil)
				w.restrict(all, c.user, c.permissions...)
				all[0].Crash()
				w.until("switched", 3*time.Second, func() bool { return w.master().Address != addr(1) })
				if took := w.master().Failover.SwitchedAtMs - w.master().Failover.ODownAtMs; took > 30 {
					t.Errorf("from objectively down to the switch: %d ms; want at most 30", took)
				}
				w.until("converged", 10*time.Second, w.converged)
				f := w.last()
				if got := lockouts(f); f.Outcome != raftfsm.OutcomeCompleted || len(got) != 1 ||
					!strings.HasPrefix(got[0], c.detail) || c.detail == "" && got[0] != "" {
					t.Errorf("got %v, lockouts %q; want %v, and one that begins with %q", f.Outcome, got,
						raftfsm.OutcomeCompleted, c.detail)
				}
				w.pass(5 * time.Second)
				all[0].Restart(false)
				w.until("demoted", 5*time.Second, func() bool { return !all[0].State().Master })
				w.until("converged", 10*time.Second, w.converged)
				w.pass(time.Minute)
				if n := w.executed("client kill user"); n != c.kills {
					t.Errorf("%d times all connections of the user were closed, want %d", n, c.kills)
				}
				if w.begins() != 1 || len(w.master().Votes) != 0 {
					t.Errorf("got %d failovers, votes %v; want one failover and no vote", w.begins(), w.master().Votes)
				}
			})
		})
	}
}

func TestSwitchoverWithSentinelACL(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		o, _ := w.newLeadership("a", nil)
		w.restrict(all, "sentinel", documented...)
		w.named(addr(1), "app")
		if _, err := o.e.Begin(t.Context(),
			failover.Order{
				Master: "m", To: addr(3), Kind: raftfsm.KindPlanned, MaxWait: time.Minute, OperationID: "op",
			}); err != nil {
			t.Fatal(err)
		}
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		if f := w.last(); f.Outcome != raftfsm.OutcomeCompleted || f.Loss.Kind != raftfsm.LossExact ||
			f.Loss.Bytes != 0 {
			t.Errorf("got %+v; want it completed, with an exact loss of 0", f)
		}
		if slices.Contains(all[0].Clients(), "app") {
			t.Error("a client is still connected to the old master")
		}
	})
}

// A Redis 5 replica that serves no stale data refuses CLIENT and MULTI while its master is down. No
// connection can be named, but it is still promoted.
func TestStaleReplicaOfOldRedisIsPromoted(t *testing.T) {
	for _, version := range []string{"5.0.14", "6.0.20"} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			for _, i := range all {
				i.SetVersion(version)
				i.SetServeStaleData(false)
			}
			w.lead("a", nil)
			w.pass(11 * time.Second)
			all[0].Crash()
			w.until("switched", 3*time.Second, func() bool { return w.master().Address != addr(1) })
			w.until("converged", 10*time.Second, w.converged)
			if f := lockouts(w.last()); len(f) != 1 ||
				!strings.HasPrefix(f[0], "previous leaders could not be locked out: MASTERDOWN") {
				t.Errorf("%s: lockouts %q; want one that failed with MASTERDOWN", version, f)
			}
		})
	}
}

// full makes the instances refuse new connections. The probes keep their existing ones.
func (w *harness) full(all []*fakeredis.Instance) {
	for _, i := range all {
		i.SetMaxClients(len(i.Clients()))
	}
}

// The candidate and the other replicas accept no new connections, so the commands use the leader's
// probe connections.
func TestFailoverWithoutNewConnections(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name   string
		refuse func(w *harness, all []*fakeredis.Instance)
	}{
		{"maxclients", (*harness).full},
		{"no name resolves", func(w *harness, _ []*fakeredis.Instance) {
			w.onDial(func(context.Context, raftfsm.Addr) error { return errNoRoute })
		}},
		{"the password was changed", func(_ *harness, all []*fakeredis.Instance) {
			for _, i := range all {
				i.SetAuth("", "new")
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.logProbes()
				all := w.redis(2)
				all[2].SetPriority(200)
				// the number of commands executed by then, for the promotion
				var confirming, confirmed atomic.Int64
				w.lead("a", func(p procedure.Point) {
					switch p {
					case procedure.BeforeFence:
						confirming.CompareAndSwap(0, int64(len(w.net.Log())))
					case procedure.AfterFence:
						confirmed.CompareAndSwap(0, int64(len(w.net.Log())))
					default:
					}
				})
				w.pass(11 * time.Second)
				c.refuse(w, all)
				all[0].Crash()
				w.until("switched", 3*time.Second, func() bool { return w.master().Address == addr(2) })
				if took := w.master().Failover.SwitchedAtMs - w.master().Failover.ODownAtMs; took > 30 {
					t.Errorf("from objectively down to the switch: %d ms; want at most 30", took)
				}
				w.until("converged", 10*time.Second, w.converged)
				w.pass(time.Minute)
				name, rest := w.lent(addr(2), int(confirming.Load())), w.lent(addr(2), -int(confirmed.Load()))
				if !slices.Equal(name, []string{"client setname sentineld-control:node-a:1:c"}) {
					t.Errorf("before leadership was confirmed: %q; want %q", name,
						[]string{"client setname sentineld-control:node-a:1:c"})
				}
				if want := []string{
					"client list", "info", "replicaof no one", "info", "client setname sentineld-probe",
				}; !slices.Equal(rest[:min(len(rest), len(want))], want) {
					t.Errorf("after leadership was confirmed: %q; want %q", rest, want)
				}
				for _, i := range all[1:] {
					if got := i.Clients(); !slices.Equal(got,
						[]string{"sentineld-probe", "sentineld-probe", "sentineld-probe"}) {
						t.Errorf("connections to %s: %v; want %q", i.Addr(), got,
							[]string{"sentineld-probe", "sentineld-probe", "sentineld-probe"})
					}
				}
				if w.begins() != 1 || !slices.Equal(lockouts(w.last()), []string{""}) {
					t.Errorf("got %d failovers, lockouts %q; want one failover and %q", w.begins(),
						lockouts(w.last()), []string{""})
				}
			})
		})
	}
}

// lent returns the commands that were sent on an instance's probe connection since it was first
// renamed. It searches the first n commands of the whole log, or those after the first -n.
func (w *harness) lent(a raftfsm.Addr, n int) (out []string) {
	var id int64
	for i, c := range w.net.Log() {
		text := strings.ToLower(strings.Join(c.Args, " "))
		if id == 0 && c.Instance == a && c.Err == "" && strings.HasPrefix(text, "client setname "+controlPrefix) {
			id = c.ClientID
		}
		if c.Instance != a || c.ClientID != id || n > 0 && i >= n || n < 0 && i < -n {
			continue
		}
		if strings.HasPrefix(text, "info") {
			text = "info"
		}
		out = append(out, text)
	}
	return slices.Compact(out)
}

// A borrowed connection is closed after an error, and the probe opens a new one.
func TestLentConnectionIsClosedAfterAnError(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.logProbes()
		all := w.redis(2)
		all[2].SetPriority(200)
		w.lead("a", nil)
		w.pass(11 * time.Second)
		w.onDial(func(context.Context, raftfsm.Addr) error { return errNoRoute })
		all[1].Deny("replicaof", "slaveof")
		all[0].Crash()
		w.until("switched", 3*time.Second, func() bool { return w.master().Address == addr(3) })
		all[1].Deny()
		w.until("converged", 10*time.Second, w.converged)
		w.pass(time.Second)
		if sent := w.lent(addr(2), len(w.net.Log())); !slices.Equal(sent[max(0, len(sent)-2):],
			[]string{"slaveof no one", "info"}) {
			t.Errorf("got %q; want slaveof no one and info at the end", sent)
		}
		if got := all[1].Clients(); !slices.Equal(got,
			[]string{"sentineld-probe", "sentineld-probe", "sentineld-probe"}) {
			t.Errorf("connections: %v; want %q", got, []string{"sentineld-probe", "sentineld-probe", "sentineld-probe"})
		}
	})
}

// A leader freezes just before it promotes a replica. That replica refuses the next leader, which
// therefore cannot lock the first one out. When the first leader resumes, another instance is the
// master, and the late promotion is undone.
func TestLatePromotionByDeposedLeaderIsUndone(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[2].SetPriority(200)
		thaw := make(chan struct{})
		var frozen atomic.Bool
		o, end := w.newLeadership("a", func(p procedure.Point) {
			if p == procedure.BeforePromote && frozen.CompareAndSwap(false, true) {
				<-thaw
			}
		})
		defer end()
		w.restrict(all, "sentinel", withoutKill...)
		all[0].Crash()
		w.until("frozen", 3*time.Second, frozen.Load)
		o.loseQuorum()
		all[1].Deny("slaveof")
		w.lead("b", nil)
		w.until("switched", 10*time.Second, func() bool { return w.master().Address == addr(3) })
		all[1].Deny()
		w.until("converged", 30*time.Second, w.converged)
		orders := len(w.commands())
		close(thaw)
		w.until("promoted late", time.Second, func() bool { return len(w.commands()) > orders })
		w.until("a replica again", 11*time.Second, w.converged)
		if f := lockouts(w.last()); w.master().Address != addr(3) || !slices.ContainsFunc(f, func(s string) bool {
			return strings.HasPrefix(s, "previous leaders could not be locked out: NOPERM")
		}) {
			t.Errorf("got %s, lockouts %q; want %s, and a lockout that failed with NOPERM",
				w.master().Address, f, addr(3))
		}
	})
}

// With few permissions, a lockout on a borrowed connection would permanently close the other nodes'
// connections, and they would consider the new master down.
func TestFailoverAtMaxClientsWithSentinelACL(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.restrict(all, "sentinel", documented...)
		w.full(all)
		all[0].Crash()
		w.until("converged", 10*time.Second, func() bool { return w.master().Address != addr(1) && w.converged() })
		w.pass(time.Minute)
		if f := lockouts(w.last()); w.begins() != 1 || w.executed("client kill user") != 0 || len(f) != 1 ||
			!strings.HasPrefix(f[0], "previous leaders could not be locked out: NOPERM") {
			t.Errorf("got %d failovers, lockouts %q; want one failover, and a lockout that failed with NOPERM",
				w.begins(), f)
		}
	})
}
