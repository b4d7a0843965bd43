// Package classify determines the cause of a failed connection. gRPC preserves only the text of such an error, so
// call it in the dialer or in the handshake.
package classify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
)

// Error returns the fault for an error from dialing, from a TLS handshake, or from the first exchange after them.
func Error(err error) connfault.Fault {
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	// The reason Expired also stands for a certificate that is not valid yet.
	if invalid.Reason == x509.Expired && invalid.Cert != nil && time.Now().After(invalid.Cert.NotAfter) {
		return connfault.Fault{Kind: connfault.CertificateExpired, Text: err.Error(), Expiry: invalid.Cert.NotAfter}
	}
	return connfault.Fault{Kind: kindOf(err), Text: err.Error()}
}

func kindOf(err error) connfault.Kind {
	operation := ""
	if op, ok := errors.AsType[*net.OpError](err); ok {
		operation = op.Op
	}
	switch {
	case is[*net.DNSError](err):
		return connfault.Unresolved
	case errors.Is(err, syscall.ECONNREFUSED):
		return connfault.Refused
	case operation == "dial":
		return connfault.Unreachable
	case is[*tls.CertificateVerificationError](err):
		return connfault.CertificateInvalid
	case operation == "remote error": // This is how crypto/tls reports an alert.
		return connfault.TLSRejected
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return connfault.Hung
	case is[tls.RecordHeaderError](err), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return connfault.OtherProgram
	}
	return connfault.Unknown
}

func is[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}
