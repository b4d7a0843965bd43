package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// defaultTiming has the default down-after, so that the group is probed as rarely as in production.
var defaultTiming = groupOptions{replicas: 1, downAfter: 30 * time.Second}

// reportLimit is how soon status must report that the clients of a master get errors.
const reportLimit = 15 * time.Second

// TestStatusReportsClientErrors checks that status reports each incident in time, without a run of
// doctor.
func TestStatusReportsClientErrors(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	version, err := l.newServers("version", defaultTiming).Servers[0].Info(t.Context(), "server", "redis_version")
	l.must(err)
	on60 := []string{"maxclients", "new password", "two failovers", "resync", "application errors and queues"}
	for name, incident := range map[string]func(*testLab){
		"maxmemory":                         reachesMaxmemory,
		"min-replicas":                      minReplicasUnmet,
		"CLIENT PAUSE":                      pauseIsNotLifted,
		"CLIENT PAUSE with few permissions": pauseWithoutClientList,
		"FAILOVER":                          failoverCommandIsStuck,
		"maxclients":                        reachesMaxClients,
		"new password":                      passwordIsAdded,
		"loading":                           loadsSlowly,
		"READONLY":                          writesToReplica,
		"two failovers":                     failsOverTwice,
		"MISCONF and exit":                  cannotSaveAndExits,
		"resync":                            onlyReplicaResyncs,
		"application errors and queues":     applicationErrorsAndIdleQueue,
	} {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(version, "6.0.") && !slices.Contains(on60, name) {
				t.Skip("NOT HERE: Redis 6.0 cannot report this incident, or cannot be made to have it")
			}
			t.Parallel()
			incident(l.in(t))
		})
	}
}

// newCheckedGroup starts a group and waits for its first health check, so that this check cannot be
// what finds the incident.
func (l *testLab) newCheckedGroup(name string, o groupOptions) *group {
	s := l.newGroup(name, o)
	s.waitFindingGone("not_examined")
	return s
}

// startApplication repeats a command as the client "shop", with a timeout, until the test ends.
func (s *group) startApplication(v *server, timeout time.Duration, command ...any) {
	o := lab.Plain(v.At)
	o.ClientName, o.ReadTimeout = "shop", timeout
	c := s.stage.Connect(o)
	s.t.Cleanup(s.repeat(20*time.Millisecond, func(ctx context.Context) { c.Do(ctx, command...) }))
}

// startWriters starts clients that give up each write within two seconds, and then try again. Their
// timeouts differ, so that they do not all reconnect at the same moment.
func (s *group) startWriters(v *server) {
	for _, ms := range []time.Duration{1100, 1300, 1500, 1700, 1900} {
		s.startApplication(v, ms*time.Millisecond, "INCR", "orders")
	}
}

// waitReported waits until every running node has a finding with the severity, the code and the
// words, and returns it.
func (s *group) waitReported(
	limit time.Duration,
	severity sentinelv1.Severity,
	code string,
	words ...string,
) (found *sentinelv1.Finding) {
	s.t.Helper()
	began := time.Now()
	s.eventually("status reports "+code, limit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			v, err := s.verdict(ctx, n)
			i := slices.IndexFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
				lacks := func(w string) bool { return !strings.Contains(f.GetText(), w) }
				return f.GetCode() == code && f.GetSeverity() == severity && !slices.ContainsFunc(words, lacks)
			})
			if i < 0 {
				return fmt.Errorf("%s reports %v, %w; want %q", n.Name(), v, err, words)
			}
			found = v.GetFindings()[i]
		}
		return nil
	})
	s.t.Logf("after %v: %s", time.Since(began).Round(100*time.Millisecond), found.GetText())
	return found
}

// checkHealthyWithout fails the test if the group has a finding with one of these codes, or if it
// is unhealthy.
func (s *group) checkHealthyWithout(codes ...string) {
	s.t.Helper()
	status, err := s.Nodes[0].Cluster.GetStatus(s.t.Context(), &sentinelv1.GetStatusRequest{Names: []string{s.Name}})
	s.must(err)
	for _, f := range status.GetVerdict().GetFindings() {
		if slices.Contains(codes, f.GetCode()) {
			s.t.Fatalf("got %v", f)
		}
	}
	if !status.GetHealthy() {
		s.t.Fatalf("the cluster is unhealthy: %q", status.GetProblems())
	}
}

