package client

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// readPrefixes begin the names of the RPCs that change nothing. Any other RPC counts as a change.
var readPrefixes = []string{
	"Get", "List", "Watch", "Check", "Explain", "Diagnose", "Examine", "Collect", "Compare", "CreateBackup",
}

// IsChange reports whether a request may change the cluster. method is the RPC's full name. If request is nil,
// only the method counts.
func IsChange(method string, request any) bool {
	if q, ok := request.(interface{ GetValidateOnly() bool }); ok && q.GetValidateOnly() {
		return false
	}
	return !slices.ContainsFunc(readPrefixes, func(p string) bool { return strings.HasPrefix(path.Base(method), p) })
}

// Hedged returns a connection whose reads do not depend on a single node. If a node is slow to respond to a read,
// the read is also sent to the next node, and the first response is used. For a stream, the first message decides.
// Changes are sent as [Client.Invoke] sends them, and never to two nodes at a time.
//
// The attempts of a read run concurrently, so do not pass call options that store a result, such as [grpc.Header].
func (c *Client) Hedged() grpc.ClientConnInterface { return hedgedConn{c} }

type hedgedConn struct{ client *Client }

// Invoke implements [grpc.ClientConnInterface].
func (h hedgedConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	message, isMessage := reply.(proto.Message)
	if !isMessage || IsChange(method, args) {
		return h.client.Invoke(ctx, method, args, reply, opts...)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := h.client.race(ctx, method, message, func(ctx context.Context, i int, reply proto.Message) error {
		return h.client.conns[i].Invoke(ctx, method, args, reply, opts...)
	})
	return err
}

// NewStream implements [grpc.ClientConnInterface].
func (h hedgedConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if desc.ClientStreams || IsChange(method, nil) {
		return h.client.NewStream(ctx, desc, method, opts...)
	}
	ctx, cancel := context.WithCancel(ctx)
	return &hedgedStream{client: h.client, ctx: ctx, cancel: cancel, desc: desc, method: method, opts: opts}, nil
}

// hedgedStream is a stream of responses to one request. The first RecvMsg sends that request.
type hedgedStream struct {
	client  *Client
	ctx     context.Context //nolint:containedctx // grpc.ClientStream has a method that returns it
	cancel  context.CancelFunc
	desc    *grpc.StreamDesc
	method  string
	opts    []grpc.CallOption
	request any
	// chosen is the stream of the node that responded first, or nil before that.
	chosen grpc.ClientStream
}

func (s *hedgedStream) Context() context.Context { return s.ctx }

func (s *hedgedStream) SendMsg(m any) error {
	s.request = m
	return nil
}

func (*hedgedStream) CloseSend() error { return nil }

func (s *hedgedStream) RecvMsg(m any) (err error) {
	if message, isMessage := m.(proto.Message); s.chosen != nil {
		err = s.chosen.RecvMsg(m)
	} else if isMessage {
		err = s.chooseNode(message)
	} else {
		err = errors.New("the response is not a protobuf message")
	}
	if err != nil {
		s.cancel()
	}
	return err
}

// chooseNode sends the request, and receives the first message.
func (s *hedgedStream) chooseNode(first proto.Message) error {
	streams := make([]grpc.ClientStream, len(s.client.conns))
	winner, err := s.client.race(s.ctx, s.method, first, func(ctx context.Context, i int, reply proto.Message) error {
		stream, err := s.client.conns[i].NewStream(ctx, s.desc, s.method, s.opts...)
		if err != nil {
			return err
		}
		streams[i] = stream
		// If sending fails, RecvMsg returns the reason.
		_, _ = stream.SendMsg(s.request), stream.CloseSend()
		return stream.RecvMsg(reply)
	})
	if err == nil {
		s.chosen = streams[winner]
	}
	return err
}

func (s *hedgedStream) Header() (metadata.MD, error) {
	if s.chosen == nil {
		return nil, errors.New("the header is available after the first message")
	}
	return s.chosen.Header()
}

func (s *hedgedStream) Trailer() metadata.MD {
	if s.chosen == nil {
		return nil
	}
	return s.chosen.Trailer()
}
