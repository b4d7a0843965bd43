package api

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/api/request"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// TestInvalidArgumentErrorsNameFieldAndValue checks that an invalid argument causes a clear error
// and adds nothing to the log.
func TestInvalidArgumentErrorsNameFieldAndValue(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "known", "10.0.0.9")
	before := r.node.State()
	quorum := func(n int32) *sentinelv1.MasterOptions { return &sentinelv1.MasterOptions{Quorum: new(n)} }
	monitor := func(name string, a *sentinelv1.Address, o *sentinelv1.MasterOptions) func() error {
		return func() error {
			_, err := r.admin.MonitorMaster(t.Context(),
				&sentinelv1.MonitorMasterRequest{Name: name, Address: a, Options: o})
			return err
		}
	}
	update := func(o *sentinelv1.MasterOptions, mask ...string) func() error {
		return func() error {
			_, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
				Name: "known", Options: o, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask},
			})
			return err
		}
	}
	for name, c := range map[string]struct {
		call  func() error
		words []string
	}{
		"quorum 0": {
			monitor("m", addr("10.0.0.1", 6379), quorum(0)), []string{"master m", "quorum", "1 or greater"},
		},
		"no quorum": {monitor("m", addr("10.0.0.1", 6379), nil), []string{"master m", "quorum"}},
		"control characters": {
			monitor("m\n2", addr("10.0.0.1", 6379), quorum(1)), []string{`m\n2`, "control characters"},
		},
		"empty name":        {monitor("", addr("10.0.0.1", 6379), quorum(1)), []string{"name"}},
		"bad host":          {monitor("m", addr("10.0.0.1 x", 6379), quorum(1)), []string{"master m", "10.0.0.1 x"}},
		"no address":        {monitor("m", nil, quorum(1)), []string{"master m", "address"}},
		"port 0":            {monitor("m", addr("10.0.0.1", 0), quorum(1)), []string{"master m", "port 0"}},
		"port 70000":        {monitor("m", addr("10.0.0.1", 70000), quorum(1)), []string{"master m", "70000"}},
		"port over 32 bits": {monitor("m", addr("10.0.0.1", 1<<32-1), quorum(1)), []string{"master m", "port"}},
		"unknown path":      {update(nil, "down_after"), []string{"down_after", "down_after_ms"}},
		"nothing to set":    {update(nil), []string{"nothing to set"}},
		"no default":        {update(nil, "quorum"), []string{"quorum"}},
		"negative": {
			update(&sentinelv1.MasterOptions{DownAfterMs: proto.Int64(-1)}), []string{"down-after-milliseconds", "-1"},
		},
		"script with newline": {
			update(&sentinelv1.MasterOptions{NotificationScript: new("/a\nb")}),
			[]string{"notification-script", "control characters"},
		},
		"unknown tls": {update(&sentinelv1.MasterOptions{Tls: sentinelv1.TlsMode(9).Enum()}), []string{"tls", "9"}},
		"one good, one bad": {
			update(&sentinelv1.MasterOptions{ParallelSyncs: proto.Int32(2), DownAfterMs: proto.Int64(0)}),
			[]string{"down-after-milliseconds"},
		},
		"page size": {func() error {
			_, err := r.app.ListMasters(t.Context(), &sentinelv1.ListMastersRequest{PageSize: 1001})
			return err
		}, []string{"page_size", "1001"}},
		"reason": {func() error {
			_, err := r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "known", Reason: "a\x00b"})
			return err
		}, []string{"reason", "control characters"}},
		"name with a bidirectional override": {
			monitor("r\u202etl", addr("10.0.0.1", 6379), quorum(1)), []string{"master name", "control characters"},
		},
		"reason with a bidirectional override": {func() error {
			_, err := r.admin.PauseMaster(t.Context(),
				&sentinelv1.PauseMasterRequest{Name: "known", Reason: "r\u202etl"})
			return err
		}, []string{"reason", "control characters"}},
		"pattern": {func() error {
			_, err := r.admin.ResetMasters(t.Context(), &sentinelv1.ResetMastersRequest{})
			return err
		}, []string{"pattern"}},
		"adopt and enforce": {func() error {
			_, err := r.admin.ResumeMaster(t.Context(), &sentinelv1.ResumeMasterRequest{
				Name: "known", Adopt: addr("10.0.0.9", 6379), Enforce: true,
			})
			return err
		}, []string{"adopt", "enforce"}},
		"consistency": {func() error {
			_, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "known", Consistency: 9})
			return err
		}, []string{"consistency", "9"}},
	} {
		t.Run(name, func(t *testing.T) {
			err := c.call()
			wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
			for _, w := range c.words {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("got error %q, want it to contain %q", err, w)
				}
			}
			if r.node.State() != before {
				t.Error("the state changed")
			}
		})
	}
}

