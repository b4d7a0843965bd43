package redisconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/socket"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Target holds the address and connection settings of one instance.
type Target struct {
	Addr raftfsm.Addr
	// IP is the last known address of the host name, or "". It is dialed if DNS is unavailable.
	IP string
	// User is the ACL user, or "" for the default user.
	User string
	Pass raftfsm.Secret
	// FormerUser and FormerPass are tried if User and Pass are rejected. FormerUser defaults to
	// User. A FormerUser without a password means that the instance used to require no
	// authentication.
	FormerUser string
	FormerPass raftfsm.Secret
	// Rename maps lower-case command names to their names on the instance.
	Rename map[string]string
	// TLS is the group's tls option: "yes", "no", or "" for the dialer's default.
	TLS string
	// NoConfigRewrite is true if the group has config-rewrite no. See [Conn.AllowConfigRewrite].
	NoConfigRewrite bool
	// ExchangeTimeout, if positive, limits each stage of the dial separately, and then each exchange on the connection.
	// Work that needs many round trips then fails only if it stops making progress.
	ExchangeTimeout time.Duration
}

// TargetOf returns the dial parameters for the instance a of group m: the group's TLS option,
// current and former credentials and renamed commands, and the instance's committed IP address. a
// need not be a known instance of m.
func TargetOf(m *raftfsm.Master, a raftfsm.Addr) Target {
	o := m.Options
	var ip string
	if in := m.InstanceRef(a); in != nil {
		ip = in.IP
	}
	return Target{
		Addr: a, IP: ip, TLS: o.TLS, User: o.AuthUser, Pass: o.AuthPass, FormerUser: o.FormerAuthUser,
		FormerPass: o.FormerAuthPass, Rename: o.RenameCommand, NoConfigRewrite: !o.ConfigRewrite,
	}
}

// Dialer opens connections. The zero value dials TCP.
type Dialer struct {
	// DialContext replaces the network, in tests.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// UseKnownIP reports whether to dial [Target.IP] immediately, because DNS is failing. It may be
	// nil.
	UseKnownIP func(ctx context.Context, host, ip string) bool
	// TLS returns the TLS configuration for a host. If it is nil, certificates are verified against
	// the system CAs. TLSDefault enables TLS for targets that do not set it.
	TLS        func(host string) *tls.Config
	TLSDefault bool
	// DirectIO makes connections without TLS use [socket.Direct]. That suits many short exchanges.
	DirectIO bool
}

// Dial connects, authenticates and sets the client name, all within ctx. An empty clientName leaves
// the connection unnamed. An error that wraps a [ReplyError] means that the instance is alive but
// rejected the connection.
//
// Dial succeeds if only the name is rejected, for example because the instance is loading or the
// user may not run CLIENT. A caller that depends on the name must call [Conn.SetName].
func (d *Dialer) Dial(ctx context.Context, t Target, clientName string) (*Conn, error) {
	dial := d.DialContext
	if dial == nil {
		dial = t.dial
	}
	connecting, cancel := t.limitStage(ctx)
	defer cancel()
	at := t.Addr
	if t.IP != "" && d.UseKnownIP != nil && d.UseKnownIP(connecting, at.Host, t.IP) {
		at.Host = t.IP
	}
	connect := func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", at.String()) }
	nc, err := connect(connecting)
	if err != nil {
		return nil, fmt.Errorf("instance %s: connect: %w", t.Addr, err)
	}
	if t.TLS == "yes" || t.TLS == "" && d.TLSDefault {
		securing, cancel := t.limitStage(ctx)
		defer cancel()
		tc := tls.Client(nc, d.tlsConfig(t.Addr.Host))
		if err := handshake(securing, tc, connect); err != nil {
			_ = nc.Close()
			return nil, fmt.Errorf("instance %s: %w", t.Addr, err)
		}
		nc = tc
	}
	if d.DirectIO {
		nc = socket.Direct(nc)
	}
	c := &Conn{
		net: nc, addr: t.Addr, rename: t.Rename, in: reader{src: nc, rename: t.Rename},
		noConfigRewrite: t.NoConfigRewrite, exchangeTimeout: t.ExchangeTimeout,
	}
	if err := c.initSession(ctx, t, clientName); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return c, nil
}

