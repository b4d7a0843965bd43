package web

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/web/dashboard"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// These are the timeouts of the HTTP server. writeTimeout allows for a scrape of very many
	// masters over a slow link.
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 10 * time.Second
	writeTimeout      = 30 * time.Second
	idleTimeout       = 2 * time.Minute
	// maxHeaderBytes limits a request's header. Only the dashboard reads bodies, and it limits them
	// itself.
	maxHeaderBytes = 16 << 10
	// shutdownGracePeriod is how long requests in progress may take after the node starts to stop.
	shutdownGracePeriod = 500 * time.Millisecond
	// checkTimeout is how long a liveness check may take.
	checkTimeout = time.Second
	// maxLeaderContactAge is how long a node stays ready without contact with a leader. The API
	// uses the same limit for reads.
	maxLeaderContactAge = 2 * time.Second
	// maxScrapes limits concurrent scrapes.
	maxScrapes = 4
)

// Node is the part of [api.Node] that this package needs.
type Node interface {
	Local() (*raftfsm.State, time.Duration, error)
	Status() api.NodeStatus
}

// Options configures a server. Node, API and Log are required.
type Options struct {
	Node Node
	// API is the in-process connection for queries; see [api.Server.Direct].
	API grpc.ClientConnInterface
	// Fleet provides this node's observations. It is nil on a node that probes nothing.
	Fleet api.Fleet
	// CountUnprobed counts the instances that this node has not tried to reach since it started. It
	// is nil on a node that probes nothing.
	CountUnprobed func(*raftfsm.State) int
	// VotersReaching is [api.Server.VotersReaching]. It is nil on a node that probes nothing.
	VotersReaching func(ctx context.Context, instance raftfsm.Addr, among []string) []string
	// Outlook returns the current blockers of a failover and a switchover. It is nil on a node that
	// cannot determine them.
	Outlook func(*raftfsm.State, *raftfsm.Master) Outlook
	// LivenessChecks lists the checks that must pass for the process to count as alive.
	LivenessChecks []Check
	// Clients returns the statistics of the Sentinel port, and false if the port is disabled.
	// Scripts returns the script statistics. If either is nil, its metrics are absent.
	Clients func() (Clients, bool)
	Scripts func() Scripts
	// Proxies returns the status of this node's proxies. If it is nil, there are no proxy metrics,
	// and readiness does not depend on proxies.
	Proxies func() []proxy.Status
	// Access authenticates users. If it is nil, there is only the default user, without a password.
	// Protected rejects non-loopback clients while the default user has no password. MetricsLogin
	// makes /metrics require authentication. The dashboard has the same requirements as the API,
	// and no other path requires authentication.
	Access       *access.Gate
	Protected    bool
	MetricsLogin bool
	// Limiter caps the connections to this port. Nil means unlimited. AllLimiters lists the
	// limiters of all ports, for metrics.
	Limiter     *access.Limiter
	AllLimiters []*access.Limiter
	// CertificateExpiry returns the earliest expiry of the node's certificates, or zero without
	// TLS. It may be nil.
	CertificateExpiry func() time.Time
	Version           string
	Log               *slog.Logger
}

// Server serves the HTTP port. It implements [http.Handler].
type Server struct {
	o              Options
	app            sentinelv1.SentinelServiceClient
	metrics        *metrics
	livenessChecks []Check
	runningChecks  singleflight.Group // Keyed by the name of the check.
	links          *brokenLinks       // Nil on a node that probes nothing.
	began          time.Time
	handler        http.Handler
	// requests tracks the requests in progress.
	requests  sync.WaitGroup
	openConns atomic.Int64
}

// overLimitKey is the context key that marks a connection beyond the connection limit.
type overLimitKey struct{}

// New validates the options and starts nothing.
func New(o Options) (*Server, error) {
	if o.Node == nil || o.API == nil || o.Log == nil {
		return nil, errors.New("web: Node, API and Log are required")
	}
	if o.Access == nil {
		o.Access = access.New(o.Log)
	}
	o.Log = o.Log.With("component", "web")
	s := &Server{o: o, app: sentinelv1.NewSentinelServiceClient(o.API), began: time.Now()}
	s.livenessChecks = append([]Check{{"node", s.checkNodeLocks}}, o.LivenessChecks...)
	if o.Fleet != nil && o.VotersReaching != nil {
		s.links = &brokenLinks{fleet: o.Fleet, votersReaching: o.VotersReaching, silences: map[raftfsm.Addr]*silence{}}
	}
	s.metrics = newMetrics(o, s.began)
	mux := http.NewServeMux()
	for pattern, r := range s.routes() {
		mux.Handle(pattern, allowMethods(r.handler, r.methods...))
	}
	s.handler = mux
	return s, nil
}

// route is the handler for a path, and the methods that it allows.
type route struct {
	handler http.Handler
	methods []string
}

