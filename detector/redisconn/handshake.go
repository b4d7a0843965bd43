package redisconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// HandshakeError is a TLS handshake that failed although the peer responded, because of a
// certificate, a host name, or a port without TLS. Like a rejected password, it shows that the
// process is running.
type HandshakeError struct{ err error }

func (e HandshakeError) Error() string { return "TLS handshake: " + e.err.Error() }

// Unwrap returns the underlying error.
func (e HandshakeError) Unwrap() error { return e.err }

var errNoTLS = errors.New("the port does not use TLS")

// handshake performs the TLS handshake. Redis without TLS treats the ClientHello as an incomplete
// line and does not reply, which looks like a hung instance. To tell the two apart, a plaintext PING
// is tried after half of the time. The handshake continues meanwhile, because the link may only be slow.
func handshake(ctx context.Context, c *tls.Conn, dial func(context.Context) (net.Conn, error)) error {
	var plaintextTest sync.WaitGroup
	defer plaintextTest.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if until, ok := ctx.Deadline(); ok {
		plaintextTest.Go(func() {
			select {
			case <-ctx.Done():
			case <-time.After(time.Until(until) / 2):
				if respondsWithoutTLS(ctx, dial) {
					stop(errNoTLS)
				}
			}
		})
	}
	switch err := c.HandshakeContext(ctx); {
	case err == nil:
		return nil
	case errors.Is(context.Cause(ctx), errNoTLS):
		return HandshakeError{errNoTLS}
	default:
		return handshakeError(err)
	}
}

// respondsWithoutTLS reports whether a plaintext PING on a new connection gets a reply. An error
// reply counts.
func respondsWithoutTLS(ctx context.Context, dial func(context.Context) (net.Conn, error)) bool {
	c, err := dial(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	answer := make([]byte, 1)
	if _, err := c.Write([]byte("PING\r\n")); err != nil {
		return false
	}
	_, err = c.Read(answer)
	return err == nil && (answer[0] == '+' || answer[0] == '-')
}

// handshakeError wraps err in a [HandshakeError] if the peer responded, and in an ordinary error if
// the connection broke.
func handshakeError(err error) error {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, certificate := errors.AsType[*tls.CertificateVerificationError](err)
	if plain || certificate || isAlert(err) {
		return HandshakeError{err}
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isAlert reports whether err is a TLS alert from either side. With TLS 1.3, the peer's alert may
// arrive after the handshake, on the first read.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "remote error" || op.Op == "local error")
}

// DescribeTLSError returns why TLS failed with a live instance, or "" if err is any other error.
// The text is the same for every attempt.
func DescribeTLSError(err error) string {
	if bad, is := errors.AsType[x509.CertificateInvalidError](err); is && bad.Reason == x509.Expired &&
		bad.Cert != nil {
		return fmt.Sprintf("its certificate is only valid from %s to %s", bad.Cert.NotBefore.Format(time.DateTime),
			bad.Cert.NotAfter.Format(time.DateTime))
	}
	if failed, is := errors.AsType[HandshakeError](err); is {
		return failed.err.Error()
	}
	if alert, is := errors.AsType[*net.OpError](err); is && isAlert(err) {
		return alert.Error()
	}
	return ""
}

// Refusal reports whether err shows that a live instance rejected sentineld, and returns the
// matching reply class. A failed TLS handshake counts as [detector.ReplyAuth].
func Refusal(err error) (detector.ReplyClass, bool) {
	if reply, ok := errors.AsType[ReplyError](err); ok {
		return detector.ClassifyReply(reply.Text), true
	}
	return detector.ReplyAuth, DescribeTLSError(err) != ""
}

// CertificateExpiry returns the earliest expiry time in the instance's certificate chain, or zero
// without TLS.
func (c *Conn) CertificateExpiry() time.Time {
	var first time.Time
	link, ok := c.net.(*tls.Conn)
	if !ok {
		return first
	}
	for _, cert := range link.ConnectionState().PeerCertificates {
		if first.IsZero() || cert.NotAfter.Before(first) {
			first = cert.NotAfter
		}
	}
	return first
}
