// Package dashboard serves the page at / of the HTTP port, and streams live data to it. It calls
// the API like any client, with the credentials of the page's user.
package dashboard

import (
	"context"
	"embed"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// page is built from ui by `make dashboard`.
//
//go:embed page
var page embed.FS

// contentSecurityPolicy allows the page only to load its own files and connect to its own node.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// maxBody limits the body of an action or login request, in bytes.
const maxBody = 16 << 10

// Dashboard is an [http.Handler] for / and everything under /dashboard/.
type Dashboard struct {
	access        *access.Gate
	app           sentinelv1.SentinelServiceClient
	admin         sentinelv1.AdminServiceClient
	cluster       sentinelv1.ClusterServiceClient
	actions       map[string]action
	sessions      sessionStore
	watchSlots    chan struct{}      // Holds one element for each open page.
	sharedQueries singleflight.Group // Merges identical queries of open pages.
	mux           *http.ServeMux
}

// New returns a dashboard that calls the API through conn, which must come from
// [api.Server.Direct].
func New(conn grpc.ClientConnInterface, gate *access.Gate) *Dashboard {
	d := &Dashboard{
		access: gate, app: sentinelv1.NewSentinelServiceClient(conn), admin: sentinelv1.NewAdminServiceClient(conn),
		cluster: sentinelv1.NewClusterServiceClient(conn), sessions: sessionStore{byKey: map[string]session{}},
		watchSlots: make(chan struct{}, maxWatches),
		mux:        http.NewServeMux(),
	}
	d.actions = d.allActions()
	for path, file := range map[string]string{
		"/{$}": "index.html", "/dashboard/app.js": "app.js", "/dashboard/app.css": "app.css",
		"/dashboard/icon.svg": "icon.svg",
	} {
		d.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			http.ServeFileFS(w, r, page, "page/"+file)
		})
	}
	d.mux.HandleFunc("GET /dashboard/watch", d.watch)
	d.mux.HandleFunc("POST /dashboard/login", sameOriginOnly(d.login))
	d.mux.HandleFunc("POST /dashboard/logout", sameOriginOnly(d.logout))
	d.mux.HandleFunc("POST /dashboard/orders/{order}", sameOriginOnly(d.performAction))
	return d
}

// ServeHTTP implements [http.Handler]. It sets the security headers. While the default user has no
// password, it responds with 403 if the Host header would allow DNS rebinding.
func (d *Dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	if d.access.Users().Default().Open() && !isRebindingSafe(r.Host) {
		http.Error(
			w,
			"the default user has no password, so the dashboard is only served by IP address or by a host name without a dot. "+
				"This prevents DNS rebinding, in which another site points its own name at this node and reads the page through your browser. "+
				"Use the IP address, or set a password.",
			http.StatusForbidden,
		)
		return
	}
	d.mux.ServeHTTP(w, r)
}

// isRebindingSafe reports whether host, which may include a port, is an IP address or a name
// without a dot. Another site cannot own such a name, and so cannot use the name for DNS rebinding.
func isRebindingSafe(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || !strings.Contains(host, ".")
}

// sameOriginOnly wraps h so that it rejects a request whose Origin header is missing or names a
// different host, which prevents cross-site request forgery. It also limits the body to maxBody.
func sameOriginOnly(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, err := url.Parse(r.Header.Get("Origin"))
		if err != nil || from.Host == "" || from.Host != r.Host {
			writeError(w,
				status.Errorf(codes.PermissionDenied,
					"cross-origin request rejected: the origin is %q, but the dashboard is at %q; nothing was changed",
					r.Header.Get("Origin"), r.Host))
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		h(w, r)
	}
}

// callerContext returns the request's session, and a context for API calls that carries the
// client's address and credentials. The API then checks authentication, permissions and protected
// mode as it does for gRPC. Without a valid cookie, the session is zero and there are no
// credentials.
func (d *Dashboard) callerContext(r *http.Request) (context.Context, session) {
	ctx := r.Context()
	// On error, the zero address does not count as loopback.
	from, _ := netip.ParseAddrPort(r.RemoteAddr)
	ctx = peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(from)})
	s, in := d.sessions.lookup(r)
	if in {
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("authorization", s.authorization))
	}
	return ctx, s
}

// httpStatusByCode maps the gRPC codes of failed calls to HTTP statuses. Any other code is an
// internal error.
var httpStatusByCode = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.Unauthenticated: http.StatusUnauthorized,
	codes.PermissionDenied: http.StatusForbidden,
	codes.NotFound:         http.StatusNotFound, codes.FailedPrecondition: http.StatusConflict,
	codes.Aborted:           http.StatusConflict,
	codes.ResourceExhausted: http.StatusServiceUnavailable, codes.Unavailable: http.StatusServiceUnavailable,
	codes.DeadlineExceeded: http.StatusGatewayTimeout,
}

// writeError responds with a gRPC error as JSON, and with the HTTP status for its code.
func writeError(w http.ResponseWriter, err error) {
	code, known := httpStatusByCode[status.Code(err)]
	if !known {
		code = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(errorJSON(err))
}

// errorJSON encodes an error for the page.
func errorJSON(err error) []byte {
	reason := strings.TrimPrefix(apierror.ReasonOf(err).String(), "ERROR_REASON_")
	b, _ := json.Marshal(map[string]string{"reason": reason, "error": status.Convert(err).Message()})
	return b
}
