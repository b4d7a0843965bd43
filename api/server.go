package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/drain"
	"github.com/raftsentinel/raftsentinel/api/maintenance"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/api/status"
	"github.com/raftsentinel/raftsentinel/api/zones"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// leaderLostAfter is the time without leader contact after which the leader is considered lost.
	// Reads that need a leader then fail immediately.
	leaderLostAfter = 2 * time.Second
	// progressInterval is how often a watch is sent a progress message.
	progressInterval = 10 * time.Second
	// healthInterval is how often the gRPC health statuses and the leader contact are updated.
	healthInterval = 500 * time.Millisecond
	// adminHealthService is the gRPC health service that reports whether changes can be made.
	adminHealthService = "sentinel.v1.AdminService"
)

// Options configures a [Server]. Node, Failovers, Classify and Log are required.
type Options struct {
	Node      Node
	Failovers Failovers
	// Fleet is nil on a node that does not probe. If Inspector is nil, the preflight checks that
	// connect to Redis are skipped.
	Fleet     Fleet
	Inspector preflight.Inspector
	// ReadMemory adds the memory use to the Fleet's observations of the instances. It may be nil.
	ReadMemory func(context.Context, []raftfsm.Addr)

	// Classify classifies an error that Node returned.
	Classify func(error) Failure
	// Access authenticates callers. If it is nil, there is only the default user, without a
	// password. If Protected is set and the default user has no password, only loopback clients and
	// the cluster's nodes are served.
	Access    *access.Gate
	Protected bool
	// LocalKey gives credentials to the callers that can read the data directory. It may be nil.
	LocalKey *localkey.Key
	// Limiter limits client connections. Nil means no limit.
	Limiter *access.Limiter
	// UsersFile returns the path of the file that defines the node's own users, for error messages.
	// It may be nil or return "".
	UsersFile func() string
	// ScriptsReconfig allows callers to change script paths (deny-scripts-reconfig no). CheckScript
	// then returns an error if this node must not run the script at a path. If CheckScript is nil,
	// every path is accepted.
	ScriptsReconfig bool
	CheckScript     func(path string) error
	// AllowedScripts are the paths that callers may set even without ScriptsReconfig.
	AllowedScripts []string
	// Proxies is nil if this node has no proxy support.
	Proxies Proxies
	// FromNode reports whether a call arrived on a connection from a node of the cluster. If it is
	// nil, no call does.
	FromNode func(ctx context.Context) bool
	// Deployment adapts the advice of findings. The zero value stands for a host with systemd.
	Deployment doctor.Deployment
	// Version is the version of this build.
	Version string
	Log     *slog.Logger
}

// Server wires the sentinel.v1 services together and connects them to gRPC.
//
// Create the gRPC server with [Server.GRPCOptions] and [Server.Credentials], call
// [Server.Register], and serve [Server.Listener]. [Server.Run] must run for as long as the gRPC
// server does.
type Server struct {
	sentinel *sentinelService
	admin    *adminService
	cluster  *clusterService
	zones    *zoneService
	health   *health.Server

	node        Node
	conns       *connLimiter
	reader      *stateReader
	auth        *authorizer
	interceptor *interceptor
	watchLoop   *watchLoop
	reporter    *status.Reporter
	starter     *failoverStarter
	users       *userManager
	bundle      *bundleWriter
}

