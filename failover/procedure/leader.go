package procedure

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Cluster is the procedures' interface to the Raft node.
type Cluster interface {
	// Self returns this node's Raft server ID.
	Self() string
	State() *raftfsm.State
	// ProposeIn commits a command only if this node still leads in the given term.
	ProposeIn(ctx context.Context, term uint64, c *raftlogv1.Command) (raftfsm.Result, error)
	// Verify confirms with a quorum that this node still leads in the given term.
	Verify(ctx context.Context, term uint64) error
	// Heard returns the Raft server IDs of the nodes that the leader has had recent contact with.
	// It returns nil if this node is not the leader.
	Heard() []string
	// Behind returns the Raft server IDs of the reachable nodes that may not know yet that an entry
	// is committed. Only the leader knows.
	Behind(index uint64) []string
	// TransferLeadership hands leadership to a voter.
	TransferLeadership(ctx context.Context, raftID string) error
}

// Instances is the procedures' access to the Redis instances.
type Instances interface {
	// Observe returns the probe's latest observation of an instance.
	Observe(a raftfsm.Addr) (detector.Observation, bool)
	// Dial connects to instance a of group m and names the connection. The connection must never
	// redial or repeat a command.
	Dial(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, clientName string) (Conn, error)
	// Borrow returns the probe's connection to an instance, for use until giveBack is called.
	Borrow(ctx context.Context, a raftfsm.Addr) (c Conn, giveBack func(), err error)
	// Deadline returns the time limit of a dial or an exchange with an instance.
	Deadline(a raftfsm.Addr) time.Duration
	// ReplicaOfAddr returns the address to use in a REPLICAOF command that points at instance a.
	ReplicaOfAddr(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) raftfsm.Addr
}

// Conn is a control connection to one instance. Package detector/redisconn documents the methods.
type Conn interface {
	AllowConfigRewrite(allowed bool)
	SetName(ctx context.Context, name string) error
	Ping(ctx context.Context) (detector.ReplyClass, error)
	Info(ctx context.Context) (*detector.Info, error)
	Promote(ctx context.Context) (*detector.Info, error)
	AbortFailover(ctx context.Context) error
	SaveConfig(ctx context.Context) error
	SaveConfigWithLimits(ctx context.Context, saved raftfsm.WriteLimits) error
	WriteLimits(ctx context.Context) (raftfsm.WriteLimits, error)
	SetWriteLimits(ctx context.Context, l raftfsm.WriteLimits) error
	Follow(ctx context.Context, a raftfsm.Addr, disconnect bool) (had int64, rewriteErr error, err error)
	ForceFullResync(ctx context.Context, masterHost string, masterPort int) error
	ControlClients(ctx context.Context, prefix string) (map[int64]string, error)
	KillClient(ctx context.Context, id int64) error
	KillUser(ctx context.Context, user string) (int64, error)
	Demote(ctx context.Context, a raftfsm.Addr) (had int64, err error)
	Attach(ctx context.Context, a raftfsm.Addr) error
	PauseWrites(ctx context.Context, lease time.Duration) error
	PauseAndListReceiving(ctx context.Context, lease time.Duration) ([]int64, error)
	Receiving(ctx context.Context) ([]int64, error)
	Unpause(ctx context.Context) error
	Applications(ctx context.Context) ([]int64, error)
	KillClients(ctx context.Context, ids []int64, pause time.Duration) (int, error)
	KillAll(ctx context.Context) (int, error)
	MarkDatabase(ctx context.Context, database int) error
	ReadWrites(ctx context.Context, p redisconn.StreamPosition, out, deletions io.Writer) (redisconn.Writes, error)
	Databases(ctx context.Context) ([]int, error)
	Select(ctx context.Context, database int) error
	ScanCount(ctx context.Context, cursor uint64, batch int) (next uint64, keys int64, err error)
	ScanNames(ctx context.Context, cursor uint64, batch int, options ...string) (next uint64, names []string, err error)
	ScanFieldCount(ctx context.Context, key string, cursor uint64, batch int) (next uint64, fields int64, err error)
	Close() error
}

// Clock is the procedures' only source of time. Most methods are those of the packages time and context.
type Clock interface {
	// Stalled returns for how long, in total, this process has been stopped or starved of CPU time.
	Stalled() time.Duration
	Now() time.Time
	Sleep(d time.Duration)
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
}

// Workers runs the independent parts of a step. They may run concurrently, or one after the other.
type Workers interface {
	// All runs the tasks, and returns when all of them have finished.
	All(tasks ...func())
	// Go starts a task that may outlast its step.
	Go(task func())
}

// Observer returns the latest observation of an instance.
type Observer = func(raftfsm.Addr) (detector.Observation, bool)

// Options configures a [Leader]. Only Find and Keep may be nil.
type Options struct {
	Term    uint64
	Workers Workers
	// View returns the leader's view of a group with the given observations, but without its memory.
	View func(st *raftfsm.State, m *raftfsm.Master, observe Observer) observed.View
	// Find searches for the master of an unverified group. If it is nil, the master is assumed to
	// be at the group's address.
	Find func(ctx context.Context, m *raftfsm.Master) Found
	// Keep atomically creates a file from the output of write, and returns its path or the error
	// from write. If it is nil, lost writes are not saved.
	Keep func(name string, write func(io.Writer) error) (path string, err error)
	// VotersReaching asks the voters among the given nodes, and returns those that reach an instance
	// now. If this node is among them, it may stop at a majority. Nodes are given by their Raft server IDs.
	VotersReaching func(ctx context.Context, instance raftfsm.Addr, among []string) []string
	// SyncUsers brings the latest changes to the ACL users of a master to the candidate of a switchover.
	SyncUsers func(ctx context.Context, m *raftfsm.Master, candidate raftfsm.Addr) error
	// Deadline limits an exchange with an instance in a LAN.
	Deadline time.Duration
	// OnPoint is called synchronously at each [Point].
	OnPoint func(Point)
}

// Leader is what the procedures of all groups share during one term of leadership. It is safe for
// concurrent use.
type Leader struct {
	cluster   Cluster
	instances Instances
	clock     Clock
	log       *slog.Logger
	o         Options
}

// NewLeader returns the Leader for the term o.Term.
func NewLeader(cluster Cluster, instances Instances, clock Clock, log *slog.Logger, o Options) *Leader {
	return &Leader{cluster: cluster, instances: instances, clock: clock, log: log, o: o}
}

func (l *Leader) since(t time.Time) time.Duration { return l.clock.Now().Sub(t) }

// allowance returns the time to allow for each further round trip to an instance.
func (l *Leader) allowance(a raftfsm.Addr) time.Duration {
	o, _ := l.instances.Observe(a)
	return o.Allowance()
}

// Propose commits a command in this leadership's term. If the state machine refuses the command,
// the error wraps errChanged, because the group has changed since the decision.
func (l *Leader) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	res, err := l.cluster.ProposeIn(ctx, l.o.Term, c)
	if err != nil {
		return res, fmt.Errorf("proposal: %w", err)
	}
	if err := res.Err(); err != nil {
		return res, fmt.Errorf("%w: %w", errChanged, err)
	}
	return res, nil
}
