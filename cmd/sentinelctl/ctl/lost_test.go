package ctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// realGroup is a group of real Redis servers, which a fake node reports as the master cache.
type realGroup struct {
	t        *testing.T
	node     *cluster
	endpoint string
	servers  []*launcher.Redis
	// onPrompt, if set, runs before the first typed answer is read.
	onPrompt func()
}

func newRealGroup(t *testing.T, replicas int) *realGroup {
	t.Helper()
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs a Redis server", err)
	}
	t.Setenv("REDISCLI_AUTH", "secret")
	g, node := &realGroup{t: t}, sample()
	stage, err := launcher.New(t.TempDir())
	g.must(err)
	t.Cleanup(func() { g.must(stage.Close()) })
	m := &sentinelv1.Master{Name: "cache"}
	o := launcher.RedisOptions{Config: []string{"requirepass secret", "masterauth secret", "replica-read-only no"}}
	for range 1 + replicas {
		r, err := stage.Redis(o)
		g.must(err)
		g.must(r.Start(t.Context()))
		g.servers, m.Instances = append(g.servers, r),
			append(m.Instances, &sentinelv1.Instance{Address: addr("127.0.0.1", uint32(r.Port()))})
		o.ReplicaOf = g.servers[0].Addr()
	}
	m.Address, node.masters = m.Instances[0].GetAddress(), []*sentinelv1.Master{m}
	g.node, g.endpoint = node, serveNode(t, node)
	return g
}

func (g *realGroup) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *realGroup) client(server int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: g.servers[server].Addr(), Password: "secret", Protocol: 2, PoolSize: 1, ReadTimeout: time.Minute,
	})
}

// do sends commands to a server. A command followed by " = " and a value must return that value.
func (g *realGroup) do(server int, commands ...string) {
	g.t.Helper()
	c := g.client(server)
	defer func() { _ = c.Close() }()
	for _, line := range commands {
		command, want, compared := strings.Cut(line, " = ")
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		if got, err := c.Do(g.t.Context(), args...).Result(); err != nil || compared && fmt.Sprint(got) != want {
			g.t.Fatalf("%s: got %v, %v", line, got, err)
		}
	}
}

