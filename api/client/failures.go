package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// failures collects the attempts of one call after which another node is tried.
type failures struct {
	none NoNodeError
	// nodeErr is an error that a node has reported.
	nodeErr error
	// lost is set if a node may have received the request without responding.
	lost bool
}

// add records a failed attempt. reached reports whether the node may have received the request.
func (f *failures) add(ctx context.Context, endpoint string, reached bool, err error) {
	if status.Code(err) == codes.Unimplemented {
		// During an upgrade, older nodes may not implement a call that newer nodes do.
		f.nodeErr = cmp.Or(f.nodeErr, err)
		return
	}
	if len(status.Convert(err).Details()) > 0 {
		f.nodeErr = err
	}
	f.lost = f.lost || reached && MayBeApplied(err)
	f.none.Sent = f.none.Sent || reached
	reason := status.Convert(err).Message()
	if isProtocolMismatch(reason) && speaksTLS(ctx, endpoint) {
		reason = "this node requires TLS and, depending on tls-auth-clients, a client certificate"
		f.none.TLSRequired = true
	}
	f.none.Attempts = append(f.none.Attempts, Attempt{Endpoint: endpoint, Reason: reason})
}

// err returns the error of the whole call. untried holds indexes in endpoints.
func (f *failures) err(endpoints []string, untried []int) error {
	if f.nodeErr != nil {
		// An error reported by a node is more informative than the connection failures of the
		// others.
		return markIfLost(f.nodeErr, f.lost)
	}
	for _, i := range untried {
		f.none.Attempts = append(f.none.Attempts,
			Attempt{Endpoint: endpoints[i], Reason: "not tried before the timeout"})
	}
	return &f.none
}

// Attempt is a failed attempt to call a node.
type Attempt struct {
	Endpoint string
	Reason   string
}

// NoNodeError is returned when none of the nodes could be reached.
type NoNodeError struct {
	Attempts []Attempt
	// Sent is true if a node may have received the request before its connection failed.
	Sent bool
	// TLSRequired is true if a node requires TLS, and the client has connected without it.
	TLSRequired bool
}

func (e *NoNodeError) Error() string {
	parts := make([]string, len(e.Attempts))
	for i, a := range e.Attempts {
		parts[i] = a.Endpoint + ": " + plainReason(a.Reason)
	}
	return "no node reachable: " + strings.Join(parts, "; ")
}

// GRPCStatus returns the error as a gRPC status with code UNAVAILABLE.
func (e *NoNodeError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.Error()) }

// plainReason removes gRPC's wrapping from a dial error. It replaces a TLS rejection or a protocol
// mismatch with an explanation.
func plainReason(s string) string {
	for _, wrapping := range []string{"Error while dialing: ", "authentication handshake failed: "} {
		if _, after, ok := strings.Cut(s, wrapping); ok {
			s = after
		}
	}
	if _, why, refused := strings.Cut(s, "remote error: tls: "); refused {
		return "rejected the TLS handshake: " + strings.Trim(why, `"`)
	}
	if isProtocolMismatch(s) || strings.Contains(s, "missing selected ALPN") {
		return "does not speak gRPC: use a node's grpc-port, not a Sentinel, Raft or Redis port " +
			"(if the port is correct, the node may have reached its connection limit)"
	}
	return strings.Trim(s, `"`)
}

// isProtocolMismatch reports whether the text of a gRPC connection error shows that the server
// closed the connection or responded in another protocol. A TLS alert from the server does not
// count.
func isProtocolMismatch(reason string) bool {
	reason = strings.Trim(reason, `"`)
	return strings.Contains(reason, "error reading server preface") &&
		!strings.Contains(reason, "remote error: tls: ") || strings.HasSuffix(reason, "write: broken pipe") ||
		strings.HasSuffix(reason, "write: connection reset by peer")
}

// speaksTLS opens a new connection to a node and reports whether the node presents a TLS
// certificate, which is not verified. It is called after a connection without TLS or without a
// client certificate has failed.
func speaksTLS(ctx context.Context, endpoint string) bool {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	speaks := false
	d := tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // nothing is sent
		// Receiving the node's certificate is enough. With TLS 1.2, the handshake then fails
		// because we send no client certificate.
		VerifyConnection: func(tls.ConnectionState) error {
			speaks = true
			return nil
		},
	}}
	if conn, err := d.DialContext(ctx, "tcp", endpoint); err == nil {
		_ = conn.Close()
	}
	return speaks
}
