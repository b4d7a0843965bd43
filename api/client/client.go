package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// DefaultPort is the default gRPC port of a node.
const DefaultPort = 26479

const (
	// connectTimeout is how long to wait for an unresponsive node before trying the next one.
	connectTimeout = time.Second
	// onlyNodeTimeout applies instead if the client has a single endpoint. With TLS, a connection to a distant node
	// takes more than a second.
	onlyNodeTimeout = 2 * time.Second
	// slowConnectThreshold is how long a connection may take before the other nodes are dialed too.
	// It is also the interval at which those connections are checked.
	slowConnectThreshold = 100 * time.Millisecond
)

// Client talks to a cluster through any working node. It implements [grpc.ClientConnInterface], so
// it can be used with every sentinel.v1 service. It is safe for concurrent use.
type Client struct {
	endpoints []string
	conns     []*grpc.ClientConn

	mu sync.Mutex
	// preferredIndex is the index in endpoints of the node that last worked.
	preferredIndex int
}

// Dial creates a client for the nodes at endpoints. Each endpoint is HOST:PORT, or HOST to use
// [DefaultPort]. Dial does not connect; the first call does. The options apply to every connection.
// By default, connections are unencrypted; see [WithTLS].
func Dial(endpoints []string, opts ...grpc.DialOption) (*Client, error) {
	if len(endpoints) == 0 {
		return nil, errNoEndpoints
	}
	opts = append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
		// The nodes use this to distinguish applications from standalone proxies of older releases.
		grpc.WithUserAgent("sentineld-go"),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second,
			},
			MinConnectTimeout: onlyNodeTimeout + slowConnectThreshold*2,
		}),
	}, opts...)
	c := &Client{}
	for _, e := range endpoints {
		addr, err := Endpoint(e)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		conn, err := grpc.NewClient("passthrough:///"+addr, opts...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("endpoint %s: %w", addr, err), c.Close())
		}
		c.endpoints = append(c.endpoints, addr)
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