const (
	problem = sentinelv1.Severity_SEVERITY_PROBLEM
	warning = sentinelv1.Severity_SEVERITY_WARNING
)

func reachesMaxmemory(l *testLab) {
	o := defaultTiming
	o.config = []string{"maxmemory 6mb"}
	s := l.newCheckedGroup("memory", o)
	master := s.Servers[0]
	for n := 0; ; n++ {
		err := master.Client.Set(l.t.Context(), fmt.Sprint("key", n), strings.Repeat("x", 10_000), 0).Err()
		if redis.HasErrorPrefix(err, "OOM") {
			break
		}
		l.must(err)
	}
	f := s.waitReported(reportLimit, problem, "master_full", "OOM")
	s.checkHealthyWithout()
	s.resolve(f)
}

// The user of the nodes may not read min-replicas-to-write, and one replica is still in sync.
func minReplicasUnmet(l *testLab) {
	s := l.newCheckedGroup("needs-two", defaultTiming)
	master := s.Servers[0]
	s.hideSettings(master)
	s.configure(master, "min-replicas-to-write", "2")
	s.startApplication(master, time.Second, "SET", "key", "x")
	f := s.waitReported(reportLimit, problem, "min_replicas_unmet", "NOREPLICAS")
	s.checkHealthyWithout()
	s.resolve(f)
}

func pauseIsNotLifted(l *testLab) {
	s := l.newCheckedGroup("pause", defaultTiming)
	master := s.Servers[0]
	s.startWriters(master)
	l.must(master.Client.Do(l.t.Context(), "CLIENT", "PAUSE", "600000", "WRITE").Err())
	f := s.waitReported(reportLimit, problem, "writes_blocked", "CLIENT PAUSE")
	s.checkHealthyWithout()
	s.resolve(f)
	l.must(master.Client.Set(l.t.Context(), "key", "new", 0).Err())
}

func pauseWithoutClientList(l *testLab) {
	s := l.newCheckedGroup("pause-acl", defaultTiming)
	master := s.Servers[0]
	l.must(master.Client.Do(l.t.Context(), "ACL", "SETUSER", "default",
		"-pubsub", "-client", "+client|setname", "+client|kill", "+client|pause", "+client|unpause").Err())
	s.startWriters(master)
	l.must(master.Client.Do(l.t.Context(), "CLIENT", "PAUSE", "600000", "WRITE").Err())
	s.resolve(s.waitReported(reportLimit, problem, "writes_blocked", "CLIENT PAUSE"))
}

func failoverCommandIsStuck(l *testLab) {
	s := l.newCheckedGroup("stuck", defaultTiming)
	master, replica := s.Servers[0], s.Servers[1]
	l.must(replica.Freeze())
	l.must(master.Client.Set(l.t.Context(), "key", "ahead", 0).Err())
	l.must(master.Client.Do(l.t.Context(), "FAILOVER").Err())
	s.resolve(s.waitReported(reportLimit, problem, "writes_blocked", "FAILOVER command"))
	l.must(master.Client.Set(l.t.Context(), "key", "new", 0).Err())
}

func reachesMaxClients(l *testLab) {
	s := l.newCheckedGroup("clients", defaultTiming)
	master := s.Servers[0]
	o := lab.Plain(master.At)
	o.ClientName = "leaky"
	var leaked []*redis.Client
	for range 20 {
		c := l.stage.Connect(o)
		l.must(c.Ping(l.t.Context()).Err())
		leaked = append(leaked, c)
	}
	s.configure(master, "maxclients", "20")
	s.startApplication(master, time.Second, "PING")
	s.waitReported(reportLimit, problem, "max_clients", "max number of clients reached", "127.0.0.1 (2")
	s.checkHealthyWithout("master_silent", "master_down")
	for _, c := range leaked {
		l.must(c.Close())
	}
	s.waitFindingGone("max_clients")
	s.checkSwitchCount(0)
}

