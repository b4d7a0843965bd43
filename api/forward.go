package api

import (
	"context"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// forwardedKey is the metadata key that marks a request that one node sends to another. Such a
	// request is never forwarded again.
	forwardedKey = "sentineld-forwarded"
	// actorKey is the metadata key that carries the original caller of a forwarded request.
	actorKey = "sentineld-actor"
	// maxForwardedBytes limits the size of the leader's response. A response about 10,000 masters
	// exceeds gRPC's default limit of 4 MiB.
	maxForwardedBytes = 64 << 20
	// leaderSearchInterval is the delay between the attempts of a request that waits for a leader.
	leaderSearchInterval = 25 * time.Millisecond
)

// leaderOnly lists the unary RPCs that are forwarded to the leader. The value is true if the RPC is
// a change, whose outcome is unknown if the connection to the leader breaks.
var leaderOnly = map[string]bool{
	sentinelv1.AdminService_FailoverMaster_FullMethodName:       true,
	sentinelv1.AdminService_ExplainMaster_FullMethodName:        false,
	sentinelv1.AdminService_CheckQuorum_FullMethodName:          false,
	sentinelv1.AdminService_CheckFailovers_FullMethodName:       false,
	sentinelv1.ZoneService_ExplainZoneLoss_FullMethodName:       false,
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
	// closing is closed when the server stops.
	closing <-chan struct{}
}

// route decides where a unary RPC is handled. anyNode is true if the RPC does not need the leader,
// or if it is a read with LOCAL consistency. change is true for a change that only the leader can
// make.
func route(req any, method string) (change, anyNode bool) {
	change, needsLeader := leaderOnly[method]
	if !needsLeader {
		return false, true
	}
	read, ok := req.(interface {
		GetConsistency() sentinelv1.Consistency
	})
	return change, ok && read.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL
}

// onLeader serves a request that needs the leader. It calls handle if this node is the leader, and
// forward otherwise. If the attempt finds no leader, it has changed nothing, so onLeader repeats it
// for up to [timing.LeaderSearch], like [Node.Read] and [Node.Propose]. A request therefore succeeds while leadership
// moves to another node.
func onLeader[Request, Response any](
	ctx context.Context, f *forwarder, req Request, change bool,
	handle, forward func(context.Context, Request) (Response, error),
) (Response, error) {
	until := time.Now().Add(f.node.Status().Delays.ForChange(timing.LeaderSearch))
	for {
		attempt := forward
		if f.node.Status().Role == RoleLeader {
			attempt = handle
		}
		resp, err := attempt(ctx, req)
		if apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER ||
			f.checkForwardable(ctx, change) != nil || !time.Now().Before(until) {
			return resp, err
		}
		select {
		case <-time.After(leaderSearchInterval):
		case <-ctx.Done():
			return resp, err
		case <-f.closing:
			return resp, err
		}
	}
}

// checkForwardable returns an error if a request must not be sent to the leader or wait for one. A
// request that has already been forwarded is repeated by the node that forwarded it. A read fails
// immediately if the leader is lost.
func (f *forwarder) checkForwardable(ctx context.Context, change bool) error {
	if isForwarded(ctx) {
		return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"the request was forwarded to this node, which is no longer the leader; nothing was changed. Try again")
	}
	if elapsed, lost := f.reader.timeWithoutLeader(); lost && !change {
		return f.reader.noLeaderError(elapsed)
	}
	return nil
}

// forward sends a unary request to the leader and returns the response. It does not retry. change
// must be true if the request changes something, so that a broken connection is reported as an
// unknown outcome.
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

// connectToLeader returns the shared connection to the leader and a context that marks a request as
// forwarded. An error means that nothing was sent.
func (f *forwarder) connectToLeader(ctx context.Context, change bool) (*grpc.ClientConn, context.Context, error) {
	if err := f.checkForwardable(ctx, change); err != nil {
		return nil, nil, err
	}
	conn, err := f.node.LeaderConn(ctx)
	if err != nil {
		return nil, nil, f.connectError(err, change)
	}
	return conn, metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1", actorKey, f.auth.actor(ctx))), nil
}

// connectError converts the error of [Node.LeaderConn]. It distinguishes a leader that this node
// knows but cannot connect to, because a firewall or a certificate may then be the cause.
func (f *forwarder) connectError(err error, change bool) error {
	if leader := f.node.Status().LeaderID; leader != "" && f.errs.classify(err) == FailureNoLeader {
		return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"this node cannot connect to the gRPC port of the leader, node %s; nothing was changed. Try again%s",
			f.node.State().NodeName(leader), retryAdvice(change))
	}
	return f.errs.noChangeError(err, retryAdvice(change))
}

// forwardError converts the error of a forwarded request. An error without an API reason comes from
// the connection. The outcome of a change is then unknown, but a read can be repeated.
func (f *forwarder) forwardError(err error, change bool) error {
	if apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED {
		if change {
			return unknownOutcomeError()
		}
		if status.Code(err) == codes.Unavailable {
			return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
				"the connection to the leader failed (%s); nothing was changed. Try again%s",
				DescribeCallError(err, timing.LeaderSearch), retryAdvice(change))
		}
	}
	return f.errs.noChangeError(err, retryAdvice(change))
}

// retryAdvice returns the hint for the error of a request that found no majority.
func retryAdvice(change bool) string {
	if change {
		return ""
	}
	return ", or read with LOCAL consistency"
}

// isForwarded reports whether the request was sent by another node on behalf of its own caller.
func isForwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// newReply returns an empty response message for an RPC, given by its full method name.
func newReply(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	m, ok := d.(protoreflect.MethodDescriptor)
	if err != nil || !ok {
		return nil,
			apierror.New(codes.Unimplemented, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "unknown method %s", method)
	}
	t, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	if err != nil {
		return nil,
			apierror.New(codes.Internal, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "method %s: %v", method, err)
	}
	return t.New().Interface(), nil
}

// queryTimeout returns how long another node may take to report its status or its view of the cluster.
func (f *forwarder) queryTimeout() time.Duration {
	return f.node.Status().Delays.ForQuery(timing.Query)
}

// queryLeader runs query against the leader, with queryTimeout. It returns the zero value if
// no leader is reachable or the current request was itself forwarded.
func queryLeader[T any](
	ctx context.Context,
	f *forwarder,
	query func(context.Context, sentinelv1.ClusterServiceClient) T,
) (none T) {
	if f.checkForwardable(ctx, false) != nil {
		return none
	}
	ctx, cancel := context.WithTimeout(ctx, f.queryTimeout())
	defer cancel()
	conn, err := f.node.LeaderConn(ctx)
	if err != nil {
		return none
	}
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1"))
	return query(ctx, sentinelv1.NewClusterServiceClient(conn))
}

// callOtherMembers runs call against all other registered members concurrently, and waits for the calls.
// Their timeout is base, extended by the measured delays. It returns each call's error, or nil, by node ID.
// For a forwarded request it calls no member, because the forwarding node calls them.
func (f *forwarder) callOtherMembers(
	ctx context.Context, st *raftfsm.State, base time.Duration,
	call func(context.Context, *raftfsm.Node, *grpc.ClientConn) error,
) map[string]error {
	out := map[string]error{}
	if isForwarded(ctx) {
		return out
	}
	self := f.node.Status()
	within := self.Delays.ForQuery(base)
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.Pairs(forwardedKey, "1")), within)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for n := range st.Nodes() {
		if n.RaftID == self.RaftID {
			continue
		}
		wg.Go(func() {
			// Half of the time is left for the call, whose error explains a failed connection.
			connect, cancel := context.WithTimeout(ctx, within/2)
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
