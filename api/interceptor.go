package api

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// interceptor applies authorization, limits and forwarding to every RPC.
type interceptor struct {
	streams   streamCounter
	watches   sync.Map // of *admitted
	forwarder *forwarder
	auth      *authorizer
}

// unary is what every unary call passes: the rights of its user, a bound on its time, the way to the leader.
func (i *interceptor) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, err := i.auth.authorize(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	ctx, cancel := withCallDeadline(ctx)
	defer cancel()
	change, here := i.forwarder.route(req, info.FullMethod)
	if here {
		return handle(ctx, req)
	}
	return i.forwarder.forward(ctx, req, info.FullMethod, change)
}

// stream is what every stream passes.
func (i *interceptor) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, err := i.auth.authorize(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	if p, ok := peer.FromContext(ctx); ok {
		leave, err := i.streams.acquire(p.Addr.String())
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
	if !info.IsClientStream { // a client stream gets its only answer at its end
		i.watches.Store(a, nil)
		defer i.watches.Delete(a)
		a.recheck() // users may have changed since it was let in
	}
	err = handle(srv, a)
	return cmp.Or(a.revocationError(), err)
}

// authorizedStream is a stream with its user. It ends once that user has no right to it any more. A user made anew by the same name is another one.
type authorizedStream struct {
	grpc.ServerStream
	ctx     context.Context
	recheck func() // ends the stream if its user has no right to it now
}

// recheckStreams ends the streams whose users have no right to them any more.
func (i *interceptor) recheckStreams(acl.Users) {
	i.watches.Range(func(a, _ any) bool {
		a.(*authorizedStream).recheck()
		return true
	})
}

// revocationError says why this node ended the stream; nil where it did not.
func (a *authorizedStream) revocationError() error {
	if refused, is := errors.AsType[*apierror.Error](context.Cause(a.ctx)); is {
		return refused
	}
	return nil
}

// Context implements [grpc.ServerStream].
func (a *authorizedStream) Context() context.Context { return a.ctx }

// SendMsg implements [grpc.ServerStream].
func (a *authorizedStream) SendMsg(m any) error {
	if err := a.revocationError(); err != nil {
		return err
	}
	return a.ServerStream.SendMsg(m)
}

// withCallDeadline gives a call its deadline, a little before the caller's own, so that the caller hears what is known by then.
func withCallDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithTimeout(ctx, defaultCallTimeout)
	}
	left := time.Until(deadline)
	return context.WithDeadline(ctx, deadline.Add(-min(left/10, 100*time.Millisecond)))
}