// limitStage returns the context for one stage of a dial.
func (t Target) limitStage(ctx context.Context) (context.Context, context.CancelFunc) {
	if t.ExchangeTimeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, t.ExchangeTimeout)
}

// dial connects by host name. If the DNS lookup fails or uses up half of the available time, it
// dials t.IP instead, if that is set, because a DNS outage is no evidence about the instance. If
// DNS reports that the name does not exist, that error is returned.
func (t Target) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var dialer net.Dialer
	if t.IP == "" {
		return dialer.DialContext(ctx, network, address)
	}
	byName, cancel := context.WithCancel(ctx)
	defer cancel()
	if end, ok := ctx.Deadline(); ok {
		lookUp := time.AfterFunc(time.Until(end)/2, cancel)
		defer lookUp.Stop()
		// This hook runs once the name has been resolved.
		dialer.ControlContext = func(context.Context, string, string, syscall.RawConn) error {
			lookUp.Stop()
			return nil
		}
	}
	conn, err := dialer.DialContext(byName, network, address)
	if failed, ok := errors.AsType[*net.DNSError](err); !ok || failed.IsNotFound {
		return conn, err
	}
	return new(net.Dialer).DialContext(ctx, network, raftfsm.Addr{Host: t.IP, Port: t.Addr.Port}.String())
}

// tlsConfig returns the configuration for host from d.TLS, or else one that uses the system CAs.
func (d *Dialer) tlsConfig(host string) *tls.Config {
	if d.TLS == nil {
		return &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	}
	return d.TLS(host)
}

// initSession authenticates a new connection and sets its name. See [Dialer.Dial].
func (c *Conn) initSession(ctx context.Context, t Target, clientName string) error {
	if !t.Pass.IsZero() {
		if err := c.auth(ctx, t); err != nil {
			return err
		}
	}
	if clientName == "" {
		return nil
	}
	err := c.SetName(ctx, clientName)
	if refused, ok := errors.AsType[ReplyError](err); ok {
		if refused.isNoPerm() || refused.isUnknown() {
			return nil
		}
		switch detector.ClassifyReply(refused.Text) {
		case detector.ReplyLoading, detector.ReplyMasterDown, detector.ReplyBusy:
			return nil
		default:
			return fmt.Errorf("instance %s: client setname: %w", c.addr, refused)
		}
	}
	return err
}

// auth authenticates with the current credentials, and falls back to the previous ones. If the
// previous credentials have no password, the fallback succeeds without a check, and the connection
// stays unauthenticated.
func (c *Conn) auth(ctx context.Context, t Target) error {
	err := c.sendAuth(ctx, t.User, t.Pass)
	if errors.Is(err, errPassword) && (t.FormerUser != "" || !t.FormerPass.IsZero()) {
		if t.FormerPass.IsZero() || c.sendAuth(ctx, cmp.Or(t.FormerUser, t.User), t.FormerPass) == nil {
			c.formerLogin = true
			return nil
		}
		if c.failed != nil {
			return c.wrapError([]string{"auth"}, c.failed)
		}
	}
	return err
}

// sendAuth sends AUTH. As in Redis Sentinel, it is not an error if the instance has no password.
// Any other error reply is wrapped in errPassword, with the password removed from its text.
func (c *Conn) sendAuth(ctx context.Context, user string, pass raftfsm.Secret) error {
	args := []string{"AUTH", pass.Reveal()}
	if user != "" && user != "default" { // Redis before 6 accepts no user name, not even "default".
		args = []string{"AUTH", user, pass.Reveal()}
	}
	_, err := c.Do(ctx, args...)
	refused, ok := errors.AsType[ReplyError](err)
	if !ok {
		return err
	}
	for _, open := range []string{"no password is set", "without any password configured"} {
		if strings.Contains(refused.Text, open) {
			return nil
		}
	}
	return c.wrapError(args, fmt.Errorf("%w: %w", errPassword, ReplyError{Text: withoutSecret(refused.Text, pass)}))
}

// withoutSecret removes the password from an error reply. Redis echoes the arguments of an unknown
// command.
func withoutSecret(text string, pass raftfsm.Secret) string {
	text, _, _ = strings.Cut(text, ", with args")
	return strings.ReplaceAll(text, pass.Reveal(), pass.String())
}
