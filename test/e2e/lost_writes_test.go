package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestLostWritesAreSavedToAFile checks that the writes that a partitioned master accepted are saved to a
// file before it is demoted. The file must have exactly the writes that the new master is missing,
// each in its database.
func TestLostWritesAreSavedToAFile(t *testing.T) {
	tier.Extended(t)
	runAlone(t) // Redis 6 closes the stream at the demotion, which waits only a second for the lost writes.
	l := newLab(t)
	turn := parallelLimiter(2)
	for n := range rounds(t, 2) {
		name, databases := fmt.Sprintf("lost-%d", n+1), []int{0, 3, 11}
		if n%2 == 1 {
			// With a single database, the stream's only SELECT comes long before the lost writes.
			databases = databases[1:2]
		}
		t.Run(name, func(t *testing.T) {
			turn(t)
			l.in(t).checkLostWritesKept(name, databases)
		})
	}
	t.Run("PSYNC denied", func(t *testing.T) {
		t.Parallel()
		l.in(t).checkKeepLostWritesRefused("no-right")
	})
}

// checkKeepLostWritesRefused checks that keep-lost-writes cannot be enabled if an instance denies PSYNC.
func (l *testLab) checkKeepLostWritesRefused(name string) {
	s := l.newGroup(name, groupOptions{replicas: 1})
	defer s.remove()
	replica := s.Servers[1]
	l.must(replica.Client.Do(l.t.Context(), "ACL", "SETUSER", "default", "-psync").Err())
	s.eventually("the option is refused", waitLimit, func(ctx context.Context) error {
		_, err := s.Nodes[0].Admin.UpdateMaster(ctx,
			&sentinelv1.UpdateMasterRequest{Name: name, Options: &sentinelv1.MasterOptions{KeepLostWrites: new(true)}})
		if err == nil {
			l.t.Fatal("keep-lost-writes was enabled; want a refusal")
		}
		if !strings.Contains(err.Error(), replica.At) || !strings.Contains(err.Error(), "+psync") {
			return err // The feature level may not allow the option yet.
		}
		return nil
	})
}

func (l *testLab) checkLostWritesKept(name string, databases []int) {
	var p *faultProxy
	s := l.newGroup(name, groupOptions{config: []string{"repl-backlog-size 64mb"}, proxied: func(addr string) string {
		p = newFaultProxy(l.t, addr)
		return p.addr()
	}})
	defer s.remove()
	s.setOption("keep_lost_writes", &sentinelv1.MasterOptions{KeepLostWrites: new(true)})
	old := s.Servers[0]
	alone := s.newTransactionApp(old, "old", databases)
	s.eventually("the replicas have some of the application's writes", waitLimit, func(context.Context) error {
		for _, replica := range s.Servers[1:] {
			if n := len(s.keys(replica)); n < 10 {
				return fmt.Errorf("%s has %d keys", replica.Name(), n)
			}
		}
		return nil
	})
	p.block(allClients)
	to := s.waitNewMaster(old)
	beside := s.newTransactionApp(to, "new", databases)
	l.sleep(downAfter / 4)
	p.block(noClients)
	alone.Wait() // The application stops when the old master is demoted.
	s.waitSettled(to)
	beside.Stop()

	// Before Redis 6.2, min-replicas-to-write is what made the old master reject writes.
	s.eventually("the old master has its own settings", waitLimit, func(ctx context.Context) error {
		if has, err := old.Client.ConfigGet(ctx, "min-replicas-to-write").Result(); err != nil ||
			has["min-replicas-to-write"] != "0" {
			return fmt.Errorf("%v, %w", has, err)
		}
		return nil
	})
	want, has := map[string]bool{}, s.keys(to)
	for key := range alone.keys() {
		if !has[key] {
			want[key] = true
		}
	}
	if len(want) == 0 || len(want) == len(alone.keys()) {
		l.t.Fatalf("%s is missing %d of %d writes: the partition did not take effect", to.Name(), len(want),
			len(alone.keys()))
	}
	failover := s.failovers()[0]
	reported := failover.GetKeptWrites()
	kept := regexp.MustCompile(`^(\d+) commands, (\d+) bytes, on n\d in (\S+)$`).FindStringSubmatch(reported)
	if kept == nil {
		l.t.Fatalf("history describes the lost writes as %q; want their count, size and file", reported)
	}
	if files := failover.GetKeptFiles(); !slices.Equal(files, []string{kept[3]}) {
		l.t.Errorf("got kept files %q; want only the file that %q names", files, reported)
	}
	got := s.keysAfterPipe(kept[3])
	if !reflect.DeepEqual(got, want) || kept[1] != strconv.Itoa(len(want)) {
		l.t.Errorf("%s has %d writes, history reports %s; %s is missing %d: %s", kept[3], len(got), kept[1], to.Name(),
			len(want), keyDiff(got, want))
	}
	if file, err := os.Stat(kept[3]); err != nil || fmt.Sprint(file.Size()) != kept[2] || file.Mode() != 0o600 {
		l.t.Errorf("got %v, %v; want a file of %s bytes that only its owner can access", file, err, kept[2])
	}
	if events := s.events(s.Name); !strings.Contains(formatEvents(events), reported) {
		l.t.Errorf("no event contains %q:%s", reported, formatEvents(events))
	}
	s.checkReplay(kept[3], to, want)

	// The replayed writes are replicated, so the old master has them again after a restart.
	l.crashAndStart(old.Process)
	s.eventually("the old master has the replayed writes", waitLimit, func(ctx context.Context) error {
		if err := s.Replicating(ctx, to); err != nil {
			return err
		}
		if got := s.keys(old); !reflect.DeepEqual(got, want) {
			return fmt.Errorf("the keys differ: %s", keyDiff(got, want))
		}
		return nil
	})
}

