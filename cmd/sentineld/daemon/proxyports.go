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

// listenProxy opens the port of a proxy, unless that is another's: a Redis that is being restarted must find its port free.
func (d *Daemon) listenProxy(ctx context.Context, s proxy.Service) (net.Listener, error) {
	st, err := d.waitForState(ctx)
	if err != nil {
		return nil, fmt.Errorf("this node cannot check yet whether port %s is reserved: %w", s.At(), err)
	}
	if err := ports.CheckProxyPort(st, d.live.Load().Seeds, s); err != nil {
		return nil, err
	}
	return ports.ListenProxy(ctx, d.options.Listen, d.config, s)
}

// waitForState waits for the state of a node that has just started.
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
		case <-time.After(statePollInterval): // that it is known is no change of the state
		}
	}
}

// releaseConflictingPorts closes the ports of proxies that the cluster knows as another's by now.
func (d *Daemon) releaseConflictingPorts() {
	st, _, err := d.node.Local()
	if err != nil {
		return
	}
	for _, s := range d.proxy.Status() {
		if s.Fault == "" && ports.CheckProxyPort(st, d.live.Load().Seeds, s.Service) != nil {
			d.proxy.Reopen(s.Service)
		}
	}
}
