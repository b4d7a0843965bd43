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
	// changeTimeout bounds a change, so that clients hear of a lost quorum within 1.5 s.
	changeTimeout = 1500 * time.Millisecond
	// rejectTimeout is how long a client by TLS that is turned away may take to hear why.
	rejectTimeout = time.Second
)

// Node is this member of the cluster, as look-ups need it: a part of [api.Node].
type Node interface {
	State() *raftfsm.State
	Changed() <-chan struct{}
	Local() (*raftfsm.State, time.Duration, error)
	Status() api.NodeStatus
	Contacts() map[string]api.Contact
}

// Options of a server. Listener, Node, API, Switchover, Classify, Local, Scripts and Log are required.
type Options struct {
	// Listener is the Server's once New has returned without error. An error of its Accept ends the server.
	Listener net.Listener
	Node     Node
	// API takes the changes: [api.Server.Direct].
	API grpc.ClientConnInterface
	// Switchover begins one: [api.Server.Switchover].
	Switchover func(ctx context.Context, req *sentinelv1.SwitchoverMasterRequest) (*sentinelv1.SwitchoverMasterResponse, error)
	// Fleet is what this node sees; nil on a node that probes nothing.
	Fleet    api.Fleet
	Classify func(error) api.Failure
	// Access knows the users; nil = there is only the default user, without a password. While that is so, Protected serves loopback alone.
	Access    *access.Gate
	Protected bool
	// Certified are the users whom the certificate of a client names, which has sent something; nil: none names any.
	Certified func(net.Conn) []string
	// Places bound the connections; nil does not.
	Places *access.Places
	// HasUsersFile reports whether there is an ACL file now, which a reload may change; nil = there never is. ReadUsers reads it anew.
	HasUsersFile func() bool
	ReadUsers    func() error
	// LookupHost resolves host names; nil is the system's resolver.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Local is what concerns this node alone.
	Local Local
	// Scripts are this node's.
	Scripts Scripts
	// Simulate makes the node crash at two points of the next failover that it carries out, or no more. It is called again for
	// each change; nil cannot.
	Simulate func(afterElection, afterPromotion bool)
	// Shutdown begins what SIGTERM does, and returns; nil cannot.
	Shutdown func()
	// HeardWithin is for how long a member counts as heard after its last sign of life.
	HeardWithin time.Duration
	// Periods are shown by SENTINEL DEBUG, ConfigFile by INFO: "" for none.
	Periods    Periods
	ConfigFile string
	Version    string
	Log        *slog.Logger
}

// Server answers the Sentinel protocol.
type Server struct {
	o                 Options
	admin             sentinelv1.AdminServiceClient
	cluster           sentinelv1.ClusterServiceClient
	catalogue         catalogue
	started           time.Time
	runID             string // of this process
	subscribers       subscribers
	contacts          contactCache
	denials           denialLog
	pause             pause
	rates             rateMeter
	simulatedFailures atomic.Int64 // flags of SENTINEL SIMULATE-FAILURE
	// writers are the goroutines that write what a socket would not take at once.
	writers sync.WaitGroup
	// pendingRejections counts the clients by TLS that are being told why they are turned away.
	pendingRejections atomic.Int64

	mu            sync.Mutex
	conns         map[int64]*conn
	lastID        int64
	rejected      int64
	closedTraffic traffic // of connections that have ended
}

// New validates the options and starts nothing.
func New(o Options) (*Server, error) {
	if o.Listener == nil || o.Node == nil || o.API == nil || o.Switchover == nil || o.Classify == nil || o.Local == nil ||
		o.Scripts == nil || o.Log == nil {
		return nil, errors.New("resp: Listener, Node, API, Switchover, Classify, Local, Scripts and Log are required")
	}
	if o.Access == nil {
		o.Access = access.New(o.Log)
	}
	if o.LookupHost == nil {
		o.LookupHost = net.DefaultResolver.LookupHost
	}
	var id [20]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &Server{
		o: o, admin: sentinelv1.NewAdminServiceClient(o.API), cluster: sentinelv1.NewClusterServiceClient(o.API),
		catalogue: newCatalogue(), runID: hex.EncodeToString(id[:]), conns: map[int64]*conn{},
		subscribers: subscribers{indexes: [2]subscriberIndex{{}, {}}},
	}, nil
}

// Run serves until ctx ends, then closes the listener and every connection, and returns after the last goroutine.
func (s *Server) Run(ctx context.Context) error {
	s.started = time.Now()
	defer s.o.Access.Follow(s.disconnectUnauthorized, func(port, from, name string) {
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
	<-publishing // a client that subscribed earlier could miss events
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
			})
		}
	}
}

// accept accepts a connection, or refuses it.
func (s *Server) accept(ctx context.Context, nc net.Conn) *conn {
	refuse := ""
	switch {
	case s.o.Protected && !isLoopback(nc.RemoteAddr()) && s.o.Access.Users().Default().Open():
		refuse = protectedModeError
	case s.o.Places.Full(s.Connections()):
		refuse = "ERR max number of clients reached"
	}
	s.mu.Lock()
	if refuse == "" && ctx.Err() == nil { // else nobody would end it
		s.lastID++
		c := newConn(ctx, s, s.lastID, nc)
		s.conns[c.id] = c
		s.mu.Unlock()
		return c
	}
	s.rejected++
	s.mu.Unlock()
	s.reject(nc, refuse)
	return nil
}

// reject tells a client why it is not served, and closes the connection. It waits for nobody, but TLS does: for the client's part of the handshake.
func (s *Server) reject(nc net.Conn, why string) {
	if why == "" {
		_ = nc.Close()
		return
	}
	tell := func() {
		_ = nc.SetDeadline(time.Now().Add(rejectTimeout))
		_, _ = io.WriteString(nc, "-"+why+"\r\n")
		_ = nc.Close()
	}
	if _, socket := nc.(syscall.Conn); socket {
		tell()
		return
	}
	if s.pendingRejections.Add(1) > int64(s.o.Places.Spare()) {
		s.pendingRejections.Add(-1)
		_ = nc.Close()
		return
	}
	s.writers.Go(func() {
		defer s.pendingRejections.Add(-1)
		tell()
	})
}

// Connections counts those that are open.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.id)
	s.closedTraffic.add(&c.traffic)
}

func (s *Server) killAll() {
	for _, c := range s.clients() {
		c.kill()
	}
}

// clients are the connections in the order in which they came.
func (s *Server) clients() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*conn, 0, len(s.conns))
	for _, id := range slices.Sorted(maps.Keys(s.conns)) {
		out = append(out, s.conns[id])
	}
	return out
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// protectedModeError is as Redis's (networking.c), for what is configured here.
const protectedModeError = "DENIED sentineld is running in protected mode because protected mode is enabled and no password is set for " +
	"the default user. In this mode connections are only accepted from the loopback interface. To connect from other " +
	"computers give the default user a password (requirepass), or set 'protected-mode no' if every host that can reach this port may change the cluster."
