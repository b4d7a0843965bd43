package client

import (
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// MayBeApplied reports whether a change may have taken effect although its call returned err. That is the case if a
// response was lost, at any node that the client tried, or if the node does not know the outcome. Check the state
// before you discard anything that the request contained, such as a new password.
func MayBeApplied(err error) bool {
	if none, ok := errors.AsType[*NoNodeError](err); ok {
		return none.Sent
	}
	if errors.As(err, new(retryError)) {
		return true
	}
	switch s := status.Convert(err); s.Code() {
	case codes.Unavailable, codes.Canceled, codes.Internal:
		return len(s.Details()) == 0 // An error without details comes from the connection, not from the node.
	case codes.DeadlineExceeded:
		for _, detail := range s.Details() {
			if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == "TIMEOUT" {
				return false // With this reason, the node confirms that nothing was changed.
			}
		}
		return true
	default:
		return false
	}
}

// retryError is a node's error for a call whose response from another node was lost. The node may have refused the
// request because the other node had applied it.
type retryError struct{ error }

func (e retryError) Unwrap() error { return e.error }

// GRPCStatus returns the node's status unchanged.
func (e retryError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// markIfLost returns err, marked for [MayBeApplied] if a response was lost. A nil error stays nil.
func markIfLost(err error, lost bool) error {
	if _, isStatus := status.FromError(err); err == nil || !isStatus || !lost {
		return err
	}
	return retryError{err}
}
