package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/client/goredis"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// This file has the applications that write during a test. They share package writer, and differ
// only in how they find a server.

// busyInterval is the pause of an application that writes continuously.
const busyInterval = 2 * time.Millisecond

// appWorkers is the number of concurrent writes of an application that follows the master.
const appWorkers = 4

// value makes a write about 1 KiB.
var value = strings.Repeat("x", 1<<10)

// startWriter starts a writer that stops when the test ends.
func (l *testLab) startWriter(o writer.Options, send writer.Send) *writer.Writer {
	w := writer.Start(l.t.Context(), o, send)
	l.t.Cleanup(w.Stop)
	return w
}

// writeTo starts an application that writes to one server, whatever its role.
func (l *testLab) writeTo(v *server, o writer.Options) *writer.Writer {
	return l.startWriter(o, writer.To(v.Client))
}

// app is an application that follows the master of a group.
type app struct {
	*writer.Writer
	group *group
	// progress is the number of acknowledged writes that shows that the application works.
	progress int
}

// waitProgress waits for more acknowledged writes.
func (a *app) waitProgress() {
	a.group.t.Helper()
	a.group.eventually("writes to "+a.group.Name+" continue", waitLimit, a.Progress(a.progress))
}

// stopAndMeasureOutage stops the application and returns the longest time without an acknowledged
// write.
func (a *app) stopAndMeasureOutage() time.Duration {
	a.Stop()
	return writer.LongestGap(a.Acknowledged(), time.Time{})
}

// checkNoFailures fails the test if a write has failed.
func (a *app) checkNoFailures() {
	a.group.t.Helper()
	if n, first := a.Failures(); n > 0 {
		a.group.t.Errorf("%d writes failed, the first with: %v; want none", n, first.Err)
	}
}

// checkNoLoss fails the test unless the server has every acknowledged write.
func (a *app) checkNoLoss(v *server) {
	t := a.group.t
	t.Helper()
	writes := a.Acknowledged()
	lost, err := writer.Missing(t.Context(), v.Client, writes)
	a.group.must(err)
	if len(lost) > 0 {
		t.Errorf("%s has lost %d of %d acknowledged writes, the first of them %+v; want none", v.Name(), len(lost),
			len(writes), lost[0])
	}
}

func (l *testLab) dial(endpoints []string) *client.Client {
	l.t.Helper()
	c, err := client.Dial(endpoints)
	l.must(err)
	l.stage.Own(c)
	return c
}

// goredisApp uses the client of package goredis.
type goredisApp struct {
	*app
	cluster *client.Client
	rdb     *goredis.Client
}

// newApp starts an application with the client of package goredis. It tries the nodes in the given
// order.
func (s *group) newApp(endpoints ...string) *goredisApp {
	s.t.Helper()
	cluster := s.dial(endpoints)
	rdb := goredis.New(cluster, s.Name,
		&redis.Options{ClientName: "app", DialTimeout: waitLimit, ReadTimeout: time.Second})
	s.t.Cleanup(func() { _ = rdb.Close() })
	// Two applications of one test must not overwrite each other's keys, or the second would hide a
	// loss.
	o := writer.Options{
		Prefix: fmt.Sprint("app-", time.Now().UnixNano()), Workers: appWorkers, Interval: appWorkers * busyInterval,
	}
	a := &goredisApp{&app{s.startWriter(o, writer.To(rdb)), s, 100}, cluster, rdb}
	a.waitProgress()
	return a
}

// appConnections counts the connections of a [goredisApp] to a server.
func appConnections(ctx context.Context, v *server) (int, error) {
	list, err := v.Client.Do(ctx, "CLIENT", "LIST").Text()
	return strings.Count(list, " name=app "), err
}

// newWatchingApp starts an application that follows the gRPC watch itself, and never repeats a
// write.
func (s *group) newWatchingApp() *app {
	s.t.Helper()
	watch := s.watchMaster()
	o := writer.Options{Prefix: "watching", Workers: appWorkers, Interval: busyInterval}
	a := &app{s.startWriter(o, func(ctx context.Context, w *writer.Write) error {
		master := watch.Load()
		if master == nil {
			return errors.New("the watch has not reported a master yet")
		}
		w.Server = master.Name()
		err := master.Client.Set(ctx, w.Key, w.Value(), 0).Err()
		// A former master that was frozen responds when it continues, before it is demoted. The
		// application has given up by then.
		return cmp.Or(err, context.Cause(master.valid))
	}), s, 2 * appWorkers}
	a.waitProgress()
	return a
}

// watchedMaster is a master that the watch has reported. Its context is cancelled shortly after the
// watch reports another.
type watchedMaster struct {
	*server
	valid context.Context
}

// watchMaster follows the group's master until the test ends.
func (s *group) watchMaster() *atomic.Pointer[watchedMaster] {
	const inFlight = 100 * time.Millisecond // a response that is on its way still counts
	var current atomic.Pointer[watchedMaster]
	var done sync.WaitGroup
	ctx, cluster := s.t.Context(), s.dial(s.GRPCAddrs())
	s.t.Cleanup(done.Wait)
	done.Go(func() {
		replaced := func(error) {}
		for u, err := range cluster.Watch(ctx, s.Name) {
			if err != nil {
				if ctx.Err() == nil {
					s.t.Errorf("the watch failed: %v", err)
				}
				return
			}
			v, was := s.Server(u.Master.Addr), current.Load()
			if v == nil || was != nil && was.server == v {
				continue
			}
			former := replaced
			time.AfterFunc(inFlight, func() { former(errors.New("the master was replaced")) })
			valid, cancel := context.WithCancelCause(ctx)
			replaced = cancel
			current.Store(&watchedMaster{v, valid})
		}
	})
	return &current
}