// checkReplay replays a file of lost writes to the master with the commands that the finding
// suggests, and checks the resulting keys.
func (s *group) checkReplay(file string, master *server, want map[string]bool) {
	n := s.Nodes[0]
	waits := func() bool {
		return strings.Contains(s.ctl(n, 0, "lost-writes", "list", "--dir", filepath.Dir(filepath.Dir(file))), file)
	}
	if !waits() {
		s.t.Errorf("%s is not listed", file)
	}
	for key := range s.keys(master) {
		want[key] = true
	}
	commands := s.waitSeverity(sentinelv1.Severity_SEVERITY_WARNING, "lost_writes", file).GetCommands()
	if !slices.Equal(commands,
		[]string{"sentinelctl lost-writes show " + file, "sentinelctl lost-writes replay " + file}) {
		s.t.Fatalf("got %q; want the file shown, then replayed", commands)
	}
	defer s.eventually("status no longer lists the file", waitLimit, func(ctx context.Context) error {
		if v, err := s.verdict(ctx, n); err != nil || strings.Contains(v.String(), file) {
			return fmt.Errorf("%v, %w", v, err)
		}
		return nil
	})
	s.runCommands(&sentinelv1.Finding{Commands: commands[:1]})
	// A filtered replay restores one key, and leaves the file unresolved.
	if has := s.keys(master); len(want) > len(has)+1 {
		for key := range want {
			if !has[key] {
				_, name, _ := strings.Cut(key, " ")
				s.ctl(n, 0, "lost-writes", "replay", file, "--only-missing", "--match", name, "--yes")
				if now := s.keys(master); !now[key] || len(now) != len(has)+1 || !waits() {
					s.t.Errorf("after the replay of %s: %q, and the file is listed: %t", key,
						keyDiff(now, want), waits())
				}
				break
			}
		}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	s.must(s.atTerminal(ctx, commands[1], "Replay the missing keys too?", "y\ny\n"))
	if got := s.keys(master); !reflect.DeepEqual(got, want) || waits() {
		s.t.Errorf("after the replay the master has %q, and the file is listed: %t", keyDiff(got, want), waits())
	}
}

// TestWritesJustBeforeDemotionAreSaved partitions two nodes from a master that still accepts writes, so that the
// leader demotes it. Every acknowledged write must be on the new master or in a file. Before Redis
// 6.2, a write can arrive between the last reading and the demotion.
func TestWritesJustBeforeDemotionAreSaved(t *testing.T) {
	tier.Extended(t)
	runAlone(t) // see TestLostWritesAreSavedToAFile
	l := newLab(t)
	late := 0
	for n := range rounds(t, 2) {
		var p *faultProxy
		s := l.newGroup(fmt.Sprintf("late-%d", n+1),
			groupOptions{replicas: 1, config: []string{"repl-backlog-size 64mb"}, proxied: func(addr string) string {
				p = newFaultProxy(t, addr)
				return p.addr()
			}})
		s.setOption("keep_lost_writes", &sentinelv1.MasterOptions{KeepLostWrites: new(true)})
		old, leader := s.Servers[0], l.leader()
		var blind []func(net.Conn) bool
		for _, node := range l.Nodes {
			if node != leader {
				blind = append(blind, clientsOfProcess(t, node.PID()))
			}
		}
		alone := s.newTransactionApp(old, "old", []int{0})
		p.block(func(c net.Conn) bool { return blind[0](c) || blind[1](c) })
		to := s.waitNewMaster(old)
		p.block(noClients)
		alone.Wait() // The application stops when the old master is demoted.
		s.waitSettled(to)
		has, f := s.keys(to), s.failovers()[0]
		kept := map[string]bool{}
		if f.GetLossBytes() > 0 {
			late++
			_, file, _ := strings.Cut(f.GetKeptWrites(), ", on "+leader.Name()+" in ")
			if kept = s.keysAfterPipe(file); len(kept) == 0 {
				t.Errorf("round %d: no lost writes were saved: %v", n, f)
			}
		}
		for key := range alone.keys() {
			if has[key] == kept[key] {
				t.Fatalf("round %d: key %q is on %s: %t; in the file: %t; history reports %v", n, key, to.Name(),
					has[key], kept[key], f)
			}
		}
		for key := range kept { // The file may also have writes that were never acknowledged.
			if has[key] || !strings.HasPrefix(key, "0 old:") {
				t.Errorf("round %d: key %q is in the file, and on %s: %t", n, key, to.Name(), has[key])
			}
		}
		s.remove()
	}
	t.Logf("a write came late in %d rounds", late)
}

// keyDiff formats up to 20 keys that are in only one of the two sets.
func keyDiff(got, want map[string]bool) string {
	var out []string
	for key := range got {
		if !want[key] {
			out = append(out, "+"+key)
		}
	}
	for key := range want {
		if !got[key] {
			out = append(out, "-"+key)
		}
	}
	return strings.Join(out[:min(len(out), 20)], " ")
}

// inDatabase returns a client that uses the given database.
func (l *testLab) inDatabase(addr string, db int) *redis.Client {
	o := lab.Plain(addr)
	o.DB = db
	return l.stage.Connect(o)
}

// keys returns all keys of a server, as "database key".
func (s *group) keys(v *server) map[string]bool {
	s.t.Helper()
	out := map[string]bool{}
	for db := range 16 {
		keys, err := s.inDatabase(v.Addr(), db).Keys(s.t.Context(), "*").Result()
		s.must(err)
		for _, key := range keys {
			out[fmt.Sprint(db, " ", key)] = true
		}
	}
	return out
}

// keysAfterPipe sends a file to an empty server with redis-cli --pipe, and returns the resulting
// keys.
func (s *group) keysAfterPipe(file string) map[string]bool {
	s.t.Helper()
	r, err := s.stage.Redis(launcher.RedisOptions{Name: s.Name + "-played"})
	s.must(err)
	s.must(r.Start(s.t.Context()))
	in, err := os.Open(file)
	s.must(err)
	defer func() { _ = in.Close() }()
	cli := exec.CommandContext(s.t.Context(), "redis-cli", "-p", strconv.Itoa(r.Port()), "--pipe")
	cli.Stdin = in
	if out, err := cli.CombinedOutput(); err != nil || !strings.Contains(string(out), "errors: 0") {
		s.t.Fatalf("redis-cli --pipe < %s: %v: %s", file, err, out)
	}
	return s.keys(&server{Redis: r})
}
