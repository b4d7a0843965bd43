// Package exit maps errors to the exit codes and messages of sentinelctl.
package exit

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// These are the exit codes of sentinelctl. Scripts depend on their values.
const (
	OK          = 0
	Failed      = 1
	Usage       = 2
	Unreachable = 3
	Refused     = 4
	CheckFailed = 5
	Unknown     = 6
	Forbidden   = 7
	Interrupted = 130
)

// IsDefiniteFailure reports whether an exit code means a failure whose outcome is known.
func IsDefiniteFailure(code int) bool { return code != OK && code != Unknown && code != Interrupted }

// Error is an error with an explicit exit code.
type Error struct {
	code int
	err  error
}

func (e *Error) Error() string { return e.err.Error() }

func (e *Error) Unwrap() error { return e.err }

// With returns err with an explicit exit code.
func With(code int, err error) error { return &Error{code, err} }

// Usagef formats an error with the exit code [Usage].
func Usagef(format string, args ...any) error {
	return With(Usage, fmt.Errorf(format, args...))
}

// Failedf formats an error with the exit code [Failed].
func Failedf(format string, args ...any) error {
	return With(Failed, fmt.Errorf(format, args...))
}

// Checkf formats an error with the exit code [CheckFailed].
func Checkf(format string, args ...any) error {
	return With(CheckFailed, fmt.Errorf(format, args...))
}

// ErrIncomplete means that a stream ended before its response was complete.
var ErrIncomplete = Failedf("the node sent an incomplete response; try again")

// codesByStatus maps gRPC status codes to exit codes, separately for reads and for changes.
var codesByStatus = map[codes.Code]struct{ read, change int }{
	codes.OK:                 {OK, OK},
	codes.InvalidArgument:    {Usage, Usage},
	codes.Unavailable:        {Unreachable, Unreachable},
	codes.NotFound:           {Refused, Refused},
	codes.AlreadyExists:      {Refused, Refused},
	codes.FailedPrecondition: {Refused, Refused},
	codes.Aborted:            {Refused, Refused},
	codes.Unauthenticated:    {Forbidden, Forbidden},
	codes.PermissionDenied:   {Forbidden, Forbidden},
	codes.DeadlineExceeded:   {Unreachable, Unknown},
}

// Code returns the exit code for err. The code of an [Error] takes precedence over everything else,
// except that a failure is an interruption if a cancellation has caused it.
// change means that the command changes the state, so a lost response leaves the outcome unknown.
// interrupted means that the user cancelled the command.
func Code(err error, change, interrupted bool) int {
	var known *Error
	var none *client.NoNodeError
	canceled := errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled
	switch {
	case err == nil:
		return OK
	case errors.As(err, &known) && !(canceled && known.code == Failed):
		return known.code
	case interrupted || canceled:
		return Interrupted
	case change && errors.As(err, &none) && none.Sent:
		return Unknown
	}
	code := status.Code(err)
	if errors.Is(err, context.DeadlineExceeded) {
		code = codes.DeadlineExceeded
	}
	by, ok := codesByStatus[code]
	switch {
	case !ok:
		return Failed
	case change:
		return by.change
	}
	return by.read
}
