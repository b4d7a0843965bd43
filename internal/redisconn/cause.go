package redisconn

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// own are errors by which the system refuses this process a connection, whatever instance it is to.
var own = []error{
	syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EADDRNOTAVAIL, syscall.EACCES, syscall.EPERM, errTooLong,
}

// OwnFault reports whether an error of this package comes from this node's own limits or rights. It says nothing of the instance.
func OwnFault(err error) bool {
	return slices.ContainsFunc(own, func(e error) bool { return errors.Is(err, e) })
}

// AtMaxClients reports whether an instance rejected a connection because it has reached maxclients.
func AtMaxClients(err error) bool {
	reply, ok := errors.AsType[ReplyError](err)
	return ok && strings.HasPrefix(reply.Text, "ERR max number of clients")
}

// maxWords bounds what an instance answers as people read it, in bytes: the beginning says what it is about.
const maxWords = 160

// Words says why an instance could not be asked, or how it refused: the same at each attempt, and without its address, which stands beside it.
func Words(err error) string {
	if reply, ok := errors.AsType[ReplyError](err); ok {
		return cmp.Or(detector.ClassifyReply(reply.Text).Fault(), text.Shorten(reply.Text, maxWords))
	}
	if handshake := Handshake(err); handshake != "" {
		return "TLS handshake: " + handshake
	}
	if failed, ok := errors.AsType[*net.DNSError](err); ok { // the text before the last clause names ports that differ each time
		return "its host name does not resolve: " + strings.TrimSpace(failed.Err[strings.LastIndexByte(failed.Err, ':')+1:])
	}
	if failed, ok := errors.AsType[syscall.Errno](err); ok {
		return failed.Error()
	}
	switch CauseOf(err) {
	case raftfsm.CauseTimeout:
		return "timeout"
	case raftfsm.CauseReset:
		return "connection closed by the instance"
	default:
	}
	words := err.Error()
	for _, own := range []string{"instance ", ""} { // the address, and the command
		if _, rest, found := strings.Cut(words, ": "); found && strings.HasPrefix(words, own) {
			words = rest
		}
	}
	return text.Shorten(words, maxWords)
}

// CauseOf is the cause that an error of this package stands for, if the instance is to be held down for it.
func CauseOf(err error) raftfsm.Cause {
	var dns *net.DNSError
	if class, refused := Refusal(err); refused {
		if class == detector.ReplyAuth {
			return raftfsm.CauseAuth
		}
		return raftfsm.CauseError
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return raftfsm.CauseRefused
	case errors.As(err, &dns), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH),
		errors.Is(err, syscall.EHOSTDOWN):
		return raftfsm.CauseUnreachable
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded), errors.Is(err, syscall.ETIMEDOUT):
		return raftfsm.CauseTimeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE), errors.Is(err, net.ErrClosed):
		return raftfsm.CauseReset
	}
	return raftfsm.CauseError
}
