package ctl

import (
	"context"
	"errors"
	"net"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// errStall makes a node of [executeWithErrors] receive a request and never respond.
var errStall = errors.New("stall")

// executeWithErrors runs a command against two nodes. The first call of an RPC gets the error first, and further
// calls get the error later. Without an error, and for other RPCs, the response is empty.
func executeWithErrors(t *testing.T, command, rpc string, first, later error) result {
	t.Helper()
	var called atomic.Bool
	finished := make(chan struct{})
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		err := stream.RecvMsg(&emptypb.Empty{})
		if method, _ := grpc.MethodFromServerStream(stream); path.Base(method) == rpc {
			if err = first; called.Swap(true) {
				err = later
			}
		}
		if errors.Is(err, errStall) {
			<-finished
		}
		if err != nil {
			return err
		}
		return stream.SendMsg(&emptypb.Empty{})
	}))
	l := bufconn.Listen(1 << 16)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	defer close(finished)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SENTINELCTL_ENDPOINTS", "a,b")
	a := newApp(strings.NewReader(""), nil, nil)
	a.session.Settings.DialOptions = []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }),
	}
	return execute(t.Context(), a, strings.Fields(command)...)
}

func TestLaterErrorDoesNotHideAnUnconfirmedChange(t *testing.T) {
	lost, noLeader := status.Error(codes.Unavailable, "reset"), refusal(t, codes.Unavailable, "no leader")
	refused := refusal(t, codes.FailedPrecondition, "refused")
	reset, broken := status.Error(codes.Canceled, "RST_STREAM"), status.Error(codes.Internal, "RST_STREAM")
	for _, c := range []struct {
		command, rpc string
		first, later error
		want         int
		prints       string
	}{
		{"user set default --generate", "SetUser", lost, noLeader, exit.Unknown, "generated password"},
		{"user set default --generate", "SetUser", errStall, nil, exit.Unknown, "generated password"},
		{"user set default --generate", "SetUser", noLeader, errStall, exit.Unknown, "generated password"},
		{"user set default --generate", "SetUser", reset, nil, exit.Unknown, "generated password"},
		{"user set default --generate", "SetUser", broken, nil, exit.Unknown, "generated password"},
		{"user remove app", "RemoveUser", errStall, nil, exit.Unknown, "outcome unknown"},
		{"reset *", "ResetMasters", reset, nil, exit.Unknown, "outcome unknown"},
		{"switchover m", "SwitchoverMaster", errStall, nil, exit.Unknown, "the operation ID is"},
		{"switchover m", "SwitchoverMaster", broken, nil, exit.Unknown, "the operation ID is"},
		{"user remove app", "RemoveUser", noLeader, lost, exit.Unknown, "outcome unknown"},
		{"reset *", "ResetMasters", lost, refused, exit.Unknown, "outcome unknown"},
		{"switchover m", "SwitchoverMaster", lost, noLeader, exit.Unknown, "the operation ID is"},
		{"host drain 10.0.0.1", "DrainHost", lost, lost, exit.Unknown, "outcome unknown"},
		{"host drain 10.0.0.1 --dry-run", "DrainHost", lost, noLeader, exit.Unreachable, ""},
		{"user list", "ListUsers", lost, noLeader, exit.Unreachable, ""},
		{"user remove app", "RemoveUser", noLeader, refused, exit.Refused, ""},
		{"user remove app", "RemoveUser", lost, nil, exit.OK, ""},
	} {
		t.Run(c.command, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := executeWithErrors(t, c.command, c.rpc, c.first, c.later)
				if r.status != c.want || !strings.Contains(r.stderr, c.prints) {
					t.Errorf("got exit %d and %q; want exit %d and %q", r.status, r.stderr, c.want, c.prints)
				}
			})
		})
	}
}

func TestChangeThatWasNeverSentIsNotReportedAsUnknown(t *testing.T) {
	a := memoryApp(t, sample())
	a.session.Settings.DialOptions = []grpc.DialOption{
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }),
	}
	r := execute(t.Context(), a, "user", "set", "default", "--generate")
	if r.status != exit.Unreachable || strings.Contains(r.stderr, "generated password") {
		t.Errorf("got exit %d and %q; want exit %d and no password", r.status, r.stderr, exit.Unreachable)
	}
}
