package api

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// forwardedKey marks a call that a node passed on to the leader.
	forwardedKey = "sentineld-forwarded"
	// actorKey carries who asked, on calls that a node passed on.
	actorKey = "sentineld-actor"
	// maxForwarded bounds the leader's answer, in bytes. One about 10,000 masters is larger than the 4 MiB that gRPC takes by default.
	maxForwarded = 64 << 20
)

// leaderOnly are the methods that only the leader can answer. true: a change, whose outcome is unknown when the connection
// to the leader breaks.
var leaderOnly = map[string]bool{
	sentinelv1.AdminService_FailoverMaster_FullMethodName:       true,
	sentinelv1.AdminService_ExplainMaster_FullMethodName:        false,
	sentinelv1.AdminService_CheckQuorum_FullMethodName:          false,
	sentinelv1.AdminService_CheckFailovers_FullMethodName:       false,
	sentinelv1.ClusterService_RemoveNode_FullMethodName:         true,
	sentinelv1.ClusterService_TransferLeadership_FullMethodName: true,
	sentinelv1.ClusterService_DrainNode_FullMethodName:          true,
}

// unary is what every unary call passes: the rights of its user, a bound on its time, the way to the leader.
func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, err := s.admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	ctx, cancel := bound(ctx)
	defer cancel()
	change, here := s.answersHere(req, info.FullMethod)
	if here {
		return handle(ctx, req)
	}
	return s.forward(ctx, req, info.FullMethod, change)
}

// stream is what every stream passes.
func (s *Server) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, err := s.admit(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	if p, ok := peer.FromContext(ctx); ok {
		leave, err := s.streams.enter(p.Addr.String())
		if err != nil {
			return err
		}
		defer leave()
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	a := &admitted{ServerStream: ss, ctx: ctx, look: func() {
		if err := s.still(ctx, info.FullMethod); err != nil {
			end(err)
		}
	}}
	if !info.IsClientStream { // a client stream gets its only answer at its end
		s.watches.Store(a, nil)
		defer s.watches.Delete(a)
		a.look() // users may have changed since it was let in
	}
	err = handle(srv, a)
	return cmp.Or(a.ended(), err)
}

// admitted is a stream with its user. It ends once that user has no right to it any more. A user made anew by the same name is another one.
type admitted struct {
	grpc.ServerStream
	ctx  context.Context
	look func() // ends the stream if its user has no right to it now
}

// dismiss ends the streams whose users have no right to them any more.
func (s *Server) dismiss(acl.Users) {
	s.watches.Range(func(a, _ any) bool {
		a.(*admitted).look()
		return true
	})
}

// ended says why this node ended the stream; nil where it did not.
func (a *admitted) ended() error {
	if refused, is := errors.AsType[*Error](context.Cause(a.ctx)); is {
		return refused
	}
	return nil
}

// Context implements [grpc.ServerStream].
func (a *admitted) Context() context.Context { return a.ctx }

// SendMsg implements [grpc.ServerStream].
func (a *admitted) SendMsg(m any) error {
	if err := a.ended(); err != nil {
		return err
	}
	return a.ServerStream.SendMsg(m)
}

// bound gives a call its deadline, a little before the caller's own, so that the caller hears what is known by then.
func bound(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithTimeout(ctx, callLimit)
	}
	left := time.Until(deadline)
	return context.WithDeadline(ctx, deadline.Add(-min(left/10, 100*time.Millisecond)))
}

// answersHere reports whether this node answers the call itself, and whether it is a change that only the leader can make.
func (s *Server) answersHere(req any, method string) (change, here bool) {
	change, special := leaderOnly[method]
	if !special || s.node.Status().Role == RoleLeader {
		return change, true
	}
	read, ok := req.(interface {
		GetConsistency() sentinelv1.Consistency
	})
	return change, ok && read.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL
}

// forward passes a call on to the leader, once.
func (s *Server) forward(ctx context.Context, req any, method string, change bool) (any, error) {
	reply, err := newReply(method)
	if err != nil {
		return nil, err
	}
	conn, out, err := s.toLeader(ctx, change)
	if err != nil {
		return nil, err
	}
	if err := conn.Invoke(out, method, req, reply, grpc.MaxCallRecvMsgSize(maxForwarded)); err != nil {
		return nil, s.forwardError(err, change)
	}
	return reply, nil
}

// toLeader returns the connection to the leader, and the context of a call that is marked as passed on.
func (s *Server) toLeader(ctx context.Context, change bool) (*grpc.ClientConn, context.Context, error) {
	if forwarded(ctx) {
		return nil, nil, fail(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"the request was forwarded to this node, which is no longer the leader; nothing was changed. Try again")
	}
	if silence, deaf := s.silence(); deaf && !change {
		return nil, nil, s.noContact(silence)
	}
	conn, err := s.node.LeaderConn(ctx)
	if err != nil {
		return nil, nil, s.failure(err, adviceOf(change))
	}
	return conn, metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1", actorKey, s.actor(ctx))), nil
}

// forwardError is the error of a call that was passed on.
func (s *Server) forwardError(err error, change bool) error {
	if change && ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED {
		return unknownOutcome()
	}
	return s.failure(err, adviceOf(change))
}

// adviceOf is the end of the advice in the error of a call that found no majority.
func adviceOf(change bool) string {
	if change {
		return ""
	}
	return ", or read with LOCAL consistency"
}

func forwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// newReply makes the empty answer of a method.
func newReply(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	m, ok := d.(protoreflect.MethodDescriptor)
	if err != nil || !ok {
		return nil, fail(codes.Unimplemented, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "unknown method %s", method)
	}
	t, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	if err != nil {
		return nil, fail(codes.Internal, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "method %s: %v", method, err)
	}
	return t.New().Interface(), nil
}

// actor is who made a call. For a call that another node passed on, it is whom that node names.
func (s *Server) actor(ctx context.Context) string {
	if named := metadata.ValueFromIncomingContext(ctx, actorKey); len(named) == 1 && s.fromNode != nil && s.fromNode(ctx) {
		return named[0]
	}
	if named, ok := ctx.Value(actorContext{}).(string); ok {
		return named
	}
	p, ok := peer.FromContext(ctx)
	if !ok {
		return "local"
	}
	return Actor("", p.Addr)
}

type actorContext struct{}

// WithActor names who makes a call, for calls by [Server.Direct] on behalf of a client of another protocol.
func WithActor(ctx context.Context, actor string) context.Context {
	return context.WithValue(ctx, actorContext{}, actor)
}
