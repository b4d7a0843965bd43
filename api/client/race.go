package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// maxHedgeDelay is longer than a node waits for the status of an unresponsive member.
const maxHedgeDelay = time.Second

// hedgeDelay returns how long a node may take for a read before the next node is queried too.
func hedgeDelay(ctx context.Context, method string) time.Duration {
	deadline, limited := ctx.Deadline()
	switch third := time.Until(deadline) / 3; {
	case !limited:
		return maxHedgeDelay
	case method == sentinelv1.DiagnoseService_Diagnose_FullMethodName:
		// A diagnosis may use all of its time, and a second one inspects every instance again.
		return third
	default:
		return min(third, maxHedgeDelay)
	}
}

// readFunc sends a read to the node with index i, and receives the response in reply.
type readFunc func(ctx context.Context, i int, reply proto.Message) error

// race runs read on one node after another, without giving up on the nodes that have not responded yet. It
// stores the first response in reply, and returns the index of its node, which becomes the preferred node. The
// context of that node's read stays valid until ctx is done. All other reads have returned by then.
func (c *Client) race(ctx context.Context, method string, reply proto.Message, read readFunc) (int, error) {
	r := &readRace{
		client: c, read: read, replyType: reply, delay: hedgeDelay(ctx, method), left: c.attemptOrder(),
		results: make(chan readResult, len(c.conns)), cancels: map[int]context.CancelFunc{},
	}
	result := r.run(ctx)
	for i, cancel := range r.cancels {
		if i != result.node || result.err != nil {
			cancel()
		}
	}
	r.reads.Wait()
	if result.err == nil {
		c.setPreferred(result.node)
		proto.Reset(reply)
		proto.Merge(reply, result.reply)
	}
	return result.node, result.err
}

// readRace is the state of [Client.race].
type readRace struct {
	client    *Client
	read      readFunc
	replyType proto.Message
	delay     time.Duration

	// left holds the nodes that have not been queried. last is the node that was queried last, at lastAt.
	left   []int
	last   int
	lastAt time.Time

	reads   sync.WaitGroup
	running int
	results chan readResult
	cancels map[int]context.CancelFunc
}

// readResult is the outcome of the read on one node.
type readResult struct {
	node    int
	reply   proto.Message
	reached bool
	err     error
}

// run returns the result that decides the race.
func (r *readRace) run(ctx context.Context) readResult {
	var failed failures
	var fallback *readResult
	var timeout error
	for r.startNext(ctx); r.running > 0; r.startNext(ctx) {
		result, finished := r.awaitResult(ctx)
		switch code := status.Code(result.err); {
		case !finished:
		case result.err == nil && needsRepair(result.reply):
			fallback = cmp.Or(fallback, &result)
		case code == codes.Unavailable, code == codes.Unimplemented:
			failed.add(ctx, r.client.endpoints[result.node], result.reached, result.err)
		case r.running > 0 && (code == codes.Unauthenticated || code == codes.PermissionDenied):
			// The slow node may be on this host, and accept access to its data directory as credentials.
			failed.nodeErr = result.err
		case code == codes.DeadlineExceeded:
			// A frozen node never responds, so start the next call at another node.
			r.client.preferNext(result.node)
			timeout, r.left = cmp.Or(timeout, result.err), nil
		default:
			r.client.setPreferred(result.node)
			return result
		}
	}
	switch {
	case fallback != nil:
		return *fallback
	case timeout != nil:
		return readResult{err: cmp.Or(failed.nodeErr, timeout)}
	}
	return readResult{err: failed.err(r.client.endpoints, r.left)}
}

// startNext queries the next node, if there is one. The first node is queried even if ctx is done, so that the
// error has the reason.
func (r *readRace) startNext(ctx context.Context) {
	if len(r.left) == 0 || ctx.Err() != nil && len(r.cancels) > 0 {
		return
	}
	r.last, r.left = r.client.takeNext(r.left)
	r.lastAt = time.Now()
	result := readResult{node: r.last, reply: r.replyType.ProtoReflect().New().Interface()}
	ctx, r.cancels[r.last] = context.WithCancel(ctx)
	r.running++
	r.reads.Go(func() {
		result.reached, result.err = r.client.attempt(ctx, result.node, nil,
			func(ctx context.Context, i int, _ grpc.CallOption) error { return r.read(ctx, i, result.reply) })
		r.results <- result
	})
}

// awaitResult waits until a read has finished, or until it is time to query another node.
func (r *readRace) awaitResult(ctx context.Context) (result readResult, finished bool) {
	for {
		select {
		case result := <-r.results:
			r.running--
			return result, true
		case <-time.After(slowConnectThreshold):
			if len(r.left) > 0 && ctx.Err() == nil && r.isLastNodeSlow() {
				return readResult{}, false
			}
		}
	}
}

// isLastNodeSlow reports whether the node that was queried last is overdue, or is still connecting although
// another node has connected.
func (r *readRace) isLastNodeSlow() bool {
	if time.Since(r.lastAt) >= r.delay {
		return true
	}
	var others []*grpc.ClientConn
	for _, i := range r.left {
		others = append(others, r.client.conns[i])
	}
	return r.client.conns[r.last].GetState() != connectivity.Ready && connectAny(others)
}

// repairCodes are the codes of the findings about a diverged, damaged or cloned node.
var repairCodes = []string{"node_diverged", "node_damaged", "node_not_repaired", "node_cloned"}

// needsRepair reports whether a response comes from a node with one of the repairCodes. Such a node refuses most
// reads, but responds to these two with little more than its own fault.
func needsRepair(reply proto.Message) bool {
	switch r := reply.(type) {
	case *sentinelv1.GetStatusResponse:
		return sentinelv1.PendingRepair(r) != ""
	case *sentinelv1.DiagnoseResponse:
		return slices.ContainsFunc(r.GetFindings(), func(f *sentinelv1.Finding) bool {
			return f.GetNodeId() == r.GetNodeId() && slices.Contains(repairCodes, f.GetCode())
		})
	}
	return false
}
