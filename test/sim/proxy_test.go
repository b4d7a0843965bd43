package sim

import (
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// proxyPort is the port of each node's proxy for the group "m".
const proxyPort = 6390

// runProxyClient repeatedly connects to a node's proxy until ctx is done. Each connection must
// reach the instance that the node's state had as the master just before or just after the
// connection. Connections that reach an instance are counted in proxyHits.
func (w *harness) runProxyClient(ctx context.Context, n *simNode) {
	client := redisconn.Dialer{DialContext: w.net.From("10.2.0.1")}
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		before, known := n.State().Master("m")
		if !known {
			continue
		}
		reached, err := askRunID(ctx, &client, raftfsm.Addr{Host: n.host, Port: proxyPort})
		after, known := n.State().Master("m")
		if err != nil || !known || after.Epoch > before.Epoch+1 {
			// The proxy found no master in time, the connection broke, or the result is ambiguous.
			continue
		}
		w.proxyHits.Add(1)
		for _, in := range after.Instances {
			if in.Addr != before.Address && in.Addr != after.Address &&
				w.redis.Instance(in.Addr).State().RunID == reached {
				w.t.Errorf("the proxy of %s routed to %s, but the master was %s before and %s after", n.host, in.Addr,
					before.Address, after.Address)
			}
		}
	}
}

// askRunID connects to an address and returns the run ID of the instance that responds.
func askRunID(ctx context.Context, d *redisconn.Dialer, at raftfsm.Addr) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
	defer cancel()
	c, err := d.Dial(ctx, redisconn.Target{Addr: at}, "")
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	info, err := c.Info(ctx)
	if err != nil {
		return "", err
	}
	return info.RunID, nil
}
