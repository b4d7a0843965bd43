package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// pageLimit is the documented limit from the first failed write to the page.
	pageLimit = 90 * time.Second
	// quietPeriod is how long an event must cause no page. It covers a scrape, an evaluation and the alert's "for".
	quietPeriod = time.Minute
	// writeInterval paces the writes and the queries.
	writeInterval = 500 * time.Millisecond
)

// situation is an event in a cluster that has a Prometheus job of its own.
type situation struct {
	job             string
	nodes, replicas int
	redisConfig     []string
	// proxyMode is the value of sync-replication. If it is empty, the client connects to the master without a proxy.
	proxyMode string
	cause     func(context.Context, *stage) error
	// code is the finding that must page. It is empty if the event must not page.
	code string
	// writeError is part of the error that the client gets.
	writeError string
}

var situations = []situation{
	{
		job: "strict", nodes: 1, replicas: 2, proxyMode: "strict", cause: killReplicas,
		code: "sync_strict_no_member", writeError: "timeout",
	},
	{
		job: "maxmemory", nodes: 1, replicas: 1, redisConfig: []string{"maxmemory 4mb"}, cause: fillMemory,
		code: "master_full", writeError: "OOM",
	},
	// The error varies, because go-redis ignores the reply to its HELLO and then uses the closed connection.
	{job: "maxclients", nodes: 3, cause: useAllConnections, code: "max_clients"},
	{
		job: "min-replicas", nodes: 1, replicas: 1, redisConfig: []string{"min-replicas-to-write 1"},
		cause: killReplicas, code: "min_replicas_unmet", writeError: "NOREPLICAS",
	},
	{ // With a replica, a failover would end the outage.
		job: "misconf", nodes: 1, redisConfig: []string{"save 3600 1"}, cause: breakSaving,
		code: "saving_fails", writeError: "MISCONF",
	},
	{
		job: "blocked-proxy", nodes: 1, replicas: 2, proxyMode: "strict", cause: denyBarriers,
		code: "sync_proxy_blocked", writeError: "timeout",
	},
	{job: "failover", nodes: 3, replicas: 1, proxyMode: "off", cause: killMaster},
	{job: "switchover", nodes: 1, replicas: 1, proxyMode: "on", cause: switchOver},
	{job: "cache", nodes: 1, redisConfig: []string{"maxmemory 4mb", "maxmemory-policy allkeys-lru"}, cause: evictKeys},
}

// TestPrometheusPagesOnlyIfClientsFail runs the shipped alert rules in a real Prometheus server.
func TestPrometheusPagesOnlyIfClientsFail(t *testing.T) {
	t.Parallel()
	s := newLab(t)
	var stages []*stage
	for _, x := range situations {
		cluster, err := s.NewCluster(x.nodes, launcher.ClusterOptions{Prefix: x.job, Binary: sentineld(t)})
		if err != nil {
			t.Fatal(err)
		}
		stages = append(stages, &stage{situation: x, lab: s, cluster: cluster})
	}
	p := startPrometheus(t, s, stages)
	// The subtests mostly wait. With t.Parallel, only one per core would run.
	var all sync.WaitGroup
	for _, st := range stages {
		all.Go(func() {
			t.Run(st.job, func(t *testing.T) {
				if err := st.start(t.Context()); err != nil {
					t.Fatal(err)
				}
				if st.code != "" {
					st.checkPages(t, p)
				} else {
					st.checkStaysQuiet(t, p)
				}
			})
		})
	}
	all.Wait()
}

// stage holds the processes of a situation.
type stage struct {
	situation
	lab     *lab.Lab
	cluster *lab.Cluster
	group   *lab.Group
	// addr is the address that the client writes to.
	addr   string
	writes int
}

