package standalone

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var errNoRedisCredentials = errors.New("the master is in synchronous mode, but this proxy has no Redis credentials; " +
	"restart it with --redis-password-file FILE, or with --redis-no-password if Redis requires no password")

// RedisCredentials authenticate the proxy's barrier and drain connections. The nodes never reveal
// their own Redis passwords. The zero value means that the proxy cannot serve a master in synchronous mode.
type RedisCredentials struct {
	// User is the ACL user, or "" for the default user.
	User string
	// PasswordFile is read for each connection, so that the password can change without a restart.
	PasswordFile string
	// NoPassword is set if the operator has declared that Redis requires no password.
	NoPassword bool
}

// Configured reports whether the proxy may serve a master in synchronous mode.
func (c RedisCredentials) Configured() bool { return c.PasswordFile != "" || c.NoPassword }

// Check returns an error if the flags contradict each other or the password cannot be read.
func (c RedisCredentials) Check() error {
	switch {
	case c.NoPassword && (c.User != "" || c.PasswordFile != ""):
		return errors.New("--redis-no-password cannot be combined with --redis-user or --redis-password-file")
	case c.User != "" && c.PasswordFile == "":
		return errors.New("--redis-user requires --redis-password-file FILE")
	}
	_, err := c.password()
	return err
}

// password reads the password file. It returns the zero Secret if there is none.
func (c RedisCredentials) password() (raftfsm.Secret, error) {
	if c.PasswordFile == "" {
		return raftfsm.Secret{}, nil
	}
	password, err := files.ReadValue(c.PasswordFile)
	if err != nil {
		return raftfsm.Secret{}, fmt.Errorf("--redis-password-file: %w", err)
	}
	if password == "" {
		return raftfsm.Secret{}, fmt.Errorf(
			"--redis-password-file: %s is empty; if Redis requires no password, use --redis-no-password",
			c.PasswordFile,
		)
	}
	return raftfsm.NewSecret(password), nil
}

// explainRejection adds the likely cause to an error reply from Redis, if the password has stray text.
func explainRejection(err error, password raftfsm.Secret) error {
	hint := text.StrayTextHint("--redis-password-file", password.Reveal())
	if hint == "" || !errors.As(err, new(redisconn.ReplyError)) {
		return err
	}
	return fmt.Errorf("%w (%s)", err, hint)
}

// masterDialer opens the connections on which a standalone proxy sends commands of its own.
type masterDialer struct {
	server  *server
	dialTCP certs.DialFunc
}

// prepare returns the dialer and the target for the master of the named group, with the proxy's own
// credentials.
func (m masterDialer) prepare(name string, master proxy.Backend) (*redisconn.Dialer, redisconn.Target, error) {
	credentials := m.server.options.Redis
	password, err := credentials.password()
	if err != nil {
		return nil, redisconn.Target{}, err
	}
	addr, err := raftfsm.ParseAddr(master.Addr)
	dialer := &redisconn.Dialer{DialContext: m.dialTCP, TLS: m.server.certs.Client, TLSDefault: master.TLS}
	return dialer, redisconn.Target{
		Addr: addr, User: credentials.User, Pass: password, Rename: m.server.source.RenamedCommands(name),
	}, err
}

// dialBarrier implements [proxy.Options.DialBarrier].
func (m masterDialer) dialBarrier(
	ctx context.Context,
	name string,
	master proxy.Backend,
	version uint64,
) (proxy.BarrierConn, error) {
	if !m.server.options.Redis.Configured() {
		return nil, errNoRedisCredentials
	}
	if err := m.server.source.CheckNames(name); err != nil {
		return nil, err
	}
	dialer, target, err := m.prepare(name, master)
	if err != nil {
		return nil, err
	}
	conn, err := dialer.DialBarrier(ctx, target, version, clientNameOf(m.server.options.Config.NodeID))
	if err != nil {
		return nil, explainRejection(err, target.Pass)
	}
	return conn, nil
}

// dialInspector implements [proxy.Options.DialInspector]. It also tries without credentials, because
// a failure only makes the drain less exact.
func (m masterDialer) dialInspector(ctx context.Context, name string, master proxy.Backend) (proxy.Inspector, error) {
	dialer, target, err := m.prepare(name, master)
	if err != nil {
		return nil, err
	}
	conn, err := dialer.Dial(ctx, target, redisconn.InspectorName(clientNameOf(m.server.options.Config.NodeID)))
	if err != nil {
		return nil, explainRejection(err, target.Pass)
	}
	return conn, nil
}

// isLocalOnly implements [proxy.Options.IsLocalOnly].
func (m masterDialer) isLocalOnly(ctx context.Context, name string, instance proxy.Backend) (bool, error) {
	dialer, target, err := m.prepare(name, instance)
	if err != nil {
		return false, err
	}
	return dialer.IsLocalOnly(ctx, target)
}

// clientNameOf replaces the characters that Redis rejects in a client name.
func clientNameOf(host string) string {
	return strings.Map(func(r rune) rune {
		if r < '!' || r > '~' {
			return '_'
		}
		return r
	}, host)
}
