package client

import (
	"context"
	"errors"
	"io"
	"iter"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// A node sends a progress message every 10 s, so a longer silence means that it is frozen or
	// partitioned. A healthy node responds to a new watch immediately.
	streamIdleTimeout   = 12 * time.Second
	firstMessageTimeout = 5 * time.Second
	// Backoff between attempts to reopen a watch.
	minReopenBackoff = 50 * time.Millisecond
	maxReopenBackoff = time.Second
	// Backoff between searches for a node that is in contact with a leader.
	minSearchBackoff = 2 * time.Second
	maxSearchBackoff = 30 * time.Second
)

var (
	// errUnresponsive cancels a stream that has stopped delivering messages.
	errUnresponsive = errors.New("the node stopped responding")
	// errNoLeaderContact cancels the stream of a node that has no contact with a leader when
	// another node does.
	errNoLeaderContact = errors.New("the node has no contact with a leader")
)

// opener opens a stream on the first working node and records which node that is.
type opener struct {
	*Client
	nodeIndex int
}

// NewStream opens a stream on the first working node, and sets nodeIndex to the last node on which
// it tried to open the stream.
func (o *opener) NewStream(
	ctx context.Context,
	desc *grpc.StreamDesc,
	method string,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	var stream grpc.ClientStream
	err := o.tryNodes(ctx, func(ctx context.Context, i int, _ grpc.CallOption) error {
		o.nodeIndex = i
		var err error
		stream, err = o.conns[i].NewStream(ctx, desc, method, opts...)
		return err
	})
	return stream, err
}

// feed describes a type of stream that can be resumed on another node.
type feed[T any] struct {
	open func(context.Context, grpc.ClientConnInterface) (grpc.ServerStreamingClient[T], error)
	// recordPosition records the position to resume from after each message.
	recordPosition func(*T)
	progress       func(*T) *sentinelv1.WatchProgress
}

// follow yields the messages of a stream, and reopens the stream on the next node, with backoff,
// whenever it fails with Unavailable. It yields nil, nil after each such failure. Any other error,
// or the end of ctx, is yielded and ends the sequence.
func follow[T any](ctx context.Context, c *Client, f feed[T]) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		delays := backoff.Policy{First: minReopenBackoff, Max: maxReopenBackoff}.Start()
		for {
			o := &opener{Client: c, nodeIndex: -1}
			got, goOn, err := f.readStream(ctx, o, func(m *T) bool { return yield(m, nil) })
			switch {
			case !goOn:
				return
			case ctx.Err() != nil:
				yield(nil, context.Cause(ctx))
				return
			case status.Code(err) != codes.Unavailable:
				yield(nil, err)
				return
			}
			if got {
				delays.Reset()
			}
			// Another call may have found a working node in the meantime.
			if c.preferred() == o.nodeIndex {
				c.preferNext(o.nodeIndex)
			}
			if !yield(nil, nil) {
				return
			}
			select {
			case <-ctx.Done():
			case <-time.After(delays.Next()):
			}
		}
	}
}

// skipDisconnects filters out the nil messages that mean that no stream is open.
func skipDisconnects[T any](seq iter.Seq2[*T, error]) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for m, err := range seq {
			if (m != nil || err != nil) && !yield(m, err) {
				return
			}
		}
	}
}

// readStream opens one stream and passes its messages to pass, until the stream ends or pass returns
// false. got reports whether there was at least one message, and goOn whether the caller wants
// more. The error is Unavailable if the node closed the stream, stopped responding, or has no
// leader while another node does.
func (f feed[T]) readStream(ctx context.Context, o *opener, pass func(*T) bool) (got, goOn bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	s := searcher{opener: o, cancelStream: func() { cancel(errNoLeaderContact) }}
	defer s.running.Wait()
	defer cancel(nil)
	watchdog := time.AfterFunc(firstMessageTimeout, func() { cancel(errUnresponsive) })
	defer watchdog.Stop()
	stream, err := f.open(ctx, o)
	for err == nil {
		var m *T
		if m, err = stream.Recv(); err != nil {
			break
		}
		watchdog.Reset(streamIdleTimeout)
		got = true
		f.recordPosition(m)
		if p := f.progress(m); p != nil {
			s.updateSearch(ctx, ageOf(p.GetAgeMs()))
		}
		if !pass(m) {
			return got, false, nil
		}
	}
	// If the node closed the stream or we abandoned it, resume on another node instead of returning
	// an error.
	cause := context.Cause(ctx)
	abandoned := errors.Is(err, io.EOF) || errors.Is(cause, errUnresponsive) || errors.Is(cause, errNoLeaderContact)
	if status.Code(err) != codes.Unavailable && abandoned {
		err = status.Error(codes.Unavailable, err.Error())
	}
	return got, true, err
}

// searcher looks for another node while the stream's node has no contact with a leader.
type searcher struct {
	*opener
	// cancelStream cancels the stream.
	cancelStream func()
	running      sync.WaitGroup
	// cancelSearch stops the search. It is nil if no search is running.
	cancelSearch context.CancelFunc
}

// updateSearch starts a background search for another node if age, the time since the stream's node had
// contact with a leader, is stale. Otherwise it stops the search. If the search finds a node, the
// stream is canceled so that it is reopened there.
func (s *searcher) updateSearch(ctx context.Context, age time.Duration) {
	switch stale := isStale(age); {
	case stale && s.cancelSearch == nil:
		ctx, s.cancelSearch = context.WithCancel(ctx)
		s.running.Go(func() {
			if s.search(ctx) {
				s.cancelStream()
			}
		})
	case !stale && s.cancelSearch != nil:
		s.cancelSearch()
		s.cancelSearch = nil
	}
}

// search waits until a different node serves a request that requires a leader, and so becomes the
// preferred node. It returns false if ctx is done first. While no node is in contact with a leader,
// it keeps searching.
func (s *searcher) search(ctx context.Context) bool {
	delays := backoff.Policy{First: minSearchBackoff, Max: maxSearchBackoff}.Start()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(delays.Next()):
		}
		if s.tryLeaderRead(ctx) && s.preferred() != s.nodeIndex {
			return true
		}
	}
}

// tryLeaderRead sends a request that requires a leader, and reports whether it succeeded. The node
// that serves the request becomes the preferred node.
func (s *searcher) tryLeaderRead(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err := sentinelv1.NewSentinelServiceClient(s.Client).ListMasters(ctx,
		&sentinelv1.ListMastersRequest{PageSize: 1})
	return err == nil
}