// start starts the processes, and waits until the group is settled and accepts writes.
func (s *stage) start(ctx context.Context) (err error) {
	if s.group, err = s.lab.StartGroup(ctx, lab.MasterName, s.replicas, s.redisConfig...); err != nil {
		return err
	}
	s.addr = s.master().Addr()
	options := &sentinelv1.MasterOptions{Quorum: new(int32(s.nodes/2 + 1))}
	if s.proxyMode != "" {
		port, err := s.lab.Port()
		if err != nil {
			return err
		}
		if err := s.cluster.Nodes[0].AppendConfig(fmt.Sprintf("proxy %s %d", lab.MasterName, port)); err != nil {
			return err
		}
		s.addr, options.SyncReplication = fmt.Sprintf("127.0.0.1:%d", port), &s.proxyMode
	}
	if err := s.cluster.Start(ctx); err != nil {
		return err
	}
	if err := s.cluster.Nodes[0].Monitor(ctx, s.group, options); err != nil {
		return err
	}
	return lab.Poll.Until(ctx, func(ctx context.Context) error {
		return errors.Join(s.cluster.Formed(ctx), s.cluster.Settled(ctx, s.group, s.master()), s.write(ctx))
	})
}

// master returns the initial master.
func (s *stage) master() *lab.Server { return s.group.Servers[0] }

// write sets a new key over a new connection.
func (s *stage) write(ctx context.Context) error {
	o := lab.Plain(s.addr)
	o.ReadTimeout = 2 * time.Second
	client := redis.NewClient(o)
	defer func() { _ = client.Close() }()
	s.writes++
	return client.Set(ctx, "key"+strconv.Itoa(s.writes), strings.Repeat("x", 4<<10), 0).Err()
}

