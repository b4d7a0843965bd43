package web

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

const (
	one, two, three, four = "10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379", "10.0.0.4:6379"
)

// newCheckFixture monitors a master with replicas in many states, and a second master.
func newCheckFixture(t *testing.T) (*testNode, fakeFleet) {
	t.Helper()
	n := newTestNode(t)
	n.monitor(t, "m", one, two, three, four, "10.0.0.5:6379", "10.0.0.6:6379", "10.0.0.7:6379", "10.0.0.8:6379")
	n.monitor(t, "other", "10.0.9.1:6379", "10.0.9.2:6379")
	n.maintain(t, four)
	fleet := fakeFleet{
		one:             alive(raftfsm.RoleMaster, 1000),
		two:             alive(raftfsm.RoleReplica, 900),
		three:           alive(raftfsm.RoleReplica, 900, func(o *api.Observation) { o.Info.MasterLinkUp = false }),
		four:            alive(raftfsm.RoleReplica, 1000),
		"10.0.0.5:6379": alive(raftfsm.RoleReplica, 1000, func(o *api.Observation) { o.Connected = false }),
		"10.0.0.6:6379": alive(raftfsm.RoleReplica, 1000, func(o *api.Observation) { o.Info.ReplID = "another" }),
		"10.0.0.7:6379": alive(raftfsm.RoleReplica, 1000, func(o *api.Observation) {
			o.Info.MasterHost, o.Info.MasterPort = "10.0.9.1", 6379
		}),
		"10.0.9.1:6379": alive(raftfsm.RoleMaster, 0),
	}
	return n, fleet
}

