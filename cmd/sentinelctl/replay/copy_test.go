package replay

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// A full resync deletes the keys that only the replica has. If one happens during a copy, the
// command must not report success.
func TestCopyFailsIfTheReplicaResyncs(t *testing.T) {
	r := newRig(t)
	c := Copy{
		Master: r.start("master", launcher.RedisOptions{}), Replica: r.start("master", launcher.RedisOptions{}),
		Wait: 3 * time.Second,
	}
	r.do(c.Replica, "SET", "only-here", "value")
	operator := redis.NewClient(&redis.Options{Addr: c.Replica.Addr})
	defer func() { _ = operator.Close() }()

	result := make(chan error, 1)
	go func() { result <- c.Run(t.Context()) }()
	wait.True(t, "the copy waits for the replica", func() bool {
		return strings.Contains(operator.ClientList(t.Context()).Val(), "cmd=info")
	})
	host, port, _ := strings.Cut(c.Master.Addr, ":")
	r.must(operator.Do(t.Context(), "REPLICAOF", host, port).Err())
	if err := <-result; !errors.Is(err, ErrNotInSync) {
		t.Errorf("got %v after copying %d keys, want %v", err, c.Copied, ErrNotInSync)
	}
}

// Redis 7.0 and earlier reject every command queued in MULTI at maxmemory. Comparing values writes
// nothing, so it must still work.
func TestValuesAreComparedAtMaxmemory(t *testing.T) {
	r := newRig(t)
	c := Copy{Master: r.start("master", launcher.RedisOptions{}), Wait: 20 * time.Second}
	r.do(c.Master, "SET", "k", "master")
	c.Replica = r.start("slave",
		launcher.RedisOptions{ReplicaOf: c.Master.Addr, Config: []string{"replica-read-only no"}})
	// A master changes its replication ID when its first replica connects, and awaitCatchUp reads
	// that ID only once.
	wait.Poller{Limit: c.Wait}.True(t, "the replica is connected", func() bool {
		info, err := c.Replica.Info(t.Context(), "replication")
		r.must(err)
		return info["master_link_status"] == "up"
	})
	r.must(c.awaitCatchUp(t.Context()))
	r.do(c.Replica, "SET", "k", "replica")
	r.do(c.Master, "CONFIG", "SET", "maxmemory", "1")

	if err := c.Run(t.Context()); err != nil || !slices.Equal(c.Differ, []Key{{0, "k"}}) {
		t.Errorf("got differing keys %v, skipped keys %v, error %v; want k to differ", c.Differ, c.NotCompared, err)
	}
}

func TestDetachedCopyAddsMissingKeysAndDetectsEviction(t *testing.T) {
	r := newRig(t)
	c := Copy{
		Master: r.start("master", launcher.RedisOptions{}), Replica: r.start("master", launcher.RedisOptions{}),
		Detached: true,
	}
	r.do(c.Master, "SET", "both", "master")
	r.do(c.Replica, "MSET", "both", "replica", "missing", "replica")
	r.do(c.Replica, "SETRANGE", "large", "8000000", "x")
	r.do(c.Replica, "REPLICAOF", "127.0.0.1", "1")
	if err := c.Run(t.Context()); err != nil || c.Copied != 2 || !slices.Equal(c.Differ, []Key{{0, "both"}}) {
		t.Errorf("got %d copied, differing keys %v, error %v; want 2 copied, and both to differ", c.Copied,
			c.Differ, err)
	}

	r.do(c.Master, "FLUSHALL")
	r.do(c.Master, "CONFIG", "SET", "maxmemory-policy", "allkeys-random")
	r.do(c.Master, "CONFIG", "SET", "maxmemory", "6mb")
	if err := c.Run(t.Context()); !errors.Is(err, ErrEvicted) {
		t.Errorf("got %v from a master that evicts, want %v", err, ErrEvicted)
	}
}

// rig starts real servers, and fails the test on any error.
type rig struct {
	t     *testing.T
	stage *launcher.Launcher
}

func newRig(t *testing.T) *rig {
	t.Helper()
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs a Redis server", err)
	}
	stage, err := launcher.New(t.TempDir())
	r := &rig{t, stage}
	r.must(err)
	t.Cleanup(func() { r.must(stage.Close()) })
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) start(role string, o launcher.RedisOptions) *Server {
	r.t.Helper()
	process, err := r.stage.Redis(o)
	r.must(err)
	r.must(process.Start(r.t.Context()))
	s, err := Dial(r.t.Context(), redis.Options{Addr: process.Addr()}, nil, role)
	r.must(err)
	r.t.Cleanup(s.Close)
	return s
}

func (r *rig) do(s *Server, command ...string) {
	r.t.Helper()
	_, err := s.Do(r.t.Context(), command...)
	r.must(err)
}

func TestCopyReportsAWriteWithoutAReply(t *testing.T) {
	r := newRig(t)
	c := Copy{
		Master: r.start("master", launcher.RedisOptions{}), Replica: r.start("master", launcher.RedisOptions{}),
		Detached: true,
	}
	r.do(c.Replica, "SET", "k", "value")
	c.Master.conn.AddHook(execReplyDropper{})
	if _, err := c.copyMissing(t.Context(), []Key{{0, "k"}}); !errors.Is(err, ErrCopyUnconfirmed) {
		t.Errorf("got %v; want %v", err, ErrCopyUnconfirmed)
	}
}

// execReplyDropper is a go-redis hook that loses the reply to EXEC.
type execReplyDropper struct{}

func (execReplyDropper) DialHook(next redis.DialHook) redis.DialHook { return next }

func (execReplyDropper) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (execReplyDropper) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		err := next(ctx, commands)
		if commands[0].Name() == "exec" {
			return io.EOF
		}
		return err
	}
}
