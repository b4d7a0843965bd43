package api

import (
	"maps"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestResumePreflightChecksAndOverrides checks that a resume is refused if something would prevent
// a failover. Force overrides only the Sentinel check, and incomplete overrides the others.
// Overridden objections appear in the response and the event.
func TestResumePreflightChecksAndOverrides(t *testing.T) {
	up := func(change func(*preflight.Inspection)) preflight.Inspection {
		i := preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}}
		change(&i)
		return i
	}
	good := up(func(*preflight.Inspection) {})
	locked := func(why string) preflight.Inspection { return preflight.Inspection{AuthRejected: why} }
	const both = ": nothing was changed"
	for _, c := range []struct {
		name              string
		master, replica   preflight.Inspection
		reason            sentinelv1.ErrorReason // Unspecified if the resume is not refused.
		force, incomplete bool                   // The override that is needed.
		never             bool
		wantText          []string // in every refusal and warning
		end               string   // of the refusal
	}{
		{name: "healthy", master: good, replica: good},
		{
			name: "Sentinels only on a replica", master: good, replica: watched(),
			reason: sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
			force:  true,
			wantText: []string{
				"Redis Sentinels are still monitoring m: 10.0.0.7:26379, 10.0.0.8:26379, 10.0.0.9 (cc), 10.9.0.9:26380; stop them first",
			},
			end: both + apierror.ForceHint,
		},
		{
			name: "authentication fails", master: locked("NOAUTH"), replica: good,
			reason:     sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED,
			incomplete: true,
			wantText: []string{
				"authentication failed on 10.0.0.1:6379 (NOAUTH); set the password first: sentinelctl set m auth-pass=-",
			},
			end: both + preflight.IncompleteHint,
		},
		{
			name: "authentication fails everywhere", master: locked("NOAUTH"), replica: locked("WRONGPASS"),
			reason: sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED, never: true,
			wantText: []string{"10.0.0.1:6379 (NOAUTH), 10.0.0.2:6379 (WRONGPASS)"}, end: both,
		},
		{
			name: "missing commands", master: good, replica: up(func(i *preflight.Inspection) {
				i.MissingCommands = []string{"config", "role"}
			}),
			reason: sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING, incomplete: true,
			wantText: []string{"10.0.0.2:6379 (config, role)", "sentinelctl set m rename-command="},
			end:      both + preflight.IncompleteHint,
		},
		{
			name: "everything", master: locked("WRONGPASS"), replica: watched(),
			reason: sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE,
			force:  true, incomplete: true,
			wantText: []string{"10.0.0.8:26379", "authentication failed on 10.0.0.1:6379"}, end: both,
		},
		{
			name: "no ACL permissions", master: good, replica: up(func(i *preflight.Inspection) {
				i.SentinelsUnknown, i.CommandsUnknown = "NOPERM a", "NOPERM b"
			}),
			wantText: []string{"NOPERM a", "NOPERM b"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			seen := fakeInspector{}
			r := newHarness(t, func(o *Options) { o.Inspector = seen })
			r.monitor(t, "m", "10.0.0.1")
			r.replica(t, "10.0.0.2")
			if resp, err := r.admin.ResumeMaster(t.Context(), &sentinelv1.ResumeMasterRequest{Name: "m"}); err != nil ||
				len(resp.GetWarnings()) > 0 {
				t.Fatalf("resume of a master that is not paused: got %v, %v; want no warning or error", resp, err)
			}
			if _, err := r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m"}); err != nil {
				t.Fatal(err)
			}
			seen["10.0.0.1:6379"], seen["10.0.0.2:6379"] = c.master, c.replica
			for _, q := range []struct{ force, incomplete bool }{
				{false, false}, {true, false}, {false, true}, {true, true},
			} {
				enough := !c.never && (q.force || !c.force) && (q.incomplete || !c.incomplete)
				resp, err := r.admin.ResumeMaster(t.Context(),
					&sentinelv1.ResumeMasterRequest{Name: "m", Force: q.force, Incomplete: q.incomplete})
				if enough {
					if err != nil || !resp.GetChanged() || resp.GetMaster().GetPause() != nil {
						t.Fatalf("%+v: got %v, %v; want the master to be resumed", q, resp, err)
					}
					r.wantOverridden(t, resp.GetWarnings(), c.wantText, c.force || c.incomplete)
					return
				}
				if err == nil {
					t.Fatalf("%+v: the master was resumed, want a refusal", q)
				}
				if q.force || q.incomplete {
					continue
				}
				wantError(t, err, codes.FailedPrecondition, c.reason)
				for _, w := range c.wantText {
					if !strings.Contains(err.Error(), w) || !strings.HasSuffix(err.Error(), c.end) {
						t.Errorf("got error %q, want it to contain %q and to end with %q", err, w, c.end)
					}
				}
				if at := metaOf(err)["sentinels"]; c.force &&
					at != "10.0.0.7:26379,10.0.0.8:26379,10.0.0.9,10.9.0.9:26380" {
					t.Errorf("got addresses %q in the metadata, want those of the Sentinels", at)
				}
			}
			if !c.never {
				t.Fatal("every resume was refused, want one to succeed")
			}
		})
	}
}

