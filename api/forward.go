package api

import (
	"context"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// forwardedKey marks a call that a node passed on to the leader.
	forwardedKey = "sentineld-forwarded"
	// actorKey carries who asked, on calls that a node passed on.
	actorKey = "sentineld-actor"
	// maxForwardedBytes bounds the leader's answer, in bytes. One about 10,000 masters is larger than the 4 MiB that gRPC takes by default.
	maxForwardedBytes = 64 << 20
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

// forwarder sends requests to the leader and to the other members.
type forwarder struct {
	node   Node
	errs   *errorMapper
	reader *stateReader
	auth   *authorizer
}

// route reports whether this node answers the call itself, and whether it is a change that only the leader can make.
func (f *forwarder) route(req any, method string) (change, here bool) {
	change, needsLeader := leaderOnly[method]
	if !needsLeader || f.node.Status().Role == RoleLeader {
		return change, true
	}
	read, ok := req.(interface {
		GetConsistency() sentinelv1.Consistency
	})
	return change, ok && read.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL
}

// forward passes a call on to the leader, once.
func (f *forwarder) forward(ctx context.Context, req any, method string, change bool) (any, error) {
	reply, err := newReply(method)
	if err != nil {
		return nil, err
	}
	conn, out, err := f.connectToLeader(ctx, change)
	if err != nil {
		return nil, err
	}
	if err := conn.Invoke(out, method, req, reply, grpc.MaxCallRecvMsgSize(maxForwardedBytes)); err != nil {
		return nil, f.forwardError(err, change)
	}
	return reply, nil
}

// connectToLeader returns the connection to the leader, and the context of a call that is marked as passed on.
func (f *forwarder) connectToLeader(ctx context.Context, change bool) (*grpc.ClientConn, context.Context, error) {
	if isForwarded(ctx) {
		return nil, nil, apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"the request was forwarded to this node, which is no longer the leader; nothing was changed. Try again")
	}
	if elapsed, lost := f.reader.timeWithoutLeader(); lost && !change {
		return nil, nil, f.reader.noLeaderError(elapsed)
	}
	conn, err := f.node.LeaderConn(ctx)
	if err != nil {
		return nil, nil, f.errs.noChangeError(err, retryAdvice(change))
	}
	return conn, metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1", actorKey, f.auth.actor(ctx))), nil
}

// forwardError is the error of a call that was passed on.
func (f *forwarder) forwardError(err error, change bool) error {
	if change && apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED {
		return unknownOutcomeError()
	}
	return f.errs.noChangeError(err, retryAdvice(change))
}

// retryAdvice is the end of the advice in the error of a call that found no majority.
func retryAdvice(change bool) string {
	if change {
		return ""
	}
	return ", or read with LOCAL consistency"
}

func isForwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// newReply makes the empty answer of a method.
func newReply(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	m, ok := d.(protoreflect.MethodDescriptor)
	if err != nil || !ok {
		return nil, apierror.New(codes.Unimplemented, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "unknown method %s", method)
	}
	t, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	if err != nil {
		return nil, apierror.New(codes.Internal, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "method %s: %v", method, err)
	}
	return t.New().Interface(), nil
}

// queryLeader asks the leader a question that it alone can answer; the zero value where there is no leader.
func queryLeader[T any](ctx context.Context, f *forwarder, query func(context.Context, sentinelv1.ClusterServiceClient) T) (none T) {
	if _, lost := f.reader.timeWithoutLeader(); lost || isForwarded(ctx) {
		return none
	}
	ctx, cancel := context.WithTimeout(ctx, leaderQueryTimeout)
	defer cancel()
	conn, err := f.node.LeaderConn(ctx)
	if err != nil {
		return none
	}
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1"))
	return query(ctx, sentinelv1.NewClusterServiceClient(conn))
}

// callOtherMembers calls every other member at the same time, and returns what came of it by node id. A call that another node passed on asks nobody, because
// that node does.
func (f *forwarder) callOtherMembers(
	ctx context.Context, st *raftfsm.State, within time.Duration, call func(context.Context, *raftfsm.Node, *grpc.ClientConn) error,
) map[string]error {
	out := map[string]error{}
	if isForwarded(ctx) {
		return out
	}
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1")), within)
	defer cancel()
	self := f.node.Status().RaftID
	var mu sync.Mutex
	var wg sync.WaitGroup
	for n := range st.Nodes() {
		if n.RaftID == self {
			continue
		}
		wg.Go(func() {
			connect, cancel := context.WithTimeout(ctx, within/2) // so that the call has the time to say why there is no connection
			defer cancel()
			conn, err := f.node.NodeConn(connect, n.RaftID)
			if err == nil {
				err = call(ctx, n, conn)
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.NodeID] = err
		})
	}
	wg.Wait()
	return out
}
