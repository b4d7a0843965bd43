package formation

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
)

// explainNoResponse turns the error of a call to an address in cluster-peers into a message that
// gives the likely cause and what to check.
func explainNoResponse(address string, err error) string {
	text := err.Error()
	why := text
	if _, cause, wrapped := strings.Cut(text, "transport: "); wrapped {
		why = strings.Trim(cause, `"`)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded), status.Code(err) == codes.DeadlineExceeded,
		strings.Contains(text, "i/o timeout"):
		why = "no response: is the host up, and does every firewall allow its grpc-port?"
	case strings.Contains(text, "no route to host"): // this is how firewalld rejects connections
		why = "no route to host: is the host up, and does every firewall allow its grpc-port?"
	case strings.Contains(text, "connection refused"):
		why = "connection refused: is sentineld running there with this grpc-port?"
	case strings.Contains(text, link.ErrNotANode.Error()), strings.Contains(text, "server preface"):
		// gRPC keeps only the text of a dial error, so errors.Is cannot be used.
		why = "not a gRPC port: cluster-peers must list each node's grpc-port, 26479 by default"
	}
	return address + ": " + why
}
