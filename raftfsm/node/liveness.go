package node

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// livenessInterval is how often Raft's main loop is probed.
const livenessInterval = time.Second

// livenessTransport lets a node probe its own Raft through the queue of the requests from other nodes.
type livenessTransport struct {
	raftTransport
	requests  chan raft.RPC
	closed    chan struct{}
	closeOnce sync.Once
}

// newLivenessTransport forwards the requests of inner to Raft until it is closed.
func newLivenessTransport(inner raftTransport) *livenessTransport {
	t := &livenessTransport{raftTransport: inner, requests: make(chan raft.RPC), closed: make(chan struct{})}
	go t.forward()
	return t
}

func (t *livenessTransport) forward() {
	for {
		select {
		case <-t.closed:
			return
		case rpc := <-t.raftTransport.Consumer():
			select {
			case <-t.closed:
				rpc.Respond(nil, raft.ErrTransportShutdown)
				return
			case t.requests <- rpc:
			}
		}
	}
}

// Consumer implements raft.Transport.
func (t *livenessTransport) Consumer() <-chan raft.RPC { return t.requests }

// Close implements raft.WithClose.
func (t *livenessTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return t.raftTransport.Close()
}

// livenessProbe is a request of an unknown type. Raft's main loop refuses it in every state, without effect.
type livenessProbe struct{}

// probe returns when Raft's main loop has answered, or ctx ends.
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

// watchMainLoop probes the main loop until ctx ends.
func (rs *raftServer) watchMainLoop(ctx context.Context, t *livenessTransport) {
	runEvery(ctx, livenessInterval, func() {
		rs.mainLoop.Step()
		t.probe(ctx)
		rs.mainLoop.Rest()
	})
}

// ApplyStuck returns for how long Raft has been applying the present log entry or part of a snapshot. Writing the applied index does not count:
// see [disk].
func (n *Node) ApplyStuck() time.Duration { return n.server.fsm.loop.Stuck() }

// RaftStuck returns for how long Raft's main loop has not answered; 0 while it waits for a disk. A log store that hangs makes a node stop sending,
// and is no reason to end the process.
func (n *Node) RaftStuck() time.Duration {
	return min(n.server.mainLoop.Stuck(), n.storage.disk.idleTime())
}
