package api

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/access"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// interrupted is a node that runs a callback once, after a caller has proposed a command and read
// the state.
type interrupted struct {
	Node
	proposed  bool
	meanwhile func()
}

func (n *interrupted) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	n.proposed = true
	return n.Node.Propose(ctx, c)
}

func (n *interrupted) State() *raftfsm.State {
	st := n.Node.State()
	if do := n.meanwhile; n.proposed && do != nil {
		n.meanwhile = nil
		do()
	}
	return st
}

// A user is removed before the request that created it has returned. That request must not bring
// the user back.
func TestConcurrentlyRemovedUserCannotLogIn(t *testing.T) {
	n := &interrupted{}
	r := newHarness(t, func(o *Options) { n.Node, o.Node, o.Access = o.Node, n, access.New(o.Log) })
	n.meanwhile = func() {
		if out, err := r.server.admin.RemoveUser(t.Context(),
			&sentinelv1.RemoveUserRequest{Name: "ada"}); !out.GetChanged() {
			t.Errorf("ada was not removed: %v", err)
		}
	}
	if _, err := r.server.admin.SetUser(t.Context(),
		&sentinelv1.SetUserRequest{Name: "ada", Rules: []string{"on", ">hush", "+@all"}}); err != nil {
		t.Fatal(err)
	}
	if r.server.auth.access.Users().Defines("ada") {
		t.Error("the removed user ada can still log in on this node")
	}
}

func TestDefaultUserCannotBeRemoved(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Access = access.New(o.Log) })
	if _, err := r.server.admin.SetUser(t.Context(),
		&sentinelv1.SetUserRequest{Name: "default", Rules: []string{">hush"}}); err != nil {
		t.Fatal(err)
	}
	_, err := r.server.admin.RemoveUser(t.Context(), &sentinelv1.RemoveUserRequest{Name: "default"})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED)
	if r.server.auth.access.Users().Default().Open() {
		t.Error("the default user needs no password")
	}
}
