package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// certificateUsers returns the user names in a client's certificate: the common name or the URIs,
// depending on tls-auth-clients-user. It returns nil if that directive is off or the client has no
// certificate.
func (d *Daemon) certificateUsers(c net.Conn) []string {
	by, ok := c.(interface{ Certificate() *x509.Certificate })
	field := d.live.Load().TLS.ClientUser
	if !ok || field == config.UserOff || by.Certificate() == nil {
		return nil
	}
	if field == config.UserCN {
		return []string{by.Certificate().Subject.CommonName}
	}
	var out []string
	for _, uri := range by.Certificate().URIs {
		out = append(out, uri.String())
	}
	return out
}

// usersFile returns the path of the file that defines this node's local users.
func (d *Daemon) usersFile() string { return cmp.Or(d.live.Load().ACLFile, d.options.ConfigFile) }

// syncClusterUsers applies the cluster-wide users on this node after each state change, until ctx
// is done.
func (d *Daemon) syncClusterUsers(ctx context.Context) error {
	for {
		changed := d.node.Changed()
		// A removed node keeps the users of its last state. Any other error means that the state is
		// missing or outdated.
		if _, _, err := d.node.Local(); err == nil || errors.Is(err, node.ErrRemoved) {
			if d.options.UsersDependOnState && !d.access.UsersLoaded() {
				if err := d.reloadUsers(); err != nil {
					d.log.Error("cannot reload the users; some permissions may be missing until a reload", "error", err)
				}
			}
			d.api.SyncUsers()
		}
		var retry <-chan time.Time
		if !d.access.UsersLoaded() {
			// Changed does not signal that the node was removed.
			retry = time.After(statePollInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

// statePollInterval is how often a node that has just started checks whether its state is
// available.
const statePollInterval = 50 * time.Millisecond

// createLocalKey returns the key with which callers prove that they can read the data directory. It
// returns nil if the key cannot be written, because the node must also start on a full disk.
func (d *Daemon) createLocalKey() *localkey.Key {
	if d.config.Dir == "" {
		return nil
	}
	key, err := localkey.Create(d.config.Dir)
	if err != nil {
		d.log.Warn("cannot write the local key; until the next start, root needs a password for backups", "error", err)
	}
	return key
}
