package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/raftsentinel/raftsentinel/api/access"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// callLimit bounds a unary call that brings no deadline.
	callLimit = 5 * time.Second
	// inspectLimit bounds the visits of one preflight; they also leave half of the call's time to the change.
	inspectLimit = time.Second
	// hearLimit bounds how long a node listens for the addresses of Sentinels: each publishes its own every two seconds.
	hearLimit = 2200 * time.Millisecond
	// leaderSilence is how long a node may hear no leader before reads that need one fail at once.
	leaderSilence = 2 * time.Second
	// askLeader bounds how long the leader may take to report what it sees. A node then goes by what it sees itself.
	askLeader = 500 * time.Millisecond
	// progressEvery is how often an idle watch gets a sign of life.
	progressEvery = 10 * time.Second
	// healthEvery is how often the health statuses, and the contact with the leader, are checked.
	healthEvery = 500 * time.Millisecond
	// healthAdmin is the health service that reports whether changes can be made.
	healthAdmin = "sentinel.v1.AdminService"
)

// Options of a server. Node, Failovers, Classify and Log are required.
type Options struct {
	Node      Node
	Failovers Failovers
	// Fleet is nil on a node that probes nothing. Without an Inspector there are no preflight checks.
	Fleet     Fleet
	Inspector Inspector

	// Classify returns the kind of an error of Node.
	Classify func(error) Failure
	// Access knows the users; nil = there is only the default user, without a password. While that is so, Protected serves loopback and the
	// nodes of the cluster alone.
	Access    *access.Gate
	Protected bool
	// Places bound the connections of callers; nil does not.
	Places *access.Places
	// UsersFile is the file that has the node's own users; nil or "" = it is not known by name.
	UsersFile func() string
	// ScriptsReconfig lets callers change the paths of scripts (deny-scripts-reconfig no). CheckScript then says why a
	// path is not that of a script that this node may run; nil = every path is accepted.
	ScriptsReconfig bool
	CheckScript     func(path string) error
	// Proxies are this node's; nil where it has none.
	Proxies Proxies
	// FromNode reports whether a call came over a connection that a node of the cluster opened; nil = never.
	FromNode func(ctx context.Context) bool
	// LevelWait is how long a new master waits for a feature level that the cluster is about to have.
	LevelWait time.Duration
	// Version of this build.
	Version string
	Log     *slog.Logger
}

// Server implements the services of sentinel.v1. Make the gRPC server with [Server.GRPCOptions] and [Server.Credentials], have it serve [Server.Listener], then [Server.Register] it
// there, and run [Server.Run] for as long as it serves.
type Server struct {
	sentinelv1.UnimplementedSentinelServiceServer
	sentinelv1.UnimplementedAdminServiceServer
	sentinelv1.UnimplementedClusterServiceServer

	node      Node
	failovers Failovers
	fleet     Fleet
	inspector Inspector
	examiner  Examiner

	classify    func(error) Failure
	access      *access.Gate
	usersFile   func() string
	proxies     Proxies
	protected   bool
	fromNode    func(ctx context.Context) bool
	version     string
	log         *slog.Logger
	hub         *hub
	contact     contact
	health      *health.Server
	places      *access.Places
	callerConns callerConns
	extra       extraConns
	streams     streams
	watches     sync.Map // of *admitted
	// lookupHost returns the addresses of a host name.
	lookupHost func(ctx context.Context, host string) ([]string, error)
	// shared are the users of the cluster as access has them.
	shared struct {
		sync.Mutex
		users []raftfsm.User
	}

	scriptsReconfig bool
	checkScript     func(path string) error
	levelWait       time.Duration

	// closing ends the watches.
	closing chan struct{}
	// began is when the server was made. A node that never heard a leader has been without one since then.
	began time.Time
}

// New validates the options and starts nothing.
func New(o Options) (*Server, error) {
	if o.Node == nil || o.Failovers == nil || o.Classify == nil || o.Log == nil {
		return nil, errors.New("api: Node, Failovers, Classify and Log are required")
	}
	if o.Access == nil {
		o.Access = access.New(o.Log)
	}
	s := &Server{
		access: o.Access, places: o.Places, usersFile: o.UsersFile, proxies: o.Proxies,
		node: o.Node, failovers: o.Failovers, fleet: o.Fleet, inspector: o.Inspector, classify: o.Classify,
		protected: o.Protected, fromNode: o.FromNode, version: o.Version, log: o.Log,
		hub: newHub(), contact: contact{turned: make(chan struct{})}, health: health.NewServer(), streams: streams{of: map[string]int{}},
		lookupHost:      net.DefaultResolver.LookupHost,
		scriptsReconfig: o.ScriptsReconfig, checkScript: o.CheckScript, levelWait: o.LevelWait, closing: make(chan struct{}), began: time.Now(),
	}
	s.access.Follow(s.dismiss, nil)
	s.health.SetServingStatus("", healthv1.HealthCheckResponse_NOT_SERVING)
	s.health.SetServingStatus(healthAdmin, healthv1.HealthCheckResponse_NOT_SERVING)
	return s, nil
}

