// Package diagnosis serves DiagnoseService: it examines the nodes and the Redis instances of a cluster, has package doctor judge
// what was found, and collects the files of a bug report.
package diagnosis

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is this member of the cluster; see [api.Node].
type Node interface {
	State() *raftfsm.State
	Status() api.NodeStatus
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error)
}

// Inspector visits an instance with the user, password, renamed commands and TLS of the options.
type Inspector interface {
	// CheckUp looks whether the instance could be watched, promoted and followed, what its settings are, and which Sentinels watch it.
	CheckUp(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, v Visit) doctor.Instance
}

// Visit says what an instance is asked.
type Visit struct {
	Scope Scope
	// Slowlog: SLOWLOG is read, too.
	Slowlog bool
	// Refused is not asked again, and takes what is refused now; nil asks everything.
	Refused redisconn.Refused
	// Seen is what this node's probes last saw of the instance.
	Seen api.Observation
	// Borrow, if not nil, may be used when the instance accepts no new connection.
	Borrow Borrow
}

// Borrow returns the connection over which an instance is probed. The caller must call giveBack.
type Borrow func(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error)

// Scope is how much a visit asks.
type Scope uint8

// The scopes.
const (
	Everything Scope = iota
	SentinelsOnly
	SettingsOnly
	// Comparison asks for what [doctor.Compare] needs.
	Comparison
)

// Process is this node's process and the machine that it runs on.
type Process interface {
	// Config is the configuration in effect, and how its file differs from it now.
	Config() doctor.Config
	// Files are its disk, without the time of fsync, which the node measures; its certificates and the writes that it keeps.
	Files() doctor.Files
	// Reach opens a connection to a port and closes it.
	Reach(ctx context.Context, a raftfsm.Addr) error
	// BundleFiles are the files of a bug report about the process. None contains a password.
	BundleFiles() []api.BundleFile
}

// Options of a service. All but Fleet and Borrow are required.
type Options struct {
	// API answers what a diagnosis needs of the other services.
	API  *api.Server
	Node Node
	// Fleet is nil on a node that probes nothing.
	Fleet     api.Fleet
	Borrow    Borrow
	Inspector Inspector
	Process   Process
	// Version of this build.
	Version string
	Log     *slog.Logger
}

// Service implements DiagnoseService. Rights and limits of its calls are those of the interceptors of [api.Server].
type Service struct {
	sentinelv1.UnimplementedDiagnoseServiceServer

	api       *api.Server
	node      Node
	fleet     api.Fleet
	borrow    Borrow
	inspector Inspector
	process   Process
	version   string
	log       *slog.Logger
	cache     findingCache
}

// New makes a service and has the API's verdicts include what it finds. It starts nothing: see [Service.Run] and [Service.Duties].
func New(o Options) *Service {
	s := &Service{
		api: o.API, node: o.Node, fleet: o.Fleet, borrow: o.Borrow, inspector: o.Inspector,
		process: o.Process, version: o.Version, log: o.Log,
	}
	o.API.SetExaminer(s)
	return s
}