func TestBalancerChecksRespondWithStatusAndReason(t *testing.T) {
	n, fleet := newCheckFixture(t)
	s := newServer(t, options(t, n, fleet))
	for _, c := range []struct {
		path string
		code int
		text string
	}{
		{"m/is-master?addr=10.0.0.1:6379", 200, "yes: 10.0.0.1:6379 is the master of m"},
		{"m/is-master?addr=10.0.0.2:6379", 503, "no: 10.0.0.2:6379: the master is 10.0.0.1:6379"},
		{"m/is-master?addr=10.0.9.1:6379", 503, "the master is 10.0.0.1:6379"},
		{"x/is-master?addr=10.0.0.1:6379", 404, `no master named "x"`},
		{"m/is-master", 400, "addr"},
		{"m/is-master?addr=10.0.0.1", 400, "expected HOST:PORT"},
		{"m/is-master?addr=10.0.0.1:0", 400, "port"},
		{"m/is-master?addr=10.0.0.1:6379&addr=10.0.0.2:6379", 400, "2 times"},
		{"m/is-master?addr=10.0.0.1:6379&max-lag-bytes=1", 400, `unknown parameter "max-lag-bytes"`},
		{"m/is-master?addr=%zz", 400, "query"},
		{"m/is-replica?addr=10.0.0.2:6379", 200, "yes: 10.0.0.2:6379 is a replica of m"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag-bytes=100", 200, "yes"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag-bytes=99", 503, "replication lag is 100 bytes"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag-bytes=-1", 400, "max-lag-bytes"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag-bytes=1e3", 400, "max-lag-bytes"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag-bytes=9223372036854775808", 400, "max-lag-bytes"},
		{"m/is-replica?addr=10.0.0.2:6379&max-lag=99", 400, `unknown parameter "max-lag"`},
		{"m/is-replica?addr=10.0.0.1:6379", 503, "is the master"},
		{"m/is-replica?addr=10.0.0.3:6379", 503, "link to the master is down"},
		{"m/is-replica?addr=10.0.0.4:6379", 503, "maintenance"},
		{"m/is-replica?addr=10.0.0.5:6379", 503, "is down or unreachable"},
		{"m/is-replica?addr=10.0.0.6:6379", 503, "history"},
		{"m/is-replica?addr=10.0.0.7:6379", 503, "replicates from 10.0.9.1:6379, which belongs to other"},
		{"m/is-replica?addr=10.0.0.8:6379", 503, "has not been reached"},
		{"m/is-replica?addr=10.0.9.1:6379", 503, "is not an instance of m"},
	} {
		t.Run(c.path, func(t *testing.T) {
			w := ask(s, http.MethodGet, "/v1/masters/"+c.path)
			body := w.Body.String()
			if w.Code != c.code || !strings.Contains(body, c.text) || strings.Count(body, "\n") != 1 {
				t.Errorf("%d %q, want %d and %q", w.Code, body, c.code, c.text)
			}
			if age := w.Header().Get("Sentineld-Age-Ms"); (age == "7") != (c.code != 400) {
				t.Errorf("got age %q for status %d, want 7 unless the request is bad", age, c.code)
			}
		})
	}
}

// TestReplicaLagAccountsForAgeOfReadings checks that the lag is derived from two readings taken at different times, and
// from the master's report about the replica. An unknown lag meets no limit, and its gauge is
// absent.
func TestReplicaLagAccountsForAgeOfReadings(t *testing.T) {
	lists := func(o *api.Observation, offset int64) {
		o.Info.Replicas = []detector.ReplicaLine{{Addr: at(t, two), State: "online", Offset: offset}}
	}
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	for _, c := range []struct {
		name string
		do   func(master, replica *api.Observation)
		code int
		lag  string
	}{
		{"caught up, and the master was read later", func(m, r *api.Observation) {
			m.Info.Offset, r.InfoAt = 1_000_000, ago(9*time.Second)
			lists(m, 999_950)
		}, 200, "50"},
		{"behind, and the master was read before", func(m, r *api.Observation) {
			m.InfoAt, r.Info.Offset = ago(9*time.Second), 1_000_000
			lists(m, 400)
		}, 503, "600"},
		{"caught up, and the master was read before", func(m, r *api.Observation) {
			m.InfoAt, r.Info.Offset = ago(9*time.Second), 1_000_000
			lists(m, 1000)
		}, 200, "0"},
		{"the master was read before, and does not list it", func(m, r *api.Observation) {
			m.InfoAt, r.Info.Offset = ago(9*time.Second), 1_000_000
		}, 503, ""},
		{"the master was read long ago", func(m, _ *api.Observation) { m.InfoAt = ago(21 * time.Second) }, 503, ""},
		{"the replica was read long ago", func(_, r *api.Observation) { r.InfoAt = ago(21 * time.Second) }, 503, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newTestNode(t)
			n.monitor(t, "m", one, two)
			m, r := alive(raftfsm.RoleMaster, 1000), alive(raftfsm.RoleReplica, 1000)
			c.do(&m, &r)
			s := newServer(t, options(t, n, fakeFleet{one: m, two: r}))
			const path = "/v1/masters/m/is-replica?addr=" + two
			if w := ask(s, http.MethodGet, path); w.Code != 200 {
				t.Errorf("without a limit: got %d %s; want 200", w.Code, w.Body)
			}
			if w := ask(s, http.MethodGet, path+"&max-lag-bytes=100"); w.Code != c.code ||
				c.lag == "" && !strings.Contains(w.Body.String(), "lag is unknown") {
				t.Errorf("at most 100 bytes: %d %s, want %d", w.Code, w.Body, c.code)
			}
			if got, _ := scrapeText(t, s); got[`sentineld_master_replica_lag_max_bytes{master="m"}`] != c.lag {
				t.Errorf("the gauge is %q, want %q", got[`sentineld_master_replica_lag_max_bytes{master="m"}`], c.lag)
			}
		})
	}
}

