package replay

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
)

// newDetachedCopy starts two unrelated servers, and runs commands on each. It then turns the second
// server into a detached replica.
func (r *rig) newDetachedCopy(onMaster, onReplica []string) Copy {
	r.t.Helper()
	c := Copy{
		Master: r.start("master", launcher.RedisOptions{}), Replica: r.start("master", launcher.RedisOptions{}),
		Detached: true,
	}
	for _, line := range onMaster {
		r.do(c.Master, strings.Split(line, " ")...)
	}
	for _, line := range append(onReplica, "REPLICAOF 127.0.0.1 1") {
		r.do(c.Replica, strings.Split(line, " ")...)
	}
	return c
}

func reasons(c Copy) map[string]Reason {
	out := map[string]Reason{}
	for _, d := range c.Differences {
		out[d.Key.String()] = d.Reason
	}
	return out
}

func TestDetachedCopyReportsDifferences(t *testing.T) {
	r := newRig(t)
	both := []string{"SETRANGE large 2000000 x", "XADD grouped 1-1 a b", "SET same x"}
	c := r.newDetachedCopy(
		append(slices.Clone(both), "RPUSH queue new", "SET type 1", "SET counter 1", "SET grown x", "ZADD score 1 a",
			"SET volatile x EX 1000", "SET shorter x EX 1000", "SELECT 7", "HSET \xff\n a 1"),
		append(slices.Clone(both), "RPUSH queue a b c", "SADD type 1", "SET counter 2", "SETRANGE grown 4000000 x",
			"ZADD score 2 a", "SET volatile x", "SET shorter x EX 2000", "XGROUP CREATE grouped workers 0",
			"SET missing x", "SELECT 7", "HSET \xff\n a 2"))
	r.must(c.Run(t.Context()))
	want := map[string]Reason{
		"queue": ValueDiffers, "type": ValueDiffers, "counter": ValueDiffers, "grown": ValueDiffers,
		"score": ValueDiffers, `"\xff\n" (database 7)`: ValueDiffers, "volatile": ExpiresEarlier,
		"shorter": ExpiresEarlier, "large": TooLarge, "grouped": Opaque,
	}
	if got := reasons(c); !maps.Equal(got, want) || c.MasterHasAllData() {
		t.Fatalf("got %v, want %v", got, want)
	}
	if c.Copied != 1 || c.Identical != 1 || len(c.Differ) != 8 || len(c.NotCompared) != 2 {
		t.Errorf("got %d copied, %d identical, %v differing, %v not compared", c.Copied, c.Identical, c.Differ,
			c.NotCompared)
	}
	if d := c.Differences[0]; d.Key.Name != "grown" || d.Master.Length != 1 || d.Replica.Length != 4000001 {
		t.Errorf("got %+v first, want the largest key with both lengths", d)
	}
}

func TestDetachedCopyAcceptsEqualValues(t *testing.T) {
	r := newRig(t)
	var members strings.Builder // Enough members that each server stores them in a different order.
	for i := range 600 {
		fmt.Fprint(&members, " m", i)
	}
	both := []string{
		"SADD set" + members.String(), "HSET hash a 1 b 2", "ZADD zset 0.1 a inf b", "XADD stream 1-1 a b",
		"XADD stream 2-1 c d", "SET text " + strings.Repeat("x", 500), "SET ttl x EX 1000",
	}
	otherEncodings := []string{
		"CONFIG SET hash-max-ziplist-entries 0", "CONFIG SET zset-max-ziplist-entries 0",
		"CONFIG SET stream-node-max-entries 1", "CONFIG SET rdbcompression no",
	}
	c := r.newDetachedCopy(append(slices.Clone(both), "SET longer x", "SET extra x"),
		slices.Concat(otherEncodings, both,
			[]string{"SET longer x EX 1000", "SETRANGE large 2000000 x", "SET expired x PX 1"}))
	r.must(c.Run(t.Context()))
	if !c.MasterHasAllData() || c.Identical != 7 {
		t.Errorf("got %d identical keys and the differences %v, want 7 and none", c.Identical, reasons(c))
	}
}

// A consumer can empty the master's queue after the copy has skipped the key as existing.
func TestDetachedCopyReportsAKeyThatVanished(t *testing.T) {
	c := newRig(t).newDetachedCopy(nil, []string{"RPUSH queue a b c"})
	compared, err := c.compareSizes(t.Context(), []Key{{0, "queue"}, {0, "expired"}})
	if err != nil || len(compared) != 1 || compared[0].Reason != Changed {
		t.Errorf("got %v, %v; want only queue, as changed", compared, err)
	}
}

func TestScoresAreComparedAsNumbers(t *testing.T) {
	zset := func(score string) value { return parseValue("zset", []any{"a", score}) }
	if !zset("0.1").equal(zset("0.10000000000000001")) || zset("0.1").equal(zset("0.11")) {
		t.Error("want two formats of a score to be equal, and two scores to differ")
	}
}

func TestDetachedCopyComparesLibraries(t *testing.T) {
	r := newRig(t)
	if _, err := r.start("master", launcher.RedisOptions{}).Do(t.Context(), "FUNCTION", "LIST"); err != nil {
		if !strings.Contains(err.Error(), "unknown command") {
			t.Fatal(err)
		}
		t.Skip("function libraries need Redis 7 or later")
	}
	c := Copy{
		Master: r.start("master", launcher.RedisOptions{}), Replica: r.start("master", launcher.RedisOptions{}),
		Detached: true,
	}
	for s, libraries := range map[*Server]map[string]int{
		c.Master:  {"same": 1, "changed": 1, "extra": 1},
		c.Replica: {"same": 1, "changed": 2, "missing": 1},
	} {
		for name, result := range libraries {
			r.do(s, "FUNCTION", "LOAD", fmt.Sprintf(
				"#!lua name=%[1]s\nredis.register_function('%[1]s', function() return %[2]d end)", name, result))
		}
	}
	r.do(c.Replica, "REPLICAOF", "127.0.0.1", "1")
	denied := c
	r.must(c.Run(t.Context()))
	if got := fmt.Sprint(c.MissingLibraries, c.DifferingLibraries); got != "[missing] [changed]" ||
		c.MasterHasAllData() {
		t.Errorf("got the missing and differing libraries %s", got)
	}

	r.do(c.Replica, "ACL", "SETUSER", "default", "-function")
	if err := denied.Run(t.Context()); err == nil {
		t.Error("got no error, although the libraries cannot be read")
	}
}
