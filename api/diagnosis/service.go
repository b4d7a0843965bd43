// Package diagnosis implements DiagnoseService. It examines the nodes and the Redis instances of a
// cluster, passes the facts to package doctor, and collects the files of a bug report.
package diagnosis

import (
	"context"
	"log/slog"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/users"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Node is the local member of the cluster.
type Node interface {
	State() *raftfsm.State
	Status() api.NodeStatus
	Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error)
	NodeConn(ctx context.Context, raftID string) (*grpc.ClientConn, error)
}

// Inspector connects to an instance with the credentials, renamed commands and TLS setting of its
// group.
type Inspector interface {
	// CheckUp determines whether the instance can be monitored, promoted and replicated from. It
	// also reads the instance's settings and finds the Sentinels that monitor it.
	CheckUp(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, v CheckOptions) doctor.Instance
}

// CheckOptions holds the options for one check of an instance.
type CheckOptions struct {
	Scope Scope
	// Slowlog makes the check read SLOWLOG as well.
	Slowlog bool
	// Users makes a check of [Everything] list the ACL users as well.
	Users bool
	// Refused holds the commands that are not sent again, and receives those that are refused now.
	// If it is nil, all commands are sent.
	Refused redisconn.Refused
	// Observation is this node's latest probe result for the instance.
	Observation api.Observation
	// Borrow, if not nil, may be used when the instance accepts no new connection.
	Borrow Borrow
}

// Borrow returns the connection over which an instance is probed. The caller must call giveBack.
type Borrow func(ctx context.Context, a raftfsm.Addr) (c *redisconn.Conn, giveBack func(), err error)

// Scope selects what a check reads from an instance.
type Scope uint8

// The scopes of a check.
const (
	Everything Scope = iota
	SentinelsOnly
	SettingsOnly
	// Comparison reads the data that [doctor.Compare] needs.
	Comparison
	// SyncSetup reads the data that [doctor.CheckSyncSetup] needs.
	SyncSetup
)

// Process is this node's process and the machine that it runs on.
type Process interface {
	// Config returns the configuration in effect, and how the file currently differs from it.
	Config() doctor.Config
	// Files describes the node's disk, certificates and saved lost writes. It does not set the
	// fsync latency, which the Raft node measures.
	Files() doctor.Files
	// Reach opens a connection to a port and closes it.
	Reach(ctx context.Context, a raftfsm.Addr) error
	// BundleFiles returns the bug report files about the process. None contains a password.
	BundleFiles() []api.BundleFile
}

// Options configures a Service. All fields except Fleet, Borrow, DNSFailures, SyncErrors,
// UserProblems and Users are required.
type Options struct {
	// API provides the state and the findings of the other services.
	API  *api.Server
	Node Node
	// Fleet is nil on an observer, which probes no instances.
	Fleet     api.Fleet
	Borrow    Borrow
	Inspector Inspector
	Process   Process
	// DNSFailures returns the errors of the lookups that DNS currently fails, by host name.
	DNSFailures func() map[string]error
	// SyncErrors returns why this node's proxies cannot release replies, by master name.
	SyncErrors func() map[string]string
	// UserProblems returns the problems with the replication of Redis users, by master name.
	UserProblems func() map[string][]users.Problem
	// Users returns the users of this node.
	Users func() acl.Users
	// Version is the version of this build.
	Version string
	Log     *slog.Logger
}

// Service implements DiagnoseService. The interceptors of package api enforce the permissions and
// limits of its calls.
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
	// sawPacketLoss is set if the last check of the other nodes' ports had both failures and successes for a port.
	sawPacketLoss atomic.Bool

	dnsFailures  func() map[string]error
	syncErrors   func() map[string]string
	userProblems func() map[string][]users.Problem
	users        func() acl.Users
}

// New returns a Service and registers it with the API, so that status responses include its
// findings. It starts nothing; see [Service.Run] and [Service.Duties].
func New(o Options) *Service {
	s := &Service{
		api: o.API, node: o.Node, fleet: o.Fleet, borrow: o.Borrow, inspector: o.Inspector,
		process: o.Process, version: o.Version, log: o.Log, dnsFailures: o.DNSFailures, syncErrors: o.SyncErrors,
		userProblems: o.UserProblems, users: o.Users,
	}
	o.API.SetExaminer(s)
	return s
}