// checkPages checks that writes fail as expected, and that exactly one alert pages within pageLimit.
func (s *stage) checkPages(t *testing.T, p prometheus) {
	if err := s.cause(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	var firstFailure time.Time
	lab.Poll.For(t, "a write fails", func(ctx context.Context) error {
		began := time.Now()
		err := s.write(ctx)
		if err == nil {
			return errors.New("the write succeeded")
		}
		if firstFailure.IsZero() {
			firstFailure = began
		}
		if !strings.Contains(err.Error(), s.writeError) {
			return fmt.Errorf("got %w, want %s", err, s.writeError)
		}
		return nil
	})
	var pages []labels
	for len(pages) == 0 && time.Since(firstFailure) < pageLimit {
		_ = s.write(t.Context())
		wait.Sleep(t.Context(), writeInterval)
		pages = p.query(t, `ALERTS{job=%q, severity="page", alertstate="firing"}`, s.job)
	}
	took := time.Since(firstFailure)
	findings := p.query(t, `group by (code, severity, settling) (sentineld_finding{job=%q})`, s.job)
	if len(pages) != 1 || pages[0]["alertname"] != "RedisClientsFailing" || took > pageLimit {
		t.Fatalf("after %v: got the pages %v, want RedisClientsFailing; findings: %v", took, pages, findings)
	}
	if len(p.query(t, `sentineld_finding_clients_failing{job=%q, code=%q}`, s.job, s.code)) == 0 {
		t.Errorf("%s does not report failing clients; findings: %v", s.code, findings)
	}
	t.Logf("paged %.0f s after the first failed write", took.Seconds())
}

// checkStaysQuiet checks that the event causes no page, and that writes work afterwards.
func (s *stage) checkStaysQuiet(t *testing.T, p prometheus) {
	const scraped = `sentineld_findings{job=%q, severity="problem"}`
	for deadline := time.Now().Add(quietPeriod); len(p.query(t, scraped, s.job)) == 0; {
		if time.Now().After(deadline) {
			t.Fatal("Prometheus has not scraped any node")
		}
		wait.Sleep(t.Context(), writeInterval)
	}
	if err := s.cause(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); time.Since(began) < quietPeriod; wait.Sleep(t.Context(), writeInterval) {
		_ = s.write(t.Context())
	}
	lab.Poll.For(t, "a write succeeds", s.write)
	if pages := p.query(t, `max_over_time(ALERTS{job=%q, severity="page", alertstate="firing"}[1h]) `+
		`or ALERTS{job=%[1]q, alertname="RedisClientsFailing"}`, s.job); len(pages) > 0 {
		t.Errorf("got the pages %v, want none", pages)
	}
	if got := len(p.query(t, scraped, s.job)); got != s.nodes {
		t.Errorf("Prometheus has the findings of %d nodes, want %d", got, s.nodes)
	}
}

func killMaster(_ context.Context, s *stage) error { return s.master().Kill() }

func killReplicas(_ context.Context, s *stage) error {
	return lab.Each(s.group.Servers[1:], func(replica *lab.Server) error { return replica.Kill() })
}

func switchOver(ctx context.Context, s *stage) error {
	if err := s.cluster.Nodes[0].Client.Do(ctx, "SENTINEL", "FAILOVER", lab.MasterName).Err(); err != nil {
		return err
	}
	return lab.Poll.Until(ctx, func(ctx context.Context) error {
		promoted, err := s.group.Promoted(ctx, s.master())
		if err != nil {
			return err
		}
		return s.group.Replicating(ctx, promoted)
	})
}

// fillMemory writes 8 MB, or until the master is out of memory.
func fillMemory(ctx context.Context, s *stage) error {
	for i := range 2 << 10 {
		err := s.master().Client.Set(ctx, "fill"+strconv.Itoa(i), strings.Repeat("x", 4<<10), 0).Err()
		if redis.HasErrorPrefix(err, "OOM") {
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func evictKeys(ctx context.Context, s *stage) error {
	if err := fillMemory(ctx, s); err != nil {
		return err
	}
	evicted, err := s.master().Info(ctx, "stats", "evicted_keys")
	if evicted == "0" {
		return errors.New("the master has evicted no key")
	}
	return err
}

func useAllConnections(ctx context.Context, s *stage) error {
	const limit = 20
	for range limit {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.master().Addr())
		if err != nil {
			return err
		}
		s.lab.Own(conn)
	}
	return s.master().Client.ConfigSet(ctx, "maxclients", strconv.Itoa(limit)).Err()
}

// breakSaving replaces the RDB file with a directory. File permissions would not stop a Redis that runs as root.
func breakSaving(ctx context.Context, s *stage) error {
	path := filepath.Join(s.master().Dir(), "dump.rdb")
	if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700)); err != nil {
		return err
	}
	return s.master().Client.BgSave(ctx).Err()
}

// denyBarriers revokes a command that the proxy needs before it releases replies in synchronous mode.
func denyBarriers(ctx context.Context, s *stage) error {
	return s.master().Client.Do(ctx, "ACL", "SETUSER", "default", "-wait").Err()
}

// prometheus is the address of a Prometheus server.
type prometheus string

type labels map[string]string

// startPrometheus starts a server that has the shipped rules, and one job for each stage.
func startPrometheus(t *testing.T, s *lab.Lab, stages []*stage) prometheus {
	t.Helper()
	rules, err := filepath.Abs(deploy + "prometheus/sentineld.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("global: {scrape_interval: 15s}\nrule_files: [%q]\nscrape_configs:\n", rules)
	for _, st := range stages {
		config += fmt.Sprintf("- job_name: %s\n  static_configs:\n", st.job)
		for _, n := range st.cluster.Nodes {
			config += fmt.Sprintf("  - targets: [%q]\n", n.HTTPAddr())
		}
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "prometheus.yml")
	port, err := s.Port()
	if err := errors.Join(err, os.WriteFile(path, []byte(config), 0o600)); err != nil {
		t.Fatal(err)
	}
	p := prometheus(fmt.Sprintf("127.0.0.1:%d", port))
	process := start(t, s, "prometheus", "--config.file", path, "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", string(p))
	t.Cleanup(func() { _ = process.Kill() }) // before its directory is removed
	lab.Poll.For(t, "Prometheus responds", func(ctx context.Context) error {
		_, err := p.tryQuery(ctx, "up")
		return errors.Join(checkRunning(process), err)
	})
	return p
}

// query returns the labels of the series that a PromQL expression yields now.
func (p prometheus) query(t *testing.T, format string, args ...any) []labels {
	t.Helper()
	series, err := p.tryQuery(t.Context(), fmt.Sprintf(format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return series
}

func (p prometheus) tryQuery(ctx context.Context, expr string) (series []labels, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+string(p)+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("query %s: %s", expr, resp.Status)
	}
	var reply struct {
		Data struct{ Result []struct{ Metric labels } }
	}
	err = json.NewDecoder(resp.Body).Decode(&reply)
	for _, r := range reply.Data.Result {
		series = append(series, r.Metric)
	}
	return series, err
}
