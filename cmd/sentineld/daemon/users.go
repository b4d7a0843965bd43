package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// certificateUsers are the users that a client's certificate may name.
func (d *Daemon) certificateUsers(c net.Conn) []string {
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

// syncClusterUsers keeps the users of the whole cluster up to date on this node.
func (d *Daemon) syncClusterUsers(ctx context.Context) error {
	for {
		changed := d.node.Changed()
		// A node that was removed keeps the users of its last state. Another error means that it has no state yet, or an old one.
		if _, _, err := d.node.Local(); err == nil || errors.Is(err, node.ErrRemoved) {
			d.api.ShareUsers()
		}
		var again <-chan time.Time
		if !d.access.Known() {
			again = time.After(statePollInterval) // that the node was removed changes no state
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// statePollInterval is how often a node that has just started looks whether it knows its state.
const statePollInterval = 50 * time.Millisecond
