package ctl

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// userNode is a node that also handles SetUser.
type userNode struct{ *cluster }

func (n userNode) SetUser(ctx context.Context, q *sentinelv1.SetUserRequest) (*sentinelv1.SetUserResponse, error) {
	return &sentinelv1.SetUserResponse{Changed: true}, n.note(ctx, q, 0)
}

func TestGeneratedPasswordIsPrintedIfItMayBeSet(t *testing.T) {
	for name, c := range map[string]struct {
		node    *cluster
		status  int
		printed bool
	}{
		"success":              {&cluster{}, exit.OK, true},
		"timeout":              {&cluster{hang: true}, exit.Unknown, true},
		"lost connection":      {&cluster{fail: status.Error(codes.Unavailable, "reset")}, exit.Unknown, true},
		"authentication error": {&cluster{fail: status.Error(codes.Unauthenticated, "no")}, exit.Forbidden, true},
		"invalid rule":         {&cluster{fail: status.Error(codes.InvalidArgument, "no")}, exit.Usage, false},
		"refusal":              {&cluster{fail: status.Error(codes.FailedPrecondition, "no")}, exit.Refused, true},
		"conflict":             {&cluster{fail: status.Error(codes.Aborted, "no")}, exit.Refused, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := execute(t.Context(), memoryApp(t, userNode{c.node}), "user", "set", "default", "--generate")
				if r.status != c.status || strings.Contains(r.stderr, "generated password for default") != c.printed {
					t.Errorf("got exit %d and %q; want exit %d, password printed: %t", r.status, r.stderr,
						c.status, c.printed)
				}
			})
		})
	}
}