// TestOldMasterFailsIsMasterAfterTheSwitch checks that the old master fails is-master from the
// moment of the switch.
func TestOldMasterFailsIsMasterAfterTheSwitch(t *testing.T) {
	n, fleet := newCheckFixture(t)
	s := newServer(t, options(t, n, fleet))
	code := func(addr string) int { return ask(s, http.MethodGet, "/v1/masters/m/is-master?addr="+addr).Code }
	n.begin(t, "m", raftfsm.KindForced, two)
	if code(one) != 200 || code(two) != 503 {
		t.Errorf("before the switch: got %d for the old master, %d for the new one; "+
			"want 200 for the old master and 503 for the new one",
			code(one), code(two))
	}
	n.finish(t, "m", raftfsm.OutcomeCompleted, raftfsm.Loss{Kind: raftfsm.LossUnknown})
	if code(one) != 503 || code(two) != 200 {
		t.Errorf("after the switch: got %d for the old master, %d for the new one; "+
			"want 503 for the old master and 200 for the new one",
			code(one), code(two))
	}
}

// TestChecksAcceptHostNameAndResolvedAddress checks that clients get the resolved address of a host
// name, and may use either in a check.
func TestChecksAcceptHostNameAndResolvedAddress(t *testing.T) {
	n := newTestNode(t)
	n.monitor(t, "m", "redis-1.example:6379", "redis-2.example:6379")
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_ResolveHosts{ResolveHosts: &raftlogv1.ResolveHosts{
		Master: "m", Generation: n.Master(t, "m").Generation, Hosts: []*raftlogv1.ResolvedHost{
			{Address: at(t, "redis-1.example:6379").Proto(), Ip: "10.0.0.1"},
			{Address: at(t, "redis-2.example:6379").Proto(), Ip: "10.0.0.2"},
		},
	}}})
	fleet := fakeFleet{
		"redis-1.example:6379": alive(raftfsm.RoleMaster, 5), "redis-2.example:6379": alive(raftfsm.RoleReplica, 5),
	}
	s := newServer(t, options(t, n, fleet))
	for _, q := range []string{
		"is-master?addr=redis-1.example:6379", "is-master?addr=10.0.0.1:6379",
		"is-replica?addr=redis-2.example:6379", "is-replica?addr=10.0.0.2:6379",
	} {
		if w := ask(s, http.MethodGet, "/v1/masters/m/"+q); w.Code != 200 {
			t.Errorf("%s: got %d %s; want 200", q, w.Code, w.Body)
		}
	}
}

// TestChecksOnObserverLeaderlessAndLoadingNodes covers an observer, a node without a leader, and a
// node that cannot serve from its state.
func TestChecksOnObserverLeaderlessAndLoadingNodes(t *testing.T) {
	n, _ := newCheckFixture(t)
	s := newServer(t, options(t, n, nil))
	w := ask(s, http.MethodGet, "/v1/masters/m/is-replica?addr="+two)
	if w.Code != 503 || !strings.Contains(w.Body.String(), "observer") {
		t.Errorf("observer: got %d %s; want 503 and a body that mentions the observer", w.Code, w.Body)
	}
	n.Set(func(b *fakenode.Behavior) { b.Age = -1 })
	w = ask(s, http.MethodGet, "/v1/masters/m/is-master?addr="+one)
	if w.Code != 200 || w.Header().Get("Sentineld-Age-Ms") != "-1" {
		t.Errorf("without a leader: got %d, age %q; want 200", w.Code, w.Header().Get("Sentineld-Age-Ms"))
	}
	n.Set(func(b *fakenode.Behavior) { b.LocalErr = errLoading })
	for _, path := range []string{"m", "m/is-master?addr=" + one, "m/is-replica?addr=" + two, "x"} {
		if w := ask(s, http.MethodGet, "/v1/masters/"+path); w.Code != 503 || w.Header().Get("Sentineld-Age-Ms") != "" {
			t.Errorf("loading: got %s: %d %s; want 503", path, w.Code, w.Body)
		}
	}
}