// The probes' connections stay authenticated, but every new connection is rejected.
func passwordIsAdded(l *testLab) {
	s := l.newCheckedGroup("password", defaultTiming)
	s.configure(s.Servers[0], "requirepass", "hush")
	s.waitReported(reportLimit, problem, "login_rejected", s.Servers[0].At)
}

// The master restarts while the group is paused, so that it stays the master.
func loadsSlowly(l *testLab) {
	o := defaultTiming
	o.config = []string{"key-load-delay 20000", "loading-process-events-interval-bytes 1024", "rdbcompression no"}
	s := l.newCheckedGroup("loading", o)
	ctx, master := l.t.Context(), s.Servers[0]
	for n := range 1000 { // they take 20 s to load
		l.must(master.Client.Set(ctx, fmt.Sprint("key", n), strings.Repeat("x", 200), 0).Err())
	}
	s.sentinelctl("pause", s.Name)
	s.save(master)
	l.must(master.Kill())
	l.must(master.Start(ctx))
	s.waitReported(reportLimit, problem, "master_loading", "LOADING", "% done, about")
	s.eventually("the replica has reconnected", 3*waitLimit, func(ctx context.Context) error {
		loading := master.Client.Ping(ctx).Err()
		if state, _ := s.Servers[1].Info(ctx, "replication", "master_link_status"); loading == nil && state != "up" {
			loading = fmt.Errorf("the link is %s", state)
		}
		if v, _ := s.verdict(ctx, l.Nodes[0]); strings.Contains(v.String(), "masterauth") {
			l.t.Fatalf("a finding wrongly names masterauth as the cause: %v", v)
		}
		return loading
	})
	s.waitFindingGone("master_loading")
}

func writesToReplica(l *testLab) {
	s := l.newCheckedGroup("readonly", defaultTiming)
	// go-redis closes its connection after READONLY, so CLIENT LIST would not show it.
	conn, err := new(net.Dialer).DialContext(l.t.Context(), "tcp", s.Servers[1].At)
	l.must(err)
	l.stage.Own(conn)
	defer l.repeat(500*time.Millisecond, func(context.Context) {
		_, _ = io.WriteString(conn, "CLIENT SETNAME shop\r\nSET key x\r\n")
	})()
	f := s.waitReported(2*reportLimit, warning, "readonly_errors", s.Servers[1].At, "127.0.0.1 shop (SET)")
	s.checkHealthyWithout()
	s.runCommands(f)
}

func failsOverTwice(l *testLab) {
	s := l.newGroup("twice", groupOptions{replicas: 1, config: withoutPersistence})
	master, replica := s.Servers[0], s.Servers[1]
	for range 2 {
		s.writeUnreplicated(master, replica)
		l.must(master.Kill())
		s.waitNewMaster(master)
		s.configureInFile(replica, "masteruser", "default") // See restoreReplication.
		l.must(master.Start(l.t.Context()))
		s.waitSettled(replica)
		master, replica = replica, master
	}
	f := s.waitReported(reportLimit, warning, "recent_failover", "2 times", " UTC from "+s.Servers[1].At,
		"refused connections")
	if losses := regexp.MustCompile(`lost: (at least )?4\d{3} B`).FindAllString(f.GetText(), -1); len(losses) != 2 {
		l.t.Errorf("got %q; want the lost writes of both failovers", f.GetText())
	}
	s.runCommands(f)
}

// writeUnreplicated disconnects the replica, writes 4 KiB to the master, and waits until every node
// has read the master's new offset.
func (s *group) writeUnreplicated(master, replica *server) {
	s.t.Helper()
	const size = 4 << 10
	s.breakReplication(replica)
	before, err := master.Info(s.t.Context(), "replication", "master_repl_offset")
	s.must(err)
	offset, err := strconv.ParseInt(before, 10, 64)
	s.must(err)
	s.must(master.Client.Set(s.t.Context(), "lost", strings.Repeat("x", size), 0).Err())
	for _, n := range s.Nodes {
		s.eventually(n.Name()+" has read the master's offset", waitLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			if got := master.In(m).GetObservation().GetOffsetBytes(); got < offset+size {
				return fmt.Errorf("got the offset %d, %w", got, err)
			}
			return nil
		})
	}
}

