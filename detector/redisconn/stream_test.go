package redisconn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// write executes commands, each given as space-separated words.
func write(t *testing.T, c *Conn, commands ...string) {
	t.Helper()
	for _, command := range commands {
		if _, err := c.Do(bounded(t), strings.Fields(command)...); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

// resyncCounts returns the server's counters of full and partial resyncs.
func resyncCounts(t *testing.T, c *Conn) (full, partial string) {
	t.Helper()
	text, err := c.Do(bounded(t), "INFO", "stats")
	if err != nil {
		t.Fatal(err)
	}
	fields := maps.Collect(detector.InfoFields(text.(string)))
	return fields["sync_full"], fields["sync_partial_ok"]
}

// ReadWrites returns a master's writes after the point where the histories diverged, and never
// causes a full resync.
func TestRealReadWritesReturnsDivergedWritesWithoutResync(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	old := realRedis(t, s, launcher.RedisOptions{})
	next := realRedis(t, s, launcher.RedisOptions{ReplicaOf: old.Addr()})
	app, other := mustDial(t, &Dialer{}, target(t, old.Addr()), "app"),
		mustDial(t, &Dialer{}, target(t, next.Addr()), "other")
	poll.True(t, "a replica in sync", func() bool { return infoOf(t, other).InSync() })
	write(t, app, "SELECT 3", "set both 1")
	before := infoOf(t, app)
	write(t, app, "set both 2", "SELECT 7", "set both 3")
	poll.True(t, "all writes at the replica", func() bool { return infoOf(t, other).Offset >= infoOf(t, app).Offset })
	promoted, err := other.Promote(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	write(t, app, "set lost 1", "SELECT 3", "MULTI", "set lost 2", "del both", "EXEC", "publish channel hello",
		"SELECT 0", "set lost "+strings.Repeat("x", 1<<17))
	full, partial := resyncCounts(t, app)
	all := encode("set lost 1", "SELECT 3", "MULTI", "set lost 2", "EXEC", "SELECT 0",
		"set lost "+strings.Repeat("x", 1<<17))
	place := StreamPosition{ReplID: promoted.ReplID2, Offset: promoted.SecondOffset, Earlier: -1}
	read := func(ctx context.Context, p StreamPosition) (string, Writes, error) {
		var out bytes.Buffer
		kept, err := mustDial(t, &Dialer{}, target(t, old.Addr()), "sentineld-control:n1:7").ReadWrites(ctx, p,
			&out, io.Discard)
		return out.String(), kept, err
	}

	if got, kept, err := read(bounded(t), place); got != all ||
		kept != (Writes{Commands: 3, Deletions: 1, UnknownDatabase: 1, Bytes: int64(len(all))}) || err != nil {
		t.Errorf("without an earlier offset: got %.300q, %+v, %v; want %.300q and no error", got, kept, err, all)
	}
	place.Earlier = before.Offset
	all = encode("SELECT 7") + all
	if got, kept, err := read(bounded(t), place); got != all ||
		kept != (Writes{Commands: 3, Deletions: 1, Bytes: int64(len(all))}) || err != nil {
		t.Errorf("from an earlier offset: got %.300q, %+v, %v; want %.300q and no error", got, kept, err, all)
	}
	// All writes are in database 0 and there is no SELECT, so the marker identifies the database.
	write(t, app, "set lost 4")
	zero := StreamPosition{ReplID: place.ReplID, Offset: infoOf(t, app).Offset + 1, Earlier: -1}
	write(t, app, "set lost 5", "set lost 6")
	if err := mustDial(t, &Dialer{}, target(t, old.Addr()), "").MarkDatabase(bounded(t), 0); err != nil {
		t.Fatal(err)
	}
	all = encode("SELECT 0", "set lost 5", "set lost 6")
	if got, kept, err := read(bounded(t), zero); got != all ||
		kept != (Writes{Commands: 2, Bytes: int64(len(all))}) || err != nil {
		t.Errorf("in database 0: got %.300q, %+v, %v; want %.300q and no error", got, kept, err, all)
	}
	write(t, app, "SELECT 5", "set lost 7")
	zero.Offset = infoOf(t, app).Offset + 1
	write(t, app, "set lost 8")
	if err := mustDial(t, &Dialer{}, target(t, old.Addr()), "").MarkDatabase(bounded(t), 5); err != nil {
		t.Fatal(err)
	}
	for marked, unselected := range map[int]int64{5: 0, 4: 1} {
		zero.Database = marked
		all = encode(fmt.Sprint("SELECT ", marked), "set lost 8")
		if got, kept, err := read(bounded(t), zero); got != all ||
			kept != (Writes{Commands: 1, UnknownDatabase: unselected, Bytes: int64(len(all))}) || err != nil {
			t.Errorf("in database 5, assumed to be %d: got %.300q, %+v, %v; want %.300q and no error", marked,
				got, kept, err, all)
		}
	}
	end := place
	end.Offset = infoOf(t, app).Offset + 1
	if got, kept, err := read(bounded(t), end); got != "" || kept != (Writes{}) || err != nil {
		t.Errorf("from its end on: got %.300q, %+v, %v; want nothing and no error", got, kept, err)
	}
	for want, p := range map[error]StreamPosition{
		errNewHistory: {ReplID: infoOf(t, other).ReplID, Offset: place.Offset, Earlier: -1},
		errBacklog:    {ReplID: place.ReplID, Offset: before.BacklogFrom - 1, Earlier: -1},
	} {
		if got, _, err := read(bounded(t), p); got != "" || !errors.Is(err, want) {
			t.Errorf("got %.300q, %v; want nothing and %v", got, err, want)
		}
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if got, _, err := read(gone, place); got != "" || !errors.Is(err, context.Canceled) {
		t.Errorf("with a cancelled context: got %.300q, %v; want nothing and %v", got, err, context.Canceled)
	}
	if nowFull, nowPartial := resyncCounts(t, app); nowFull != full || nowPartial == partial {
		t.Errorf("full resyncs: %s, before %s; partial resyncs: %s, before %s; want only more partial ones",
			nowFull, full,
			nowPartial, partial)
	}
	poll.True(t, "no replica left", func() bool {
		list, err := app.Do(bounded(t), "INFO", "replication")
		return err == nil && strings.Contains(list.(string), "connected_slaves:0\r\n")
	})
}

// Expired and evicted keys appear as deletions in the stream. The main output must not contain
// them.
func TestRealReadWritesSeparatesExpiredAndEvictedKeys(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	old := realRedis(t, s, launcher.RedisOptions{})
	next := realRedis(t, s, launcher.RedisOptions{ReplicaOf: old.Addr()})
	app, other := mustDial(t, &Dialer{}, target(t, old.Addr()), "app"),
		mustDial(t, &Dialer{}, target(t, next.Addr()), "other")
	write(t, app, "set session 1", "set evicted 1")
	poll.True(t, "a replica in sync", func() bool {
		return infoOf(t, other).InSync() && infoOf(t, other).Offset >= infoOf(t, app).Offset
	})
	at := infoOf(t, app)
	write(t, app, "PEXPIRE session 1", "set short 1 PX 1", "CONFIG SET maxmemory-policy allkeys-lru",
		"CONFIG SET maxmemory 1")
	poll.True(t, "no key left", func() bool {
		_, err := app.Do(bounded(t), "set", "more", "1") // This triggers evictions and is rejected.
		return err != nil && infoOf(t, app).Keys <= 0
	})
	write(t, app, "CONFIG SET maxmemory 0", "set lasting 1")
	var out, deletions bytes.Buffer
	kept, err := mustDial(t, &Dialer{}, target(t, old.Addr()), "").ReadWrites(bounded(t),
		StreamPosition{ReplID: at.ReplID, Offset: at.Offset + 1, Earlier: -1}, &out, &deletions)
	if err != nil || !strings.HasSuffix(out.String(), encode("set lasting 1")) || kept.Commands != 1 {
		t.Errorf("got %q, %+v, %v; want one write", out.String(), kept, err)
	}
	for _, key := range []string{"session", "evicted", "short"} {
		if !strings.Contains(deletions.String(), key) {
			t.Errorf("%s is not among the deletions: %q", key, deletions.String())
		}
	}
}

// A master lists the stream reader as a replica without a port, which must be ignored.
func TestRealStreamReaderIsNotListedAsAReplica(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	master := realRedis(t, s, launcher.RedisOptions{})
	replica := realRedis(t, s, launcher.RedisOptions{ReplicaOf: master.Addr()})
	c := mustDial(t, &Dialer{}, target(t, master.Addr()), "")
	poll.True(t, "the replica", func() bool { return len(infoOf(t, c).Replicas) == 1 })
	reader, at := mustDial(t, &Dialer{}, target(t, master.Addr()), ""), infoOf(t, c)
	if err := reader.withContext(bounded(t), func() error {
		_, err := reader.psync(at.ReplID, at.Offset+1)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	text, err := c.Do(bounded(t), "INFO", "replication")
	if err != nil || !strings.Contains(text.(string), "connected_slaves:2\r\n") {
		t.Errorf("got %v, %v; want two that are connected", text, err)
	}
	if listed := infoOf(t, c).Replicas; len(listed) != 1 || listed[0].Addr != target(t, replica.Addr()).Addr {
		t.Errorf("got replicas %v; want %s alone", listed, replica.Addr())
	}
}

// master simulates a master whose backlog has size bytes and that answers one PSYNC. left receives
// the error with which the connection ended.
func master(size int, answer string) (c *Conn, left chan error) {
	info := fmt.Sprintf(
		"role:master\r\nmaster_replid:id\r\nmaster_repl_offset:%d\r\nrepl_backlog_first_byte_offset:1\r\nrepl_backlog_histlen:%d\r\n",
		size,
		size,
	)
	info = fmt.Sprintf("$%d\r\n%s\r\n", len(info), info)
	ours, theirs := net.Pipe()
	left = make(chan error, 1)
	go func() {
		b := make([]byte, 1<<12)
		for _, reply := range []string{strings.Repeat(info, len(infoCommandsWithStatistics)), answer} {
			_, readErr := theirs.Read(b)
			if _, err := io.WriteString(theirs, reply); err != nil || readErr != nil {
				left <- errors.Join(readErr, err)
				return
			}
		}
		_, err := theirs.Read(b)
		left <- err
	}()
	return &Conn{net: ours, in: reader{src: ours}}, left
}

// Any reply but +CONTINUE closes the connection immediately, because +FULLRESYNC starts a full
// resync.
func TestReadWritesClosesTheConnectionWithoutContinue(t *testing.T) {
	for answer, want := range map[string]error{
		"+FULLRESYNC 0123 7\r\n": errFullSync, "+OK\r\n": errFullSync, "\r\n": errFullSync,
		"+CONTINUED\r\n": errFullSync,
		"-NOPERM no\r\n": ReplyError{"NOPERM no"}, "+CONTINUE": context.DeadlineExceeded,
	} {
		synctest.Test(t, func(t *testing.T) {
			c, left := master(9, answer)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			kept, err := c.ReadWrites(ctx, StreamPosition{ReplID: "id", Offset: 5, Earlier: -1}, io.Discard, io.Discard)
			if !errors.Is(err, want) || kept != (Writes{}) {
				t.Errorf("%q: got %+v, %v; want nothing and %v", answer, kept, err, want)
			}
			if err := <-left; !errors.Is(err, io.EOF) {
				t.Errorf("%q: the other end got %v; want %v", answer, err, io.EOF)
			}
		})
	}
}

// If the stream exceeds the read limit, all complete commands are still copied.
func TestReadWritesKeepsCompleteCommandsAtTheSizeLimit(t *testing.T) {
	command := encode("set key " + strings.Repeat("x", 1<<20))
	stream := strings.Repeat(command, maxStream>>20+1)
	c, left := master(len(stream), "+CONTINUE\r\n"+stream)
	kept, err := c.ReadWrites(bounded(t), StreamPosition{ReplID: "id", Offset: 1, Earlier: -1}, io.Discard, io.Discard)
	if want := int64(maxStream / len(command)); kept.Commands != want || kept.Bytes != want*int64(len(command)) ||
		!errors.Is(err, errStreamLimit) {
		t.Errorf("got %+v, %v; want %d commands and %v", kept, err, want, errStreamLimit)
	}
	if err := <-left; err == nil {
		t.Error("the connection is still open")
	}
}

// The permission for PSYNC is checked without a full resync.
func TestRealMayReadWritesChecksPermissionsWithoutResync(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "")
	// Redis 6.0 allows all channels and has no channel rules.
	if _, err := c.Do(bounded(t), "ACL", "SETUSER", "may", "on", ">p", "&*", "+subscribe", "+psync"); err != nil {
		write(t, c, "ACL SETUSER may on >p +subscribe +psync", "ACL SETUSER not on >p +@all -psync",
			"ACL SETUSER deaf on >p +psync")
	} else {
		write(t, c, "ACL SETUSER not on >p &* +@all -psync", "ACL SETUSER deaf on >p &* +psync")
	}
	for _, u := range []struct {
		user, rename string
		want         string
	}{
		{"", "", ""},
		{"may", "", ""},
		{"not", "", "psync"},
		{"deaf", "", "subscribe"},
		{"may", "psync-x", "unknown command"},
	} {
		tg := target(t, r.Addr())
		if tg.User = u.user; u.user != "" {
			tg.Pass = raftfsm.NewSecret("p")
		}
		if u.rename != "" {
			tg.Rename = map[string]string{"psync": u.rename}
		}
		err := mustDial(t, &Dialer{}, tg, "").MayReadWrites(bounded(t))
		if (err == nil) != (u.want == "") || err != nil && !strings.Contains(err.Error(), u.want) {
			t.Errorf("user %q, PSYNC as %q: got %v; want %q", u.user, u.rename, err, u.want)
		}
	}
	if full, _ := resyncCounts(t, c); full != "0" {
		t.Errorf("got %s full resyncs; want 0", full)
	}
}

// The routine check of the leader leaves one entry in the ACL log, however often it runs.
func TestRealPSYNCDenialIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	admin := mustDial(t, &Dialer{}, target(t, r.Addr()), "")
	write(t, admin, "ACL SETUSER default -psync")
	refused := Refused{}
	for range 3 {
		c := mustDial(t, &Dialer{}, target(t, r.Addr()), "")
		if c.CacheRefusals(refused); !c.RejectsPSYNC(bounded(t)) {
			t.Error("PSYNC counts as permitted")
		}
	}
	log, err := admin.Do(bounded(t), "ACL", "LOG")
	if got := fmt.Sprint(log); err != nil || strings.Count(got, "count") != 1 || !strings.Contains(got, "count 1 ") {
		t.Errorf("got %v, %v; want one denial", log, err)
	}
}
