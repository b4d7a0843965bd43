package replay

import (
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/harness"
)

// Redis 7.0 and earlier reject every command queued in MULTI at maxmemory. Comparing values writes nothing, so it must still work.
func TestValuesAreComparedAtMaxmemory(t *testing.T) {
	if _, err := harness.FindRedis(t.TempDir()); err != nil {
		t.Skip(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stage, err := harness.New(t.TempDir())
	must(err)
	t.Cleanup(func() { must(stage.Close()) })
	start := func(role string, o harness.RedisOptions) *Server {
		r, err := stage.Redis(o)
		must(err)
		must(r.Start(t.Context()))
		s, err := Dial(t.Context(), redis.Options{Addr: r.Addr()}, nil, role)
		must(err)
		t.Cleanup(s.Close)
		return s
	}
	do := func(s *Server, command ...string) {
		t.Helper()
		_, err := s.Do(t.Context(), command...)
		must(err)
	}
	c := Copy{Master: start("master", harness.RedisOptions{}), Wait: 20 * time.Second}
	do(c.Master, "SET", "k", "master")
	c.Replica = start("slave", harness.RedisOptions{ReplicaOf: c.Master.Addr, Config: []string{"replica-read-only no"}})
	must(c.catchUp(t.Context()))
	do(c.Replica, "SET", "k", "replica")
	do(c.Master, "CONFIG", "SET", "maxmemory", "1")

	if err := c.Run(t.Context()); err != nil || !slices.Equal(c.Differ, []Key{{0, "k"}}) {
		t.Errorf("got differing keys %v, skipped keys %v, error %v; want k to differ", c.Differ, c.NotCompared, err)
	}
}