func cannotSaveAndExits(l *testLab) {
	s := l.newGroup("misconf", groupOptions{downAfter: 2 * time.Second})
	replica := s.Servers[2]
	s.breakSaving(replica)
	s.waitReported(reportLimit, problem, "saving_fails", replica.At)
	s.eventually("the replica is down", waitLimit, func(ctx context.Context) error {
		m, err := l.leader().Master(ctx, s.Name)
		if len(replica.In(m).GetVotes()) < len(l.Nodes) {
			return fmt.Errorf("got %v, %w", replica.In(m), err)
		}
		return nil
	})
	l.must(replica.Kill())
	f := s.waitReported(reportLimit, problem, "instance_silent", replica.At, "connection refused")
	if !strings.Contains(f.GetAdvice(), "start Redis") {
		l.t.Errorf("got the advice %q", f.GetAdvice())
	}
	s.checkHealthyWithout("saving_fails")
}

func onlyReplicaResyncs(l *testLab) {
	s := l.newCheckedGroup("resync", defaultTiming)
	master, replica := s.Servers[0], s.Servers[1]
	l.must(replica.Kill())
	l.must(os.RemoveAll(filepath.Join(replica.Dir(), "dump.rdb")))
	s.configure(master, "repl-diskless-sync", "yes", "repl-diskless-sync-delay", "50")
	l.must(replica.Start(l.t.Context()))
	s.eventually("the first line mentions the replica", waitLimit, func(ctx context.Context) error {
		v, err := s.verdict(ctx, l.Nodes[0])
		if !strings.Contains(v.GetHeadline(), "no usable replica") ||
			v.GetFindings()[0].GetCode() != "replica_syncing" {
			return fmt.Errorf("got %v, %w", v, err)
		}
		return nil
	})
}

// An idle queue has blocked clients and no writes, as a paused master has.
func applicationErrorsAndIdleQueue(l *testLab) {
	s := l.newCheckedGroup("mistakes", defaultTiming)
	master := s.Servers[0]
	s.startApplication(master, time.Second, "LLEN", "key")
	s.startApplication(master, time.Second, "NOSUCHCOMMAND")
	o := lab.Plain(master.At)
	o.ReadTimeout = -1
	worker := l.stage.Connect(o)
	stop := l.repeat(time.Second, func(ctx context.Context) { worker.BLPop(ctx, 0, "jobs") })
	defer stop()
	defer worker.Close()
	for end := time.Now().Add(reportLimit); time.Now().Before(end); l.sleep(500 * time.Millisecond) {
		v, err := s.verdict(l.t.Context(), l.Nodes[0])
		// The other incidents stop servers, which can cause findings about the nodes.
		if err != nil || slices.ContainsFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
			return f.IsProblem() && f.GetMaster() == s.Name
		}) {
			l.t.Fatalf("got %v, %v", v, err)
		}
	}
}

// TestNewLeaderReportsUncheckedInstances checks that a new leader does not report that all is well
// before it has examined the instances. A paused replica delays that examination.
func TestNewLeaderReportsUncheckedInstances(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	s := l.newCheckedGroup("unchecked", defaultTiming)
	l.must(s.Servers[1].Freeze())
	next := l.follower()
	l.makeLeader(next)
	l.eventually("status reports unchecked instances", waitLimit, func(ctx context.Context) error {
		v, err := s.verdict(ctx, next)
		for _, f := range v.GetFindings() {
			if f.GetCode() == "not_examined" && strings.Contains(v.GetHeadline(), "not checked yet") {
				return nil
			}
		}
		return fmt.Errorf("got %v, %w", v, err)
	})
	l.must(s.Servers[1].Thaw())
	s.waitFindingGone("not_examined")
}
