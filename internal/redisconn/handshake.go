package redisconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// HandshakeError is a TLS handshake that failed though the other side answers: by a certificate, a name, or because it speaks no TLS. Like a rejected
// password it comes from an instance that lives.
type HandshakeError struct{ err error }

func (e HandshakeError) Error() string { return "TLS handshake: " + e.err.Error() }

// Unwrap gives what crypto/tls says.
func (e HandshakeError) Unwrap() error { return e.err }

var errPlain = errors.New("the port does not use TLS")

// handshake is TLS's. Redis without TLS takes the greeting for the beginning of a line and answers nothing, as an instance that hangs:
// half of ctx's time is kept to ask such a port by a PING without TLS.
func handshake(ctx context.Context, c *tls.Conn, dial func() (net.Conn, error)) error {
	limit := ctx
	if until, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		limit, cancel = context.WithTimeout(ctx, time.Until(until)/2)
		defer cancel()
	}
	err := c.HandshakeContext(limit)
	if err != nil && limit.Err() != nil && ctx.Err() == nil && answersPlain(ctx, dial) {
		return HandshakeError{errPlain}
	}
	if err != nil {
		return handshakeError(err)
	}
	return nil
}

// answersPlain reports whether a new connection answers a PING without TLS, be it by an error.
func answersPlain(ctx context.Context, dial func() (net.Conn, error)) bool {
	c, err := dial()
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

// handshakeError distinguishes a handshake that the other side answered from one that broke off.
func handshakeError(err error) error {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, certificate := errors.AsType[*tls.CertificateVerificationError](err)
	if plain || certificate || isAlert(err) {
		return HandshakeError{err}
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isAlert reports whether one of the two sides gave up by TLS's own rules. With TLS 1.3 the other side may do so after the handshake, at the first read.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "remote error" || op.Op == "local error")
}

// Handshake is why no TLS connection comes about with an instance that lives; "" for any other error. The words are the same at each attempt.
func Handshake(err error) string {
	if bad, is := errors.AsType[x509.CertificateInvalidError](err); is && bad.Reason == x509.Expired && bad.Cert != nil {
		return fmt.Sprintf("its certificate is only valid from %s to %s", bad.Cert.NotBefore.Format(time.DateTime), bad.Cert.NotAfter.Format(time.DateTime))
	}
	if failed, is := errors.AsType[HandshakeError](err); is {
		return failed.err.Error()
	}
	if alert, is := errors.AsType[*net.OpError](err); is && isAlert(err) {
		return alert.Error()
	}
	return ""
}

// Refusal says what an instance that lives has against us, as a reply to a probe would.
func Refusal(err error) (detector.ReplyClass, bool) {
	if reply, ok := errors.AsType[ReplyError](err); ok {
		return detector.ClassifyReply(reply.Text), true
	}
	return detector.ReplyAuth, Handshake(err) != ""
}