// New checks that the required options are set, and creates a server that subscribes to changes of
// the users. It starts no goroutine.
func New(o Options) (*Server, error) {
	if o.Node == nil || o.Failovers == nil || o.Classify == nil || o.Log == nil {
		return nil, errors.New("api: Node, Failovers, Classify and Log are required")
	}
	if o.Access == nil {
		o.Access = access.New(o.Log)
	}
	s := &Server{node: o.Node, health: health.NewServer(), conns: &connLimiter{limit: o.Limiter, fromNode: o.FromNode}}
	errs := &errorMapper{classify: o.Classify, log: o.Log}
	s.reader = &stateReader{node: o.Node, fleet: o.Fleet, errs: errs, createdAt: time.Now()}
	s.auth = &authorizer{
		node: o.Node, access: o.Access, protected: o.Protected, fromNode: o.FromNode, localKey: o.LocalKey,
	}
	commits := &committer{
		node: o.Node, classify: o.Classify, log: o.Log, errs: errs, reader: s.reader, auth: s.auth,
	}
	s.watchLoop = &watchLoop{
		node: o.Node, contact: leaderContact{changed: make(chan struct{})}, errs: errs,
		closing: make(chan struct{}),
	}
	peers := &forwarder{node: o.Node, errs: errs, reader: s.reader, auth: s.auth, closing: s.watchLoop.closing}
	s.interceptor = &interceptor{
		streams: streamCounter{byAddr: map[string]int{}}, forwarder: peers, auth: s.auth,
	}
	s.reporter = &status.Reporter{
		Node: o.Node, Failovers: o.Failovers, Peers: peers, Fleet: o.Fleet, MastersNamed: MastersNamed,
		Deployment: o.Deployment, Version: o.Version, StartedAt: s.reader.createdAt,
		Logins: func() doctor.LoginFacts { return o.Access.Logins.Facts(o.Access.Users()) },
	}
	checker := &preflight.Checker{Inspector: o.Inspector, State: o.Node.State, Observe: s.reader.observe}
	s.starter = &failoverStarter{
		node: o.Node, failovers: o.Failovers, checker: checker, errs: errs,
		reader: s.reader, committer: commits, forwarder: peers, auth: s.auth, closing: s.watchLoop.closing,
	}
	maintenances := &maintenance.Manager{
		Reader: s.reader, Committer: commits,
		// The calls of an in-process client are forwarded to the leader if necessary.
		Explainer: sentinelv1.NewAdminServiceClient(s.Direct()),
	}
	steps := &drain.Steps{
		Node: o.Node, Switchovers: s.starter, Maintenance: maintenances, Read: s.reader.readForChange,
		Observation: s.reader.observe, Closing: s.watchLoop.closing,
	}
	s.users = &userManager{
		node: o.Node, access: o.Access, usersFile: o.UsersFile, reader: s.reader, committer: commits,
	}
	ports := &proxyChecker{node: o.Node, proxies: o.Proxies, forwarder: peers}
	s.bundle = &bundleWriter{node: o.Node, reader: s.reader, reporter: s.reporter}

	standalone := newStandaloneProxies()
	s.sentinel = &sentinelService{
		auth: s.auth, reader: s.reader, watchLoop: s.watchLoop, standalone: standalone,
		applications: newApplications(o.FromNode),
	}
	for c := range s.sentinel.hubs {
		s.sentinel.hubs[c] = newHub(acl.Clearance(c))
	}
	s.cluster = &clusterService{
		node: o.Node, version: o.Version, log: o.Log, errs: errs, reader: s.reader, committer: commits,
		forwarder: peers, auth: s.auth, reporter: s.reporter,
		nodeDrains: &drain.Nodes{
			Node: o.Node, Committer: commits,
			Reachable: func() map[string]bool { return reachableByID(o.Node.Contacts()) },
		},
	}
	s.admin = &adminService{
		node: o.Node, failovers: o.Failovers, access: o.Access, proxies: o.Proxies,
		scriptsReconfig: o.ScriptsReconfig, allowedScripts: o.AllowedScripts, checkScript: o.CheckScript,
		standalone: standalone,
		checker:    checker, errs: errs, reader: s.reader, committer: commits,
		watchLoop: s.watchLoop, starter: s.starter, maintenance: maintenances, users: s.users,
		proxyChecker: ports, readMemory: o.ReadMemory,
		hostDrains: &drain.Hosts{Steps: steps, LookupHost: net.DefaultResolver.LookupHost, Log: o.Log},
	}
	s.zones = &zoneService{
		reader: s.reader, committer: commits,
		editor: &zones.MapEditor{Committer: commits},
		loss:   &zones.LossExplainer{Predictor: o.Failovers, ReachableNodes: s.cluster.reachableNodes},
		drains: &drain.Zones{Steps: steps, Committer: commits, Reachable: s.cluster.reachableFromLeader},
	}

	o.Access.Subscribe(s.interceptor.recheckStreams, nil)
	s.health.SetServingStatus("", healthv1.HealthCheckResponse_NOT_SERVING)
	s.health.SetServingStatus(adminHealthService, healthv1.HealthCheckResponse_NOT_SERVING)
	return s, nil
}

