package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// certFiles are the certificates of a configuration.
func certFiles(t conf.TLS) certs.Files {
	f := certs.Files{
		Server: certs.Pair{Cert: t.Cert, Key: t.Key, Password: t.KeyPass},
		Client: certs.Pair{Cert: t.ClientCert, Key: t.ClientKey, Password: t.ClientKeyPass},
		CAFile: t.CAFile, CADir: t.CADir, Names: t.Names,
		ClientAuth: map[string]tls.ClientAuthType{
			conf.AuthYes: tls.RequireAndVerifyClientCert, conf.AuthNo: tls.NoClientCert, conf.AuthOptional: tls.VerifyClientCertIfGiven,
		}[t.Clients],
	}
	versions := map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}
	for _, v := range t.Versions {
		n := versions[v]
		if f.Least == 0 || n < f.Least {
			f.Least = n
		}
		f.Most = max(f.Most, n)
	}
	for _, c := range tls.CipherSuites() {
		for _, name := range t.Ciphers {
			if c.Name == name {
				f.Ciphers = append(f.Ciphers, c.ID)
			}
		}
	}
	return f
}

// Certificates returns why the certificates of a configuration cannot be used; nil where they can.
func Certificates(t conf.TLS) error {
	_, err := certs.New(certFiles(t))
	return err
}

// secured serves a listener with TLS, and without it too where plain is set.
func secured(l net.Listener, config *tls.Config, plain bool) net.Listener {
	return &certs.Listener{Listener: l, Config: config, Plain: func() bool { return plain }}
}

// What a client without TLS is told at a port that wants it.
const (
	respWantsTLS = "-ERR this port requires TLS\r\n"
	httpWantsTLS = "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS: use https://\n"
)

// onlyTLS serves a listener with TLS, and sends the refusal to clients without it.
func onlyTLS(l net.Listener, config *tls.Config, refusal string) net.Listener {
	return &certs.Listener{Listener: l, Config: config, Plain: func() bool { return false }, Refusal: refusal}
}

// nodeKeepAlive finds a node that has gone without closing its connections.
var nodeKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// reachNodes dials other nodes.
func (d *Daemon) reachNodes(dial certs.DialFunc) certs.DialFunc {
	mode := d.config.TLS.Cluster
	if mode == conf.ClusterNo {
		return dial
	}
	if dial == nil {
		dial = (&net.Dialer{KeepAliveConfig: nodeKeepAlive}).DialContext
	}
	return certs.Dialer(dial, d.certs.Client, func() bool { return mode == conf.ClusterOptional })
}

// listenSentinel opens the ports of the Sentinel protocol, without TLS, with it, or both; nil where both are off.
func (d *Daemon) listenSentinel(ctx context.Context, c *conf.Config) (net.Listener, error) {
	var all []net.Listener
	for _, port := range []struct {
		directive string
		n         int
	}{{"port", c.Port}, {"tls-port", c.TLS.Port}} {
		if port.n == 0 {
			continue
		}
		l, err := listen(ctx, d.options.Listen, c, port.directive, port.n)
		if err != nil {
			_ = closeAll(all)
			return nil, err
		}
		l = &patient{Listener: l, port: port.directive, log: d.log}
		if port.directive == "tls-port" {
			l = onlyTLS(l, d.certs.Server(), respWantsTLS)
		}
		all = append(all, l)
	}
	switch len(all) {
	case 0:
		return nil, nil //nolint:nilnil // both are off
	case 1:
		return all[0], nil
	}
	return newFanIn(all), nil
}

// certified are the users that a client's certificate may name.
func (d *Daemon) certified(c net.Conn) []string {
	by, ok := c.(interface{ Certificate() *x509.Certificate })
	field := d.live.Load().TLS.ClientUser
	if !ok || field == conf.UserOff || by.Certificate() == nil {
		return nil
	}
	if field == conf.UserCN {
		return []string{by.Certificate().Subject.CommonName}
	}
	var out []string
	for _, uri := range by.Certificate().URIs {
		out = append(out, uri.String())
	}
	return out
}

// usersFile is the file that has this node's own users.
func (d *Daemon) usersFile() string { return cmp.Or(d.live.Load().ACLFile, d.options.ConfigFile) }

// sharesUsers keeps the users of the whole cluster up to date on this node.
func (d *Daemon) sharesUsers(ctx context.Context) error {
	for {
		changed := d.node.Changed()
		// A node that was removed keeps the users of its last state. Another error means that it has no state yet, or an old one.
		if _, _, err := d.node.Local(); err == nil || errors.Is(err, node.ErrRemoved) {
			d.api.ShareUsers()
		}
		var again <-chan time.Time
		if !d.access.Known() {
			again = time.After(stateRetry) // that the node was removed changes no state
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// stateRetry is how often a node that has just started looks whether it knows its state.
const stateRetry = 50 * time.Millisecond

// renewEvery is how often the files of the certificates are checked.
const renewEvery = 10 * time.Second

// renews reads certificates anew when their files have changed.
func (d *Daemon) renews(ctx context.Context) error {
	if end := d.certs.Ends(); !end.IsZero() && time.Now().After(end) {
		d.log.Error("certificate has expired; clients and other nodes cannot connect over TLS until the files are replaced", "end", end)
	}
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		changed, err := d.certs.Refresh()
		switch {
		case err != nil && err.Error() != said:
			d.log.Error("failed to reload certificates; still using the previous ones", "error", err)
		case err == nil && changed:
			d.log.Info("certificates reloaded", "end", d.certs.Ends())
		}
		said = ""
		if err != nil {
			said = err.Error()
		}
	}
}
