package session

import (
	"context"
	"errors"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/connfault/classify"
)

// Fault returns the cause of the last failed connection to an endpoint, given as HOST:PORT.
func (s *Session) Fault(endpoint string) connfault.Kind {
	s.faults.mu.Lock()
	defer s.faults.mu.Unlock()
	return s.faults.byEndpoint[endpoint]
}

// faultRecorder observes the connections to the nodes, because gRPC passes only the text of their errors to a call.
type faultRecorder struct {
	mu         sync.Mutex
	byEndpoint map[string]connfault.Kind
}

func (r *faultRecorder) dialOptions(creds credentials.TransportCredentials) []grpc.DialOption {
	return []grpc.DialOption{grpc.WithContextDialer(r.dial), grpc.WithTransportCredentials(observedCreds{creds, r})}
}

func (r *faultRecorder) record(endpoint string, kind connfault.Kind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byEndpoint == nil {
		r.byEndpoint = map[string]connfault.Kind{}
	}
	// gRPC reconnects in the background. An attempt that is still waiting must not hide the result of the last one.
	if kind != connfault.Hung || !r.byEndpoint[endpoint].ShowsRunning() {
		r.byEndpoint[endpoint] = kind
	}
}

func (r *faultRecorder) dial(ctx context.Context, endpoint string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", endpoint)
	if err != nil {
		r.record(endpoint, classify.Error(err).Kind)
	} else {
		r.record(endpoint, connfault.Hung) // This applies until something is received.
	}
	return conn, err
}

// recordError records an error on a connection that was accepted, unless this side has closed it.
func (r *faultRecorder) recordError(endpoint string, err error) {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled) {
		return
	}
	kind := classify.Error(err).Kind
	if !kind.ShowsRunning() {
		kind = connfault.OtherProgram
	}
	r.record(endpoint, kind)
}

// observedCreds records the result of the handshake, and of the first read after it.
type observedCreds struct {
	credentials.TransportCredentials
	faults *faultRecorder
}

func (c observedCreds) ClientHandshake(
	ctx context.Context, endpoint string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, endpoint, raw)
	if err != nil {
		c.faults.recordError(endpoint, err)
		return nil, nil, err
	}
	return &observedConn{Conn: conn, endpoint: endpoint, faults: c.faults}, info, nil
}

// observedConn records the result of its first read. With TLS 1.3, that is where a rejected certificate shows.
type observedConn struct {
	net.Conn
	endpoint string
	faults   *faultRecorder
	first    sync.Once
}

// An HTTP/2 server begins with a SETTINGS frame. The fourth byte of a frame is its type.
const frameTypeOffset, settingsFrame = 3, 4

func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.first.Do(func() {
		switch {
		case n > frameTypeOffset && b[frameTypeOffset] == settingsFrame:
			c.faults.record(c.endpoint, connfault.Unknown) // The connection works.
		case n > 0:
			c.faults.record(c.endpoint, connfault.OtherProgram)
		case err != nil:
			c.faults.recordError(c.endpoint, err)
		}
	})
	return n, err
}
