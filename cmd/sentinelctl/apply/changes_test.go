package apply

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestOverallErrorMessageAndExitCode checks that the message and the exit code claim no more than
// is known.
func TestOverallErrorMessageAndExitCode(t *testing.T) {
	made := func(name string, code codes.Code) *applyplan.Change {
		d := &applyplan.Change{Name: name, Action: "set"}
		d.Err = status.Error(code, "why")
		d.Done = d.Err == nil
		return d
	}
	left := &applyplan.Change{Name: "left", Action: "differs"}
	left.Unresolved = true
	for _, c := range []struct {
		name    string
		changes []*applyplan.Change
		dry     bool
		status  int
		says    string
		not     string
	}{
		{
			"unknown",
			[]*applyplan.Change{made("m", codes.DeadlineExceeded)},
			false, exit.Unknown,
			"the changes to m may or may not have been applied", "nothing was changed",
		},
		{
			"unknown and refused",
			[]*applyplan.Change{made("m", codes.DeadlineExceeded), made("n", codes.NotFound), made("o", codes.OK)},
			false, exit.Unknown, "definitely failed: n", "everything else",
		},
		{
			"one refused",
			[]*applyplan.Change{made("m", codes.NotFound), made("o", codes.OK)},
			false, exit.Failed,
			"everything else is up to date", "",
		},
		{
			"one refused, one unresolved",
			[]*applyplan.Change{made("m", codes.NotFound), made("o", codes.OK), left},
			false, exit.Failed, "differences remain in: left", "everything else",
		},
		{
			"dry, refused",
			[]*applyplan.Change{made("m", codes.NotFound)},
			true, exit.CheckFailed,
			"would fail: m; nothing was changed", "the dry run found no errors",
		},
		{
			"dry, differs",
			[]*applyplan.Change{made("m", codes.OK)},
			true, exit.CheckFailed,
			"the dry run found no errors, and nothing was changed; pending changes: m", "",
		},
		{
			"dry, one of each",
			[]*applyplan.Change{made("m", codes.OK), made("n", codes.NotFound), left},
			true,
			exit.CheckFailed,
			"pending changes: m; differences would remain in: left; would fail: n; nothing was changed",
			"the dry run found no errors",
		},
		{
			"dry, no leader",
			[]*applyplan.Change{made("m", codes.Unavailable)},
			true, exit.Unreachable,
			"could not check: m", "",
		},
		{
			"dry, forbidden",
			[]*applyplan.Change{made("o", codes.OK), made("m", codes.PermissionDenied)},
			true,
			exit.Forbidden, "could not check", "",
		},
		{
			"dry, timeout",
			[]*applyplan.Change{made("m", codes.DeadlineExceeded)},
			true, exit.Unknown,
			"could not check: m", "",
		},
		{
			"dry, interrupted",
			[]*applyplan.Change{made("m", codes.Canceled)},
			true, exit.Interrupted,
			"could not check: m", "",
		},
	} {
		err := overallError(c.changes, c.dry)
		if err == nil {
			err = errors.New("no error")
		}
		if s := exit.Code(err, true, false); s != c.status || !strings.Contains(err.Error(), c.says) ||
			c.not != "" && strings.Contains(err.Error(), c.not) {
			t.Errorf("%s: got exit %d, %q; want %d, with %q and without %q", c.name, s, err, c.status, c.says, c.not)
		}
	}
}

// TestChangesRunConcurrentlyUntilClusterIsUnreachable checks that changes after the first run
// concurrently, that none starts once the cluster is unreachable, and that they keep their order.
func TestChangesRunConcurrentlyUntilClusterIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var met sync.WaitGroup
		met.Add(maxConcurrentChanges)
		var changes []*applyplan.Change
		for i := range 3 * maxConcurrentChanges {
			changes = append(changes,
				&applyplan.Change{Name: strconv.Itoa(i), Action: "set", Request: &sentinelv1.UpdateMasterRequest{}})
		}
		began := time.Now()
		try := func(_ context.Context, c *applyplan.Change, _ bool) (bool, error) {
			i := slices.Index(changes, c)
			if i == maxConcurrentChanges && time.Since(began) > 0 {
				return false, status.Error(codes.Unavailable, "no leader") // a retry
			}
			if i >= 1 && i <= maxConcurrentChanges {
				met.Done()
				met.Wait() // Blocks forever unless the changes run concurrently.
			}
			if i == maxConcurrentChanges {
				synctest.Wait() // Goroutines start in any order, so let them fill the free slots first.
				return false, status.Error(codes.Unavailable, "no leader")
			}
			if i > maxConcurrentChanges {
				time.Sleep(2 * leaderWait) // In virtual time, this keeps the slots busy until the wait expires.
			}
			return true, nil
		}
		(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(t.Context(), try, changes, false)
		tried := slices.IndexFunc(changes, func(d *applyplan.Change) bool {
			return strings.HasPrefix(d.Error, "skipped: no leader")
		})
		if tried != 2*maxConcurrentChanges {
			t.Errorf("got %d tried, want %d", tried, 2*maxConcurrentChanges)
		}
		for i, d := range changes {
			if d.Done != (i != maxConcurrentChanges && i < tried) || (d.Err == nil) != d.Done {
				t.Errorf("change %d: got done %t, error %v; want done %t", i, d.Done, d.Err,
					i != maxConcurrentChanges && i < tried)
			}
		}
	})
}

