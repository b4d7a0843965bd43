package api

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// interceptor applies authorization, limits and forwarding to every RPC.
type interceptor struct {
	streams   streamCounter
	watches   sync.Map // watches is the set of open server streams. Its keys are *authorizedStream.
	forwarder *forwarder
	auth      *authorizer
}

// unary authorizes a unary RPC, sets its deadline, and either handles it or forwards it to the
// leader.
func (i *interceptor) unary(
	ctx context.Context,
	req any,
	info *grpc.UnaryServerInfo,
	handle grpc.UnaryHandler,
) (any, error) {
	ctx, err := i.auth.authorize(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	ctx, cancel := request.WithDeadline(ctx)
	defer cancel()
	change, anyNode := route(req, info.FullMethod)
	if anyNode {
		return handle(ctx, req)
	}
	return onLeader(ctx, i.forwarder, req, change, handle, func(ctx context.Context, req any) (any, error) {
		return i.forwarder.forward(ctx, req, info.FullMethod, change)
	})
}

// stream authorizes and handles a streaming RPC, and enforces the stream limit of its connection.
// Unlike unary, it sets no deadline and never forwards. A server stream ends when its user loses
// the permission for the RPC.
func (i *interceptor) stream(
	srv any,
	ss grpc.ServerStream,
	info *grpc.StreamServerInfo,
	handle grpc.StreamHandler,
) error {
	ctx, err := i.auth.authorize(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	if from := clientAddress(ctx); from != nil {
		leave, err := i.streams.acquire(from.String())
		if err != nil {
			return err
		}
		defer leave()
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	a := &authorizedStream{ServerStream: ss, ctx: ctx, recheck: func() {
		if err := i.auth.reauthorize(ctx, info.FullMethod); err != nil {
			end(err)
		}
	}}
	if !info.IsClientStream { // A client stream has only one response, at its end.
		i.watches.Store(a, nil)
		defer i.watches.Delete(a)
		a.recheck() // The users may have changed since authorize.
	}
	err = handle(srv, a)
	return cmp.Or(a.revocationError(), err)
}

// authorizedStream is a stream that ends when its user is removed or loses the permission for it.
// Creating a new user with the same name does not revive the stream.
type authorizedStream struct {
	grpc.ServerStream
	ctx     context.Context
	recheck func() // recheck ends the stream if its user no longer has permission.
}

// recheckStreams ends the streams whose users no longer have permission. It is called for each
// change of the users.
func (i *interceptor) recheckStreams(acl.Users) {
	i.watches.Range(func(a, _ any) bool {
		a.(*authorizedStream).recheck()
		return true
	})
}

// revocationError returns the error with which recheck ended the stream, or nil if it has not.
func (a *authorizedStream) revocationError() error {
	if refused, is := errors.AsType[*apierror.Error](context.Cause(a.ctx)); is {
		return refused
	}
	return nil
}

// Context implements [grpc.ServerStream].
func (a *authorizedStream) Context() context.Context { return a.ctx }

// SendMsg implements [grpc.ServerStream]. It fails once the user has lost the permission.
func (a *authorizedStream) SendMsg(m any) error {
	if err := a.revocationError(); err != nil {
		return err
	}
	return a.ServerStream.SendMsg(m)
}
