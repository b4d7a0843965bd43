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
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Target is how one instance is reached.
type Target struct {
	Addr raftfsm.Addr
	// IP is the address that the host name had last, "" for unknown. It is dialled where the name server does not answer.
	IP string
	// User is the ACL user, "" for the default one.
	User string
	Pass raftfsm.Secret
	// FormerUser and FormerPass are tried where the login is rejected; without a user it is User. A user without a password is for an instance that
	// wanted no login.
	FormerUser string
	FormerPass raftfsm.Secret
	// Rename maps a lower-case command to what the instance calls it.
	Rename map[string]string
	// TLS is the option of the group: yes, no, or "" for what the dialer does by default.
	TLS string
}

// TargetOf is how the instance a of the group m is reached.
func TargetOf(m *raftfsm.Master, a raftfsm.Addr) Target {
	o := m.Options
	var ip string
	if in := m.Record(a); in != nil {
		ip = in.IP
	}
	return Target{Addr: a, IP: ip, TLS: o.TLS, User: o.AuthUser, Pass: o.AuthPass, FormerUser: o.FormerAuthUser, FormerPass: o.FormerAuthPass, Rename: o.RenameCommand}
}

// Dialer opens connections. The zero value dials TCP.
type Dialer struct {
	// DialContext replaces the network, in tests.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is how a host is dialled by TLS; nil checks it by the system's authorities. TLSDefault has all dialled so whose group does not say.
	TLS        func(host string) *tls.Config
	TLSDefault bool
}

// Dial connects, authenticates and names the connection; the context bounds all of it. "" as the name leaves it
// unnamed. A [ReplyError] inside the error is an instance that lives and refuses us.
//
// An instance may refuse the name alone: it is loading, or the user has no right to CLIENT. The connection works without; whoever needs the name asks
// for it with [Conn.SetName].
func (d *Dialer) Dial(ctx context.Context, t Target, clientName string) (*Conn, error) {
	dial := d.DialContext
	if dial == nil {
		dial = t.dial
	}
	nc, err := dial(ctx, "tcp", t.Addr.String())
	if err != nil {
		return nil, fmt.Errorf("instance %s: connect: %w", t.Addr, err)
	}
	if t.TLS == "yes" || t.TLS == "" && d.TLSDefault {
		tc := tls.Client(nc, d.secure(t.Addr.Host))
		if err := handshake(ctx, tc, func() (net.Conn, error) { return dial(ctx, "tcp", t.Addr.String()) }); err != nil {
			_ = nc.Close()
			return nil, fmt.Errorf("instance %s: %w", t.Addr, err)
		}
		nc = tc
	}
	c := &Conn{net: nc, addr: t.Addr, rename: t.Rename, in: reader{src: nc}}
	if err := c.open(ctx, t, clientName); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return c, nil
}

// dial connects, to the address that a host name had last where the name server fails, or gives no answer in half of the time: that says nothing of the
// instance. That the name has no address any more does.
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
		dialer.ControlContext = func(context.Context, string, string, syscall.RawConn) error { // the name has an address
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

func (d *Dialer) secure(host string) *tls.Config {
	if d.TLS == nil {
		return &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	}
	return d.TLS(host)
}

func (c *Conn) open(ctx context.Context, t Target, clientName string) error {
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
		if refused.forbids() || refused.isUnknown() {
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

// auth presents the login, then the former one.
func (c *Conn) auth(ctx context.Context, t Target) error {
	err := c.present(ctx, t.User, t.Pass)
	if errors.Is(err, errPassword) && (t.FormerUser != "" || !t.FormerPass.IsZero()) {
		if t.FormerPass.IsZero() || c.present(ctx, cmp.Or(t.FormerUser, t.User), t.FormerPass) == nil {
			c.former = true
			return nil
		}
		if c.failed != nil {
			return c.fault([]string{"auth"}, c.failed)
		}
	}
	return err
}

// present sends AUTH. An instance that has no password set accepts any: Redis Sentinel works with such, so do we.
func (c *Conn) present(ctx context.Context, user string, pass raftfsm.Secret) error {
	args := []string{"AUTH", pass.Reveal()}
	if user != "" && user != "default" { // which Redis before 6 does not know by name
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
	return c.fault(args, fmt.Errorf("%w: %w", errPassword, ReplyError{Text: withoutSecret(refused.Text, pass)}))
}

// withoutSecret drops what an instance echoes of our words: an unknown command is answered with its arguments.
func withoutSecret(text string, pass raftfsm.Secret) string {
	text, _, _ = strings.Cut(text, ", with args")
	return strings.ReplaceAll(text, pass.Reveal(), pass.String())
}
