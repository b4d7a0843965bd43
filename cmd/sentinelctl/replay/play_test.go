package replay

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// planOf builds a plan from lines of the form "DATABASE COMMAND ARGUMENT...".
func planOf(lines ...string) *Plan {
	p := newPlan()
	for i, line := range lines {
		args := strings.Fields(line)[1:]
		keys := args[1:min(2, len(args))]
		if args[0] == "COPY" {
			keys = args[1:3]
		}
		p.add(lostwrites.Write{Number: i + 1, Transaction: i + 1, Database: int(line[0] - '0'), Args: args}, keys)
	}
	return p
}

func TestPlanDetectsFlushedKeysAndPositionalWrites(t *testing.T) {
	check := func(name string, got any, want string) {
		t.Helper()
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
	p := planOf("0 SET a 1", "1 SET b 1", "0 SET c 1", "0 FLUSHDB", "0 SET c 2", "0 SET d 1")
	check("FLUSHDB", p.Flushed(), "[a c]")
	p.Skip([]Key{{0, "a"}})
	check("FLUSHDB after a skip", p.Flushed(), "[c]")
	check("FLUSHALL", planOf("1 SET a 1", "0 FLUSHALL", "0 SET b 1").Flushed(), "[a (database 1)]")

	p = planOf("0 LTRIM log 0 9", "0 LPOP jobs", "0 LPOP jobs", "0 SREM s a", "0 SPOP s",
		"0 XADD capped NOMKSTREAM maxlen = 5 1-1 a b", "0 XADD plain 1-1 MAXLEN b")
	check("positional", p.Positional([]Key{{0, "jobs"}}), "[LPOP jobs LTRIM log SPOP s XADD capped]")
	p.Skip([]Key{{0, "jobs"}, {0, "s"}})
	check("positional after a skip", p.Positional(nil), "[LTRIM log XADD capped]")
	check("no transaction is split", p.Split(), "[]")

	check("COPY", planOf("0 COPY a b db 3 REPLACE", "1 COPY DB 2").Keys,
		"[a b (database 3) DB (database 1) 2 (database 1)]")
}

// If a client creates a key between the check and EXEC, nothing is written or recorded as replayed.
func TestPlaySkipsAKeyThatAppearsBeforeExec(t *testing.T) {
	r := newRig(t)
	s, p := r.start("master", launcher.RedisOptions{}), planOf("2 SET k old", "0 SET other old")
	client := redis.NewClient(&redis.Options{Addr: s.Addr, DB: 2})
	defer func() { _ = client.Close() }()
	journal, err := lostwrites.OpenJournal(filepath.Join(t.TempDir(), "m.resp"))
	r.must(err)
	defer func() { _ = journal.Close() }()

	guard := Guard{Missing: p.FilterPlanned(p.Keys)}
	_, err = s.watchMissing(t.Context(), guard.Missing, &guard)
	r.must(err)
	r.must(client.Set(t.Context(), "k", "new", 0).Err())
	first := p.writes[0]
	if _, err := s.playBatch(t.Context(), p.writes, journal); !errors.Is(err, errConflict) || journal.Played(first) {
		t.Fatalf("got %v, recorded: %t; want a conflict, and no record", err, journal.Played(first))
	}
	result, err := s.Play(t.Context(), p, journal, guard)
	r.must(err)
	value := client.Get(t.Context(), "k").Val()
	if value != "new" || result.Played != 1 || len(result.Appeared) != 1 || journal.Played(first) {
		t.Errorf("got %+v and the value %q; want k skipped, and the other key replayed", result, value)
	}
}

// beforeExec is a hook that runs before each EXEC is sent.
type beforeExec func()

func (beforeExec) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (beforeExec) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (f beforeExec) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		if commands[0].Name() == "exec" {
			f()
		}
		return next(ctx, commands)
	}
}

// A client that creates and deletes a watched key aborts the batch, although the key stays missing.
func TestPlayRetriesConflicts(t *testing.T) {
	for _, c := range []struct {
		name          string
		conflicts     [2]int // for each batch
		execs, played int
		err           error
		values        string
	}{
		{
			"each batch has its own limit",
			[2]int{maxConflicts, maxConflicts},
			2*maxConflicts + 2, batchSize + 1,
			nil, "[250 1]",
		},
		{"too many conflicts", [2]int{0, maxConflicts + 1}, maxConflicts + 2, batchSize, errConflict, "[250 <nil>]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			s := r.start("master", launcher.RedisOptions{})
			client := redis.NewClient(&redis.Options{Addr: s.Addr})
			defer func() { _ = client.Close() }()
			journal, err := lostwrites.OpenJournal(filepath.Join(t.TempDir(), "m.resp"))
			r.must(err)
			defer func() { _ = journal.Close() }()
			p := planOf(append(slices.Repeat([]string{"0 INCR a"}, batchSize), "0 INCR b")...)
			last := p.writes[batchSize]

			execs, current, keys := 0, 0, []string{"a", "b"}
			s.conn.AddHook(beforeExec(func() {
				execs++
				if c.conflicts[current] == 0 {
					current = 1
					return
				}
				c.conflicts[current]--
				r.must(client.Set(t.Context(), keys[current], "new", 0).Err())
				r.must(client.Del(t.Context(), keys[current]).Err())
			}))
			result, err := s.Play(t.Context(), p, journal, Guard{Missing: p.FilterPlanned(p.Keys)})
			if !errors.Is(err, c.err) || execs != c.execs || result.Played != c.played {
				t.Errorf("got %+v, %v after %d EXECs; want %d writes, %v after %d", result, err, execs, c.played,
					c.err, c.execs)
			}
			values := fmt.Sprint(client.MGet(t.Context(), keys...).Val())
			if recorded := journal.Played(last); values != c.values || recorded != (c.err == nil) {
				t.Errorf("got the values %s, last write recorded: %t; want %s", values, recorded, c.values)
			}
		})
	}
}