// routes returns the handler and the allowed methods for each URL pattern. Each call creates a new
// dashboard, with its own sessions.
func (s *Server) routes() map[string]route {
	read := []string{http.MethodGet, http.MethodHead}
	check := []string{http.MethodGet, http.MethodHead, http.MethodOptions}
	page := dashboard.New(s.o.API, s.o.Access)
	return map[string]route{
		"/{$}":                          {page, read},
		"/dashboard/":                   {page, append(read, http.MethodPost)},
		"/metrics":                      {s.requireMetricsLogin(s.metrics.handler()), read},
		"/livez":                        {http.HandlerFunc(s.livez), read},
		"/readyz":                       {http.HandlerFunc(s.readyz), read},
		"/proxyz":                       {http.HandlerFunc(s.proxyz), read},
		"/v1/masters/{name}":            {respond(s.getMaster), check},
		"/v1/masters/{name}/is-master":  {respond(s.isMaster), check},
		"/v1/masters/{name}/is-replica": {respond(s.isReplica), check},
	}
}

// ServeHTTP implements [http.Handler]. For every path, including health checks, it responds with
// 503 on a connection beyond the limit, and with 403 to a client that protected mode excludes.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	defer s.requests.Done()
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if r.Context().Value(overLimitKey{}) != nil {
		h.Set("Connection", "close")
		http.Error(w, "this node has reached its limit of "+strconv.Itoa(s.o.Limiter.Limit())+" HTTP connections",
			http.StatusServiceUnavailable)
		return
	}
	if s.o.Protected && !isLoopback(r.RemoteAddr) && s.o.Access.Users().Default().Open() {
		http.Error(w, protectedModeError, http.StatusForbidden)
		return
	}
	s.handler.ServeHTTP(w, r)
}

// requireMetricsLogin wraps h so that it requires a user who may run INFO, if metrics-login is on.
func (s *Server) requireMetricsLogin(h http.Handler) http.Handler {
	if !s.o.MetricsLogin {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user := s.o.Access.Users().Default()
		in := user.Open()
		if name, password, given := r.BasicAuth(); given {
			user, in = s.o.Access.Login(r.Context(), "HTTP", r.RemoteAddr, name, password)
		}
		switch {
		case !in:
			w.Header().Set("WWW-Authenticate", `Basic realm="sentineld"`)
			http.Error(w, "authentication required (metrics-login is enabled)", http.StatusUnauthorized)
		case !user.May("info"):
			http.Error(w, "this user has no permissions to run the 'info' command, which is required to read metrics",
				http.StatusForbidden)
		default:
			h.ServeHTTP(w, r)
		}
	})
}

const protectedModeError = "protected-mode is on and the default user has no password, so only connections from this machine are accepted. " +
	"Set 'protected-mode no' if every host that can reach this port may read the state of the cluster."

func isLoopback(remote string) bool {
	a, err := netip.ParseAddrPort(remote)
	return err == nil && a.Addr().Unmap().IsLoopback()
}

// Run serves on l until ctx is done, and closes l. Requests in progress then get
// shutdownGracePeriod to finish. Run returns after the last handler has returned.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	server := &http.Server{
		Handler: s, ReadHeaderTimeout: readHeaderTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			open := int(s.openConns.Add(1)) - 1
			if !s.o.Limiter.ShouldReject(open) {
				return ctx
			}
			if open >= s.o.Limiter.Limit()+s.o.Limiter.Spare() {
				_ = c.Close()
			}
			return context.WithValue(ctx, overLimitKey{}, true)
		},
		ConnState: func(_ net.Conn, now http.ConnState) {
			if now == http.StateClosed {
				s.openConns.Add(-1)
			}
		},
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownGracePeriod)
		defer cancel()
		if server.Shutdown(limit) != nil {
			_ = server.Close()
		}
	})
	err := server.Serve(l)
	if !stop() {
		<-stopped
	}
	s.requests.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// allowMethods wraps h so that it rejects other methods with 405 and a list of the allowed ones.
func allowMethods(h http.Handler, methods ...string) http.Handler {
	allowed := strings.Join(methods, ", ")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(methods, r.Method) || r.Method == http.MethodOptions {
			w.Header().Set("Allow", allowed)
		}
		if !slices.Contains(methods, r.Method) {
			http.Error(w, r.Method+" is not allowed here; allowed methods: "+allowed, http.StatusMethodNotAllowed)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// response is the result of a request about a master.
type response struct {
	status int
	// ageMs is the time since this node's last contact with a leader, or -1 if there was none. It
	// is nil if the response does not come from the state.
	ageMs *int64
	// json is the body. If it is nil, the body is text, which is a single line.
	json []byte
	text string
}

// ageHeader is the header that reports how old a response from the local state may be.
const ageHeader = "Sentineld-Age-Ms"

// respond returns a handler that writes the response of ask. OPTIONS, which HAProxy's plain httpchk
// sends, is handled like GET but gets no body.
func respond(ask func(*http.Request) response) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := ask(r)
		body, kind := a.json, "application/json"
		if body == nil {
			body, kind = []byte(a.text), "text/plain; charset=utf-8"
		}
		body = append(body, '\n')
		h := w.Header()
		h.Set("Content-Type", kind)
		if a.ageMs != nil {
			h.Set(ageHeader, strconv.FormatInt(*a.ageMs, 10))
		}
		if r.Method == http.MethodOptions {
			h.Set("Content-Length", "0")
			w.WriteHeader(a.status)
			return
		}
		h.Set("Content-Length", strconv.Itoa(len(body)))
		w.WriteHeader(a.status)
		_, _ = w.Write(body)
	})
}