// TestRepeatedChangesChangeNothing makes each change twice. The second request must return changed
// = false and add nothing to the log.
func TestRepeatedChangesChangeNothing(t *testing.T) {
	type change interface{ GetChanged() bool }
	r := newHarness(t)
	for _, step := range []struct {
		name string
		call func() (change, error)
	}{
		{"monitor", func() (change, error) {
			return r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
				Name: "m", Address: addr("10.0.0.1", 6379), Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)},
			})
		}},
		{"update", func() (change, error) {
			return r.admin.UpdateMaster(t.Context(),
				&sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{
					DownAfterMs: proto.Int64(1000), AuthPass: new("geheim"),
					RenameCommand: map[string]string{"CONFIG": "abc"},
				}})
		}},
		{"pause", func() (change, error) {
			return r.admin.PauseMaster(t.Context(), &sentinelv1.PauseMasterRequest{Name: "m", Reason: "upgrade"})
		}},
		{"resume", func() (change, error) {
			return r.admin.ResumeMaster(t.Context(), &sentinelv1.ResumeMasterRequest{Name: "m"})
		}},
		{"forget", func() (change, error) {
			if _, known := r.node.State().Owner(raftfsm.Addr{Host: "10.0.0.2", Port: 6379}); !known &&
				r.node.proposed() < 5 {
				r.replica(t, "10.0.0.2")
			}
			return r.admin.ForgetReplica(t.Context(), &sentinelv1.ForgetReplicaRequest{Address: addr("10.0.0.2", 6379)})
		}},
		{"remove", func() (change, error) {
			return r.admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "m"})
		}},
	} {
		first, err := step.call()
		if err != nil || !first.GetChanged() {
			t.Fatalf("got %s: changed %v, %v; want a change", step.name, first.GetChanged(), err)
		}
		proposed := r.node.proposed()
		second, err := step.call()
		if err != nil || second.GetChanged() || r.node.proposed() != proposed {
			t.Fatalf("got %s again: changed %v, %d entries, %v; want no change and no new entries",
				step.name, second.GetChanged(), r.node.proposed()-proposed, err)
		}
	}
	_, err := r.admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "never"})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND)
}

func TestMonitorMasterDetectsDuplicates(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	monitor := func(name, host string, quorum int32) (*sentinelv1.MonitorMasterResponse, error) {
		return r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
			Name: name, Address: addr(host, 6379), Options: &sentinelv1.MasterOptions{Quorum: new(quorum)},
		})
	}
	if resp, err := monitor("m", "10.0.0.2", 2); err != nil || resp.GetChanged() ||
		resp.GetMaster().GetAddress().GetHost() != "10.0.0.1" {
		t.Errorf("by a replica's address: got %v, %v; want no change, and the master at 10.0.0.1", resp, err)
	}
	_, err := monitor("m", "10.0.0.3", 2)
	wantError(t, err, codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER)
	_, err = monitor("m", "10.0.0.1", 3)
	wantError(t, err, codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER)
	_, err = monitor("other", "10.0.0.2", 2)
	wantError(t, err, codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_ADDRESS_TAKEN)
	if !strings.Contains(err.Error(), "other") || !strings.Contains(err.Error(), "master m;") {
		t.Errorf("got error %q, want one that names both masters", err)
	}
}

func TestUpdateMaskSelectsOptionsToChangeOrReset(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	update := func(o *sentinelv1.MasterOptions, mask ...string) *sentinelv1.MasterOptions {
		t.Helper()
		resp, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: o, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask},
		})
		if err != nil {
			t.Fatal(err)
		}
		return resp.GetMaster().GetOptions()
	}
	o := update(&sentinelv1.MasterOptions{
		DownAfterMs: proto.Int64(500), ParallelSyncs: proto.Int32(3), Tls: sentinelv1.TlsMode_TLS_MODE_YES.Enum(),
		RenameCommand: map[string]string{"CONFIG": "x", "SLAVEOF": "y"},
	})
	if o.GetDownAfterMs() != 500 || o.GetParallelSyncs() != 3 || o.GetTls() != sentinelv1.TlsMode_TLS_MODE_YES ||
		len(o.GetRenameCommand()) != 2 {
		t.Errorf("set fields: got %v; want a down-after of 500 ms, 3 parallel syncs, TLS and 2 renamed commands", o)
	}
	o = update(&sentinelv1.MasterOptions{DownAfterMs: proto.Int64(600), ParallelSyncs: proto.Int32(9)}, "down_after_ms")
	if o.GetDownAfterMs() != 600 || o.GetParallelSyncs() != 3 {
		t.Errorf("got options %v, want only those that the mask names changed", o)
	}
	o = update(&sentinelv1.MasterOptions{RenameCommand: map[string]string{"CONFIG": "z"}}, "down_after_ms",
		"rename_command", "tls")
	if o.GetDownAfterMs() != 30000 || r.node.Master(t, "m").Options.RenameCommand["config"] != "z" ||
		len(o.GetRenameCommand()) != 1 || o.GetTls() != 0 {
		t.Errorf("got options %v, want the defaults and the whole new map", o)
	}
}

