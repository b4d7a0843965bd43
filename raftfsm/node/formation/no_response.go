package formation

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
)

// explainNoResponse turns the error of a call to an address in cluster-peers into a message that
// gives the likely cause and what to check.
func explainNoResponse(address string, err error) string {
	fault, _ := errors.AsType[connfault.Fault](err)
	why := err.Error()
	switch {
	case errors.Is(err, context.DeadlineExceeded), status.Code(err) == codes.DeadlineExceeded,
		fault.Kind == connfault.Unreachable: // This includes "no route to host", with which firewalld rejects.
		why = "no response: is the host up, and does every firewall allow its grpc-port?"
	case fault.Kind == connfault.Refused:
		why = "connection refused: is sentineld running there with this grpc-port?"
	case fault.Kind == connfault.Hung:
		why = "the port accepts connections, but does not respond: is it a node's grpc-port, and is the node frozen?"
	case fault.Kind == connfault.OtherProgram:
		why = "not a gRPC port: cluster-peers must list each node's grpc-port, 26479 by default"
	}
	return address + ": " + why
}

// refusalOf reports whether a call has failed because the two nodes refuse each other. why names the other node.
func refusalOf(err error) (why string, refused bool) {
	fault, _ := errors.AsType[connfault.Fault](err)
	return fault.Text, fault.Kind == connfault.Rejected || fault.Kind == connfault.SecretsDiffer
}
