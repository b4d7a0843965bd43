package exit

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// Message returns the text of an error for the user, without the gRPC prefix. Timeouts and
// unimplemented methods get an explanation instead. err must not be nil.
func Message(err error) string {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		if none.TLSRequired {
			return none.Error() + "; use --cacert FILE (and --cert and --key), or --tls-from with a node's " +
				"configuration file"
		}
		return none.Error()
	}
	if IsTimeout(err) {
		return "timed out waiting for a response (--timeout)"
	}
	if s, ok := status.FromError(err); ok && err != nil {
		if s.Code() == codes.Unimplemented {
			return "the reachable nodes run an older version that does not support this command; upgrade them first (" +
				s.Message() + ")"
		}
		return s.Message()
	}
	return err.Error()
}

// IsTimeout reports whether a deadline expired before any node responded. It is false for an
// [Error], and for a deadline that a node reported with details.
func IsTimeout(err error) bool {
	if none, known := errors.AsType[*Error](err); known && none != nil {
		return false
	}
	silent := status.Code(err) == codes.DeadlineExceeded && len(status.Convert(err).Details()) == 0
	return silent || errors.Is(err, context.DeadlineExceeded)
}

// IsNoNode reports whether the client gave up because no node could serve the request.
func IsNoNode(err error) bool {
	_, is := errors.AsType[*client.NoNodeError](err)
	return is
}

// IsNoLeader reports whether an error may be due to a missing leader: the gRPC code is Unavailable
// or DeadlineExceeded, and the request may have reached a node. The node may then still be able to
// respond from its local state.
func IsNoLeader(err error) bool {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Sent
	}
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// Reason returns the machine-readable reason and metadata that sentineld attached to an error, or
// "" and nil if there are none.
func Reason(err error) (string, map[string]string) {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == "sentineld" {
			return info.GetReason(), info.GetMetadata()
		}
	}
	return "", nil
}
