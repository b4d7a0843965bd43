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

// Direct is a connection to s inside this process, for the other wires: the same interceptors and services, unary calls and answers by
// streams. A call without a network peer is this process's own: its wire has checked who asks. With a peer and an "authorization" in the
// incoming metadata of its context, a call is checked as one by gRPC is.
func (s *Server) Direct() grpc.ClientConnInterface { return directConn{s} }

type directConn struct{ s *Server }

// service is a gRPC service with its implementation.
type service struct {
	*grpc.ServiceDesc
	impl any
}

// services returns the services that can be called in-process.
func (d directConn) services() [3]service {
	return [...]service{
		{&sentinelv1.SentinelService_ServiceDesc, d.s.sentinel},
		{&sentinelv1.AdminService_ServiceDesc, d.s.admin},
		{&sentinelv1.ClusterService_ServiceDesc, d.s.cluster},
	}
}

// Invoke calls a method of the services in this goroutine.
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

// NewStream calls a method that answers by a stream, in a goroutine that ends with ctx.
func (d directConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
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

// directStream is the caller's end of a stream.
type directStream struct {
	grpc.ClientStream // headers and trailers, which nobody has here
	ctx               context.Context
	call              func(grpc.ServerStream) error
	request           proto.Message
	responses         chan any // closed at the end
	err               error    // read after that
}

func (s *directStream) Context() context.Context { return s.ctx }

func (s *directStream) SendMsg(m any) error {
	s.request = m.(proto.Message)
	return nil
}

func (s *directStream) CloseSend() error {
	go func() {
		defer close(s.responses)
		s.err = s.call(directServerStream{directStream: s})
	}()
	return nil
}

// RecvMsg waits for the method, which ends when ctx does.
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

// directServerStream is the method's end of the stream.
type directServerStream struct {
	grpc.ServerStream
	*directStream
}

func (a directServerStream) Context() context.Context { return a.ctx }

func (a directServerStream) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), a.request)
	return nil
}

func (a directServerStream) SendMsg(m any) error {
	select {
	case a.responses <- m:
		return nil
	case <-a.ctx.Done():
		return context.Cause(a.ctx)
	}
}
