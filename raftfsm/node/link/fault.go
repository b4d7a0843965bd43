package link

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/connfault/classify"
)

// faultOf returns the cause of an error from dialing a node, or from the handshake with it.
func faultOf(err error) connfault.Fault {
	fault := classify.Error(err)
	switch {
	case errors.Is(err, errSecretsDiffer):
		fault.Kind = connfault.SecretsDiffer
	case errors.As(err, new(refusal)):
		fault.Kind = connfault.Rejected
	case errors.Is(err, ErrNotANode) && fault.Kind == connfault.Unknown:
		fault.Kind = connfault.OtherProgram
	}
	return fault
}

// faultRecorder keeps the cause if the last attempt to open one gRPC connection has failed, because gRPC passes
// only the text of the error to a call.
type faultRecorder struct {
	credentials.TransportCredentials
	dialer DialFunc
	last   atomic.Pointer[connfault.Fault]
}

// err returns the last fault, or nil.
func (r *faultRecorder) err() error {
	if fault := r.last.Load(); fault != nil {
		return *fault
	}
	return nil
}

func (r *faultRecorder) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := r.dialer(ctx, "tcp", address)
	if err != nil {
		r.last.Store(new(faultOf(err)))
	}
	return conn, err
}

// ClientHandshake implements credentials.TransportCredentials.
func (r *faultRecorder) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		r.last.Store(new(faultOf(err)))
	} else {
		r.last.Store(nil)
	}
	return conn, info, err
}

// typedConn is a connection whose calls return the fault if they could not connect.
type typedConn struct{ *pooledConn }

// Invoke implements grpc.ClientConnInterface.
func (c typedConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConn.Invoke(ctx, method, args, reply, opts...)
	if status.Code(err) == codes.Unavailable {
		return cmp.Or(c.faults.err(), err)
	}
	return err
}
