package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/api/notify"
	"github.com/raftsentinel/raftsentinel/api/resp"
	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/inspect"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/logging"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/loststore"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/proxysource"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/seeding"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/systemd"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/probe"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover/executor"
	"github.com/raftsentinel/raftsentinel/failover/users/replicator"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/dnscache"
	"github.com/raftsentinel/raftsentinel/internal/version"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// Options configures a Daemon.
type Options struct {
	Config *config.Config
	// Reload reads the configuration again. It is called on SIGHUP and ACL LOAD, and to compare the
	// file with the configuration in effect. If it is nil, SIGHUP only reopens the log file.
	Reload func() (*config.Config, []config.Warning, error)
	// Stderr receives the log, unless the configuration names a log file.
	Stderr io.Writer
	// Dialer connects to Redis instances. The zero value dials TCP.
	Dialer redisconn.Dialer
	// Listen opens the ports, and DialContext connects to other nodes. Both default to the system's
	// TCP stack.
	Listen      func(ctx context.Context, network, address string) (net.Listener, error)
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// WrapStores lets a test make Raft's stores slow or faulty. It may be nil.
	WrapStores node.WrapStores
	// AlterCommand is [node.Options.AlterCommand].
	AlterCommand func(*raftlogv1.Command)
	// Stalled replaces [node.Options.Stalled] in a test whose timers keep running during a stall. It may be nil.
	Stalled func() time.Duration
	// LookupHost resolves host names. It defaults to the system's resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Exit terminates the process immediately. If it is nil, SENTINEL SIMULATE-FAILURE is
	// unavailable.
	Exit func(code int)
	// OnMassFailure is [probe.Options.OnMassFailure].
	OnMassFailure func(ongoing bool)
	// ConfigFile is the path that Config was read from, or "" if there is no file.
	ConfigFile string
	// Platform is the environment of the process, which determines the advice of findings.
	Platform doctor.Platform
	// Supervisor is the service manager. The zero value means that there is none.
	Supervisor systemd.Supervisor
	// OverwrittenSecrets returns the keys of the Kubernetes Secret that were changed without a
	// rotation. It is nil outside the Helm chart.
	OverwrittenSecrets func() []string
	// UsersDependOnState is set if the users that Reload returns depend on the cluster's state. The node
	// then reloads them once it has that state, before it serves commands.
	UsersDependOnState bool
	// ProxiesAwaitMasters is set if a proxy in the configuration may be for a master that is added later, or never.
	ProxiesAwaitMasters bool
}

// Daemon is one sentineld node: the Raft member, its servers and its background tasks.
type Daemon struct {
	// config is the configuration at startup and never changes. live is the configuration in
	// effect, which reloads replace.
	config        *config.Config
	live          atomic.Pointer[config.Config]
	options       Options
	reloadMu      sync.Mutex    // serializes reloads
	configMu      sync.Mutex    // serializes changes to live
	announcedHost string        // guarded by configMu
	configReads   atomic.Uint64 // numbers the file reads by SIGHUP and ACL LOAD
	// usersReadSeq is the number of the file read whose users are in effect. It is guarded by
	// configMu.
	usersReadSeq   uint64
	logSink        *logging.Sink
	startedAt      time.Time
	logLevel       slog.LevelVar
	log            *slog.Logger
	node           *node.Node
	access         *access.Gate
	certs          *certs.Store
	plaintext      plaintextFallback
	dns            *dnscache.Cache
	fleet          *probe.Fleet
	executor       *executor.Executor
	replicator     *replicator.Replicator
	api            *api.Server
	diagnosis      *diagnosis.Service
	sentinel       sentinelPort
	seeder         *seeding.Seeder
	edits          *seeding.Edits
	scripts        *notify.Scripts
	webhooks       *notify.Webhooks
	web            *web.Server
	openProxies    ports.OpenProxies
	initialProxies []raftfsm.Proxy
	proxySource    *proxysource.Local
	proxy          *proxy.Proxy
	clusterProxies []raftfsm.Proxy // guarded by configMu
	simulator      failureSimulator
	fds            ports.Budget
	limiters       ports.Limiters
	notifier       *systemd.Notifier
	halt           chan struct{} // closed when a client requests a shutdown
	haltOnce       sync.Once

	grpcListener net.Listener
	httpListener net.Listener // nil if http-port is 0
}

