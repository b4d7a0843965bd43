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

// Exit codes.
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

// exitError is an error that knows its exit code.
type Error struct {
	code int
	err  error
}

func (e *Error) Error() string { return e.err.Error() }

func (e *Error) Unwrap() error { return e.err }

// With returns err with an explicit exit code.
func With(code int, err error) error { return &Error{code, err} }

func Usagef(format string, args ...any) error {
	return With(Usage, fmt.Errorf(format, args...))
}

func Failedf(format string, args ...any) error {
	return With(Failed, fmt.Errorf(format, args...))
}

func Checkf(format string, args ...any) error {
	return With(CheckFailed, fmt.Errorf(format, args...))
}

// errCutShort: the answer of a stream ended where more was to come.
var ErrIncomplete = Failedf("the node sent an incomplete response; try again")

// codesByStatus is the exit code of an answer's code, for what reads the state and for what changes it.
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

// exitStatus is the exit code of err. change: the command changes the state; interrupted: the user
// broke it off.
func Code(err error, change, interrupted bool) int {
	var known *Error
	var none *client.NoNodeError
	switch {
	case err == nil:
		return OK
	case errors.As(err, &known):
		return known.code
	case interrupted || errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled:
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
