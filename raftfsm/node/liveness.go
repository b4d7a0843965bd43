package node

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// livenessInterval is how often Raft's main loop is probed.
const livenessInterval = time.Second

// livenessTransport lets a node probe its own Raft main loop, by injecting requests into the queue
// of requests from other nodes.
type livenessTransport struct {
	raftTransport
	// screen returns an error for an incoming request that Raft must not handle.
	screen    func(request any) error
	requests  chan raft.RPC
	closed    chan struct{}
	closeOnce sync.Once
}

// newLivenessTransport wraps inner, and starts a goroutine that forwards inner's incoming requests
// to Raft until Close is called.
func newLivenessTransport(inner raftTransport, screen func(request any) error) *livenessTransport {
	t := &livenessTransport{
		raftTransport: inner, screen: screen, requests: make(chan raft.RPC), closed: make(chan struct{}),
	}
	go t.forward()
	return t
}

// forward passes incoming requests on to Raft until the transport is closed.
func (t *livenessTransport) forward() {
	for {
		select {
		case <-t.closed:
			return
		case rpc := <-t.raftTransport.Consumer():
			if err := t.screen(rpc.Command); err != nil {
				rpc.Respond(nil, err)
			} else {
				t.deliver(rpc)
			}
		}
	}
}

// deliver waits until Raft's main loop accepts a request. If the transport is closed first, it
// responds with an error.
func (t *livenessTransport) deliver(rpc raft.RPC) {
	select {
	case <-t.closed:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	case t.requests <- rpc:
	}
}

// deliverIfIdle passes a request to Raft's main loop if the loop is waiting for one, and discards
// the response.
func (t *livenessTransport) deliverIfIdle(request any) {
	select {
	case t.requests <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	default:
	}
}

// Consumer implements raft.Transport.
func (t *livenessTransport) Consumer() <-chan raft.RPC { return t.requests }

// Close implements raft.WithClose.
func (t *livenessTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return t.raftTransport.Close()
}

// livenessProbe is a request of a type that Raft does not know. The main loop rejects it in every
// state, without side effects.
type livenessProbe struct{}

// probe sends a livenessProbe, and returns when Raft's main loop has responded or ctx is done.
func (t *livenessTransport) probe(ctx context.Context) {
	refused := make(chan raft.RPCResponse, 1)
	select {
	case <-ctx.Done():
		return
	case t.requests <- raft.RPC{Command: livenessProbe{}, RespChan: refused}:
	}
	select {
	case <-ctx.Done():
	case <-refused:
	}
}

// watchMainLoop periodically probes Raft's main loop for [Node.RaftStuck], until ctx is done.
func (rs *raftServer) watchMainLoop(ctx context.Context, t *livenessTransport) {
	runEvery(ctx, livenessInterval, func() {
		rs.mainLoop.Step()
		t.probe(ctx)
		rs.mainLoop.Rest()
	})
}

// ApplyStuck returns how long Raft has been applying the current log entry or part of a snapshot.
// Time spent writing the applied index does not count. See [diskMonitor].
func (n *Node) ApplyStuck() time.Duration { return n.server.fsm.loop.Stuck() }

// RaftStuck returns how long Raft's main loop has been unresponsive. It returns 0 while a call to a
// store is in progress: a stalled log store makes the node stop sending, but is no reason to
// restart the process.
func (n *Node) RaftStuck() time.Duration {
	return min(n.server.mainLoop.Stuck(), n.storage.disk.idleTime())
}
