package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// CallFault returns the cause of a failed call to a member, including an error of [Node.NodeConn]. within is the
// timeout of the call.
func CallFault(err error, within time.Duration) connfault.Fault {
	fault, _ := errors.AsType[connfault.Fault](err)
	switch code := status.Code(err); {
	case isTimeout(err):
		fault.Kind = connfault.NoReply
	case code != codes.Unknown && code != codes.Unavailable && code != codes.Canceled:
		fault.Kind = connfault.Rejected
	}
	fault.Text = DescribeCallError(err, within)
	return fault
}

// IdentityFault returns the fault for a node that responds at the address of a member, but with another Raft ID.
// member and responder are their names, and role is the responder's.
func IdentityFault(member, responder string, role sentinelv1.NodeRole) connfault.Fault {
	switch {
	case responder != member:
		return connfault.Fault{
			Kind: connfault.OtherNode, Text: fmt.Sprintf("a different node, %s, is running at its address", responder),
		}
	case role == sentinelv1.NodeRole_NODE_ROLE_JOINING:
		return connfault.Fault{Kind: connfault.Replacement, Text: "a new node with its name is waiting to replace it"}
	}
	return connfault.Fault{
		Kind: connfault.OtherIdentity, Text: "it is running, but with a data directory that belongs to no member",
	}
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}

// DescribeCallError describes why a call to a node failed, without gRPC's wrapping text. within is
// the timeout of the call.
func DescribeCallError(err error, within time.Duration) string {
	text := status.Convert(err).Message()
	if _, inner, packed := strings.Cut(text, `desc = "`); packed {
		text = strings.TrimSuffix(inner, `"`)
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "transport: "), "Error while dialing: ")
	if isTimeout(err) {
		text = fmt.Sprintf("no response within %v", within)
	}
	return ShortenReason(text)
}
