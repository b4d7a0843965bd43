package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestMonitorMasterPreflightChecks(t *testing.T) {
	master := func(replicas ...string) preflight.Inspection {
		in := &detector.Info{Role: raftfsm.RoleMaster}
		for _, host := range replicas {
			in.Replicas = append(in.Replicas, detector.ReplicaLine{Addr: raftfsm.Addr{Host: host, Port: 6380}})
		}
		return preflight.Inspection{Info: in}
	}
	inspector := fakeInspector{
		"10.0.0.1:6379":  master(),
		"10.0.0.2:6379":  {Info: &detector.Info{Role: raftfsm.RoleReplica, MasterHost: "10.0.0.1", MasterPort: 6379}},
		"10.0.0.3:6379":  {AuthRejected: "NOAUTH Authentication required."},
		"127.0.0.1:6379": master("10.0.0.7", "127.0.0.1"),
		"127.0.0.1:6380": master("127.0.0.1"),
	}
	for name, c := range map[string]struct {
		host   string
		port   uint32
		pass   string
		reason sentinelv1.ErrorReason
		warns  bool
	}{
		"a master":  {host: "10.0.0.1"},
		"a replica": {host: "10.0.0.2", reason: sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER},
		"wrong password": {
			host: "10.0.0.3", pass: "geheim", reason: sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED,
		},
		"password comes later":  {host: "10.0.0.3", warns: true},
		"unresponsive":          {host: "10.0.0.9", warns: true},
		"loopback, remote":      {host: "127.0.0.1", reason: sentinelv1.ErrorReason_ERROR_REASON_LOOPBACK_MASTER},
		"loopback, single host": {host: "127.0.0.1", port: 6380},
	} {
		t.Run(name, func(t *testing.T) {
			r := newHarness(t, func(o *Options) { o.Inspector = inspector })
			req := &sentinelv1.MonitorMasterRequest{
				Name: "m", Address: addr(c.host, max(c.port, 6379)),
				Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)},
			}
			if c.pass != "" {
				req.Options.AuthPass = &c.pass
			}
			resp, err := r.admin.MonitorMaster(t.Context(), req)
			if c.reason == 0 {
				if err != nil || !resp.GetChanged() || (len(resp.GetWarnings()) > 0) != c.warns {
					t.Fatalf("got %v, %v; want a change (with warnings: %t)", resp, err, c.warns)
				}
				return
			}
			wantError(t, err, codes.FailedPrecondition, c.reason)
			if r.node.proposed() != 0 {
				t.Error("a refused change is in the log")
			}
			req.Force = true
			if resp, err := r.admin.MonitorMaster(t.Context(), req); err != nil || len(resp.GetWarnings()) != 1 {
				t.Errorf("forced: got %v, %v; want success with one warning", resp, err)
			}
		})
	}
}

func TestPasswordIsTriedOnEveryInstance(t *testing.T) {
	inspector := fakeInspector{
		"10.0.0.1:6379": {Info: &detector.Info{Role: raftfsm.RoleMaster}},
		"10.0.0.2:6379": {AuthRejected: "WRONGPASS"},
	}
	r := newHarness(t, func(o *Options) { o.Inspector = inspector })
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	r.replica(t, "10.0.0.3")
	req := &sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new("geheim")}}
	_, err := r.admin.UpdateMaster(t.Context(), req)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED)
	if !strings.Contains(err.Error(), "10.0.0.2:6379") || strings.Contains(err.Error(), "10.0.0.1:6379") {
		t.Errorf("got error %q, want one that names only 10.0.0.2:6379", err)
	}
	if m, _ := r.node.State().Master("m"); !m.Options.AuthPass.IsZero() {
		t.Error("the password was committed")
	}
	req.Force = true
	resp, err := r.admin.UpdateMaster(t.Context(), req)
	if err != nil || !resp.GetMaster().GetOptions().GetAuthPassSet() || len(resp.GetWarnings()) != 2 {
		t.Errorf("forced: got %v, %v; want the password to be set, with 2 warnings", resp, err)
	}
}

// plainInspector simulates instances without TLS. Redis reads a TLS handshake as a command and
// waits for the end of the line.
type plainInspector struct{ fakeInspector }

func (p plainInspector) Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (preflight.Inspection, error) {
	if o.TLS == "yes" {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return preflight.Inspection{}, ctx.Err()
	}
	if o.RenameCommand["ping"] != "" {
		return preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}, MissingCommands: []string{"ping"}},
			nil
	}
	return p.fakeInspector.Inspect(ctx, a, o)
}

