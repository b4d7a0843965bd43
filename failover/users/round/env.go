package round

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Env is the environment of a round. All fields are required.
type Env struct {
	Log       Log
	Instances Instances
	Scheduler Scheduler
	Logger    *slog.Logger
}

// Log is the replicated log during one term of leadership.
type Log interface {
	// State returns the latest applied state.
	State() *raftfsm.State
	// Commit commits and applies a command. After an error, the command may still have been committed.
	Commit(ctx context.Context, c *raftlogv1.Command) error
	// Verify confirms with a quorum that the term has not ended.
	Verify(ctx context.Context) error
}

// Instances is the leader's access to the Redis instances.
type Instances interface {
	// Observe returns the result of the leader's probes of an instance.
	Observe(a raftfsm.Addr) (detector.Observation, bool)
	// Dial opens an authenticated connection. See [redisconn.Dialer.Dial].
	Dial(ctx context.Context, t redisconn.Target, clientName string) (Conn, error)
}

// Conn is a connection to one instance. [redisconn.Conn] documents the methods.
type Conn interface {
	Info(ctx context.Context) (*detector.Info, error)
	Close() error

	Users(ctx context.Context) (redisacl.List, error)
	ChangeUsers(ctx context.Context, arguments [][]string) (rejections []string, err error)
	SaveUsers(ctx context.Context) error
	ReplicationLogin(ctx context.Context) (redisacl.Login, error)

	SetName(ctx context.Context, name string) error
	ControlClients(ctx context.Context, prefix string) (map[int64]string, error)
	KillClient(ctx context.Context, id int64) error
}

// Scheduler provides the clock and the concurrency of a round.
type Scheduler interface {
	Now() time.Time
	// WithTimeout is [context.WithTimeout] on the clock of Now.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// RunAll runs the tasks, concurrently or in any order, and returns when all have finished.
	RunAll(tasks []func())
}
