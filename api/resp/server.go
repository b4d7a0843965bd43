package resp

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// changeTimeout limits a change, so that clients learn of a lost quorum within 1.5 s on a LAN.
	changeTimeout = 1500 * time.Millisecond
	// rejectTimeout is how long a rejected TLS client may take to receive the reason.
	rejectTimeout = time.Second
)

// Node is the part of [api.Node] that lookups need.
type Node interface {
	State() *raftfsm.State
	Changed() <-chan struct{}
	Local() (*raftfsm.State, time.Duration, error)
	Status() api.NodeStatus
	Contacts() map[string]api.Contact
}

// Options configures a server. Listener, Node, API, Switchover, Local, Scripts and Log are required.
type Options struct {
	// Listener belongs to the Server once New has succeeded. An error from Accept stops the server.
	Listener net.Listener
	Node     Node
	// API is the in-process connection for changes and queries; see [api.Server.Direct].
	API grpc.ClientConnInterface
	// Switchover starts a switchover and returns once it is committed; see [api.Server.Switchover].
	Switchover func(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse,
		error)
	// Fleet provides this node's observations. It is nil on a node that probes nothing.
	Fleet api.Fleet
	// Removed is closed when the node is removed from its cluster. It may be nil.
	Removed <-chan struct{}
	// Access authenticates users. If it is nil, there is only the default user, without a password.
	// Protected rejects non-loopback clients while the default user has no password.
	Access    *access.Gate
	Protected bool
	// CertificateUsers returns the user names in a client's certificate. It is called once the
	// client has sent data. If it is nil, certificates do not authenticate users.
	CertificateUsers func(net.Conn) []string
	// Renames renames or disables commands, in order.
	Renames []Rename
	// Limiter caps client connections. Nil means unlimited.
	Limiter *access.Limiter
	// HasUsersFile reports whether an ACL file is configured, which can change when the
	// configuration is reloaded. Nil means that there is no ACL file. ReadUsers reloads the file.
	HasUsersFile func() bool
	ReadUsers    func() error
	// CkquorumNodesOnly reports whether SENTINEL CKQUORUM checks only the nodes, which can change when
	// the configuration is reloaded. Nil means false.
	CkquorumNodesOnly func() bool
	// LookupHost resolves host names. Nil means the system resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Local holds the settings that apply only to this node.
	Local Local
	// Proxies is nil if this node has no proxy support.
	Proxies Proxies
	// Scripts gives access to this node's script queue.
	Scripts Scripts
	// Simulate sets the points at which the node crashes in the next failover that it performs.
	// Each valid SENTINEL SIMULATE-FAILURE calls it. If it is nil, failures cannot be simulated.
	Simulate func(afterElection, afterPromotion bool)
	// Shutdown starts the same shutdown as SIGTERM, without waiting for it. If it is nil, SHUTDOWN
	// is rejected.
	Shutdown func()
	// ContactTimeout is how long a member counts as reachable after the last contact.
	ContactTimeout time.Duration
	// Periods is shown by SENTINEL DEBUG. ConfigFile, which may be empty, is shown by INFO.
	Periods    Periods
	ConfigFile string
	Version    string
	Log        *slog.Logger
}

// Server serves the Sentinel protocol.
type Server struct {
	o                 Options
	admin             sentinelv1.AdminServiceClient
	cluster           sentinelv1.ClusterServiceClient
	catalogue         catalogue
	renamed           renamedCommands
	started           time.Time
	runID             string // Identifies this process.
	subscribers       subscribers
	contacts          contactCache
	denials           denialLog
	pause             pause
	rates             rateMeter
	simulatedFailures atomic.Int64 // The flags of SENTINEL SIMULATE-FAILURE.
	// writers tracks the goroutines that write output queues and rejections.
	writers sync.WaitGroup
	// pendingRejections counts the rejected TLS clients that are being sent the reason.
	pendingRejections atomic.Int64

	mu            sync.Mutex
	conns         map[int64]*conn
	lastID        int64
	rejected      int64
	closedTraffic traffic // The traffic of closed connections.
}