// SetExaminer sets the examiner, which is not in [Options] because creating the examiner needs the
// server. Call SetExaminer before serving. Without an examiner, a status has only the findings from
// the state and the probes.
func (s *Server) SetExaminer(e Examiner) {
	s.reporter.Examiner, s.starter.examiner, s.admin.examiner = e, e, e
}

// GRPCOptions returns the options that the gRPC server must be created with: the interceptors that
// authorize and forward calls, the codec, keepalives and limits. They do not include transport
// credentials.
func (s *Server) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(s.interceptor.unary),
		grpc.ChainStreamInterceptor(s.interceptor.stream),
		grpc.ForceServerCodecV2(frameCodec{}),
		// Keepalives detect watchers whose host is gone. Clients may ping as often as every 5 s.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: 5 * time.Second, PermitWithoutStream: true,
		}),
		grpc.MaxConcurrentStreams(maxCalls), grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
	}
}

// Register registers the sentinel.v1 services, the health service and reflection with a gRPC server.
func (s *Server) Register(g *grpc.Server) {
	sentinelv1.RegisterSentinelServiceServer(g, s.sentinel)
	sentinelv1.RegisterAdminServiceServer(g, s.admin)
	sentinelv1.RegisterClusterServiceServer(g, s.cluster)
	sentinelv1.RegisterZoneServiceServer(g, s.zones)

	healthv1.RegisterHealthServer(g, s.health)
	reflection.Register(g)
}

// Run updates the health statuses, and wakes the watches when the leader is lost or found, until
// ctx ends. Then it ends every watch, so that the gRPC server can stop. It must be called only
// once.
func (s *Server) Run(ctx context.Context) error {
	defer s.health.Shutdown()
	defer close(s.watchLoop.closing)
	tick := time.NewTicker(healthInterval)
	defer tick.Stop()
	for {
		s.updateHealth()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// updateHealth updates the leader contact and the gRPC health statuses. The service "" is serving
// if local reads work. AdminService is serving if the node also has a leader.
func (s *Server) updateHealth() {
	_, age, err := s.node.Local()
	if err == nil {
		s.watchLoop.contact.update(age)
	}
	s.setServing("", err == nil)
	s.setServing(adminHealthService, err == nil && s.node.Status().LeaderID != "")
}

// setServing sets the status that the gRPC health service reports for service. It does not start or
// stop the service.
func (s *Server) setServing(service string, yes bool) {
	status := healthv1.HealthCheckResponse_NOT_SERVING
	if yes {
		status = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus(service, status)
}

// FreshestState returns the state that a leader confirms within two seconds, or else this node's
// own state, in which case local is true. With LOCAL consistency it does not contact the leader. It
// never fails.
func (s *Server) FreshestState(
	ctx context.Context,
	c sentinelv1.Consistency,
) (st *raftfsm.State, ageMs int64, local bool) {
	return s.reader.FreshestState(ctx, c)
}

// Collect calls [status.Reporter.Collect].
func (s *Server) Collect(ctx context.Context, req *sentinelv1.GetStatusRequest) status.Report {
	return s.reporter.Collect(ctx, req, isForwarded(ctx))
}

// ExplainFindings calls [status.Reporter.Explain].
func (s *Server) ExplainFindings(list *doctor.List, names []string) { s.reporter.Explain(list, names) }

// Deployment returns [Options.Deployment].
func (s *Server) Deployment() doctor.Deployment { return s.reporter.Deployment }

// Switchover starts a switchover and returns once the start is committed, without waiting for the
// promotion. The result is the first response of the SwitchoverMaster RPC. Switchover does not
// check the caller's permissions.
func (s *Server) Switchover(
	ctx context.Context,
	req *sentinelv1.SwitchoverMasterRequest,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	return s.starter.Switchover(ctx, req)
}

// SyncUsers lets the users in the node's current state log in. Call it after every state change.
func (s *Server) SyncUsers() { s.users.SyncUsers() }

// BundleFiles returns the API's files for a bug report. They contain no secrets.
func (s *Server) BundleFiles() []BundleFile { return s.bundle.BundleFiles() }
