package web

import (
	"bufio"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

var update = flag.Bool("update", false, "rewrite testdata/metrics.golden; use only to add metrics")

// exposed returns a node on which every metric has a value.
func exposed(t *testing.T) (*testNode, Options) {
	t.Helper()
	n := newTestNode(t)
	n.monitor(t, "m", one, two, three, four)
	n.maintain(t, four)
	n.Set(func(b *fakenode.Behavior) { b.Status.Integrity.VerifiedAt = time.Unix(1700000000, 0) })
	fleet := fakeFleet{
		one: alive(raftfsm.RoleMaster, 1000), two: alive(raftfsm.RoleReplica, 900),
		three: alive(raftfsm.RoleReplica, 400, func(o *api.Observation) { o.Info.MasterLinkUp = false }),
	}
	o := options(t, n, fleet)
	o.Outlook = func(_ *raftfsm.State, m *raftfsm.Master) Outlook {
		if m.Pause != nil {
			return Outlook{
				FailoverBlockers: []string{"paused"}, SwitchoverBlockers: []string{"master_down"}, LossBytes: -1,
			}
		}
		return Outlook{LossBytes: 100}
	}
	o.Clients = func() (Clients, bool) {
		return Clients{Connections: 5, Subscribers: 2, Accepted: 9, Rejected: 1, Commands: 70, Errors: 3, Messages: 8},
			true
	}
	o.AllLimiters = []*access.Limiter{access.NewLimiter("grpc", func() int { return 40 }, 1, o.Log)}
	o.CertificateExpiry = func() time.Time { return time.Unix(1800000000, 0) }
	o.Proxies = func() []proxy.Status {
		return []proxy.Status{{
			Name: "m", Port: 6379, To: proxy.Master, Open: 7, Waiting: 2, Accepted: 11,
			Refused: 1, Unserved: 1, Switched: 3, Sent: 500, Received: 900,
		}}
	}
	o.Scripts = func() Scripts { return Scripts{Running: 1, Waiting: 2, Runs: 6, Failures: 4} }
	return n, o
}

// scrapeText returns what Prometheus reads, without comments and without the metrics of Go and the
// process.
func scrapeText(t testing.TB, s http.Handler) (samples map[string]string, text string) {
	t.Helper()
	w := ask(s, http.MethodGet, "/metrics")
	if w.Code != 200 {
		t.Fatalf("got %d %s; want 200", w.Code, w.Body)
	}
	samples = map[string]string{}
	for lines := bufio.NewScanner(strings.NewReader(w.Body.String())); lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, "sentineld_") {
			cut := strings.LastIndexByte(line, ' ')
			if _, twice := samples[line[:cut]]; twice {
				t.Errorf("duplicate sample: %s", line)
			}
			samples[line[:cut]] = line[cut+1:]
		}
	}
	return samples, w.Body.String()
}

// TestMetricsMatchTheGoldenFileAndTheDocs checks that the golden file only grows, because
// dashboards and alerts depend on the names, types and meanings of metrics. Each must be described
// in docs/reference/metrics.md.
func TestMetricsMatchTheGoldenFileAndTheDocs(t *testing.T) {
	n, o := exposed(t)
	n.addZones(t)
	n.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_RecordBackup{RecordBackup: &raftlogv1.RecordBackup{Master: "m", AtMs: 1}},
	})
	n.begin(t, "m", raftfsm.KindForced, two)
	n.finish(t, "m", raftfsm.OutcomeCompleted, raftfsm.Loss{Kind: raftfsm.LossExact, Bytes: 12})
	s := newServer(t, o)
	_, ready := scrapeText(t, s) // predicts a loss
	n.pause(t, "m")
	_, paused := scrapeText(t, s) // is blocked
	n.down(t, "m", two, raftfsm.CauseTimeout)
	_, down := scrapeText(t, s) // has failing clients
	text := ready + paused + down
	var lines []string
	for _, f := range families {
		if !strings.Contains(text, "\n"+f.name+"{") && !strings.Contains(text, "\n"+f.name+" ") {
			t.Errorf("%s: has no sample in this test", f.name)
		}
		if !strings.Contains(text, fmt.Sprintf("# TYPE %s %s\n", f.name, strings.ToLower(f.kind.String()))) {
			t.Errorf("%s: has no type", f.name)
		}
		lines = append(lines, fmt.Sprintf("%s %s %s\n", f.name, strings.ToLower(f.kind.String()), f.help))
	}
	slices.Sort(lines)
	got := strings.Join(lines, "")
	const golden = "testdata/metrics.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf(
			"metrics differ from %s; use -update for an addition; any other change breaks dashboards and alerts\n%s",
			golden, got,
		)
	}
	docs, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if !strings.Contains(string(docs), "| `"+f.name) {
			t.Errorf("docs/reference/metrics.md does not describe %s", f.name)
		}
	}
	for name := range strings.FieldsFuncSeq(string(docs), func(r rune) bool {
		return r != '_' && (r < 'a' || r > 'z') && (r < '0' || r > '9')
	}) {
		if strings.HasPrefix(name, "sentineld_") && !strings.Contains(got, name+" ") {
			t.Errorf("docs/reference/metrics.md describes %s, which does not exist", name)
		}
	}
}

