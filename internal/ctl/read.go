package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// reading is how the state is read by one command: linearizable at first, and from the first answer that shows that no
// leader is there, as the asked node knows it.
type reading struct {
	a           *app
	consistency sentinelv1.Consistency
	ageMs       int64
}

func (a *app) reading() *reading {
	r := &reading{a: a, consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE}
	if a.set.local {
		r.consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	return r
}

func (r *reading) local() bool { return r.consistency == sentinelv1.Consistency_CONSISTENCY_LOCAL }

// marking is a reading that is local already.
func (a *app) marking(ageMs int64) *reading {
	return &reading{a: a, consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL, ageMs: ageMs}
}

// aged is an answer that says how old it may be.
type aged interface{ GetAgeMs() int64 }

// ask makes one call within the time of a request. While no leader answers, two fifths of the time are spent on waiting
// for one and the rest on the node's own copy.
func ask[R aged](ctx context.Context, r *reading, call func(context.Context, *client.Client, sentinelv1.Consistency) (R, error)) (R, error) {
	var none R
	c, err := r.a.client()
	if err != nil {
		return none, err
	}
	ctx, cancel := r.a.request(ctx)
	defer cancel()
	if !r.local() {
		first, cancel := context.WithTimeout(ctx, r.a.set.timeout*2/5)
		answer, err := call(first, c, r.consistency)
		cancel()
		if !leaderless(err) || ctx.Err() != nil {
			return answer, err
		}
		r.consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
	}
	answer, err := call(ctx, c, r.consistency)
	if err == nil {
		r.ageMs = answer.GetAgeMs()
	}
	return answer, err
}

// leaderless reports whether a node may still answer for itself what it could not answer for the cluster.
func leaderless(err error) bool {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Sent
	}
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// mark says on stderr that what was printed is one node's own copy.
func (r *reading) mark() {
	if !r.local() {
		return
	}
	if r.ageMs < 0 {
		r.a.say("showing the node's local state; the node has had no contact with a leader since it started")
		return
	}
	r.a.say("showing the node's local state, which is %d ms old", r.ageMs)
}

// key is one more key of a JSON document.
type key struct {
	name  string
	value any
}

// print writes an answer: JSON with the further keys, or the table.
func (a *app) print(m proto.Message, t func() *render.Table, more ...key) error {
	if !a.set.json() {
		return t().Write(a.stdout)
	}
	b := bytes.TrimSuffix(sentinelv1.JSON(m), []byte("}"))
	for _, k := range more {
		v, err := json.Marshal(k.value)
		if err != nil {
			return fmt.Errorf("encode %s: %w", k.name, err)
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(append(sentinelv1.AppendJSONString(b, k.name), ':'), v...)
	}
	return a.writeJSON(append(b, '}'))
}

// writeJSON writes a document for people.
func (a *app) writeJSON(b []byte) error {
	var out bytes.Buffer
	if err := json.Indent(&out, b, "", "  "); err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	out.WriteByte('\n')
	_, err := a.stdout.Write(out.Bytes())
	return err
}

// print writes what was read, and marks it where it is local.
func (r *reading) print(m proto.Message, t func() *render.Table, more ...key) error {
	defer r.mark()
	return r.a.print(m, t, append([]key{{"local", r.local()}}, more...)...)
}

// change makes one call that changes the state.
func change[R any](ctx context.Context, a *app, call func(context.Context, *client.Client) (R, error)) (R, error) {
	var none R
	c, err := a.client()
	if err != nil {
		return none, err
	}
	ctx, cancel := a.request(ctx)
	defer cancel()
	return call(ctx, c)
}

// calls are all those of the API.
type calls struct {
	sentinelv1.SentinelServiceClient
	sentinelv1.AdminServiceClient
	sentinelv1.ClusterServiceClient
}

func callsOf(c *client.Client) calls {
	return calls{sentinelv1.NewSentinelServiceClient(c), sentinelv1.NewAdminServiceClient(c), sentinelv1.NewClusterServiceClient(c)}
}

// method is one call of the API, such as calls.GetMaster.
type method[Q, A any] = func(calls, context.Context, Q, ...grpc.CallOption) (A, error)

// call is [change] for a call of the API.
func call[Q, A any](ctx context.Context, a *app, m method[Q, A], question Q) (A, error) {
	return change(ctx, a, func(ctx context.Context, c *client.Client) (A, error) { return m(callsOf(c), ctx, question) })
}

// read is [ask] for a call of the API. It sets the question's consistency.
func read[Q proto.Message, A aged](ctx context.Context, r *reading, m method[Q, A], question Q) (A, error) {
	return ask(ctx, r, func(ctx context.Context, c *client.Client, how sentinelv1.Consistency) (A, error) {
		set(question, "consistency", protoreflect.ValueOfEnum(how.Number()))
		return m(callsOf(c), ctx, question)
	})
}

func set(m proto.Message, field protoreflect.Name, v protoreflect.Value) {
	m.ProtoReflect().Set(m.ProtoReflect().Descriptor().Fields().ByName(field), v)
}

// readAll reads pages into one answer, until its list has limit members; 0 is all.
func readAll[Q proto.Message, A interface {
	proto.Message
	aged
	GetNextPageToken() string
}](ctx context.Context, r *reading, m method[Q, A], question Q, list protoreflect.Name, limit int) (A, error) {
	var all A
	var members protoreflect.List
	for token := ""; ; {
		set(question, "page_token", protoreflect.ValueOfString(token))
		page, err := read(ctx, r, m, question)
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
			set(all, "next_page_token", protoreflect.ValueOfString(""))
			return all, nil
		}
	}
}

// do is [call] for a change, and prints its outcome.
func do[Q any, A changed](ctx context.Context, a *app, m method[Q, A], question Q, done, same string) error {
	answer, err := call(ctx, a, m, question)
	if err != nil {
		return err
	}
	return a.printChange(answer, done, same)
}

// changed is an answer that says whether anything changed.
type changed interface {
	proto.Message
	GetChanged() bool
}

// printChange writes the outcome of a change: one line, and the warnings on stderr.
func (a *app) printChange(m changed, done, same string) error {
	if w, ok := m.(interface{ GetWarnings() []string }); ok {
		for _, text := range w.GetWarnings() {
			a.say("warning: %s", render.Printable(text))
		}
	}
	line := done
	if !m.GetChanged() {
		line = same
	}
	return a.print(m, func() *render.Table {
		t := render.NewTable()
		t.Add(line)
		return t
	})
}