// New validates the options and starts nothing.
func New(o Options) (*Server, error) {
	if o.Listener == nil || o.Node == nil || o.API == nil || o.Switchover == nil || o.Local == nil ||
		o.Scripts == nil || o.Log == nil {
		return nil, errors.New("resp: Listener, Node, API, Switchover, Local, Scripts and Log are required")
	}
	if o.Access == nil {
		o.Access = access.New(o.Log)
	}
	if o.CkquorumNodesOnly == nil {
		o.CkquorumNodesOnly = func() bool { return false }
	}
	if o.LookupHost == nil {
		o.LookupHost = net.DefaultResolver.LookupHost
	}
	var id [20]byte
	_, _ = rand.Read(id[:]) // Read never fails.
	return &Server{
		o: o, admin: sentinelv1.NewAdminServiceClient(o.API), cluster: sentinelv1.NewClusterServiceClient(o.API),
		catalogue: newCatalogue(), runID: hex.EncodeToString(id[:]), conns: map[int64]*conn{},
		renamed:     newRenamedCommands(o.Renames),
		subscribers: subscribers{indexes: [2]subscriberIndex{{}, {}}},
	}, nil
}

// Run serves until ctx is done, or until Accept fails, whose error it returns. It then closes the
// listener and every connection, and returns after all its goroutines have exited.
func (s *Server) Run(ctx context.Context) error {
	s.started = time.Now()
	defer s.o.Access.Logins.SetConnected(s.sentinelClients)()
	defer s.o.Access.Subscribe(s.disconnectUnauthorized, func(port, from, name string) {
		s.denials.add(denial{reason: "auth", object: port, user: name, client: "addr=" + from})
	})()
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer s.writers.Wait()
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		<-ctx.Done()
		_ = s.o.Listener.Close()
		s.killAll()
	})
	publishing := make(chan struct{})
	wg.Go(func() { s.publishEvents(ctx, func() { close(publishing) }) })
	<-publishing // A client that subscribed before this point could miss events.
	for {
		nc, err := s.o.Listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = nc.Close()
			}
			return nil
		case err != nil:
			return err
		}
		if c := s.accept(ctx, nc); c != nil {
			wg.Go(func() {
				defer s.unregister(c)
				c.serve()
				c.recordLogin()
			})
		}
	}
}

// accept registers a new connection. It rejects the connection and returns nil if protected mode or
// the connection limit forbids it, or if the server is stopping.
func (s *Server) accept(ctx context.Context, nc net.Conn) *conn {
	reason := ""
	switch {
	case s.o.Protected && !isLoopback(nc.RemoteAddr()) && s.o.Access.Users().Default().Open():
		reason = protectedModeError
	case s.o.Limiter.ShouldReject(s.Connections()):
		reason = "ERR max number of clients reached"
		s.o.Access.Logins.AddRejectionAtLimit()
	}
	s.mu.Lock()
	if reason == "" && ctx.Err() == nil { // After ctx is done, killAll could miss the connection.
		s.lastID++
		c := newConn(ctx, s, s.lastID, nc)
		s.conns[c.id] = c
		s.mu.Unlock()
		return c
	}
	s.rejected++
	s.mu.Unlock()
	s.reject(nc, reason)
	return nil
}

// reject sends the client the reason, if there is one, and closes the connection. It does not
// block: a TLS client, whose handshake must complete first, is handled in a goroutine, or is closed
// without a reason if too many are pending.
func (s *Server) reject(nc net.Conn, why string) {
	if why == "" {
		_ = nc.Close()
		return
	}
	sendAndClose := func() {
		_ = nc.SetDeadline(time.Now().Add(rejectTimeout))
		_, _ = io.WriteString(nc, "-"+why+"\r\n")
		_ = nc.Close()
	}
	if _, socket := nc.(syscall.Conn); socket {
		sendAndClose()
		return
	}
	if s.pendingRejections.Add(1) > int64(s.o.Limiter.Spare()) {
		s.pendingRejections.Add(-1)
		_ = nc.Close()
		return
	}
	s.writers.Go(func() {
		defer s.pendingRejections.Add(-1)
		sendAndClose()
	})
}

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// unregister removes a closed connection and adds its traffic to the totals.
func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
	s.closedTraffic.add(&c.traffic)
}

// killAll interrupts every client connection and its running command. It does not wait for the
// connections to close.
func (s *Server) killAll() {
	for _, c := range s.clients() {
		c.kill()
	}
}

// clients returns the open connections in the order in which they were accepted.
func (s *Server) clients() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*conn, 0, len(s.conns))
	for _, id := range slices.Sorted(maps.Keys(s.conns)) {
		out = append(out, s.conns[id])
	}
	return out
}

// isLoopback reports whether a is a loopback address. Any non-TCP address, such as a Unix socket,
// counts as loopback.
func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// protectedModeError follows Redis's text (networking.c), adapted to sentineld's configuration.
const protectedModeError = "DENIED sentineld is running in protected mode because protected mode is enabled and no password is set for " +
	"the default user. In this mode connections are only accepted from the loopback interface. To connect from other " +
	"computers give the default user a password (requirepass), or set 'protected-mode no' if every host that can reach this port may change the cluster."
