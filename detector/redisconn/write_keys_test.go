package redisconn

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// keySamples has an example of each replicated command whose only key is not its first argument.
var keySamples = []string{
	"FLUSHALL ASYNC", "FLUSHDB ASYNC", "SWAPDB 0 1", "FUNCTION DELETE library", "CLUSTER FLUSHSLOT 1",
	"TRIMSLOTS RANGES 1 0 9", "DEL a b", "UNLINK a b", "PFMERGE a b c", "BITOP AND a b c", "SDIFFSTORE a b c",
	"SINTERSTORE a b c", "SUNIONSTORE a b c", "RENAME a b", "RENAMENX a b", "COPY a b REPLACE", "SMOVE a b member",
	"LMOVE a b LEFT RIGHT", "RPOPLPUSH a b", "ZRANGESTORE a b 0 1", "GEOSEARCHSTORE a b FROMMEMBER m BYRADIUS 1 km",
	"XGROUP CREATE a group 0", "PFDEBUG TODENSE a", "MSET a 1 b 2", "MSETNX a 1 b 2", "MSETEX 2 a 1 b 2 PXAT 99",
	"EVAL script 2 a b argument", "EVALSHA sha 1 a argument", "FCALL function 0 argument", "ZDIFFSTORE a 2 b c",
	"ZINTERSTORE a 2 b c WEIGHTS 1 2", "ZUNIONSTORE a 1 b AGGREGATE MAX", "SORT a LIMIT 0 1 store b",
	"GEORADIUS a 0 0 1 km STORE b", "GEORADIUSBYMEMBER a store 1 km STOREDIST b",
}

// rewrittenCommands never appear in a replication stream, because the server replicates their effects.
var rewrittenCommands = strings.Fields(
	"BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN LMPOP ZMPOP MIGRATE XREADGROUP")

func parsed(t *testing.T, command string) *stream {
	t.Helper()
	s := segment{data: []byte(encode(command))}.stream(0)
	if err := s.next(); err != nil {
		t.Fatal(err)
	}
	return s
}

// unusualWrites returns the write commands in a reply to COMMAND whose only key is not their first argument.
// A subcommand counts under the name of its command.
func unusualWrites(commands []any) (names []string) {
	for _, entry := range commands {
		c := entry.([]any)
		flags, positions := fmt.Sprint(c[2]), fmt.Sprint(c[3:5])
		if strings.Contains(flags, "write") && (positions != "[1 1]" || strings.Contains(flags, "movablekeys")) {
			name, _, _ := strings.Cut(c[0].(string), "|")
			names = append(names, strings.ToUpper(name))
		}
		if len(c) > 9 {
			names = append(names, unusualWrites(c[9].([]any))...)
		}
	}
	return names
}

// make test-servers runs this test with every supported server.
func TestKeyPositionsMatchTheServer(t *testing.T) {
	t.Parallel()
	server := realRedis(t, newStage(t), launcher.RedisOptions{})
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), Protocol: 2})
	defer func() { _ = client.Close() }()
	commands, err := client.Do(bounded(t), "COMMAND").Slice()
	if err != nil {
		t.Fatal(err)
	}
	unusual := unusualWrites(commands)
	if !slices.Contains(unusual, "MSET") {
		t.Fatalf("got the commands %q; want MSET among them", unusual)
	}
	for _, name := range unusual {
		isSample := func(sample string) bool { return strings.HasPrefix(sample, name+" ") }
		if !slices.ContainsFunc(keySamples, isSample) && !slices.Contains(rewrittenCommands, name) {
			t.Errorf("the server has the command %s; add it to keyFinders and keySamples", name)
		}
	}
	for _, sample := range keySamples {
		s := parsed(t, sample)
		if !slices.Contains(unusual, s.name) && !strings.HasPrefix(s.name, "EVAL") {
			continue // This server does not have the command.
		}
		query := []any{"COMMAND", "GETKEYS"}
		for word := range strings.FieldsSeq(sample) {
			query = append(query, word)
		}
		want, err := client.Do(bounded(t), query...).StringSlice()
		if s.name == "PFDEBUG" && err != nil {
			continue // Redis 6.0 does not declare its key.
		}
		got := strings.Fields(string(bytes.Join(s.keyNames(), []byte(" "))))
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s: got the keys %q; the server reports %q, %v", sample, got, want, err)
		}
	}
}

func TestKeysOfTruncatedCommandsAreFoundWithoutPanic(t *testing.T) {
	for _, sample := range slices.Concat(keySamples, []string{"MOVE a 1", "COPY a b DB 1", "MSETEX -1 a b"}) {
		words := strings.Fields(sample)
		for n := range words {
			parsed(t, strings.Join(words[:n+1], " ")).keys(0)
		}
	}
}

