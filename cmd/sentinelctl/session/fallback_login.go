package session

import (
	"cmp"
	"context"
	"encoding/base64"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Login is a user with a password. An empty user means the default user.
type Login struct{ User, Password string }

// addTo returns a context whose calls authenticate with l.
func (l Login) addTo(ctx context.Context) context.Context {
	credentials := base64.StdEncoding.EncodeToString([]byte(cmp.Or(l.User, "default") + ":" + l.Password))
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Basic "+credentials)
}

// fallbackLogin authenticates each call with one of several logins. If a node refuses a call, it
// has not executed the call, so the call is safe to repeat with the next login.
type fallbackLogin struct {
	logins []Login
	// accepted is the index of the login that was last accepted. It is tried first.
	accepted atomic.Int64
}

func (f *fallbackLogin) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(f.invoke), grpc.WithChainStreamInterceptor(f.openStream)}
}

// invoke returns the error of the first login in the list if all are refused.
func (f *fallbackLogin) invoke(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	errs := make([]error, len(f.logins))
	start := int(f.accepted.Load())
	for n := range f.logins {
		i := (start + n) % len(f.logins)
		errs[i] = next(f.logins[i].addTo(ctx), method, request, reply, conn, options...)
		if code := status.Code(errs[i]); code != codes.Unauthenticated && code != codes.PermissionDenied {
			f.accepted.Store(int64(i))
			return errs[i]
		}
	}
	return errs[0]
}

// openStream first selects the login with a unary call, because a stream cannot be repeated.
func (f *fallbackLogin) openStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	// No master has an empty name, so the node checks none. If the call fails, the stream reports the same error.
	_, _ = sentinelv1.NewClusterServiceClient(conn).GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, Names: []string{""}})
	return next(f.logins[f.accepted.Load()].addTo(ctx), desc, conn, method, options...)
}