// New binds the node's ports, creates and opens its data directory and log file, and builds all
// components, but starts nothing. If it fails, it closes everything that it opened.
func New(o Options) (_ *Daemon, err error) {
	if o.Listen == nil {
		o.Listen = new(net.ListenConfig).Listen
	}
	if o.LookupHost == nil {
		o.LookupHost = net.DefaultResolver.LookupHost
	}
	dns := dnscache.New(o.LookupHost)
	o.Dialer.UseKnownIP = dns.UseKnownIP
	if o.DialContext == nil {
		o.DialContext = dns.Dialer((&net.Dialer{KeepAliveConfig: nodeKeepAlive}).DialContext)
	}
	d := &Daemon{config: o.Config, options: o, dns: dns, startedAt: time.Now(), halt: make(chan struct{})}
	d.live.Store(o.Config)
	var opened []io.Closer
	defer func() {
		if err != nil {
			for _, c := range opened {
				_ = c.Close()
			}
		}
	}()
	if d.logSink, err = logging.Open(o.Stderr, o.Config.LogFile); err != nil {
		return nil, err
	}
	opened = append(opened, d.logSink)
	d.logLevel.Set(logging.Level(o.Config.LogLevel))
	d.log = logging.NewLogger(d.logSink, o.Config, &d.logLevel)
	d.simulator.exit, d.simulator.log = o.Exit, d.log
	d.notifier = systemd.NewNotifier(o.Supervisor, d.log)

	// Binding is immediate and the route lookup has its own timeout, so New needs no context.
	ctx := context.Background()
	secret, secondarySecret, err := setup.ClusterSecrets(o.Config)
	if err != nil {
		return nil, err
	}
	host, err := ports.AnnouncedHost(ctx, o.Config)
	if err != nil {
		return nil, err
	}
	d.announcedHost = host
	if d.certs, err = certs.New(setup.NodeCertFiles(o.Config)); err != nil {
		return nil, setup.ConfigError(o.Config, "tls-cert-file", err)
	}
	bind := func(directive string, port int) net.Listener {
		if err != nil {
			return nil
		}
		var l net.Listener
		if l, err = ports.Listen(ctx, o.Listen, o.Config, directive, port); err == nil {
			l = ports.WithRetry(l, directive, d.log)
			opened = append(opened, l)
		}
		return l
	}
	sentinelListener, err := ports.ListenSentinel(ctx, o.Listen, o.Config, d.certs, d.log)
	if sentinelListener != nil {
		opened = append(opened, sentinelListener)
	}
	d.grpcListener = bind("grpc-port", o.Config.GRPCPort)
	raftListener := bind("raft-port", o.Config.RaftPort)
	if o.Config.HTTPPort != 0 {
		d.httpListener = bind("http-port", o.Config.HTTPPort)
	}
	if err != nil {
		return nil, err
	}
	d.grpcListener, raftListener = d.nodeListeners(d.grpcListener, raftListener)
	if d.httpListener != nil && o.Config.TLS.HTTP {
		d.httpListener = ports.HTTPS(d.httpListener, d.certs)
	}
	o.Dialer.TLS, o.Dialer.TLSDefault = d.certs.Client, o.Config.TLS.Replication
	if err := makeDir(o.Config.Dir); err != nil {
		return nil, setup.ConfigError(o.Config, "dir", err)
	}
	restrictDataFiles(o.Config.Dir, d.log)
	options := nodeOptions(o.Config, d.log, host, secret, raftListener)
	options.SecondarySecret = secondarySecret
	options.DialContext = d.nodeDialer(o.DialContext)
	options.WrapStores, options.AlterCommand = o.WrapStores, o.AlterCommand
	options.ConfirmsVote = func(v raftfsm.Vote) bool { return d.fleet.StandsBy(v) }
	options.InMassFailure = func() bool { return d.fleet.InMassFailure() }
	if options.Stalled = o.Stalled; o.Stalled == nil {
		options.Stalled = func() time.Duration { return d.fleet.Stalled() }
	}
	if o.Config.NodeRole != config.RoleObserver {
		options.Probes = func(st *raftfsm.State) node.Probes {
			return node.Probes{
				Unjudged: d.fleet.Unjudged(st), All: d.fleet.Braked() != "" || d.fleet.Stuck() > stuckTimeout,
			}
		}
	}
	d.node, err = node.New(options)
	if err != nil {
		return nil, err
	}
	opened = append(opened, d.node)
	d.initialProxies = ports.InitialProxies(o.Config.Dir, o.Config.Proxy.Services, d.log)
	if err := d.wire(o); err != nil {
		return nil, err
	}
	d.sentinel.changes = make(chan endpointChange)
	if sentinelListener != nil {
		d.sentinel.current, err = d.newSentinelEndpoint(sentinelListener)
	}
	return d, err
}