// SetExaminer gives the server its examiner, which needs the server to be made. It is called before the server serves; without one a verdict has only
// what the state and the probes show.
func (s *Server) SetExaminer(e Examiner) { s.examiner = e }

// GRPCOptions are what the gRPC server must be made with.
func (s *Server) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(s.unary),
		grpc.ChainStreamInterceptor(s.stream),
		grpc.ForceServerCodecV2(frameCodec{}),
		// A watcher whose host is gone is noticed, and watchers may ask as often as every 5 s.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.MaxConcurrentStreams(maxCalls), grpc.MaxRecvMsgSize(maxMessage), grpc.MaxHeaderListSize(maxHeader),
	}
}

// Register adds the services, health and reflection to a gRPC server.
func (s *Server) Register(g *grpc.Server) {
	sentinelv1.RegisterSentinelServiceServer(g, s)
	sentinelv1.RegisterAdminServiceServer(g, s)
	sentinelv1.RegisterClusterServiceServer(g, s)

	healthv1.RegisterHealthServer(g, s.health)
	reflection.Register(g)
}

// Run keeps the health statuses, and wakes the watches when the leader is lost or found, until ctx ends. Then it ends every
// watch, so that the gRPC server can stop. It is called once.
func (s *Server) Run(ctx context.Context) error {
	defer s.health.Shutdown()
	defer close(s.closing)
	tick := time.NewTicker(healthEvery)
	defer tick.Stop()
	for {
		s.look()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// look updates the health statuses: "" = local reads can be answered, AdminService = a leader is heard.
func (s *Server) look() {
	_, age, err := s.node.Local()
	if err == nil {
		s.contact.note(age)
	}
	s.serving("", err == nil)
	s.serving(healthAdmin, err == nil && s.node.Status().LeaderID != "")
}

func (s *Server) serving(service string, yes bool) {
	status := healthv1.HealthCheckResponse_NOT_SERVING
	if yes {
		status = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus(service, status)
}

// read returns the state at the wanted consistency, and its age in milliseconds as answers have it.
func (s *Server) read(ctx context.Context, c sentinelv1.Consistency) (*raftfsm.State, int64, error) {
	if c == sentinelv1.Consistency_CONSISTENCY_LOCAL {
		st, age, err := s.node.Local()
		if err != nil {
			return nil, 0, s.readError(err)
		}
		return st, contactMs(age), nil
	}
	if _, known := sentinelv1.Consistency_name[int32(c)]; !known {
		return nil, 0, invalid("consistency: %d is not a valid value", c)
	}
	if silence, deaf := s.silence(); deaf {
		return nil, 0, s.noContact(silence)
	}
	st, err := s.node.Read(ctx)
	if err != nil {
		return nil, 0, s.readError(err)
	}
	return st, 0, nil
}

// Freshest returns the state that a leader confirms, if one does within leaderSilence, and else this node's own. It never fails.
func (s *Server) Freshest(ctx context.Context, c sentinelv1.Consistency) (st *raftfsm.State, ageMs int64, local bool) {
	if c != sentinelv1.Consistency_CONSISTENCY_LOCAL {
		ctx, cancel := context.WithTimeout(ctx, leaderSilence)
		defer cancel()
		if st, age, err := s.read(ctx, c); err == nil {
			return st, age, false
		}
	}
	return s.node.State(), contactMs(s.node.Status().LastContact), true
}

// silence is for how long this node has heard no leader. deaf means that a read does not wait for one any more: with every timing an
// election takes less, and a LOCAL answer now serves the caller better.
func (s *Server) silence() (d time.Duration, deaf bool) {
	d = s.node.LastContact()
	if d < 0 {
		d = time.Since(s.began)
	}
	return d, d > leaderSilence
}

func (s *Server) noContact(silence time.Duration) error {
	if s.node.Status().Role == roleRemoved {
		return wasRemoved()
	}
	return fail(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
		"this node has had no contact with a leader for %v; nothing was changed. Try again, or read with LOCAL consistency", silence.Round(100*time.Millisecond))
}

func contactMs(d time.Duration) int64 {
	if d < 0 {
		return -1
	}
	return d.Milliseconds()
}

// view adds this node's observations to a state.
func (s *Server) view(st *raftfsm.State) view { return view{st: st, fleet: s.fleet, now: time.Now()} }
