package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// watched is the inspection of an instance that three Sentinels monitor, two of them from the same
// host.
func watched() preflight.Inspection {
	return preflight.Inspection{
		Info: &detector.Info{Role: raftfsm.RoleMaster, RunID: "run1"},
		Sentinels: []preflight.ActiveSentinel{
			{Host: "10.0.0.9", ID: "bb"},
			{Host: "10.0.0.8", ID: "aa"},
			{Host: "10.0.0.9", ID: "bb"},
			{Host: "10.0.0.9", ID: "cc"},
			{Host: "10.0.0.8", ID: "aa"},
		},
	}
}

// TestMasterMonitoredBySentinelsStartsPaused checks that a new master that Sentinels monitor is
// paused. The reason names the Sentinels, unless the caller provides a reason.
func TestMasterMonitoredBySentinelsStartsPaused(t *testing.T) {
	const who = "10.0.0.8 (aa), 10.0.0.9 (bb), 10.0.0.9 (cc)"
	for _, c := range []struct {
		name   string
		seen   preflight.Inspection
		given  string
		reason string // The reason of the pause, or "" for no pause.
		warns  string
	}{
		{"no Sentinels", preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}}, "", "", ""},
		{
			"three Sentinels", watched(), "", "Redis Sentinels are still monitoring this master: " + who +
				"; stop them, then resume", "m was added in the paused state: Redis Sentinels",
		},
		{"reason in the request", watched(), "imported", "imported", ""},
		{
			"no address",
			preflight.Inspection{
				Info: &detector.Info{Role: raftfsm.RoleMaster}, Sentinels: []preflight.ActiveSentinel{{}},
			},
			"",
			"Redis Sentinels are still monitoring this master: one at an unknown address; stop them, then resume",
			"was added in the paused state",
		},
		{
			"no ACL permission for the check",
			preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}, SentinelsUnknown: "NOPERM"},
			"",
			"", "could not check whether Redis Sentinels are monitoring 10.0.0.1:6379: NOPERM",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newHarness(t, func(o *Options) { o.Inspector = fakeInspector{"10.0.0.1:6379": c.seen} })
			req := &sentinelv1.MonitorMasterRequest{
				Name: "m", Address: addr("10.0.0.1", 6379), Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)},
				PausedReason: c.given,
				ValidateOnly: true,
			}
			for range 2 {
				resp, err := r.admin.MonitorMaster(t.Context(), req)
				if err != nil {
					t.Fatal(err)
				}
				if got := resp.GetMaster().GetPause().GetReason(); got != c.reason {
					t.Errorf("validate_only %t: paused %q, want %q", req.GetValidateOnly(), got, c.reason)
				}
				if w := strings.Join(resp.GetWarnings(), "; "); (w == "") != (c.warns == "") ||
					!strings.Contains(w, c.warns) {
					t.Errorf("warnings %q, want %q", w, c.warns)
				}
				req.ValidateOnly = false
			}
			// The pause reason is not an option, so a repeated request describes the same master.
			if resp, err := r.admin.MonitorMaster(t.Context(), req); err != nil || resp.GetChanged() {
				t.Errorf("again: got %v, %v; want no change", resp, err)
			}
		})
	}
}

// TestImportArgumentsAreValidated checks that the arguments of an import are validated before any
// instance is inspected.
func TestImportArgumentsAreValidated(t *testing.T) {
	r := newHarness(t)
	for _, c := range []struct {
		alter func(q *sentinelv1.MonitorMasterRequest)
		want  string
	}{
		{func(q *sentinelv1.MonitorMasterRequest) { q.PausedReason = "a\nb" }, "paused_reason: control characters"},
		{func(q *sentinelv1.MonitorMasterRequest) {
			q.PausedReason = strings.Repeat("a", 513)
		}, "paused_reason: the value is 513 bytes long"},
		{func(q *sentinelv1.MonitorMasterRequest) {
			q.Replicas = []*sentinelv1.Address{addr("h", 0)}
		}, "replica of m: port 0"},
		{func(q *sentinelv1.MonitorMasterRequest) {
			q.Replicas = []*sentinelv1.Address{addr("0.0.0.0", 1)}
		}, "replica of m: 0.0.0.0 is the unspecified (wildcard) address"},
	} {
		q := &sentinelv1.MonitorMasterRequest{
			Name: "m", Address: addr("10.0.0.1", 6379), Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)},
		}
		c.alter(q)
		_, err := r.admin.MonitorMaster(t.Context(), q)
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