// TestWriteMetricsMatchesScrape checks that bug reports have the same metrics as a scrape, except for counters
// that grow in between.
func TestWriteMetricsMatchesScrape(t *testing.T) {
	_, o := exposed(t)
	s := newServer(t, o)
	_, scraped := scrapeText(t, s)
	var written strings.Builder
	if err := s.WriteMetrics(&written); err != nil {
		t.Fatal(err)
	}
	ours := func(text string) string {
		var out strings.Builder
		for line := range strings.Lines(text) {
			if strings.Contains(line, "sentineld_") && !strings.Contains(line, "seconds") {
				out.WriteString(line)
			}
		}
		return out.String()
	}
	if got := ours(written.String()); got == "" || got != ours(scraped) {
		t.Errorf("WriteMetrics wrote\n%s\nwant the same as a scrape\n%s", got, ours(scraped))
	}
}

// disconnectedWriter simulates a scraper that has disconnected.
type disconnectedWriter struct {
	http.ResponseWriter
	writes int
}

func (w *disconnectedWriter) Write([]byte) (int, error) {
	w.writes++
	return 0, syscall.EPIPE
}

// TestScrapeStopsWhenTheScraperDisconnects checks that nothing is logged or sent after the scraper
// disconnects.
func TestScrapeStopsWhenTheScraperDisconnects(t *testing.T) {
	_, o := exposed(t)
	var log strings.Builder
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	r.RemoteAddr = "127.0.0.1:1234"
	w := &disconnectedWriter{ResponseWriter: httptest.NewRecorder()}
	newServer(t, o).ServeHTTP(w, r)
	if log.String() != "" || w.writes != 1 {
		t.Errorf("got %d writes and the log %q; want one write and no log", w.writes, log.String())
	}
}