func copied(t *testing.T, removed int64, commands ...string) (out, deletions string) {
	t.Helper()
	var main, apart bytes.Buffer
	p := segment{data: []byte(encode("SELECT 0") + encode(commands...)), removed: removed}
	if _, err := p.copyTo(&main, &apart); err != nil {
		t.Fatal(err)
	}
	return main.String(), apart.String()
}

func TestDeletionStaysWithTheWritesOfItsKey(t *testing.T) {
	for _, c := range []struct{ in, out, deletions string }{
		{"MSETEX 2 a 1 b 2 PXAT 9,DEL a", "MSETEX 2 a 1 b 2 PXAT 9,DEL a", ""},
		{"MSETEX 1 a 1 PXAT 9,DEL a", "", "MSETEX 1 a 1 PXAT 9,DEL a"},
		{"SET lock old,DELEX lock", "", "SET lock old,DELEX lock"},
		{"SET lock old,DELIFEQ lock old", "", "SET lock old,DELIFEQ lock old"},
		{"XGROUP CREATE a group 0,DEL a", "", "XGROUP CREATE a group 0,DEL a"},
		{"SMOVE a b member,DEL member", "SMOVE a b member", "DEL member"},
		{"MOVE a 1,SELECT 1,DEL a", "MOVE a 1,SELECT 1,DEL a", ""},
		{"COPY a b DB 1,DEL b,SELECT 1,DEL b", "COPY a b DB 1,SELECT 1,DEL b", "DEL b"},
	} {
		file := func(commands string) string {
			if commands == "" {
				return ""
			}
			return encode("SELECT 0") + encode(strings.Split(commands, ",")...)
		}
		out, deletions := copied(t, 0, strings.Split(c.in, ",")...)
		if out != file(c.out) || deletions != file(c.deletions) {
			t.Errorf("%s: got %q and the deletions %q; want %q and %q", c.in, out, deletions, c.out, c.deletions)
		}
	}
}

func TestOnlyExpiriesAndEvictionsAreMarkedAsSuch(t *testing.T) {
	for in, want := range map[string]bool{
		"DEL a,PING,UNLINK b": true,
		"HDEL h f g":          true,
		"DEL a,DEL b,DEL c":   false, // more than the server has counted
		"HDEL h f g,HDEL h i": false,
		"del a":               false,
		"DEL a b":             false,
		"DELEX a":             false,
		"SET a 1,DEL a":       false,
		"SET b 1,DEL a":       false,
	} {
		out, deletions := copied(t, 2, strings.Split(in, ",")...)
		if got := strings.Contains(out+deletions, lostwrites.ExpiriesHeader); got != want {
			t.Errorf("%s: marked: %t; want %t", in, got, want)
		}
	}
}

func TestReplicatedExpiriesExplainNoLostDeletion(t *testing.T) {
	replicated := encode("SELECT 0", "DEL a", "SET c 1", "DEL b")
	for removed, want := range map[int64]bool{2: false, 3: true} {
		p := segment{data: []byte(replicated + encode("DEL lost")), from: int64(len(replicated)), removed: removed}
		if got := p.hasOnlyRemovals(); got != want {
			t.Errorf("with %d removals: got %t, want %t", removed, got, want)
		}
	}
}

// make test-servers runs this test with every supported server.
func TestRealEvictionDiffersFromADeletionByAClient(t *testing.T) {
	t.Parallel()
	stage := newStage(t)
	master := realRedis(t, stage, launcher.RedisOptions{})
	replica := realRedis(t, stage, launcher.RedisOptions{ReplicaOf: master.Addr()})
	app, other := mustDial(t, &Dialer{}, target(t, master.Addr()), "app"),
		mustDial(t, &Dialer{}, target(t, replica.Addr()), "other")
	poll.True(t, "a replica in sync", func() bool { return infoOf(t, other).InSync() })
	write(t, app, "SET evicted 1 EX 3600", "SET other 1")
	before := infoOf(t, app)
	isMarked := func() bool {
		var deletions bytes.Buffer
		from := StreamPosition{ReplID: before.ReplID, Offset: before.Offset + 1, Earlier: -1, Removed: before.Removed}
		kept, err := mustDial(t, &Dialer{}, target(t, master.Addr()), "").ReadWrites(bounded(t), from, io.Discard,
			&deletions)
		if err != nil || kept.Deletions == 0 {
			t.Fatalf("got %+v, %v; want deletions", kept, err)
		}
		return strings.HasPrefix(deletions.String(), lostwrites.ExpiriesHeader)
	}
	write(t, app, "CONFIG SET maxmemory-policy volatile-ttl", "CONFIG SET maxmemory 1")
	poll.True(t, "the eviction", func() bool { return infoOf(t, app).Keys == 1 })
	write(t, app, "CONFIG SET maxmemory 0")
	if !isMarked() {
		t.Error("an eviction counts as the deletion of a client")
	}
	before = infoOf(t, app)
	write(t, app, "DEL other")
	if isMarked() {
		t.Error("an earlier eviction explains the deletion of a client")
	}
}