// TestOptionThatMakesAMasterUnreachableIsRefused checks that an option that would make a healthy master
// unreachable is refused unless it is forced.
func TestOptionThatMakesAMasterUnreachableIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inspector := plainInspector{fakeInspector{"10.0.0.1:6379": {Info: &detector.Info{Role: raftfsm.RoleMaster}}}}
		r := newHarness(t, func(o *Options) { o.Inspector = inspector })
		_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: "m", Address: addr("10.0.0.1", 6379),
			Options: &sentinelv1.MasterOptions{Quorum: new(int32(1)), Tls: sentinelv1.TlsMode_TLS_MODE_YES.Enum()},
		})
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		r.monitor(t, "m", "10.0.0.1")
		req := &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{Tls: sentinelv1.TlsMode_TLS_MODE_YES.Enum()},
		}
		_, err = r.admin.UpdateMaster(t.Context(), req)
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		if m, _ := r.node.State().Master("m"); m.Options.TLS != "" || !strings.Contains(err.Error(), "10.0.0.1:6379") {
			t.Errorf(
				"tls is %q after %v; want it to stay unset, and an error that names 10.0.0.1:6379",
				m.Options.TLS,
				err,
			)
		}
		_, err = r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{RenameCommand: map[string]string{"PING": "nope"}},
		})
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		req.Force = true
		if resp, err := r.admin.UpdateMaster(t.Context(), req); err != nil || !resp.GetChanged() {
			t.Errorf("forced: got %v, %v; want a change", resp, err)
		}
	})
}

// loginInspector accepts the same single set of credentials on every instance.
type loginInspector struct {
	fakeInspector
	user, pass string
}

func (l *loginInspector) Inspect(_ context.Context, _ raftfsm.Addr, o raftfsm.Options) (preflight.Inspection, error) {
	if o.AuthUser != l.user || o.AuthPass.Reveal() != l.pass {
		return preflight.Inspection{AuthRejected: "WRONGPASS"}, nil
	}
	return preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}}, nil
}

// TestCredentialChangeInTwoStepsKeepsAFallback changes the user and then the password, with a typo
// in between, and only then changes them on the instances. The nodes must fall back to working
// credentials throughout.
func TestCredentialChangeInTwoStepsKeepsAFallback(t *testing.T) {
	inspector := &loginInspector{user: "a", pass: "one"}
	r := newHarness(t, func(o *Options) { o.Inspector = inspector })
	r.monitor(t, "m", "10.0.0.1")
	set := func(o *sentinelv1.MasterOptions) *sentinelv1.UpdateMasterResponse {
		t.Helper()
		resp, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{Name: "m", Options: o})
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	set(&sentinelv1.MasterOptions{AuthUser: new("a"), AuthPass: new("one")})
	for _, o := range []*sentinelv1.MasterOptions{
		{AuthUser: new("b")}, {AuthPass: new("tow")}, {AuthPass: new("two")},
	} {
		if w := set(o).GetWarnings(); len(w) != 1 || !strings.Contains(w[0], "not accepted yet by 10.0.0.1:6379") {
			t.Errorf(
				"got %v: warnings %q; want one warning that contains %q",
				o,
				w,
				"not accepted yet by 10.0.0.1:6379",
			)
		}
		if m, _ := r.node.State().Master("m"); m.Options.FormerAuthUser != "a" ||
			m.Options.FormerAuthPass.Reveal() != "one" {
			t.Fatalf(`got %v: the nodes fall back to user %q; want user a with the password "one"`,
				o, m.Options.FormerAuthUser)
		}
	}
	inspector.user, inspector.pass = "b", "two"
	if w := set(&sentinelv1.MasterOptions{AuthPass: new("three")}).GetWarnings(); len(w) != 1 {
		t.Errorf("warnings %q; want one warning", w)
	}
	if m, _ := r.node.State().Master("m"); m.Options.FormerAuthUser != "b" ||
		m.Options.FormerAuthPass.Reveal() != "two" {
		t.Errorf("the nodes fall back to user %q, want the credentials that were accepted last",
			m.Options.FormerAuthUser)
	}
}

// slowInspector takes a fixed time for each instance, as a TLS handshake on a busy host does.
type slowInspector struct {
	loginInspector
	takes time.Duration
	// hung is the host of an instance that never responds.
	hung string
}

func (s *slowInspector) Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (preflight.Inspection, error) {
	takes := s.takes
	if a.Host == s.hung {
		takes = time.Hour
	}
	select {
	case <-time.After(takes):
		return s.loginInspector.Inspect(ctx, a, o)
	case <-ctx.Done():
		return preflight.Inspection{}, ctx.Err()
	}
}

// TestPasswordRotationWithSlowInstances checks that the time to verify the previous password does
// not grow with the number of instances, and that a hung instance does not use it up.
func TestPasswordRotationWithSlowInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inspector := &slowInspector{takes: detector.ExchangeTimeout / 3, hung: "10.0.0.4"}
		r := newHarness(t, func(o *Options) { o.Inspector = inspector })
		r.monitor(t, "m", "10.0.0.1")
		r.replica(t, "10.0.0.2")
		r.replica(t, "10.0.0.3")
		r.replica(t, "10.0.0.4")
		_, err := r.admin.UpdateMaster(t.Context(),
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new("next")}})
		if err != nil {
			t.Error(err)
		}
	})
}