func TestMetricValuesThroughPauseAndFailovers(t *testing.T) {
	n, o := exposed(t)
	s := newServer(t, o)
	check := func(want map[string]string) {
		t.Helper()
		got, text := scrapeText(t, s)
		for name, v := range want {
			if got[name] != v {
				t.Errorf("%s is %q, want %q", name, got[name], v)
			}
		}
		if strings.Contains(text, password) {
			t.Error("the metrics contain the password")
		}
		for line := range strings.Lines(text) {
			if strings.Contains(line, "10.0.0.") && !strings.HasPrefix(line, "sentineld_master_info{") {
				t.Errorf("an address outside of master_info: %s", line)
			}
		}
	}
	const m = `{master="m"}`
	check(map[string]string{
		`sentineld_raft_role{role="leader"}`: "1", `sentineld_raft_role{role="follower"}`: "0",
		"sentineld_raft_has_leader": "1",
		"sentineld_raft_term":       "3", "sentineld_raft_members": "1", "sentineld_raft_voters": "1",
		"sentineld_raft_members_heard": "1", "sentineld_raft_members_drained": "0",
		"sentineld_raft_last_contact_seconds": "0", "sentineld_raft_log_write_p50_seconds": "0.002",
		"sentineld_masters":                   "1",
		`sentineld_instances{role="replica"}`: "3", "sentineld_instances_probed": "3",
		"sentineld_instances_connected": "3",
		`sentineld_master_info{address="10.0.0.1:6379",announced="10.0.0.1:6379",epoch="0",master="m"}`: "1",
		"sentineld_master_up" + m: "1", "sentineld_master_odown" + m: "0", "sentineld_master_down_votes" + m: "0",
		"sentineld_master_ping_seconds" + m: "0.00025", "sentineld_master_replicas" + m: "3",
		"sentineld_master_replicas_connected" + m: "2", "sentineld_master_replicas_in_sync" + m: "1",
		"sentineld_master_replica_lag_max_bytes" + m: "600", "sentineld_master_maintenance_instances" + m: "1",
		"sentineld_master_failover_ready" + m: "1", "sentineld_master_predicted_loss_bytes" + m: "100",
		"sentineld_master_last_failover_loss_bytes" + m: "", "sentineld_master_last_failover_loss_known" + m: "",
		`sentineld_master_failover_blocked{master="m",reason="paused"}`: "",
		"sentineld_master_switchover_ready" + m:                         "1",
		`sentineld_connections_limit{port="grpc"}`:                      "40",
		`sentineld_connections_refused_total{port="grpc"}`:              "0",
		"sentineld_resp_subscribers":                                    "2", "sentineld_resp_messages_total": "8",
		"sentineld_script_failures_total":                                                "4",
		`sentineld_master_failovers_total{kind="forced",master="m",outcome="completed"}`: "0",
	})

	n.pause(t, "m")
	n.down(t, "m", one, raftfsm.CauseTimeout)
	check(map[string]string{
		"sentineld_master_up" + m: "0", "sentineld_master_odown" + m: "1", "sentineld_master_down_votes" + m: "1",
		"sentineld_master_sdown" + m: "0", "sentineld_master_paused" + m: "1",
		"sentineld_master_failover_ready" + m:                                  "0",
		`sentineld_master_failover_blocked{master="m",reason="paused"}`:        "1",
		"sentineld_master_predicted_loss_bytes" + m:                            "",
		"sentineld_master_switchover_ready" + m:                                "0",
		`sentineld_master_switchover_blocked{master="m",reason="master_down"}`: "1",
	})

	n.begin(t, "m", raftfsm.KindForced, two)
	check(map[string]string{"sentineld_master_failover_in_progress" + m: "1"})
	n.finish(t, "m", raftfsm.OutcomeCompleted, raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 12})
	check(map[string]string{
		"sentineld_master_failover_in_progress" + m: "0", "sentineld_master_last_failover_loss_bytes" + m: "12",
		"sentineld_master_last_failover_loss_known" + m:                                                 "0",
		`sentineld_master_info{address="10.0.0.2:6379",announced="10.0.0.2:6379",epoch="1",master="m"}`: "1",
		`sentineld_master_failovers_total{kind="forced",master="m",outcome="completed"}`:                "1",
	})
	n.begin(t, "m", raftfsm.KindForced, three)
	n.finish(t, "m", raftfsm.OutcomeAborted, raftfsm.Loss{})
	check(map[string]string{ // A failover without a switch does not count as the last one.
		"sentineld_master_last_failover_loss_bytes" + m:                                  "12",
		`sentineld_master_failovers_total{kind="forced",master="m",outcome="completed"}`: "1",
		`sentineld_master_failovers_total{kind="forced",master="m",outcome="aborted"}`:   "1",
	})
	n.begin(t, "m", raftfsm.KindForced, three)
	n.finish(t, "m", raftfsm.OutcomeTimedOut, raftfsm.Loss{Kind: raftfsm.LossUnknown})
	check(map[string]string{
		"sentineld_master_last_failover_loss_bytes" + m: "", "sentineld_master_last_failover_loss_known" + m: "0",
	})
}

// TestUnknownMetricsAreAbsentRatherThanZero checks that unknown values are absent rather than 0: on
// a loading node, on an observer, and without a Sentinel port.
func TestUnknownMetricsAreAbsentRatherThanZero(t *testing.T) {
	n, o := exposed(t)
	o.Fleet, o.Outlook, o.Clients, o.Scripts = nil, nil, nil, nil
	n.Set(func(b *fakenode.Behavior) { b.Status = api.NodeStatus{Role: "observer", LastContact: -1, Heard: nil} })
	s := newServer(t, o)
	got, _ := scrapeText(t, s)
	for _, name := range []string{
		"sentineld_raft_last_contact_seconds", "sentineld_raft_log_write_p50_seconds", "sentineld_raft_members_heard",
		`sentineld_master_ping_seconds{master="m"}`, `sentineld_master_failover_ready{master="m"}`,
		`sentineld_master_replica_lag_max_bytes{master="m"}`, "sentineld_resp_connections",
		"sentineld_script_runs_total", "sentineld_state_verified_timestamp_seconds",
	} {
		if v, there := got[name]; there {
			t.Errorf("%s is %s, want it absent", name, v)
		}
	}
	if got[`sentineld_master_replicas{master="m"}`] != "3" || got["sentineld_raft_has_leader"] != "0" {
		t.Errorf("got %v, want 3 replicas and no leader", got)
	}
	n.Set(func(b *fakenode.Behavior) { b.LocalErr, b.Status.Loading = errLoading, true })
	got, _ = scrapeText(t, s)
	if _, there := got["sentineld_masters"]; there || got["sentineld_loading"] != "1" {
		t.Errorf("loading: got %v, want no masters", got)
	}
}