// makeDir creates the data directory if it is missing, and does nothing if path is empty. It does
// not create parent directories, so that a misspelled path fails instead of creating a new tree.
func makeDir(path string) error {
	if path == "" {
		return nil
	}
	err := os.Mkdir(path, 0o700)
	switch {
	case err == nil, errors.Is(err, os.ErrExist):
		return nil
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w; create the parent directories first", err)
	}
	return err
}

// raftTiming returns the Raft timeouts that raft-timing selects. --dev overrides that directive.
func raftTiming(c *config.Config) timing.Profile {
	switch {
	case c.Dev:
		return timing.Dev
	case c.RaftTiming == config.TimingLAN:
		return timing.LAN
	case c.RaftTiming == config.TimingWAN:
		return timing.WAN
	}
	return timing.Default
}

// nodeOptions returns the options of the Raft node, which announces its ports at host.
func nodeOptions(
	c *config.Config,
	log *slog.Logger,
	host string,
	secret raftfsm.Secret,
	raft net.Listener,
) node.Options {
	at := func(port int) raftfsm.Addr { return raftfsm.Addr{Host: host, Port: uint16(port)} }
	o := node.Options{
		NodeID: c.NodeID, ClusterName: c.ClusterName, Dir: c.Dir, Peers: c.Peers, BootstrapExpect: c.BootstrapExpect,
		Observer: c.NodeRole == config.RoleObserver, Zone: c.Zone,
		Secret: secret, Timing: raftTiming(c), RaftListener: raft, Raft: at(c.RaftPort), GRPC: at(c.GRPCPort),
		RESP:    sentinelAddr(c, host),
		Version: version.String(), Log: log,
	}
	if c.HTTPPort != 0 {
		o.HTTP = at(c.HTTPPort)
	}
	return o
}

// sentinelAddr returns the address that a node announces for the Sentinel protocol, or the zero
// address if that protocol is disabled. The port is the first one set of announce-port, port and
// tls-port.
func sentinelAddr(c *config.Config, host string) raftfsm.Addr {
	port := cmp.Or(c.Port, c.TLS.Port)
	if port == 0 {
		return raftfsm.Addr{}
	}
	return raftfsm.Addr{Host: host, Port: uint16(cmp.Or(c.AnnouncePort, port))}
}

// wire builds the components around the Raft node and connects them to each other.
func (d *Daemon) wire(o Options) error {
	self := nodeAdapter{d.node}
	d.fds = ports.Budget{
		Limit: ports.DescriptorLimit(), Probed: func() int { return d.fleet.Probed() },
		Sentinel: d.sentinel.connections,
		GRPC:     func() int { return d.api.Connections() }, Proxies: func() int { return 2 * d.proxy.OpenClients() },
	}
	d.limiters = d.fds.Limiters(d.log)
	var err error
	d.fleet, err = probe.New(probe.Options{
		Cluster: self, Dialer: o.Dialer, Observer: d.config.NodeRole == config.RoleObserver, Log: d.log,
		CheckpointPath: filepath.Join(d.config.Dir, probe.CheckpointFile), OnMassFailure: o.OnMassFailure,
	})
	if err != nil {
		return err
	}
	inspector := inspect.New(&o.Dialer)
	d.replicator = replicator.New(self, d.fleet.Observe, &o.Dialer, d.log)
	d.executor, err = executor.New(executor.Options{
		Cluster: self, Fleet: d.fleet, Dial: executorDialer{&o.Dialer}.dial, LookupHost: o.LookupHost,
		UseKnownIP: d.dns.UseKnownIP,
		Find:       inspector.Find,
		SyncUsers:  d.replicator.Sync,
		VotersReaching: func(ctx context.Context, instance raftfsm.Addr, among []string) []string {
			return d.api.VotersReaching(ctx, instance, among)
		},
		Keep:    loststore.New(d.config.Dir).Save,
		OnPoint: d.simulator.onPoint, Log: d.log,
	})
	if err != nil {
		return err
	}
	d.access = access.New(d.log)
	d.access.ExpectClusterUsers()
	d.access.SetFileUsers(d.config.Users)
	d.api, err = api.New(api.Options{
		Node: self, Failovers: d.executor, Fleet: d.observations(), Inspector: inspector, Classify: classifyNodeError,
		Access: d.access, Protected: d.config.ProtectedMode, Limiter: d.limiters.GRPC, UsersFile: d.usersFile,
		Proxies: proxiesAdapter{d}, ScriptsReconfig: d.config.ScriptsReconfig, CheckScript: d.checkScript,
		AllowedScripts: d.config.AllowedScripts,
		Deployment:     d.deployment(), ReadMemory: d.fleet.ReadMemory, LocalKey: d.createLocalKey(),
		FromNode: node.FromNode, Version: version.String(), Log: d.log,
	})
	if err != nil {
		return err
	}
	d.diagnosis = diagnosis.New(diagnosis.Options{
		API:          d.api,
		Node:         self,
		Fleet:        d.observations(),
		Inspector:    inspector,
		Process:      processInfo{d},
		Version:      version.String(),
		Log:          d.log,
		Borrow:       d.fleet.Lend,
		DNSFailures:  d.dns.Failures,
		SyncErrors:   d.syncErrors,
		Users:        d.access.Users,
		UserProblems: d.replicator.Problems,
	})
	d.seeder = seeding.New(self, inspector, d.log)
	d.edits = &seeding.Edits{Dir: d.config.Dir, Log: d.log}
	d.scripts, err = notify.NewScripts(notify.ScriptOptions{
		Node: self, Dir: d.config.Dir, Permit: d.permitScript, Publish: d.sentinel.publish, Log: d.log,
	})
	if err != nil {
		return err
	}
	d.webhooks, err = notify.NewWebhooks(notify.WebhookOptions{
		Node: self, CommitDelivered: webhookCursor{self}.commit, Log: d.log,
	})
	if err != nil {
		return err
	}
	if err := d.setWebhooks(d.config); err != nil {
		return err
	}
	if err := d.newProxy(&o.Dialer); err != nil {
		return err
	}
	d.web, err = web.New(d.webOptions(self))
	return err
}