func TestManyChangesArePaced(t *testing.T) {
	for _, c := range []struct {
		name    string
		changes int
		dryRun  bool
		want    time.Duration
	}{
		{"within the limit", unpacedChanges, false, 0},
		{"beyond the limit", unpacedChanges + 100, false, 100 * changeInterval},
		{"dry run", unpacedChanges + 100, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				changes := make([]*applyplan.Change, c.changes)
				for i := range changes {
					changes[i] = &applyplan.Change{Action: "set", Request: &sentinelv1.UpdateMasterRequest{}}
				}
				succeed := func(context.Context, *applyplan.Change, bool) (bool, error) { return true, nil }
				began := time.Now()
				a := &Applier{Console: &console.Console{Err: io.Discard}}
				a.attemptAll(t.Context(), succeed, changes, c.dryRun)
				if took := time.Since(began); took != c.want {
					t.Errorf("the changes took %v; want %v", took, c.want)
				}
			})
		})
	}
}

// An interrupt between two paced changes leaves no doubt about the changes that were not sent.
func TestInterruptSkipsTheRemainingPacedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := make([]*applyplan.Change, unpacedChanges+10)
		for i := range changes {
			changes[i] = &applyplan.Change{Action: "set", Request: &sentinelv1.UpdateMasterRequest{}}
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(changeInterval*5/2, cancel)
		try := func(ctx context.Context, _ *applyplan.Change, _ bool) (bool, error) { return true, ctx.Err() }
		(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(ctx, try, changes, false)
		for i, c := range changes {
			if sent := i < unpacedChanges+2; c.Done != sent || c.Skipped == sent {
				t.Errorf("change %d: got done %t, skipped %t; want done %t", i, c.Done, c.Skipped, sent)
			}
		}
	})
}

// TestChangeWithUnknownOutcomeIsRetriedOnce checks that a change with an unknown outcome, as after
// a leader change, is sent once more.
func TestChangeWithUnknownOutcomeIsRetriedOnce(t *testing.T) {
	for _, c := range []struct {
		name    string
		answers []error
		dry     bool
		done    bool
		tries   int
	}{
		{"the retry succeeds", []error{status.Error(codes.DeadlineExceeded, "why"), nil}, false, true, 2},
		{
			"the retry times out too", []error{
				status.Error(codes.DeadlineExceeded, "why"), status.Error(codes.DeadlineExceeded, "why"),
			}, false, false, 2,
		},
		{"refused", []error{status.Error(codes.NotFound, "why")}, false, false, 1},
		{"dry", []error{status.Error(codes.DeadlineExceeded, "why")}, true, false, 1},
	} {
		d, tries := &applyplan.Change{Name: "m", Action: "set", Request: &sentinelv1.UpdateMasterRequest{}}, 0
		try := func(context.Context, *applyplan.Change, bool) (bool, error) {
			tries++
			return false, c.answers[tries-1] // The first attempt has already made the change.
		}
		_ = (&Applier{Console: &console.Console{Err: io.Discard}}).attempt(t.Context(), try, d, c.dry)
		if d.Done != c.done || (d.Err == nil) != c.done || tries != c.tries || d.Action != "set" {
			t.Errorf("%s: got done %t, action %s, error %v, %d tries; want done %t, action set, %d tries", c.name,
				d.Done, d.Action, d.Err, tries, c.done, c.tries)
		}
	}
}

// TestFailedRetryLeavesOutcomeUnknown checks that a change that timed out is not reported as
// unchanged, however its second attempt fails.
func TestFailedRetryLeavesOutcomeUnknown(t *testing.T) {
	for second, want := range map[codes.Code]struct {
		code int
		text string
	}{
		codes.Unavailable: {exit.Unknown, "to m may or may not have been applied (definitely failed: n)"},
		codes.Aborted:     {exit.Unknown, "to m may or may not have been applied (definitely failed: n)"},
		codes.Canceled:    {exit.Interrupted, "to m may or may not have been applied (definitely failed: n)"},
	} {
		changes := []*applyplan.Change{
			{Name: "m", Action: "set", Request: &sentinelv1.UpdateMasterRequest{}},
			{Name: "n", Action: "set", Request: &sentinelv1.UpdateMasterRequest{}},
		}
		next := codes.DeadlineExceeded
		try := func(context.Context, *applyplan.Change, bool) (bool, error) {
			err := status.Error(next, "why")
			next = second
			return false, err
		}
		(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(t.Context(), try, changes, false)
		err := overallError(changes, false)
		if code := exit.Code(err, true, false); code != want.code || !strings.Contains(err.Error(), want.text) {
			t.Errorf("%v: got exit %d, %v; want %v", second, code, err, want)
		}
	}
}
