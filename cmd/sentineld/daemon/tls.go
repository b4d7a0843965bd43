package daemon

import (
	"context"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// nodeKeepAlive detects a node that has disappeared without closing its connections.
var nodeKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// nodeDialer returns the dial function for connections to other sentineld nodes. It wraps dial with
// TLS, unless tls-cluster is off.
func (d *Daemon) nodeDialer(dial certs.DialFunc) certs.DialFunc {
	mode := d.config.TLS.Cluster
	if mode == config.ClusterNo {
		return dial
	}
	if d.config.PrefersClusterTLS() {
		return d.plaintext.dialer(dial, d.certs, d.log)
	}
	return certs.Dialer(dial, d.certs.Client, func() bool { return mode == config.ClusterOptional })
}

// nodeListeners adds TLS to the gRPC and Raft listeners, unless tls-cluster is off.
func (d *Daemon) nodeListeners(grpc, raft net.Listener) (net.Listener, net.Listener) {
	mode := d.config.TLS.Cluster
	if mode == config.ClusterNo {
		return grpc, raft
	}
	forGRPC, forRaft := d.certs.Server("h2"), d.certs.ServerForNodes()
	if d.config.PrefersClusterTLS() {
		// The ports accept plaintext, so a client certificate would restrict nothing, and could only fail.
		forGRPC, forRaft = d.certs.ServerWithoutClientAuth("h2"), d.certs.ServerWithoutClientAuth()
	}
	plain := mode == config.ClusterOptional
	return ports.WithTLS(grpc, forGRPC, plain), ports.WithTLS(raft, forRaft, plain)
}

// certCheckInterval is how often the certificate files are checked for changes.
const certCheckInterval = 10 * time.Second

// watchCertificates reloads the certificates whenever their files change, until ctx is done. A
// repeated error is logged only once.
func (d *Daemon) watchCertificates(ctx context.Context) error {
	if end := d.certs.Expiry(); !end.IsZero() && time.Now().After(end) {
		d.log.Error(
			"certificate has expired; clients and other nodes cannot connect over TLS until the files are replaced",
			"end", end,
		)
	}
	tick := time.NewTicker(certCheckInterval)
	defer tick.Stop()
	lastError := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		changed, err := d.certs.Refresh()
		switch {
		case err != nil && err.Error() != lastError:
			d.log.Error("failed to reload certificates; still using the previous ones", "error", err)
		case err == nil && changed:
			d.log.Info("certificates reloaded", "end", d.certs.Expiry())
		}
		lastError = ""
		if err != nil {
			lastError = err.Error()
		}
	}
}
