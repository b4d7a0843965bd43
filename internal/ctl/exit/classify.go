package exit

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
)

// words are an error without the wrapping of its transport.
func Message(err error) string {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Error()
	}
	if IsTimeout(err) {
		return "timed out waiting for a response (--timeout)"
	}
	if s, ok := status.FromError(err); ok && err != nil {
		if s.Code() == codes.Unimplemented {
			return "the reachable nodes run an older version that does not support this command; upgrade them first (" + s.Message() + ")"
		}
		return s.Message()
	}
	return err.Error()
}

// late reports whether the time was over before a node had said anything.
func IsTimeout(err error) bool {
	if none, known := errors.AsType[*Error](err); known && none != nil {
		return false
	}
	silent := status.Code(err) == codes.DeadlineExceeded && len(status.Convert(err).Details()) == 0
	return silent || errors.Is(err, context.DeadlineExceeded)
}

// absent reports whether no node was reached.
func IsNoNode(err error) bool {
	_, is := errors.AsType[*client.NoNodeError](err)
	return is
}

// leaderless reports whether a node may still answer for itself what it could not answer for the cluster.
func IsNoLeader(err error) bool {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Sent
	}
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// reason is the reason of an error that a node gave, and what came with it.
func Reason(err error) (string, map[string]string) {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == "sentineld" {
			return info.GetReason(), info.GetMetadata()
		}
	}
	return "", nil
}