// observations returns this node's probe results. It returns nil on an observer, which probes no
// instances.
func (d *Daemon) observations() api.Fleet {
	if d.config.NodeRole == config.RoleObserver {
		return nil
	}
	return d.fleet
}

// newSentinelServer builds a Sentinel protocol server for l, without starting it.
func (d *Daemon) newSentinelServer(l net.Listener) (*resp.Server, error) {
	o := resp.Options{
		Listener: l, Node: nodeAdapter{d.node}, API: d.api.Direct(), Switchover: d.api.Switchover,
		Fleet: d.observations(), Removed: d.node.Removed(),
		LookupHost: d.options.LookupHost, Local: localSettings{d}, Scripts: scriptsAdapter{d.scripts},
		CertificateUsers: d.certificateUsers, Proxies: announcedProxies{d},
		Access: d.access, Protected: d.config.ProtectedMode, Limiter: d.limiters.Sentinel,
		Shutdown:       d.shutdown,
		ConfigFile:     d.options.ConfigFile,
		ContactTimeout: raftTiming(d.config).Response(),
		Periods: resp.Periods{
			Info: probe.InfoEvery, Ping: detector.LongestProbePeriod, Election: raftTiming(d.config).Election,
		},
		Version: version.String(), Log: d.log,
	}
	for _, r := range d.config.RenamedCommands {
		o.Renames = append(o.Renames, resp.Rename(r))
	}
	o.CkquorumNodesOnly = func() bool { return d.live.Load().CkquorumNodesOnly }
	if d.options.Reload != nil {
		o.HasUsersFile, o.ReadUsers = func() bool { return d.live.Load().ACLFile != "" }, d.reloadUsers
	}
	if d.simulator.exit != nil {
		o.Simulate = d.simulator.arm
	}
	return resp.New(o)
}

// Addr returns the listen addresses of the Sentinel protocol and of gRPC. The first is nil if the
// Sentinel protocol is disabled.
func (d *Daemon) Addr() (resp, grpc net.Addr) {
	return d.sentinel.addr(), d.grpcListener.Addr()
}

// HTTPAddr returns the listen address of the HTTP port, or nil if that port is disabled.
func (d *Daemon) HTTPAddr() net.Addr {
	if d.httpListener == nil {
		return nil
	}
	return d.httpListener.Addr()
}

// API returns an in-process connection to the node's gRPC services, with all permissions.
func (d *Daemon) API() grpc.ClientConnInterface { return d.api.Direct() }

// Log returns the node's logger.
func (d *Daemon) Log() *slog.Logger { return d.log }

// State returns the latest state that this node has applied.
func (d *Daemon) State() *raftfsm.State { return d.node.State() }

// Status returns a snapshot of this node's status.
func (d *Daemon) Status() api.NodeStatus { return nodeAdapter{d.node}.Status() }
