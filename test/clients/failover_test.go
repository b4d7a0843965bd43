package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// maxOutage is the longest outage that a client may see, including down-after. Most of it is the
// client's own retry delay. The tests that assert this limit do not run in parallel with others.
const maxOutage = 10 * time.Second

// TestClientsKeepWritingThroughFailovers checks that every client keeps writing through a crash of the
// master, a forced failover and SENTINEL FAILOVER.
func TestClientsKeepWritingThroughFailovers(t *testing.T) {
	s, l := newGroup(t)
	clients := newClients(t, s, l.Addrs())
	checked := time.Time{} // Writes before this time have been checked for loss.
	for _, round := range []struct {
		name string
		harm func() error
		// lossless is true if no acknowledged write may be lost.
		lossless bool
	}{
		{"the master is killed", func() error { return l.Group.KillAfterReplication(t.Context(), l.Master) }, true},
		{"a failover is forced", func() error { return l.Failover(t.Context()) }, false},
		{"SENTINEL FAILOVER", func() error { return l.SentinelFailover(t.Context()) }, !*useRedisSentinel},
	} {
		old := l.Master
		waitWriting(t, clients)
		begun := time.Now()
		if err := round.harm(); err != nil {
			t.Fatalf("%s: %v", round.name, err)
		}
		promoted, err := l.Promoted(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", round.name, err)
		}
		seen := time.Now()
		for _, c := range clients {
			waitWritesTo(t, l, c, promoted, seen)
		}
		for _, c := range clients {
			d := c.outage(begun, time.Now())
			t.Logf("%s: %s wrote nothing for %d ms; errors: %v", round.name, c.prefix, d.Milliseconds(),
				c.errorCounts(begun))
			if d > maxOutage {
				t.Errorf("%s: %s wrote nothing for %v, want at most %v", round.name, c.prefix, d, maxOutage)
			}
		}
		if err := l.Settle(t.Context()); err != nil {
			t.Fatalf("after %s: %v", round.name, err)
		}
		rested := time.Now()
		if l.Master == old {
			t.Fatalf("after %s the master is the old one", round.name)
		}
		for _, c := range clients {
			total, lost := c.lost(t, l, checked)
			t.Logf("%s: of %d acknowledged writes of %s %d are lost", round.name, total, c.prefix, lost)
			if round.lossless && lost > 0 {
				t.Errorf("%s: %d acknowledged writes of %s are lost", round.name, lost, c.prefix)
			}
		}
		checked = rested
	}
	waitWriting(t, clients)
}

// TestClientsRecoverDuringSlowFullResync checks that clients recover while the former master's full
// resync takes longer than [maxOutage]. This matters because node-redis does not use a master that has
// the flag failover_in_progress.
func TestClientsRecoverDuringSlowFullResync(t *testing.T) {
	if *useRedisSentinel {
		t.Skip("Redis Sentinel does not demote the former master for more than 10 s, so clients keep writing to it")
	}
	s, l := newGroup(t)
	node := l.Watcher.(*lab.Sentineld).Nodes[0]
	// The former master will have significantly more keys than its successor. A quarantine would keep
	// those keys, and end the failover without a resync.
	setOptions(t, node, &sentinelv1.MasterOptions{Quarantine: new(false)})
	clients := newClients(t, s, l.Addrs())
	waitWriting(t, clients)
	for _, server := range l.Group.Servers {
		c := server.Client
		if err := errors.Join(
			c.ConfigSet(t.Context(), "repl-diskless-sync-delay", "25").Err(),
			c.ACLSetUser(t.Context(), "replica", "on", ">secret", "+psync", "+replconf", "+ping").Err(),
			c.ConfigSet(t.Context(), "masteruser", "replica").Err(),
			c.ConfigSet(t.Context(), "masterauth", "secret").Err(),
		); err != nil {
			t.Fatal(err)
		}
	}
	old, begun := l.Master, time.Now()
	// The master accepts writes that no replica receives, so that it needs a full resync later.
	// The replicas must fail at authentication. A replica that is denied only SYNC reports a resync
	// in progress between attempts, and is then not a candidate.
	if err := errors.Join(
		old.Client.ACLSetUser(t.Context(), "replica", "off").Err(),
		old.Client.ClientKillByFilter(t.Context(), "TYPE", "replica").Err(),
	); err != nil {
		t.Fatal(err)
	}
	waitWriting(t, clients)
	if err := l.Failover(t.Context()); err != nil {
		t.Fatal(err)
	}
	promoted, err := l.Promoted(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	seen := time.Now()
	for _, c := range clients {
		waitWritesTo(t, l, c, promoted, seen)
	}
	waitWriting(t, clients)
	for _, c := range clients {
		d := c.outage(begun, time.Now())
		t.Logf("%s wrote nothing for %d ms", c.prefix, d.Milliseconds())
		if d > maxOutage {
			t.Errorf("%s wrote nothing for %v, want at most %v", c.prefix, d, maxOutage)
		}
	}
	lab.Poll.For(t, "the former master's full resync is still in progress", func(context.Context) error {
		info, err := old.Client.InfoMap(t.Context(), "replication").Result()
		if err != nil {
			return err
		}
		replication := info["Replication"]
		upstream := net.JoinHostPort(replication["master_host"], replication["master_port"])
		if upstream != promoted.Addr() || replication["master_link_status"] != "down" {
			return fmt.Errorf("it reports %v", replication)
		}
		return nil
	})
	r, err := node.Masters.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: lab.MasterName})
	if err != nil || r.GetMaster().GetFailover() == nil {
		t.Errorf("got %v, %v; want a failover that is still open", r, err)
	}
}

