package resp

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/raftsentinel/raftsentinel/api"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var (
	masterProxy   = raftfsm.Addr{Host: "10.1.1.1", Port: 6400}
	replicasProxy = raftfsm.Addr{Host: "10.1.1.1", Port: 6401}
)

// fakeProxies has the same proxies for every master.
type fakeProxies struct {
	mu               sync.Mutex
	master, replicas raftfsm.Addr
	isolated         bool
	changed          chan struct{}
}

func (p *fakeProxies) Addrs(*raftfsm.State, string) (master, replicas raftfsm.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.master, p.replicas
}

func (p *fakeProxies) Isolated(string) bool { return p.isolated }

func (p *fakeProxies) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// open replaces the open ports.
func (p *fakeProxies) open(master, replicas raftfsm.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.changed)
	p.master, p.replicas, p.changed = master, replicas, make(chan struct{})
}

// announceHarness is a node with both proxies, which monitors the master m and its two replicas.
type announceHarness struct {
	*harness
	proxies *fakeProxies
}

func newAnnounceHarness(t *testing.T) announceHarness {
	t.Helper()
	proxies := &fakeProxies{master: masterProxy, replicas: replicasProxy, changed: make(chan struct{})}
	up := api.Observation{Connected: true}
	fleet := fakeFleet{"10.0.0.1:6379": up, "10.0.0.2:6379": up, "10.0.0.3:6379": up}
	r := newHarness(t, fleet, func(o *Options) { o.Proxies = proxies })
	r.client(t).converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
	r.node.replica(t, "10.0.0.2")
	r.node.replica(t, "10.0.0.3")
	return announceHarness{r, proxies}
}

// set commits an option of m without the checks of the API.
func (r announceHarness) set(t *testing.T, name, value string) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
		Name: "m", Options: []*raftlogv1.OptionValue{{Name: name, Value: value}},
	}}})
}

// maintain puts a replica into maintenance mode.
func (r announceHarness) maintain(t *testing.T, host string) {
	t.Helper()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Maintain{Maintain: &raftlogv1.Maintain{
		Instance: &raftlogv1.Address{Host: host, Port: 6379},
	}}})
}

func TestLookupsReturnProxies(t *testing.T) {
	r := newAnnounceHarness(t)
	c := r.client(t)
	r.set(t, "announce-proxy", "yes")
	r.maintain(t, "10.0.0.2")
	c.converse(
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.1.1.1 6400]"},
		step{"SENTINEL MASTER m", "[name m ip 10.1.1.1 port 6400 …flags master …announce-proxy yes]"},
		step{"SENTINEL MASTERS", "[[name m ip 10.1.1.1 port 6400 …]]"},
		step{"INFO sentinel", "…address=10.1.1.1:6400,slaves=2,…"},
		step{
			"SENTINEL REPLICAS m",
			"[[name 10.1.1.1:6401 ip 10.1.1.1 port 6401 runid r-10.0.0.3 flags slave …" +
				"master-host 10.1.1.1 master-port 6400 slave-priority 100 slave-repl-offset 0 replica-announced 1]]",
		},
	)
	r.maintain(t, "10.0.0.3")
	c.converse(step{"SENTINEL REPLICAS m", "[[name 10.1.1.1:6401 …flags s_down,slave,disconnected …]]"})

	r.set(t, "announce-proxy", "redis.example:6379")
	c.converse(
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[redis.example 6379]"},
		step{"SENTINEL REPLICAS m", "[]"},
	)
	r.set(t, "announce-proxy", "no")
	c.converse(step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.0.0.1 6379]"})
}