func TestMasterEndpointReturnsJSON(t *testing.T) {
	n, fleet := newCheckFixture(t)
	n.down(t, "m", three, raftfsm.CauseTimeout)
	s := newServer(t, options(t, n, fleet))
	w := ask(s, http.MethodGet, "/v1/masters/m")
	var got struct {
		ClusterID string `json:"cluster_id"`
		AgeMs     int64  `json:"age_ms"`
		Master    map[string]json.RawMessage
	}
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != 200 {
		t.Fatalf("got %d %v %s; want 200 and valid JSON", w.Code, err, w.Body)
	}
	if got.ClusterID != "c1" || got.AgeMs != 7 || w.Header().Get("Sentineld-Age-Ms") != "7" ||
		w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("got %+v %v; want JSON from cluster c1, with an age of 7 ms in both the body and the header",
			got, w.Header())
	}
	if string(got.Master["address"]) != `{"host":"10.0.0.1","port":6379}` || string(got.Master["failover"]) != "null" {
		t.Errorf("got master %s, want the one of GetMaster", got.Master)
	}
	if strings.Contains(w.Body.String(), password) {
		t.Error("the response contains the password")
	}
	for path, code := range map[string]int{"x": 404, "m?verbose=1": 400, "a%20b": 404, "m/else": 404} {
		if w := ask(s, http.MethodGet, "/v1/masters/"+path); w.Code != code {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, code)
		}
	}
}

// TestOnlyReadOnlyHTTPMethodsAreAllowed checks that HEAD and OPTIONS get the status of GET, and
// that modifying methods are rejected.
func TestOnlyReadOnlyHTTPMethodsAreAllowed(t *testing.T) {
	n, fleet := newCheckFixture(t)
	s := newServer(t, options(t, n, fleet))
	for _, path := range []string{
		"m", "m/is-master?addr=" + one, "m/is-master?addr=" + two, "x/is-master?addr=" + two,
		"m/is-replica?addr=" + two,
	} {
		path = "/v1/masters/" + path
		want := ask(s, http.MethodGet, path).Code
		for _, method := range []string{http.MethodHead, http.MethodOptions} {
			if w := ask(s, method, path); w.Code != want {
				t.Errorf("%s %s: %d, GET has %d", method, path, w.Code, want)
			}
		}
		if w := ask(s, http.MethodOptions, path); w.Body.Len() > 0 || w.Header().Get("Allow") != "GET, HEAD, OPTIONS" {
			t.Errorf("OPTIONS %s: got %q %v; want an empty body", path, w.Body, w.Header())
		}
	}
	for path, allow := range map[string]string{
		"/v1/masters/m": "GET, HEAD, OPTIONS", "/metrics": "GET, HEAD", "/livez": "GET, HEAD", "/readyz": "GET, HEAD",
	} {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch, "BREW"} {
			if w := ask(s, method, path); w.Code != 405 || w.Header().Get("Allow") != allow {
				t.Errorf("%s %s: got %d %v; want 405", method, path, w.Code, w.Header())
			}
		}
	}
	if w := ask(s, http.MethodGet, "/debug/pprof/"); w.Code != 404 {
		t.Errorf("got %d for a path of the default mux, want 404", w.Code)
	}
}

// TestPercentEncodedMasterNamesInPaths checks that every valid master name can be used in a path.
func TestPercentEncodedMasterNamesInPaths(t *testing.T) {
	for name, path := range map[string]string{"..": "%2E%2E", ".": "%2E", "a/b": "a%2Fb", "캐시": "%EC%BA%90%EC%8B%9C"} {
		n := newTestNode(t)
		n.monitor(t, name, one)
		s := newServer(t, options(t, n, nil))
		for _, rest := range []string{"", "/is-master?addr=" + one} {
			if w := ask(s, http.MethodGet, "/v1/masters/"+path+rest); w.Code != http.StatusOK {
				t.Errorf("%s%s: got %d %s; want 200", path, rest, w.Code, w.Body)
			}
		}
	}
}