func metaOf(err error) map[string]string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.GetMetadata()
		}
	}
	return nil
}

// TestScriptPathChangesAreRestricted checks that a script path can be changed only if the node's
// configuration file allows it, and only to a script that can run.
func TestScriptPathChangesAreRestricted(t *testing.T) {
	const script = "/opt/notify"
	withScript := func(path string) *sentinelv1.MasterOptions {
		return &sentinelv1.MasterOptions{Quorum: proto.Int32(2), NotificationScript: &path}
	}
	monitor := func(r *harness, name, host, path string) error {
		_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: name, Address: addr(host, 6379), Options: withScript(path),
		})
		return err
	}
	update := func(r *harness, path string) error {
		_, err := r.admin.UpdateMaster(t.Context(),
			&sentinelv1.UpdateMasterRequest{Name: "m", Options: withScript(path)})
		return err
	}
	check := func(path string) error {
		if path != script {
			return errors.New(path + ": no such file")
		}
		return nil
	}
	r := newHarness(t, func(o *Options) { o.CheckScript = check })
	denied := sentinelv1.ErrorReason_ERROR_REASON_SCRIPTS_DENIED
	wantError(t, monitor(r, "m", "10.0.0.1", script), codes.PermissionDenied, denied)
	r.monitor(t, "m", "10.0.0.1")
	wantError(t, update(r, script), codes.PermissionDenied, denied)
	if err := update(r, ""); err != nil {
		t.Errorf("no change: got %v; want no error", err)
	}

	r = newHarness(t, func(o *Options) { o.CheckScript, o.AllowedScripts = check, []string{script} })
	if err := monitor(r, "m", "10.0.0.1", script); err != nil {
		t.Errorf("an allowed script: got %v; want no error", err)
	}
	wantError(t, update(r, "/other"), codes.PermissionDenied, denied)
	wantError(t, update(r, ""), codes.PermissionDenied, denied)

	r = newHarness(t, func(o *Options) { o.CheckScript, o.ScriptsReconfig = check, true })
	if err := monitor(r, "m", "10.0.0.1", script); err != nil {
		t.Fatal(err)
	}
	if err := monitor(r, "m", "10.0.0.1", script); err != nil {
		t.Errorf("again: got %v; want no error", err)
	}
	for _, err := range []error{monitor(r, "n", "10.0.0.2", "/none"), update(r, "/none")} {
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		if !strings.Contains(err.Error(), "notification-script: /none: no such file") ||
			metaOf(err)["script"] != "notification-script" {
			t.Errorf("got %v, %v; want an error that contains %q, with the script's option in its metadata",
				err, metaOf(err), "notification-script: /none: no such file")
		}
	}
	if err := update(r, ""); err != nil {
		t.Errorf("cleared: got %v; want no error", err)
	}
	if m, _ := r.node.State().Master("m"); m.Options.NotificationScript != "" {
		t.Errorf("the script is %q; want no script", m.Options.NotificationScript)
	}
}

// locked is an inspector for instances that require a password and that Sentinels monitor.
type locked struct{ fakeInspector }

func (locked) Inspect(_ context.Context, _ raftfsm.Addr, o raftfsm.Options) (preflight.Inspection, error) {
	if o.AuthPass.IsZero() {
		return preflight.Inspection{AuthRejected: "NOAUTH"}, nil
	}
	return watched(), nil
}

