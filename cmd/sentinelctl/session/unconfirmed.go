package session

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// HasUnconfirmedChange reports whether a change was sent to a node without a definite response, and has not
// succeeded since. The last error of a command does not show this: the client repeats such a request at another
// node, which may refuse it because of the change itself.
func (s *Session) HasUnconfirmedChange() bool {
	s.unconfirmed.mu.Lock()
	defer s.unconfirmed.mu.Unlock()
	return len(s.unconfirmed.requests) > 0
}

// unconfirmedChanges observes each attempt at each node, and keeps the changes whose outcome is unknown.
type unconfirmedChanges struct {
	mu       sync.Mutex
	requests []proto.Message
}

func (u *unconfirmedChanges) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(u.invoke), grpc.WithChainStreamInterceptor(u.openStream)}
}

// record notes the result of a request that was sent.
func (u *unconfirmedChanges) record(method string, request any, err error) {
	q, ok := request.(proto.Message)
	if !ok || !client.IsChange(method, q) || err != nil && !client.MayBeApplied(err) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.requests = slices.DeleteFunc(u.requests, func(earlier proto.Message) bool { return proto.Equal(earlier, q) })
	if err != nil {
		u.requests = append(u.requests, proto.Clone(q))
	}
}

func (u *unconfirmedChanges) invoke(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	var node peer.Peer // gRPC sets it only if the request got a connection.
	err := next(ctx, method, request, reply, conn, append(slices.Clip(options), grpc.Peer(&node))...)
	if node.Addr != nil {
		u.record(method, request, err)
	}
	return err
}

func (u *unconfirmedChanges) openStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := next(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	return &recordedStream{ClientStream: stream, changes: u, method: method}, nil
}

// recordedStream records each response as a result of the stream's last request. Sending must finish before
// receiving begins.
type recordedStream struct {
	grpc.ClientStream
	changes *unconfirmedChanges
	method  string
	request any
}

func (s *recordedStream) SendMsg(m any) error {
	s.request = m
	return s.ClientStream.SendMsg(m)
}

func (s *recordedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if !errors.Is(err, io.EOF) {
		s.changes.record(s.method, s.request, err)
	}
	return err
}