// file writes a file of lost writes.
func (g *realGroup) file(commands ...string) string {
	var data []byte
	for _, command := range commands {
		data = fmt.Appendf(data, "*%d\r\n", len(strings.Fields(command)))
		for word := range strings.FieldsSeq(command) {
			data = fmt.Appendf(data, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	path := filepath.Join(g.t.TempDir(), fmt.Sprintf("cache-1-127.0.0.1-%d-7.resp", g.servers[0].Port()))
	g.must(os.WriteFile(path, data, 0o600))
	return path
}

// lost runs sentinelctl lost-writes. What follows " < " is typed at a terminal.
func (g *realGroup) lost(line string, status int, says ...string) string {
	g.t.Helper()
	line, typed, asked := strings.Cut(line, " < ")
	var out strings.Builder
	a := newApp(strings.NewReader(typed), &out, &out)
	a.console.IsTerminal = func(any) bool { return asked }
	if g.onPrompt != nil {
		a.console.In, g.onPrompt = io.MultiReader(onRead(g.onPrompt), a.console.In), nil
	}
	defer a.session.Close()
	root := a.newRootCommand()
	root.SetArgs(strings.Fields("--timeout 30s --endpoints " + g.endpoint + " lost-writes " + line))
	cmd, err := root.ExecuteContextC(g.t.Context())
	got := a.reportError(g.t.Context(), cmd, err)
	for _, want := range says {
		if got != status || !strings.Contains(out.String(), want) {
			g.t.Fatalf("%s: exit %d:\n%swant %d and %q", line, got, &out, status, want)
		}
	}
	return out.String()
}

// onRead is an empty reader that calls a function when it is read.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestReplayPreviewsAndReplaysLostWrites(t *testing.T) {
	g := newRealGroup(t, 0)
	g.do(0, "SET n 10", "HSET h a 1 b 2 c 3 d 4", "SET session new", "SET a old")
	file := g.file("SELECT 0", "MULTI", "incrby n 5", "HSET h b 7", "EXEC", "MSET a 1 \xff\x1b 2",
		"PEXPIREAT session 1", "SELECT 3", "RPUSH l x y")
	play := "replay " + file
	g.lost("show "+file, exit.OK, "INCRBY n 5", `SET "\xff\x1b" 2`, "3         RPUSH l x y")
	g.lost(play+" --dry-run", exit.OK, "n\n  now       string 10\n  would be  string 15\n",
		"hash of size 4, including b 2\n  would be  hash of size 4, including b 7\n",
		"string new\n  would be  missing\n", "l (database 3)\n  now       missing\n  would be  list of size 2: x, y\n")
	g.lost(play+" --yes", exit.Usage, "is missing 2 keys", "--missing skip")
	g.lost(play+" --missing play", exit.Usage, "use --yes to confirm")
	g.lost(play+" < y\nn\n", exit.Failed, "write 6 keys", "not confirmed")
	g.lost(play+" n nobody --yes", exit.Usage, "no writes left to replay for nobody")
	g.do(0, "GET n = 10", "DBSIZE = 4", "SELECT 3", "DBSIZE = 0")

	g.lost(play+" n a --yes -o json", exit.OK, `"played": 2`, `"left": 4`)
	g.lost(play+" < n\ny\n", exit.OK, "replayed 2 writes", "2 left", "lost-writes done "+file)
	g.do(0, "GET n = 15", "HGET h b = 7", "DBSIZE = 3")
	g.lost(play+` "\xff\x1b" < `+"y\ny\n", exit.OK, "1 left")
	g.lost(play+" --yes --missing play", exit.OK, "replayed 1 write", "the file is resolved")
	g.lost(play, exit.Failed, "is already resolved")
	g.lost(play+".done", exit.OK, "replayed 0 writes")
	g.do(0, "GET n = 15", "GET \xff\x1b = 2", "SELECT 3", "LRANGE l 0 -1 = [x y]")
}

func TestReplayWithMatchAndOnlyMissing(t *testing.T) {
	g := newRealGroup(t, 0)
	g.do(0, "SET cart:1 new", "SET total 10", "SET live new")
	file := g.file("SET cart:1 old", "MULTI", "SET cart:2 old", "INCR total", "EXEC",
		"SET cart:tmp old", "RENAME cart:tmp live", "SET user:1 old", "SET late old", "SELECT 3", "SET cart:3 old")
	play := "replay " + file
	g.lost(play+" --only-missing --missing skip", exit.Usage, "cannot be used with --missing skip")
	g.lost(play+" --match cart:* --match none:* --yes", exit.Usage, "no writes left to replay for --match 'none:*'")
	g.lost(play+" --match cart:* --dry-run", exit.OK, "with a key that does not match: cart:tmp\n", "write 3 keys")
	g.lost(play+" live --match cart:* --dry-run", exit.OK, "write 5 keys", "2 existing keys: cart:1, live\n")

	g.lost(play+" --only-missing --match cart:* --yes", exit.OK, "skipping 1 existing key: cart:1\n",
		"only in part, because these keys are skipped: total\n", "replayed 2 writes", "6 left")
	g.do(0, "MGET cart:1 cart:2 total = [new old 10]", "DBSIZE = 4", "SELECT 3", "GET cart:3 = old")

	g.onPrompt = func() { g.do(0, "SET late new") }
	g.lost(play+" --only-missing < y\n", exit.OK, "share a command with an existing key: cart:tmp\n",
		"overwriting no existing key", "with such a key: late\n", "replayed 1 write", "5 left")
	g.do(0, "MGET late live user:1 = [new new old]")
	g.lost(play+" --only-missing --yes", exit.OK, "replayed 0 writes", "5 left")

	g.lost(play+" --yes --missing play", exit.OK, "replayed 5 writes", "the file is resolved")
	g.do(0, "MGET cart:1 total live late = [old 11 old old]")

	// The writes to a missing key can span batches. If an earlier run stopped halfway, that is
	// reported.
	file = g.file(slices.Repeat([]string{"INCR count"}, 600)...)
	g.lost("replay "+file+" --only-missing --yes", exit.OK, "replayed 600 writes")
	file = g.file("INCR count", "INCR count")
	g.must(os.WriteFile(file+".played", []byte("1\n"), 0o600))
	g.lost("replay "+file+" --only-missing --yes", exit.OK, "replay them without --only-missing: count\n", "1 left")
	g.do(0, "GET count = 600")
}

// A key that appears after the preview can stop the replay of a key that an earlier batch wrote.
func TestReplayReportsPartiallyReplayedKeys(t *testing.T) {
	g := newRealGroup(t, 0)
	writes := slices.Concat([]string{"RPUSH whole x y", "RENAME whole a"}, slices.Repeat([]string{"INCR n"}, 300),
		[]string{"RPOPLPUSH a b", "MULTI", "SET c old", "SET d old", "EXEC"})
	clientWrites := func() { g.do(0, "RPUSH b new", "SET c new") }
	play := "replay " + g.file(writes...)
	g.onPrompt = clientWrites
	g.lost(play+" --only-missing < y\n", exit.OK, "with such a key: b, c\n", "after the preview: a. ",
		"without their writes to these keys: c\n", "replayed 303 writes", "2 left")
	g.do(0, "LRANGE a 0 -1 = [x y]", "LRANGE b 0 -1 = [new]", "MGET c d = [new old]")
	g.lost(play+" --yes", exit.OK, "replayed 2 writes", "the file is resolved")
	g.do(0, "LRANGE b 0 -1 = [y new]", "FLUSHALL")

	g.onPrompt = clientWrites
	out := g.lost("replay "+g.file(writes...)+" --only-missing -o json < y\n", exit.OK, `"left": 2`)
	if !strings.Contains(strings.Join(strings.Fields(out), ""), `"partial_keys":["a"],"split_transaction_keys":["c"]`) {
		t.Errorf("want a as a partial key, and c in a split transaction:\n%s", out)
	}
}

// Only --only-missing needs the permission for WATCH, and no replay needs that for UNWATCH.
func TestReplayNeedsWatchPermissionOnlyToSkipExistingKeys(t *testing.T) {
	g := newRealGroup(t, 0)
	g.do(0, "ACL SETUSER nowatch on >secret ~* +@all -watch -unwatch",
		"ACL SETUSER nounwatch on >secret ~* +@all -unwatch")
	play := "replay " + g.file("SET a old", "SET late old") + " --redis-user nowatch"
	g.lost(play+" --only-missing --yes", exit.Forbidden, "+watch", "replayed 0 writes")
	g.do(0, "DBSIZE = 0")
	g.onPrompt = func() { g.do(0, "SET late new") }
	g.lost(play+" < y\ny\n", exit.OK, "with such a key: late\n", "replayed 1 write", "1 left")
	g.do(0, "MGET a late = [old new]", "FLUSHALL")

	play = "replay " + g.file("SET a old", "SET late old") + " --redis-user nounwatch"
	g.onPrompt = func() { g.do(0, "SET late new") }
	g.lost(play+" --only-missing < y\n", exit.OK, "with such a key: late\n", "replayed 1 write")
	g.do(0, "MGET a late = [old new]")
}

// The overwritten keys and the warnings must be on the screen when the operator answers.
func TestReplayPromptShowsOverwrittenKeysAndWarnings(t *testing.T) {
	g := newRealGroup(t, 0)
	g.do(0, "SET a new", "RPUSH jobs new")
	writes := []string{"SET flushed 1", "FLUSHDB", "SET a old", "LPOP jobs"}
	for i := range 150 {
		writes = append(writes, fmt.Sprintf("SET key:%d old", i))
	}
	out := g.lost("replay "+g.file(writes...)+" --missing play < n\n", exit.Failed, "not confirmed")
	lines := strings.Split(out, "\n")
	screen := strings.Join(lines[len(lines)-24:], "\n")
	for _, want := range []string{
		"a\n  now       string new\n  would be  string old\n",
		"reports no key: FLUSHDB\n",
		"restores deleted data: flushed\n",
		"than on the old master: LPOP jobs\n",
		"overwriting 2 existing keys: a, jobs.\nContinue?",
	} {
		if !strings.Contains(screen, want) {
			t.Errorf("want %q in the last lines:\n%s", want, screen)
		}
	}
}

// An operator can exclude the keys of a warning only if all of them can be listed.
func TestReplayListsAllWarnedKeysWithLimitZero(t *testing.T) {
	g := newRealGroup(t, 0)
	play := "replay " + g.file("LPOP a", "LPOP b", "LPOP c", "LPOP d", "FLUSHDB") + " --dry-run"
	g.lost(play, exit.OK, "deleted data: a, b, c and 1 more (use --limit 0 to list all)\n",
		"LPOP c and 1 more (use --limit 0 to list all)\n")
	g.lost(play+" --limit 0", exit.OK, "deleted data: a, b, c, d\n", ": LPOP a, LPOP b, LPOP c, LPOP d\n")
}

func TestReplayReportsRejectedCommandsAndInvalidFiles(t *testing.T) {
	g := newRealGroup(t, 0)
	g.do(0, "SET s text", "SET to old")
	const all = " --yes --missing play"
	play := "replay " + g.file("FLUSHALL", "INCR s", "INCR n") + all
	for _, password := range []string{"", "wrong"} {
		t.Setenv("REDISCLI_AUTH", password)
		g.lost(play, exit.Forbidden, "REDISCLI_AUTH")
	}
	t.Setenv("REDISCLI_AUTH", "secret")
	g.do(0, "ACL SETUSER alone on >secret ~* +@all -multi")
	g.lost(play+" --redis-user alone", exit.Forbidden, "rejected MULTI")
	g.do(0, "CONFIG SET min-replicas-to-write 1")
	g.lost(play, exit.Failed, "NOREPLICAS", "replayed 0 writes")
	g.do(0, "DBSIZE = 2", "CONFIG SET min-replicas-to-write 0")
	g.lost(play, exit.Failed, "reports no key: FLUSHALL", "rejected INCR s", "replayed 1 write")
	g.do(0, "SET s 1")
	g.lost(play, exit.OK, "replayed 1 write", "1 left")
	g.lost("replay "+g.file("SELECT 99", "INCR n")+all, exit.Failed, "rejected SELECT")
	g.lost("replay "+g.file("SELECT 99", "INCR n")+all+" --database 2", exit.OK, "n (database 2)")
	g.lost("replay "+g.file("INCR n", "MULTI", "INCR n")+all, exit.Failed, "is corrupt")

	play = "replay " + g.file("SET from new", "RENAME from to")
	g.lost(play+" to --yes", exit.Usage, "together with other keys")
	g.lost(play+" --yes --missing skip", exit.OK, "changed by RENAME from to", "replayed 0 writes")
	g.lost(play+all, exit.OK, "replayed 2 writes")
	g.do(0, "MGET s n to = [2 1 new]", "DBSIZE = 3")

	other := filepath.Join(t.TempDir(), "cache-1-1-127.0.0.1-1-7.resp")
	g.must(os.Rename(g.file("INCR n"), other))
	g.lost("replay "+other+all, exit.Usage, "--master NAME")
}

func TestLostWritesCopyAddsOnlyMissingKeys(t *testing.T) {
	g := newRealGroup(t, 1)
	var members strings.Builder // Enough members that each server stores them in a different order.
	for i := range 600 {
		fmt.Fprint(&members, " m", i)
	}
	g.do(0, "SET both master", "SET deleted 1", "SADD same"+members.String(), "WAIT 1 30000 = 1")
	g.do(1, "SET both replica", "MSET"+members.String(), "SELECT 5", "HSET h a 1", "EXPIRE h 1000")
	line := "copy cache " + g.servers[1].Addr()
	g.lost("copy cache "+g.servers[0].Addr(), exit.Refused, "is not a replica")

	// A client takes and releases locks during the copy. No released lock may come back.
	ctx, stop := context.WithCancel(t.Context())
	var locks sync.WaitGroup
	defer locks.Wait()
	defer stop()
	locks.Go(func() {
		c := g.client(0)
		defer func() { _ = c.Close() }()
		for i := 0; ctx.Err() == nil; i++ {
			c.Set(ctx, fmt.Sprint("lock", i%20), i, 0)
			c.Del(ctx, fmt.Sprint("lock", (i+10)%20))
		}
	})
	if out := g.lost(line, exit.OK, "copied 301 keys", "on both instances: both\n"); strings.Count(out,
		"differs") != 1 {
		t.Errorf("want exactly one differing key:\n%s", out)
	}
	stop()
	g.lost(line+" --redis-user default", exit.OK, "copied 0 keys", "--user default --rdb replica.rdb")
	g.do(0, "GET both = master", "GET m598 = m599", "TTL m598 = -1", "SELECT 5", "HGET h a = 1", "PERSIST h = 1")

	g.do(1, "CONFIG SET masterauth wrong", "CLIENT KILL TYPE master")
	g.do(0, "DEL deleted")
	g.lost(line+" --timeout 2s", exit.Failed, "has not caught up", "copied 0 keys")
	g.do(0, "EXISTS deleted = 0")
}