// wantOverridden checks that the warnings of a resume contain words, and that its event does too if
// they come from objections.
func (r *harness) wantOverridden(t *testing.T, warnings, wantText []string, recorded bool) {
	t.Helper()
	warned, detail := strings.Join(warnings, "; "), ""
	events, _ := r.node.State().EventsSince(raftfsm.Cursor{})
	for e := range events {
		if e.Kind == raftfsm.EventResume {
			detail = e.Detail
		}
	}
	for _, w := range wantText {
		if !strings.Contains(warned, w) || recorded != strings.Contains(detail, w) {
			t.Errorf("got warnings %q and event %q, want %q in both", warned, detail, w)
		}
	}
	if len(wantText) == 0 && warned != "" || strings.Contains(warned, "nothing was changed") {
		t.Errorf(
			"warnings %q; want only the expected warnings, and none that contains %q",
			warned,
			"nothing was changed",
		)
	}
}

// TestDownMasterCanBeResumed checks that a master that is down can be resumed, because its failover
// may be the reason for the resume.
func TestDownMasterCanBeResumed(t *testing.T) {
	r := newHarness(t, func(o *Options) {
		o.Inspector = fakeInspector{"10.0.0.2:6379": {Info: &detector.Info{Role: raftfsm.RoleReplica}}}
	})
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	if _, err := r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m"}); err != nil {
		t.Fatal(err)
	}
	resp, err := r.admin.ResumeMaster(t.Context(), &sentinelv1.ResumeMasterRequest{Name: "m"})
	if err != nil || !resp.GetChanged() || !resp.GetMasterUnresponsive() ||
		!strings.Contains(strings.Join(resp.GetWarnings(), ""), "10.0.0.1:6379 does not respond") {
		t.Errorf("got %v, %v; want a change that reports an unresponsive master, with the warning %q",
			resp, err, "10.0.0.1:6379 does not respond")
	}
}

func TestResumeWithAdoptDescribesTheAdoptedMaster(t *testing.T) {
	for name, duringPause := range map[string]fakeInspector{
		"the old master is down": {
			"10.0.0.2:6379": {Info: &detector.Info{Role: raftfsm.RoleMaster}},
		},
		"the old master is a replica": {
			"10.0.0.1:6379": {Info: &detector.Info{Role: raftfsm.RoleReplica}},
			"10.0.0.2:6379": {Info: &detector.Info{Role: raftfsm.RoleMaster}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inspector := fakeInspector{}
			r := newHarness(t, func(o *Options) { o.Inspector = inspector })
			r.monitor(t, "m", "10.0.0.1")
			r.syncedReplica(t, "10.0.0.2")
			if _, err := r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m"}); err != nil {
				t.Fatal(err)
			}
			maps.Copy(inspector, duringPause)
			resp, err := r.admin.ResumeMaster(t.Context(),
				&sentinelv1.ResumeMasterRequest{Name: "m", Adopt: addr("10.0.0.2", 6379)})
			if err != nil || !resp.GetChanged() || resp.GetMasterUnresponsive() || resp.GetMasterIsReplica() {
				t.Errorf("got %v, %v; want a resumed master that responds and is not a replica", resp, err)
			}
		})
	}
}

// TestTimedPauseCannotReplaceAnIndefinitePause checks that an indefinite pause cannot be replaced
// by a timed one.
func TestTimedPauseCannotReplaceAnIndefinitePause(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	pause := func(why string, ms int64) error {
		_, err := r.admin.PauseMaster(t.Context(),
			&sentinelv1.PauseMasterRequest{Name: "m", Reason: why, DurationMs: ms})
		return err
	}
	for _, c := range []struct {
		why     string
		ms      int64
		refused bool
	}{
		{"deploy", 1000, false},
		{"longer", 2000, false},
		{"Sentinels are in charge", 0, false},
		{"deploy", 1000, true},
		{"another word", 0, false},
	} {
		err := pause(c.why, c.ms)
		if !c.refused {
			if err != nil {
				t.Fatalf("%v: got %v; want no error", c, err)
			}
			continue
		}
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_PAUSED)
		if m, _ := r.node.State().Master("m"); m.Pause.UntilMs != 0 ||
			!strings.Contains(err.Error(), "Resume it first") {
			t.Errorf("got %v, until %d; want the pause to stay unlimited, and an error that contains %q",
				err, m.Pause.UntilMs, "Resume it first")
		}
	}
}