func TestUnusableProxyIsNotAnnounced(t *testing.T) {
	refused := []step{
		{"SENTINEL MASTER m", "-NOPROXY …"},
		{"SENTINEL MASTERS", "[]"},
		{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "EOF"},
	}
	served := step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.1.1.1 6400]"}
	start := func(t *testing.T) (announceHarness, *peer) {
		t.Helper()
		r := newAnnounceHarness(t)
		r.set(t, "announce-proxy", "yes")
		return r, r.client(t)
	}
	t.Run("no master port", func(t *testing.T) {
		r, c := start(t)
		r.proxies.open(raftfsm.Addr{}, replicasProxy)
		c.converse(step{"SENTINEL REPLICAS m", "[]"}, step{"INFO sentinel", "…address=?:0,…"})
		c.converse(refused...)
	})
	t.Run("isolated in synchronous mode", func(t *testing.T) {
		r, c := start(t)
		r.proxies.isolated = true
		c.converse(served)
		r.set(t, raftfsm.SyncOption, raftfsm.SyncOn)
		c.converse(refused...)
	})
}

// TestUnreachableMasterIsNotAnnounced checks that a node sends clients to the other nodes if only it
// considers the master down.
func TestUnreachableMasterIsNotAnnounced(t *testing.T) {
	proxies := &fakeProxies{master: masterProxy}
	fleet := fakeFleet{"10.0.0.1:6379": {Down: true, Cause: raftfsm.CauseTimeout}}
	r := announceHarness{harness: newHarness(t, fleet, func(o *Options) { o.Proxies = proxies })}
	c := r.client(t)
	c.converse(step{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"})
	r.set(t, "announce-proxy", "yes")
	c.converse(step{"SENTINEL MASTER m", "-NOPROXY …cannot serve…"})
	r.node.register(t, "a", "10.1.1.1")
	r.node.register(t, "b", "10.1.1.2")
	r.node.votesDown(t, "a")
	r.node.votesDown(t, "b")
	c.converse(step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.1.1.1 6400]"})
}

func TestEventsAnnounceProxies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAnnounceHarness(t)
		synctest.Wait()
		c := r.client(t)
		c.converse(step{"PSUBSCRIBE *", "[psubscribe * :1]"})
		// wantEvents checks that no message since the last call has the address of an instance, and
		// compares the messages that clients act on.
		wantEvents := func(want ...string) {
			t.Helper()
			synctest.Wait()
			r.server.Publish("end", "")
			var got []string
			for line := c.read(); line != "[pmessage * end ]"; line = c.read() {
				line = strings.TrimSuffix(strings.TrimPrefix(line, "[pmessage * "), "]")
				channel, _, _ := strings.Cut(line, " ")
				if slices.Contains([]string{"+switch-master", "+sdown", "-sdown", "+slave"}, channel) {
					got = append(got, line)
				} else if r.node.Master(t, "m").AnnouncesProxy() && strings.Contains(line, " 10.0.0.") {
					t.Errorf("%q has the address of an instance", line)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q\nwant %q", got, want)
			}
		}
		r.set(t, "announce-proxy", "yes")
		wantEvents("+switch-master m 10.0.0.1 6379 10.1.1.1 6400", "-sdown master m 10.1.1.1 6400")

		const replicas = "slave 10.1.1.1:6401 10.1.1.1 6401 @ m 10.1.1.1 6400"
		r.node.beginForced(t)
		r.node.SwitchMaster(t, "m")
		r.node.endFailover(t, raftfsm.OutcomeCompleted, "")
		r.node.register(t, "b", "10.1.1.2")
		wantEvents("+switch-master m 10.1.1.1 6400 10.1.1.1 6400", "+slave "+replicas, "+slave "+replicas)

		r.maintain(t, "10.0.0.1")
		wantEvents()
		r.maintain(t, "10.0.0.3")
		wantEvents("+sdown " + replicas)

		r.proxies.open(raftfsm.Addr{}, replicasProxy)
		wantEvents("+sdown master m 10.1.1.1 6400")
		r.proxies.open(raftfsm.Addr{Host: "10.1.1.1", Port: 6500}, replicasProxy)
		wantEvents("+switch-master m 10.1.1.1 6500 10.1.1.1 6500", "-sdown master m 10.1.1.1 6500")

		r.set(t, "announce-proxy", "no")
		wantEvents("+switch-master m 10.1.1.1 6500 10.0.0.2 6379", "-sdown master m 10.0.0.2 6379")
	})
}