// TestFirstWorkingPasswordRevealsSentinels checks that the first working password reveals Sentinels
// that could not be seen before.
func TestFirstWorkingPasswordRevealsSentinels(t *testing.T) {
	for _, c := range []struct{ paused, force, refused bool }{
		{false, false, true}, {false, true, true}, {true, false, false},
	} {
		r := newHarness(t, func(o *Options) { o.Inspector = locked{} })
		if m := r.monitor(t, "m", "10.0.0.1"); m.GetMaster().GetPause() != nil {
			t.Fatalf("got %v; want no pause", m)
		}
		if c.paused {
			if _, err := r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m"}); err != nil {
				t.Fatal(err)
			}
		}
		_, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new("sesame")}, Force: c.force,
		})
		if !c.refused {
			if err != nil {
				t.Errorf("%+v: got %v; want no error", c, err)
			}
			continue
		}
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE)
		if !strings.Contains(err.Error(), "10.0.0.8 (aa)") || !strings.Contains(err.Error(), "pause the master first") {
			t.Error(err)
		}
	}
}

// TestManualFailoverIsRefusedWhileSentinelsAreActive checks that every failover and switchover of a
// paused master is refused while Sentinels monitor it, even with force.
func TestManualFailoverIsRefusedWhileSentinelsAreActive(t *testing.T) {
	seen := fakeInspector{
		"10.0.0.1:6379": watched(), "10.0.0.2:6379": {Info: &detector.Info{Role: raftfsm.RoleReplica}},
	}
	fleet := fakeFleet{}
	r := switchoverHarness(t, func(o *Options) { o.Inspector, o.Fleet = seen, fleet })
	pause := func() {
		if _, err := r.admin.PauseMaster(t.Context(),
			&sentinelv1.PauseMasterRequest{Name: "m", Reason: "imported"}); err != nil {
			t.Fatal(err)
		}
	}
	orders := map[string]func() error{
		"switchover": func() error { _, _, err := r.switchover(t); return err },
		"a dry run": func() error {
			_, _, err := r.switchover(t, func(q *sentinelv1.SwitchoverMasterRequest) { q.ValidateOnly = true })
			return err
		},
		"failover": func() error {
			_, err := r.admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: "m", Force: true})
			return err
		},
	}
	pause()
	for name, order := range orders {
		err := order()
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE)
		if r.policy.begun != 0 {
			t.Fatalf("%s: got %v, want a refusal and nothing begun", name, err)
		}
	}
	x, err := r.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
	if err != nil || x.GetCanSwitchover() ||
		!slices.ContainsFunc(x.GetSwitchoverBlockers(), func(b *sentinelv1.Blocker) bool {
			return b.GetCode() == "sentinels_active"
		}) {
		t.Errorf("explain: got %v, %v; want the switchover blocker sentinels_active", x, err)
	}
	hosts, policy := drainHarness(t,
		map[string][]string{"m": {"10.0.0.1", "10.0.0.2"}}, func(o *Options) { o.Inspector = seen })
	if got, err := hosts.drained(t, &sentinelv1.DrainHostRequest{Host: "10.0.0.1"}); err != nil || len(got) != 1 ||
		got[0] != "m 10.0.0.1: Redis..." || policy.orders.Load() != 0 {
		t.Errorf("drain of the host: got %q, %d orders, %v; "+
			"want no switchover, and only a refusal for master m because of Redis Sentinel",
			got, policy.orders.Load(), err)
	}
	// The check does not wait for an unresponsive instance.
	fleet["10.0.0.1:6379"] = detector.Observation{Down: true}
	if _, err := r.admin.FailoverMaster(t.Context(),
		&sentinelv1.FailoverMasterRequest{Name: "m", Force: true}); err != nil {
		t.Errorf("the instance with Sentinels is down: got %v; want no error", err)
	}
}
