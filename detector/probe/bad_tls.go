package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
)

// This file gathers the evidence for [detector.ReplicasConfirmBadTLS].

// connCheckInterval is the minimum interval between two checks of one replica. A handshake costs Redis far more than
// a probe, and the master may be dialed ten times a second.
const connCheckInterval = time.Second

// isDownByTLS reports whether failed TLS handshakes make the instance count as down. A master that has been replaced
// meanwhile needs no confirmation, because no failover depends on it. The caller holds mu.
func (pr *prober) isDownByTLS() bool {
	switch since, failing := pr.track.TLSFailingSince(); {
	case !failing:
		return false
	case pr.plan.isMaster:
		return detector.ReplicasConfirmBadTLS(pr.plan.group, pr.f.Observe, since)
	default:
		return since.Before(pr.replacedAt)
	}
}

// checkReplicasAfterBadTLS requests a fresh INFO from each replica, and a new connection to it, if the instance is
// a master that fails the TLS handshake. The caller must not hold mu.
func (pr *prober) checkReplicasAfterBadTLS() {
	pr.mu.Lock()
	_, failing := pr.track.TLSFailingSince()
	p := pr.plan
	pr.mu.Unlock()
	if !failing || !p.isMaster {
		return
	}
	for _, in := range p.group.Replicas() {
		if replica, ok := pr.f.probers.lookup(in.Addr); ok && replica.startConnCheck() {
			replica.refresh()
		}
	}
}

// startConnCheck opens a new connection in the background, and publishes the result as a [detector.ConnCheck]. It
// returns false and does nothing if no check is due, or if the prober is disconnected and so dials anyway.
func (pr *prober) startConnCheck() bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !pr.published.obs.Connected || pr.connCheckPending ||
		pr.connCheck.BeganAfter(time.Now().Add(-connCheckInterval)) {
		return false
	}
	pr.connCheckPending = true
	p := pr.plan
	pr.f.proberGoroutines.Go(func() {
		check := &detector.ConnCheck{At: time.Now()}
		if conn, err := pr.waitAndDial(pr.ctx, p); err != nil {
			check.Err = redisconn.DescribeError(err)
		} else {
			_ = conn.Close()
		}
		pr.mu.Lock()
		defer pr.mu.Unlock()
		pr.connCheck, pr.connCheckPending = check, false
		pr.publish()
	})
	return true
}