// Endpoint validates an endpoint and adds [DefaultPort] if it has no port.
func Endpoint(s string) (string, error) {
	host, port := s, strconv.Itoa(DefaultPort)
	if strings.Count(s, ":") == 1 || strings.HasPrefix(s, "[") && !strings.HasSuffix(s, "]") {
		var err error
		if host, port, err = net.SplitHostPort(s); err != nil {
			return "", fmt.Errorf("endpoint %q: %w", s, err)
		}
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	n, err := strconv.ParseUint(port, 10, 16)
	if host == "" || err != nil || n == 0 || strings.ContainsAny(host, " \t\r\n/") {
		return "", fmt.Errorf("endpoint %q: expected HOST:PORT with a port from 1 to 65535", s)
	}
	return net.JoinHostPort(host, port), nil
}

// Close closes all connections. Calls in progress fail.
func (c *Client) Close() error {
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// Endpoints returns the client's endpoints in the order given to [Dial].
func (c *Client) Endpoints() []string { return slices.Clone(c.endpoints) }

// Invoke makes a unary call on the first working node. It tries the next node if a node is
// unreachable, reports that it is unavailable, or does not implement the call. An interrupted
// change may therefore be sent twice. Set a request ID on a failover, so that a retry cannot start
// a second one. After an error, [MayBeApplied] reports whether the change may have taken effect.
func (c *Client) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.tryNodes(ctx, func(ctx context.Context, i int, track grpc.CallOption) error {
		return c.conns[i].Invoke(ctx, method, args, reply, append(slices.Clip(opts), track)...)
	})
}

// NewStream opens a stream on the first working node. The caller must handle later failures of the
// stream. See [Client.Watch] for a stream that reconnects automatically.
func (c *Client) NewStream(
	ctx context.Context,
	desc *grpc.StreamDesc,
	method string,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return (&opener{Client: c}).NewStream(ctx, desc, method, opts...)
}

// tryNodes runs call on one node after another, passing the node's index in endpoints, until the
// result is neither Unavailable nor Unimplemented. The node that returned that result becomes the
// preferred node; after a timeout, the next node does. If all nodes fail, tryNodes returns an error
// that a node reported, or else a [NoNodeError].
//
// A call that may be a change must pass track to gRPC, so that tryNodes learns whether it was sent.
func (c *Client) tryNodes(
	ctx context.Context,
	call func(ctx context.Context, i int, track grpc.CallOption) error,
) error {
	var failed failures
	left := c.attemptOrder()
	for len(left) > 0 {
		var i int
		i, left = c.takeNext(left)
		reached, err := c.attempt(ctx, i, c.conns, call)
		switch status.Code(err) {
		case codes.Unavailable, codes.Unimplemented:
			failed.add(ctx, c.endpoints[i], reached, err)
		case codes.DeadlineExceeded:
			// A frozen node never responds, so start the next call at another node.
			c.preferNext(i)
			return markIfLost(err, failed.lost)
		default:
			c.setPreferred(i)
			return markIfLost(err, failed.lost)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return failed.err(c.endpoints, left)
}

// attempt connects to the node with index i, and runs call. reached reports whether the node may have received
// the request. See [connect] for alternatives.
func (c *Client) attempt(
	ctx context.Context, i int, alternatives []*grpc.ClientConn,
	call func(ctx context.Context, i int, track grpc.CallOption) error,
) (reached bool, err error) {
	limit := connectTimeout
	if len(c.conns) == 1 {
		limit = onlyNodeTimeout
	}
	if reached, err = connect(ctx, limit, c.conns[i], alternatives); err != nil {
		return false, err
	}
	var node peer.Peer // gRPC sets it only if the request got a connection.
	err = call(ctx, i, grpc.Peer(&node))
	// A connection that had failed may have recovered just before the call.
	return reached || err != nil && node.Addr != nil, err
}

// takeNext returns the next node to try, and removes it from left in place. left must not be empty.
// After the first attempt, takeNext prefers a node that is already connected.
func (c *Client) takeNext(left []int) (int, []int) {
	at := 0
	if len(left) < len(c.conns) {
		at = max(0, slices.IndexFunc(left, func(i int) bool { return c.conns[i].GetState() == connectivity.Ready }))
	}
	i := left[at]
	return i, slices.Delete(left, at, at+1)
}

// preferNext makes the node after i the preferred one.
func (c *Client) preferNext(i int) { c.setPreferred((i + 1) % len(c.conns)) }

// setPreferred makes later calls try the node with index i in endpoints first.
func (c *Client) setPreferred(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.preferredIndex = i
}

// preferred returns the index of the node that a call tries first. This is the node that last
// worked, or the next node after a timeout or a broken stream.
func (c *Client) preferred() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.preferredIndex
}

// attemptOrder returns the indexes of all nodes, starting with the preferred one.
func (c *Client) attemptOrder() []int {
	first := c.preferred()
	order := make([]int, len(c.conns))
	for i := range order {
		order[i] = (first + i) % len(c.conns)
	}
	return order
}

// connect waits up to limit until the connection is ready or has failed. If connecting is
// slow, it also dials the alternatives and gives up on this node as soon as one of them is ready.
// reached reports whether the connection is ready. If the connection failed, err is nil, because
// the call that follows returns the reason.
func connect(
	ctx context.Context, limit time.Duration, conn *grpc.ClientConn, alternatives []*grpc.ClientConn,
) (reached bool, err error) {
	end := time.Now().Add(limit)
	for {
		s := conn.GetState()
		switch s {
		case connectivity.Ready:
			return true, nil
		case connectivity.TransientFailure, connectivity.Shutdown:
			return false, nil
		case connectivity.Idle:
			conn.Connect()
		case connectivity.Connecting:
		}
		if awaitStateChange(ctx, conn, s) {
			continue
		}
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return false, status.FromContextError(ctx.Err()).Err()
		case ctx.Err() != nil:
			return false, status.Error(codes.Unavailable, "no response before the timeout")
		case !time.Now().Before(end):
			return false, status.Errorf(codes.Unavailable, "no response within %v", limit)
		case connectAny(alternatives):
			return false, status.Error(codes.Unavailable, "no response yet; skipped because another node responded")
		}
	}
}

// awaitStateChange waits up to slowConnectThreshold for the connection to leave state s, and
// reports whether it did.
func awaitStateChange(ctx context.Context, conn *grpc.ClientConn, s connectivity.State) bool {
	ctx, cancel := context.WithTimeout(ctx, slowConnectThreshold)
	defer cancel()
	return conn.WaitForStateChange(ctx, s)
}

// connectAny starts all of the connections and reports whether any is ready.
func connectAny(conns []*grpc.ClientConn) bool {
	ready := false
	for _, conn := range conns {
		conn.Connect()
		ready = ready || conn.GetState() == connectivity.Ready
	}
	return ready
}

var errNoEndpoints = errors.New("no endpoints given: specify at least one node as HOST:PORT")