// errorCounts counts the client's errors at or after from, by message.
func (c *client) errorCounts(from time.Time) map[string]int {
	out := map[string]int{}
	for _, w := range c.writes {
		if w.error != "" && !w.at.Before(from) {
			out[w.error]++
		}
	}
	return out
}

// TestBlockedWorkerReceivesJobsAfterFailover checks that a worker that blocks on a job queue still
// receives jobs after the master has changed.
func TestBlockedWorkerReceivesJobsAfterFailover(t *testing.T) {
	t.Parallel()
	s, l := newGroup(t)
	worker := startScript(t, s, "jobs", "python3", "redis_py_worker.py", l.Addrs())
	take := func(n int) {
		t.Helper()
		if err := l.Master.Client.LPush(t.Context(), "jobs", n).Err(); err != nil {
			t.Fatal(err)
		}
		lab.Poll.For(t, fmt.Sprint("job ", n), func(context.Context) error {
			if err := worker.catchUp(); err != nil {
				return err
			}
			if worker.last().n != n {
				return fmt.Errorf("the last job received is %d", worker.last().n)
			}
			return nil
		})
	}
	take(1)
	for n := range 3 {
		if err := l.SentinelFailover(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Promoted(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := l.Settle(t.Context()); err != nil {
			t.Fatal(err)
		}
		take(n + 2)
	}
}

// waitWriting waits until every client has 100 more acknowledged writes.
func waitWriting(t *testing.T, clients []*client) {
	t.Helper()
	from := time.Now()
	for _, c := range clients {
		lab.Poll.For(t, c.prefix+" writes", func(context.Context) error {
			if err := c.catchUp(); err != nil {
				return err
			}
			if n := len(c.acked(from)); n < 100 {
				return fmt.Errorf("%d writes since %v; last: %v", n, from, c.last())
			}
			return nil
		})
	}
}

// last returns the most recent outcome.
func (c *client) last() write {
	if len(c.writes) == 0 {
		return write{error: "nothing"}
	}
	return c.writes[len(c.writes)-1]
}

// waitWritesTo waits until the new master has a key that the client wrote after the promotion. Only
// a direct write can have put the key there.
func waitWritesTo(t *testing.T, l *lab.Site, c *client, master *lab.Server, since time.Time) {
	t.Helper()
	lab.Poll.For(t, c.prefix+" writes to the new master", func(context.Context) error {
		if err := c.catchUp(); err != nil {
			return err
		}
		acked := c.acked(since)
		if len(acked) == 0 {
			return fmt.Errorf("no write since %v; last: %v", since, c.last())
		}
		there, err := master.Client.Exists(t.Context(), c.key(acked[len(acked)-1])).Result()
		if err == nil && there == 0 {
			err = errors.New("the client writes to another server")
		}
		return err
	})
}

// lost returns the number of writes that were acknowledged at or after from, and how many of them
// the master is missing.
func (c *client) lost(t *testing.T, l *lab.Site, from time.Time) (total, lost int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), lab.Limit)
	defer cancel()
	pipe := l.Master.Client.Pipeline()
	for _, w := range c.acked(from) {
		total++
		pipe.Exists(ctx, c.key(w))
	}
	there, err := pipe.Exec(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, cmd := range there {
		if cmd.(interface{ Val() int64 }).Val() == 0 {
			lost++
		}
	}
	return total, lost
}
