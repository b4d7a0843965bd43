package api

import (
	"cmp"
	"context"
	"io"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Direct returns an in-process connection to the services, for the servers of other protocols. It
// runs the same interceptors as a network connection, and supports unary and server-streaming
// calls.
//
// A call without a network peer in its context is trusted, so the calling server must authorize its
// own client. A call with a peer is authorized like a gRPC call, using the "authorization" value in
// the incoming metadata.
func (s *Server) Direct() grpc.ClientConnInterface { return directConn{s} }

// directConn implements [grpc.ClientConnInterface] by calling the handlers directly.
type directConn struct{ s *Server }

// service is a gRPC service with its implementation.
type service struct {
	*grpc.ServiceDesc
	impl any
}

// services returns the services that can be called in-process.
func (d directConn) services() [4]service {
	return [...]service{
		{&sentinelv1.SentinelService_ServiceDesc, d.s.sentinel},
		{&sentinelv1.AdminService_ServiceDesc, d.s.admin},
		{&sentinelv1.ClusterService_ServiceDesc, d.s.cluster},
		{&sentinelv1.ZoneService_ServiceDesc, d.s.zones},
	}
}

// Invoke runs a unary method in the caller's goroutine.
func (d directConn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	for _, desc := range d.services() {
		for _, m := range desc.Methods {
			if desc.ServiceName == service && m.MethodName == name {
				return d.invoke(ctx, desc.impl, m, args, reply)
			}
		}
	}
	return status.Errorf(codes.Unimplemented, "unknown method %s", method)
}

// invoke calls the handler of m with a copy of args, through the unary interceptor, and merges the
// response into reply.
func (d directConn) invoke(ctx context.Context, impl any, m grpc.MethodDesc, args, reply any) error {
	out, err := m.Handler(impl, ctx, func(in any) error {
		proto.Merge(in.(proto.Message), args.(proto.Message))
		return nil
	}, d.s.interceptor.unary)
	if err != nil {
		return err
	}
	proto.Merge(reply.(proto.Message), out.(proto.Message))
	return nil
}

// NewStream returns a stream for a server-streaming method. The method runs in a goroutine that
// CloseSend starts and that exits when ctx ends.
func (d directConn) NewStream(
	ctx context.Context,
	_ *grpc.StreamDesc,
	method string,
	_ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	for _, desc := range d.services() {
		for _, m := range desc.Streams {
			if desc.ServiceName == service && m.StreamName == name && !m.ClientStreams {
				info := &grpc.StreamServerInfo{FullMethod: method, IsServerStream: true}
				return &directStream{ctx: ctx, responses: make(chan any), call: func(ss grpc.ServerStream) error {
					return d.s.interceptor.stream(desc.impl, ss, info, m.Handler)
				}}, nil
			}
		}
	}
	return nil, status.Errorf(codes.Unimplemented, "method %s is unknown or uses client streaming", method)
}

// directStream is the client side of an in-process stream.
type directStream struct {
	grpc.ClientStream // The embedded stream is nil. Headers and trailers are not supported.
	ctx               context.Context
	call              func(grpc.ServerStream) error
	request           proto.Message
	responses         chan any // Closed when the method returns.
	err               error    // The method's result, valid once responses is closed.
}

func (s *directStream) Context() context.Context { return s.ctx }

// SendMsg only stores the request. The method starts at CloseSend.
func (s *directStream) SendMsg(m any) error {
	s.request = m.(proto.Message)
	return nil
}

// CloseSend starts the method in a new goroutine. Call it exactly once, after SendMsg.
func (s *directStream) CloseSend() error {
	go func() {
		defer close(s.responses)
		s.err = s.call(directServerStream{directStream: s})
	}()
	return nil
}

// RecvMsg waits for the next response. After the last one it returns the method's error, or io.EOF.
// It does not check ctx, because the method returns when ctx ends.
func (s *directStream) RecvMsg(m any) error {
	answer, more := <-s.responses
	if !more {
		return cmp.Or(s.err, io.EOF)
	}
	out := m.(proto.Message)
	if f, encoded := answer.(frame); encoded {
		return proto.Unmarshal(mem.BufferSlice(f).Materialize(), out)
	}
	proto.Merge(out, answer.(proto.Message))
	return nil
}

// directServerStream is the server side of an in-process stream.
type directServerStream struct {
	grpc.ServerStream
	*directStream
}

func (a directServerStream) Context() context.Context { return a.ctx }

func (a directServerStream) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), a.request)
	return nil
}

// SendMsg blocks until the client receives m or the stream's context ends.
func (a directServerStream) SendMsg(m any) error {
	select {
	case a.responses <- m:
		return nil
	case <-a.ctx.Done():
		return context.Cause(a.ctx)
	}
}
