package e2e

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// responseDropper forwards SetUser to a node. After a success, it waits until the node requires the new
// password, and then fails as a broken connection would.
type responseDropper struct {
	sentinelv1.UnimplementedAdminServiceServer
	node *node
}

func (d responseDropper) SetUser(
	ctx context.Context,
	q *sentinelv1.SetUserRequest,
) (*sentinelv1.SetUserResponse, error) {
	_, err := d.node.Admin.SetUser(ctx, q)
	if err != nil {
		return nil, err
	}
	for ; err == nil; time.Sleep(time.Millisecond) {
		_, err = d.node.Admin.ListUsers(ctx, &sentinelv1.ListUsersRequest{})
	}
	return nil, status.Error(codes.Unavailable, "connection reset by peer")
}

// TestPasswordChangeWithALostResponseHasAnUnknownOutcome makes sentinelctl repeat a change at a node that
// rejects it because of the first attempt.
func TestPasswordChangeWithALostResponseHasAnUnknownOutcome(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	n := l.Nodes[0]
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	dropper := grpc.NewServer()
	sentinelv1.RegisterAdminServiceServer(dropper, responseDropper{node: n})
	go func() { _ = dropper.Serve(listener) }()
	defer dropper.Stop()

	at := listener.Addr().String()
	code, _, stderr := execute(t, paths.ctl, "--endpoints", at+","+at, "user", "set", "default", "--generate")
	password := regexp.MustCompile(`not shown again: (\w+)`).FindStringSubmatch(stderr)
	if code != 6 || password == nil {
		t.Fatalf("got exit %d and %q; want exit 6 and the password", code, stderr)
	}
	file := filepath.Join(t.TempDir(), "password")
	l.must(os.WriteFile(file, []byte(password[1]), 0o600))
	l.ctl(n, 0, "--password-file", file, "user", "list")
}