// TestResumeNeedsForceIfNoInstanceResponds checks that a resume needs force if no instance
// responds, because Sentinels could still be active.
func TestResumeNeedsForceIfNoInstanceResponds(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Inspector = fakeInspector{} })
	r.monitor(t, "m", "10.0.0.1")
	if _, err := r.admin.PauseMaster(t.Context(),
		&sentinelv1.PauseMasterRequest{Name: "m", Reason: "imported"}); err != nil {
		t.Fatal(err)
	}
	_, err := r.admin.ResumeMaster(t.Context(), &sentinelv1.ResumeMasterRequest{Name: "m"})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_SENTINELS_ACTIVE)
	if !strings.Contains(err.Error(), "could not check on any instance of m") ||
		!strings.Contains(err.Error(), "connection refused") {
		t.Error(err)
	}
	if resp, err := r.admin.ResumeMaster(t.Context(),
		&sentinelv1.ResumeMasterRequest{Name: "m", Force: true}); err != nil || !resp.GetChanged() {
		t.Errorf("forced: got %v, %v; want a change", resp, err)
	}
}

// TestOnlyAMasterIsAdopted checks that a replica cannot be adopted, because clients could not write
// to it.
func TestOnlyAMasterIsAdopted(t *testing.T) {
	replica := preflight.Inspection{
		Info: &detector.Info{Role: raftfsm.RoleReplica, MasterHost: "10.0.0.1", MasterPort: 6379},
	}
	master := preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster}}
	for _, c := range []struct {
		name   string
		adopt  string
		seen   fakeInspector
		reason string // Empty if the instance is adopted.
	}{
		{"a master", "10.0.0.2", fakeInspector{"10.0.0.1:6379": master, "10.0.0.2:6379": master}, ""},
		{"the recorded master", "10.0.0.1", fakeInspector{"10.0.0.1:6379": master, "10.0.0.2:6379": master}, ""},
		{
			"a replica", "10.0.0.2",
			fakeInspector{"10.0.0.1:6379": master, "10.0.0.2:6379": replica},
			"10.0.0.2:6379 is a replica of 10.0.0.1:6379",
		},
		{
			"the recorded master, now a replica", "10.0.0.1",
			fakeInspector{"10.0.0.1:6379": replica, "10.0.0.2:6379": master},
			"10.0.0.1:6379 is a replica",
		},
		{"a down instance", "10.0.0.2", fakeInspector{"10.0.0.1:6379": master}, "10.0.0.2:6379 does not respond"},
		{
			"an instance that rejects the credentials", "10.0.0.2",
			fakeInspector{"10.0.0.1:6379": master, "10.0.0.2:6379": {AuthRejected: "NOAUTH"}},
			"rejects the credentials (NOAUTH)",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			seen := fakeInspector{"10.0.0.1:6379": master}
			r := newHarness(t, func(o *Options) { o.Inspector = seen })
			r.monitor(t, "m", "10.0.0.1")
			maps.Copy(seen, c.seen)
			r.syncedReplica(t, "10.0.0.2")
			m, _ := r.node.State().Master("m")
			r.node.MustCommit(t, &raftlogv1.Command{
				Op: &raftlogv1.Command_Hold{
					Hold: &raftlogv1.Hold{Name: "m", Generation: m.Generation, Reason: "two masters"},
				},
			})
			resp, err := r.admin.ResumeMaster(t.Context(),
				&sentinelv1.ResumeMasterRequest{Name: "m", Adopt: addr(c.adopt, 6379)})
			if c.reason == "" {
				if err != nil || resp.GetMaster().GetAddress().GetHost() != c.adopt ||
					resp.GetMaster().GetHold() != nil {
					t.Errorf("got %v, %v; want the master at %v, without a hold", resp, err, c.adopt)
				}
				return
			}
			wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER)
			if !strings.Contains(err.Error(), c.reason) {
				t.Error(err)
			}
			if m, _ := r.node.State().Master("m"); m.Hold == nil || m.Address.Host != "10.0.0.1" {
				t.Errorf("got %+v; want a hold, and the master to stay at 10.0.0.1", m)
			}
		})
	}
}
