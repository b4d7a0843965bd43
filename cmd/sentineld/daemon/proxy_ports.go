package daemon

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// listenProxy opens the port of a proxy, unless the port is reserved for another proxy or for a
// Redis instance. An instance that is restarting must find its port free. If the node has just
// started, listenProxy blocks until the state is available or ctx is done.
func (d *Daemon) listenProxy(ctx context.Context, s proxy.Service) (net.Listener, error) {
	st, err := d.waitForState(ctx)
	if err != nil {
		return nil, fmt.Errorf("this node cannot check yet whether port %s is reserved: %w", s.Address(), err)
	}
	if err := ports.CheckProxyPort(st, d.live.Load().Seeds, s); err != nil {
		return nil, err
	}
	return ports.ListenProxy(ctx, d.options.Listen, d.config, s)
}

// waitForState returns the node's state, and waits for it if the node has just started. If ctx is
// done first, it returns the reason why the state is unavailable.
func (d *Daemon) waitForState(ctx context.Context) (*raftfsm.State, error) {
	for {
		changed := d.node.Changed()
		st, _, err := d.node.Local()
		if err == nil {
			return st, nil
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-changed:
		case <-time.After(statePollInterval):
			// Changed does not signal that the state has become available.
		}
	}
}

// releaseConflictingPorts closes the open proxy ports that are now reserved for another proxy or
// for a Redis instance. The proxy keeps trying to reopen them.
func (d *Daemon) releaseConflictingPorts() {
	st, _, err := d.node.Local()
	if err != nil {
		return
	}
	for _, s := range d.proxy.Status() {
		if s.ListenError == "" && ports.CheckProxyPort(st, d.live.Load().Seeds, s.Service) != nil {
			d.proxy.Reopen(s.Service)
		}
	}
}
