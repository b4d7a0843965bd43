package redisconn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

func TestScanCountParsesRepliesWithoutLeakingKeyNames(t *testing.T) {
	const head = "*2\r\n$20\r\n18446744073709551615\r\n"
	for _, c := range []struct {
		name, reply string
		keys        int64 // -1 for an error
	}{
		{"no keys", head + "*0\r\n", 0},
		{"binary and empty names", head + "*2\r\n$8\r\nsecret\r\n\r\n$0\r\n\r\n", 2},
		{"a wrong length", head + "*1\r\n$1\r\nasecret\r\n", -1},
		{"a name without a length", head + "*1\r\nsecret\r\n", -1},
		{"an error among the names", head + "*1\r\n-secret\r\n", -1},
		{"a missing name", head + "*2\r\n$6\r\nsecret\r\n", -1},
		{"a negative count", head + "*-1\r\n", -1},
		{"a name as the cursor", "*2\r\n$6\r\nsecret\r\n*0\r\n", -1},
		{"a second reply", head + "*0\r\n+secret\r\n", -1},
		{"not an array", "+secret\r\n", -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			next, keys, err := scripted(t, c.reply, len(c.reply), true).ScanCount(bounded(t), 0, 10)
			switch {
			case c.keys < 0 && (err == nil || strings.Contains(err.Error(), "secret")):
				t.Errorf("got %v; want an error without the key name", err)
			case c.keys >= 0 && (err != nil || keys != c.keys || next != 1<<64-1):
				t.Errorf("got cursor %d, %d keys, %v; want %d keys", next, keys, err, c.keys)
			}
		})
	}
}

// zeros is an endless stream of zero bytes.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestScanDiscardsHugeKeyNames(t *testing.T) {
	const size = 512 << 20
	reply := io.MultiReader(strings.NewReader(fmt.Sprintf("*2\r\n$1\r\n0\r\n*1\r\n$%d\r\n", size)),
		io.LimitReader(zeros{}, size), strings.NewReader("\r\n"))
	if _, keys, err := readScanReply(bufio.NewReader(reply), nil); keys != 1 || err != nil {
		t.Errorf("got %d keys, %v; want 1", keys, err)
	}
}

// An isolated replica keeps its expired keys, and SCAN skips them. The documented ACL user may run the
// commands.
func TestScanSkipsExpiredKeys(t *testing.T) {
	t.Parallel()
	server := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{
		"user ours on >pw " + recommendedFor60(t), "user limited on >pw +info +client",
	}})
	admin := mustDial(t, &Dialer{}, target(t, server.Addr()), "")
	do := func(args ...string) {
		t.Helper()
		if _, err := admin.Do(bounded(t), args...); err != nil {
			t.Fatal(err)
		}
	}
	const ttl = time.Second
	for _, database := range []string{"0", "3"} {
		do("SELECT", database)
		do("SET", "live", "v", "EX", "3600")
		do("SET", strings.Repeat("long", maxReply), "v")
	}
	do("MULTI")
	do("EVAL", "for i = 1, 3000 do redis.call('SET', i, 'v', 'PX', ARGV[1]) end", "0", fmt.Sprint(ttl.Milliseconds()))
	do("REPLICAOF", raftfsm.QuarantineAddr.Host, fmt.Sprint(raftfsm.QuarantineAddr.Port))
	do("EXEC")

	login := func(user string) *Conn {
		tg := target(t, server.Addr())
		tg.User, tg.Pass = user, raftfsm.NewSecret("pw")
		return mustDial(t, &Dialer{}, tg, "")
	}
	c := login("ours")
	if got, err := c.Databases(bounded(t)); !slices.Equal(got, []int{0, 3}) {
		t.Fatalf("got databases %v, %v; want 0 and 3", got, err)
	}
	if err := c.Select(bounded(t), 3); err != nil {
		t.Fatal(err)
	}
	err := wait.Poller{Limit: limit, Interval: ttl / 4}.Until(t.Context(), func(ctx context.Context) error {
		var live int64
		for cursor := uint64(0); ; {
			next, keys, err := c.ScanCount(ctx, cursor, 1000)
			if live, cursor = live+keys, next; err != nil || cursor == 0 && live == 2 {
				return err
			}
			if cursor == 0 {
				return fmt.Errorf("got %d live keys; want 2", live)
			}
		}
	})
	if keys := infoOf(t, c).Keys; err != nil || keys != 3004 {
		t.Errorf("INFO has %d keys, %v; want 3004", keys, err)
	}

	if _, _, err := login("limited").ScanCount(bounded(t), 0, 10); !IsDenied(err) {
		t.Errorf("without the permission: got %v; want NOPERM", err)
	}
	c.rename = map[string]string{"scan": "OTHER"}
	if _, _, err := c.ScanCount(bounded(t), 0, 10); !IsUnknownCommand(err) {
		t.Errorf("under a wrong name: got %v; want an unknown command", err)
	}
	c.rename = nil
	do("CONFIG", "SET", "replica-serve-stale-data", "no")
	if _, _, err := c.ScanCount(bounded(t), 0, 10); !IsMasterDown(err) {
		t.Errorf("without stale data: got %v; want MASTERDOWN", err)
	}
}

// recommendedFor60 returns the documented ACL rules without those for subcommands, whose form differs in Redis 6.
func recommendedFor60(t *testing.T) string {
	t.Helper()
	rules := slices.DeleteFunc(strings.Fields(recommended(t)), func(r string) bool {
		return strings.Contains(r, "|") || r == "+failover"
	})
	return strings.Join(rules, " ")
}