func TestExpectedRevisionAndValidateOnly(t *testing.T) {
	r := newHarness(t)
	m := r.monitor(t, "m", "10.0.0.1").GetMaster()
	before := r.node.State()
	up, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
		Name: "m", ValidateOnly: true, Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(7)},
	})
	if err != nil || !up.GetChanged() || up.GetMaster().GetOptions().GetQuorum() != 7 || len(up.GetWarnings()) != 1 {
		t.Errorf("validate only: got %v, %v; want a preview with quorum 7 and one warning", up, err)
	}
	_, err = r.admin.RemoveMaster(t.Context(),
		&sentinelv1.RemoveMasterRequest{Name: "m", ExpectedRevision: m.GetRevision() + 1})
	wantError(t, err, codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH)
	if r.node.State() != before {
		t.Fatal("the state changed")
	}
	if resp, err := r.admin.RemoveMaster(t.Context(),
		&sentinelv1.RemoveMasterRequest{Name: "m", ExpectedRevision: m.GetRevision()}); err != nil ||
		!resp.GetChanged() {
		t.Errorf("at the right revision: got %v, %v; want a change", resp, err)
	}
}

// TestPasswordIsNeverReturnedOrLogged searches all responses, watch messages and log lines for the
// password.
func TestPasswordIsNeverReturnedOrLogged(t *testing.T) {
	const secret = "s3cr3t-w0rd"
	var log bytes.Buffer
	r := newHarness(t, func(o *Options) {
		o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	r.monitor(t, "m", "10.0.0.1")
	up, err := r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
		Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new(secret)},
	})
	if err != nil {
		t.Fatal(err)
	}
	get, _ := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m"})
	list, _ := r.app.ListMasters(t.Context(), &sentinelv1.ListMastersRequest{})
	answers := []proto.Message{up, get, list}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	events, err := r.app.WatchEvents(ctx, &sentinelv1.WatchEventsRequest{After: &sentinelv1.EventCursor{}})
	if err != nil {
		t.Fatal(err)
	}
	for {
		e, err := events.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if e.GetSynced() != nil {
			break
		}
		answers = append(answers, e)
	}
	for _, a := range answers {
		if text := prototext.Format(a); strings.Contains(text, secret) {
			t.Errorf("a %T contains the password", a)
		}
	}
	_, err = r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
		Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new(secret + "\n")},
	})
	if err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("error %v; want an error that does not reveal %q", err, secret)
	}
	if strings.Contains(log.String(), secret) {
		t.Error("the log contains the password")
	}
	if !get.GetMaster().GetOptions().GetAuthPassSet() || get.GetMaster().GetOptions().AuthPass != nil {
		t.Errorf("options %v; want auth_pass_set, and no password", get.GetMaster().GetOptions())
	}
}

// TestErrorsWithoutARaftMajority checks the errors without a majority, which must arrive before the
// deadline. They report that nothing was changed or, if the command was sent, that the outcome is
// unknown.
func TestErrorsWithoutARaftMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "m", "10.0.0.1")
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = true })
		client := sentinelv1.NewAdminServiceClient(r.server.Direct())
		began := time.Now()
		_, err := client.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "m"})
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT)
		if took := time.Since(began); took > request.DefaultTimeout {
			t.Errorf("took %v; want at most %v", took, request.DefaultTimeout)
		}
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = false })
		r.node.Set(func(b *fakenode.Behavior) { b.ProposeErr = errUnknown })
		_, err = r.admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "m"})
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME)
		r.node.Set(func(b *fakenode.Behavior) { b.ReadErr = errNoLeader })
		_, err = r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m"})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		got, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{
			Name: "m", Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
		})
		if err != nil || got.GetAgeMs() != 7 {
			t.Errorf("local read: got %v, %v; want a state that is 7 ms old", got, err)
		}
		r.node.Set(func(b *fakenode.Behavior) { b.LocalErr = errLoading })
		_, err = r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{
			Name: "m", Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
		})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_LOADING)
	})
}

// TestUnknownOutcomeIsResolvedFromTheState checks that a proposal with an unknown outcome is looked
// up in the state instead of being repeated.
func TestUnknownOutcomeIsResolvedFromTheState(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.node.afterCommitErr = errUnknown
	set := func(quorum int32) (*sentinelv1.UpdateMasterResponse, error) {
		return r.admin.UpdateMaster(t.Context(), &sentinelv1.UpdateMasterRequest{
			Name: "m", Options: &sentinelv1.MasterOptions{Quorum: &quorum},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"quorum"}},
		})
	}
	before := r.node.State().Index()
	got, err := set(3)
	if err != nil || !got.GetChanged() || got.GetMaster().GetOptions().GetQuorum() != 3 ||
		r.node.State().Index() != before+1 {
		t.Errorf("committed: got %v, %v; want quorum 3, committed at index %v", got, err, before+1)
	}
	r.node.afterCommitErr = nil
	r.node.Set(func(b *fakenode.Behavior) { b.ProposeErr = errUnknown })
	_, err = set(4)
	wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME)
}
