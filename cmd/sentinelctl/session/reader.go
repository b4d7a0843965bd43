package session

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Reader reads the cluster state for one command. It asks for linearizable reads until one of them
// finds no leader. From then on, it reads the contacted node's local state. A Reader is not safe
// for concurrent use.
type Reader struct {
	session     *Session
	consistency sentinelv1.Consistency
	ageMs       int64
}

// Reader returns a new reader. With --local, it never asks the leader.
func (s *Session) Reader() *Reader { return &Reader{session: s, consistency: s.Consistency()} }

// LeaderReader returns a reader that asks the leader first, even with --local. Commands use it for
// the state that a change is based on. It still falls back to local state if no leader responds;
// check [Reader.IsLocal] after the read.
func (s *Session) LeaderReader() *Reader {
	return &Reader{session: s, consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE}
}

// Consistency returns the consistency that reads ask for first: local with --local, and otherwise
// linearizable.
func (s *Session) Consistency() sentinelv1.Consistency {
	if s.Settings.Local {
		return sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	return sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
}

// IsLocal reports whether the reader uses a node's local state.
func (r *Reader) IsLocal() bool { return r.consistency == sentinelv1.Consistency_CONSISTENCY_LOCAL }

// NoteIfLocal prints a notice on stderr if the results came from a node's local state.
func (r *Reader) NoteIfLocal() {
	if r.IsLocal() {
		r.session.console.NoteLocalState(r.ageMs)
	}
}

// Print prints a response with the additional JSON field "local", and then calls NoteIfLocal.
func (r *Reader) Print(m proto.Message, t func() *render.Table, more ...console.Field) error {
	defer r.NoteIfLocal()
	return r.session.console.Print(m, t, append([]console.Field{{Name: "local", Value: r.IsLocal()}}, more...)...)
}

// agedResponse is a response that reports how stale it may be.
type agedResponse interface{ GetAgeMs() int64 }

// readWithFallback performs one read within the request timeout. Unless r is already local, it
// spends up to two fifths of that time on a linearizable read. If no leader responds, it switches r
// to local reads permanently and tries again.
func readWithFallback[R agedResponse](
	ctx context.Context,
	r *Reader,
	call func(context.Context, grpc.ClientConnInterface, sentinelv1.Consistency) (R, error),
) (R, error) {
	var none R
	c, err := r.session.Client()
	if err != nil {
		return none, err
	}
	ctx, cancel := r.session.WithTimeout(ctx)
	defer cancel()
	if !r.IsLocal() {
		first, cancel := context.WithTimeout(ctx, r.session.Settings.Timeout*2/5)
		resp, err := call(first, c.Hedged(), r.consistency)
		cancel()
		if !exit.IsNoLeader(err) || ctx.Err() != nil {
			return resp, err
		}
		r.consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	resp, err := call(ctx, c.Hedged(), r.consistency)
	if err == nil {
		r.ageMs = resp.GetAgeMs()
	}
	return resp, err
}

// method is a method expression of the API, such as API.GetMaster.
type method[Q, A any] = func(API, context.Context, Q, ...grpc.CallOption) (A, error)

// read calls an API method through [readWithFallback]. It overwrites the field "consistency" of
// req, and panics if req has no such field.
func read[Q proto.Message, A agedResponse](ctx context.Context, r *Reader, m method[Q, A], req Q) (A, error) {
	return readWithFallback(ctx,
		r, func(ctx context.Context, c grpc.ClientConnInterface, consistency sentinelv1.Consistency) (A, error) {
			setField(req, "consistency", protoreflect.ValueOfEnum(consistency.Number()))
			return m(newAPI(c), ctx, req)
		})
}

// setField sets a field of a message by its protobuf name.
func setField(m proto.Message, field protoreflect.Name, v protoreflect.Value) {
	m.ProtoReflect().Set(m.ProtoReflect().Descriptor().Fields().ByName(field), v)
}

// readPages reads all pages of a list and merges them into one response. list names the repeated
// field. A positive limit caps the number of items. It modifies req. Each page is a separate read
// with its own timeout, so the pages may come from different revisions.
func readPages[Q proto.Message, A interface {
	proto.Message
	agedResponse
	GetNextPageToken() string
}](ctx context.Context, r *Reader, m method[Q, A], req Q, list protoreflect.Name, limit int) (A, error) {
	var all A
	var members protoreflect.List
	for token := ""; ; {
		setField(req, "page_token", protoreflect.ValueOfString(token))
		page, err := read(ctx, r, m, req)
		if err != nil {
			return page, err
		}
		of := page.ProtoReflect()
		more := of.Mutable(of.Descriptor().Fields().ByName(list)).List()
		if members == nil {
			all, members = page, more
		} else {
			for i := range more.Len() {
				members.Append(more.Get(i))
			}
		}
		if limit > 0 && members.Len() > limit {
			members.Truncate(limit)
		}
		if token = page.GetNextPageToken(); token == "" || members.Len() == limit {
			setField(all, "next_page_token", protoreflect.ValueOfString(""))
			return all, nil
		}
	}
}