// TestFailoverCounterNeverDecreases checks that the counter does not fall when the history drops
// entries, and ignores failovers that ended before the process started.
func TestFailoverCounterNeverDecreases(t *testing.T) {
	masters := func(history ...*raftfsm.Failover) []masterView {
		return []masterView{{m: &raftfsm.Master{Name: "m", History: history}}}
	}
	ended := func(epoch uint64, at int64) *raftfsm.Failover {
		return &raftfsm.Failover{
			Kind: raftfsm.KindAutomatic, Outcome: raftfsm.OutcomeCompleted, Epoch: epoch, EndedIndex: 7, EndedAtMs: at,
		}
	}
	tl := failoverCounter{startedAtMs: 1000}
	for i, c := range []struct {
		history []*raftfsm.Failover
		want    uint64
	}{
		{[]*raftfsm.Failover{ended(5, 900)}, 0},
		{[]*raftfsm.Failover{ended(5, 900), ended(8, 1100)}, 1},
		{[]*raftfsm.Failover{ended(5, 900), ended(8, 1100)}, 1},
		{[]*raftfsm.Failover{ended(9, 1200)}, 2},
		{nil, 2},
		{[]*raftfsm.Failover{ended(12, 1300), ended(13, 1400)}, 4},
	} {
		r := masters(c.history...)
		tl.update(r)
		if got := r[0].counts.n[0][0]; got != c.want {
			t.Errorf("%d: %d, want %d", i, got, c.want)
		}
	}
	tl.update(nil)
	if len(tl.masters) != 0 {
		t.Error("the counter still tracks a removed master")
	}
}

func (n *testNode) pause(t *testing.T, name string) {
	t.Helper()
	n.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: name, Reason: "work"}},
	})
}

// BenchmarkScrape measures a complete scrape of 10,000 masters with two replicas each.
func BenchmarkScrape(b *testing.B) {
	n := newTestNode(b)
	fleet := fakeFleet{}
	for i := range 10000 {
		var addrs []string
		for k := range 3 {
			addrs = append(addrs, fmt.Sprintf("10.%d.%d.%d:6379", k, i/250, i%250))
			role := raftfsm.RoleReplica
			if k == 0 {
				role = raftfsm.RoleMaster
			}
			fleet[addrs[k]] = alive(role, 1000)
		}
		n.monitor(b, fmt.Sprintf("master-%05d", i), addrs...)
	}
	o := options(b, n, fleet)
	o.Outlook = func(*raftfsm.State, *raftfsm.Master) Outlook { return Outlook{LossBytes: 100} }
	s := newServer(b, o)
	for _, encoding := range []string{"identity", "gzip"} {
		b.Run(encoding, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
				r.RemoteAddr = "127.0.0.1:1234"
				r.Header.Set("Accept-Encoding", encoding)
				w := httptest.NewRecorder()
				s.ServeHTTP(w, r)
				b.ReportMetric(float64(w.Body.Len()), "bytes/scrape")
			}
		})
	}
}

func TestNodeWithoutStateExportsItsDamageAndLastVerification(t *testing.T) {
	n, o := exposed(t)
	n.Set(func(b *fakenode.Behavior) {
		b.LocalErr, b.ReadErr = errLoading, errLoading
		b.Status.Role, b.Status.NodeID, b.Status.LeaderID, b.Status.LastContact = "none", "a", "", -1
		b.Status.Loading, b.Status.Integrity.DamagedFile = true, "/d/raft.db"
		b.Status.Integrity.RepairNeedsOperator = true
	})
	got, _ := scrapeText(t, newServer(t, o))
	const finding = `sentineld_finding{code="node_not_repaired",master="",node="a",settling="false",severity="problem"}`
	if got[finding] != "1" || got[`sentineld_findings{severity="problem"}`] != "1" ||
		got["sentineld_state_verified_timestamp_seconds"] != "1.7e+09" {
		t.Errorf("got %v, want only the problem node_not_repaired, and the time of the verification", got)
	}
}
