package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/access"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// racingNode lets another change be committed between a caller's read and its proposal.
type racingNode struct {
	Node
	// first is called once, before the next proposal.
	first func()
	// waiting is called once, when a caller next waits for a change.
	waiting func()
}

func (n *racingNode) Changed() <-chan struct{} {
	if do := n.waiting; do != nil {
		n.waiting = nil
		do()
	}
	return n.Node.Changed()
}

func (n *racingNode) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	if do := n.first; do != nil {
		n.first = nil
		do()
	}
	return n.Node.Propose(ctx, c)
}

// racingHarness monitors master m at 10.0.0.1, with replicas at 10.0.0.2 and 10.0.0.3.
func racingHarness(t *testing.T) (*harness, *racingNode) {
	t.Helper()
	n := &racingNode{}
	r, _ := drainHarness(t, map[string][]string{"m": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}, func(o *Options) {
		n.Node, o.Node, o.Access = o.Node, n, access.New(o.Log)
	})
	return r, n
}

// mustSetUser returns the rules of the user after the change.
func (r *harness) mustSetUser(t *testing.T, name string, rules ...string) string {
	t.Helper()
	resp, err := r.server.admin.SetUser(t.Context(), &sentinelv1.SetUserRequest{Name: name, Rules: rules})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetUser().GetRules()
}

func TestUserUpdateDoesNotOverwriteConcurrentChanges(t *testing.T) {
	r, n := racingHarness(t)
	r.mustSetUser(t, "ada", "on", ">hush")

	n.first = func() { r.mustSetUser(t, "ada", "off") }
	if got := r.mustSetUser(t, "ada", "+ping"); !strings.HasPrefix(got, "off") || !strings.Contains(got, "+ping") {
		t.Errorf("got %q; want both changes: off and +ping", got)
	}

	n.first = func() {
		if _, err := r.server.admin.RemoveUser(t.Context(), &sentinelv1.RemoveUserRequest{Name: "ada"}); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.mustSetUser(t, "ada", "+info"); strings.Contains(got, "#") || strings.Contains(got, "+ping") {
		t.Errorf("got %q; want a new user without the password and permissions of the removed user", got)
	}
}

func TestUserChangeWithALostResponse(t *testing.T) {
	r, _ := racingHarness(t)
	r.node.afterCommitErr = errUnknown
	r.mustSetUser(t, "ada", "on")
}

func TestTimedPauseDoesNotReplaceAConcurrentPause(t *testing.T) {
	r, n := racingHarness(t)
	n.first = func() {
		if _, err := r.server.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m"}); err != nil {
			t.Fatal(err)
		}
	}
	_, err := r.server.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m", DurationMs: 60000})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_PAUSED)
	if p := r.node.Master(t, "m").Pause; p.UntilMs != 0 {
		t.Errorf("got %+v; want the indefinite pause", p)
	}
}

func TestConcurrentMaintenanceIsKept(t *testing.T) {
	at, ours := addr("10.0.0.2", 6379), "roll"
	for name, change := range map[string]func(context.Context, *Server) error{
		"start": func(ctx context.Context, s *Server) error {
			_, err := s.admin.StartMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{
				Instance: at, Reason: ours, Force: true, KeepExisting: true,
			})
			return err
		},
		"end": func(ctx context.Context, s *Server) error {
			_, err := s.admin.EndMaintenance(ctx, &sentinelv1.EndMaintenanceRequest{Instance: at, Reason: &ours})
			return err
		},
		"undrain": func(ctx context.Context, s *Server) error {
			resp, err := s.admin.UndrainHost(ctx, &sentinelv1.UndrainHostRequest{Host: at.GetHost(), Reason: &ours})
			if len(resp.GetInstances()) > 0 {
				return fmt.Errorf("got %v; want no undrained instance", resp)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, n := racingHarness(t)
			start := func(reason string) {
				if _, err := r.server.admin.StartMaintenance(t.Context(),
					&sentinelv1.StartMaintenanceRequest{Instance: at, Reason: reason}); err != nil {
					t.Fatal(err)
				}
			}
			if name != "start" {
				start(ours)
			}
			n.first = func() { start("bad memory") }
			if err := change(t.Context(), r.server); err != nil {
				t.Fatal(err)
			}
			in, _ := r.node.Master(t, "m").Instance(raftfsm.Addr{Host: at.GetHost(), Port: 6379})
			if in.Maintenance == nil || in.Maintenance.Reason != "bad memory" {
				t.Errorf("got %+v; want the maintenance for bad memory", in.Maintenance)
			}
		})
	}
}

func TestExpectedRevisionIsCheckedAtCommit(t *testing.T) {
	r, n := racingHarness(t)
	seen := r.node.Master(t, "m").Revision
	n.first = func() { r.replica(t, "10.0.0.4") }
	_, err := r.server.admin.RemoveMaster(t.Context(),
		&sentinelv1.RemoveMasterRequest{Name: "m", ExpectedRevision: seen})
	wantError(t, err, codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH)
}

func TestUnfencingDoesNotConflictWithRemoveMaster(t *testing.T) {
	for name, conflict := range map[string]bool{"only the limits change": false, "an option changes too": true} {
		t.Run(name, func(t *testing.T) {
			r, n := racingHarness(t)
			m := r.node.Master(t, "m")
			limits := func(f *raftlogv1.Fence) {
				f.Master, f.Generation = "m", m.Generation
				r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Fence{Fence: f}})
			}
			limits(&raftlogv1.Fence{
				Found: []*raftlogv1.WriteLimits{{Instance: m.Address.Proto(), ToWrite: 1, MaxLag: 10}},
			})
			n.waiting = func() {
				limits(&raftlogv1.Fence{PutBack: []*raftlogv1.Address{m.Address.Proto()}})
				if conflict {
					r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: &raftlogv1.Set{
						Name: "m", Options: []*raftlogv1.OptionValue{{Name: "parallel-syncs", Value: "7"}},
					}}})
				}
			}
			q := &sentinelv1.RemoveMasterRequest{Name: "m", ExpectedRevision: r.node.Master(t, "m").Revision}
			resp, err := r.server.admin.RemoveMaster(t.Context(), q)
			if conflict {
				wantError(t, err, codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH)
			} else if err != nil || !resp.GetChanged() || len(resp.GetWarnings()) > 0 {
				t.Errorf("got %v, %v; want the master removed without warnings", resp, err)
			}
		})
	}
}