// transactionApp writes transactions to several databases of one server in turn, until a write
// fails.
type transactionApp struct {
	*writer.Writer
	databases []int
}

func (s *group) newTransactionApp(to *server, prefix string, databases []int) *transactionApp {
	var clients []*redis.Client
	for _, db := range databases {
		clients = append(clients, s.inDatabase(to.Addr(), db))
	}
	// No interval: a write should arrive between the leader's last reading and the demotion.
	w := s.startWriter(writer.Options{Prefix: prefix, StopOnError: true},
		func(ctx context.Context, w *writer.Write) error {
			ctx = context.WithoutCancel(ctx)
			_, err := clients[w.Seq%len(clients)].TxPipelined(ctx, func(p redis.Pipeliner) error {
				for _, key := range transactionKeys(*w) {
					p.Set(ctx, key, value, 0)
				}
				return nil
			})
			return err
		})
	return &transactionApp{w, databases}
}

// transactionKeys returns the keys of a transaction. Every second transaction has two.
func transactionKeys(w writer.Write) []string {
	if w.Seq%2 == 0 {
		return []string{w.Key, w.Key + "-too"}
	}
	return []string{w.Key}
}

// keys returns the keys of all acknowledged transactions, as "database key".
func (a *transactionApp) keys() map[string]bool {
	keys := map[string]bool{}
	for _, w := range a.Acknowledged() {
		for _, key := range transactionKeys(w) {
			keys[fmt.Sprint(a.databases[w.Seq%len(a.databases)], " ", key)] = true
		}
	}
	return keys
}

// migratingApp finds its master at the addresses that Redis Sentinels had when it started. A write
// counts as acknowledged only if every running replica has it. The application also watches for a
// split-brain.
type migratingApp struct {
	*app
	stopWatching func()
	// splitBrains may be read after stop.
	splitBrains []string
}

func (s *group) newMigratingApp(addrs []string) *migratingApp {
	var sentinels []*redis.Client
	for _, addr := range addrs {
		sentinels = append(sentinels, s.client(addr, ""))
	}
	var master *server
	w := s.startWriter(writer.Options{Prefix: "migrating", Interval: appWorkers * busyInterval},
		func(ctx context.Context, w *writer.Write) error {
			if master == nil {
				if master = s.lookUp(ctx, sentinels); master == nil {
					return errors.New("no Sentinel reports a master")
				}
			}
			replicas := int64(2)
			if master != s.Servers[0] {
				replicas = 1 // the first master stays down
			}
			// WAIT counts the writes of its own connection, so the two commands share a pipeline.
			p := master.Client.Pipeline()
			p.Set(ctx, w.Key, w.Value(), 0)
			waited := p.Do(ctx, "WAIT", replicas, 100)
			if _, err := p.Exec(ctx); err != nil {
				master = nil
				return err
			}
			if n, _ := waited.Int64(); n < replicas {
				return fmt.Errorf("%d of %d replicas have the write", n, replicas)
			}
			return nil
		})
	a := &migratingApp{app: &app{w, s, 1}}
	a.stopWatching = s.repeat(pollEvery, func(ctx context.Context) {
		// The servers are asked one after the other, so two may report the role in turn. Only a
		// repeated result counts.
		if first := s.masters(ctx); len(first) > 1 && slices.Equal(s.masters(ctx), first) {
			a.splitBrains = append(a.splitBrains, fmt.Sprint(time.Now().Format("15:04:05.000 "), first))
		}
	})
	s.t.Cleanup(a.stop)
	return a
}

func (a *migratingApp) stop() {
	a.Stop()
	a.stopWatching()
}

// check fails the test if a write is lost, if there was a split-brain, or if there were too few
// writes to tell.
func (a *migratingApp) check(master *server) {
	t := a.group.t
	t.Helper()
	a.checkNoLoss(master)
	if a.Count() < 50 {
		t.Errorf("%s: only %d writes reached every replica; want at least 50", a.group.Name, a.Count())
	}
	if len(a.splitBrains) > 0 {
		t.Errorf("%s had two masters at a time: %v", a.group.Name, a.splitBrains)
	}
}

// lookUp returns the master according to the first Sentinel that responds, or nil.
func (s *group) lookUp(ctx context.Context, sentinels []*redis.Client) *server {
	for _, c := range sentinels {
		once, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		at, err := lab.LookUp(once, c, s.Name)
		cancel()
		if err == nil {
			return s.Server(at)
		}
	}
	return nil
}

// masters returns the names of the servers that report the master role.
func (s *group) masters(ctx context.Context) []string {
	var names []string
	for _, v := range s.Servers {
		once, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		if role, err := v.Role(once); err == nil && role == "master" {
			names = append(names, v.Name())
		}
		cancel()
	}
	return names
}
