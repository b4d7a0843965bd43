package ctl

import (
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// planned returns a cluster whose first operation is a finished switchover.
func planned() *cluster {
	fake := sample()
	fake.failovers = []*sentinelv1.Failover{{
		OperationId: "OP4", Master: "cache", Epoch: 4, Kind: sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED,
		From: addr("10.0.0.1", 6379),
		To:   addr("10.0.0.2", 6379), Switched: true, Reason: "requested by 127.0.0.1",
		Outcome:  sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED,
		LossKind: sentinelv1.LossKind_LOSS_KIND_EXACT, LossBytes: new(int64), LeaderNodeId: "n2", BegunAt: at(2001),
		SwitchedAt: at(2010), EndedAt: at(2021),
		BegunRevision: 43, SwitchedRevision: 45, EndedRevision: 47, MaxWaitMs: 5000,
		Candidates: []*sentinelv1.Candidate{
			{Address: addr("10.0.0.2", 6379), Chosen: true, OffsetBytes: 900, Priority: 100, AgeMs: 3},
			{
				Address: addr("fe80::1", 6380), Rejection: "LINK_DOWN", Detail: "link down for 12.5 s",
				OffsetBytes: 800, Priority: 100, AgeMs: 3,
			},
		},
		Steps: []*sentinelv1.Step{
			{Name: "pause", Instance: addr("10.0.0.1", 6379), AtMs: 1.25, TookMs: 0.5},
			{Name: "demote", Instance: addr("10.0.0.1", 6379), AtMs: 4.5, TookMs: 1, Detail: "offset 900"},
			{Name: "promote", Instance: addr("10.0.0.2", 6379), AtMs: 6.75, TookMs: 1.5},
		},
	}}
	return fake
}

// rolledBack turns f into a switchover that was rolled back.
func rolledBack(f *sentinelv1.Failover) {
	f.Switched, f.SwitchedAt, f.Steps = false, nil, f.GetSteps()[:1]
	f.Outcome, f.EndReason = sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED,
		"10.0.0.2:6379 is still 12 bytes behind after 5000 ms"
	f.LossKind, f.LossBytes = sentinelv1.LossKind_LOSS_KIND_UNSPECIFIED, nil
}

// TestSwitchoverAndOperationReportEachOutcome pins the output of operations, and the exit code for each outcome.
func TestSwitchoverAndOperationReportEachOutcome(t *testing.T) {
	removed := func(f *sentinelv1.Failover) {
		rolledBack(f)
		f.Outcome, f.EndReason = sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_REMOVED, "the master was removed"
	}
	for _, c := range []struct {
		name   string
		args   []string
		alter  func(*sentinelv1.Failover)
		status int
	}{
		{"switchover", []string{"switchover", "cache"}, nil, exit.OK},
		{"switchover-verbose", []string{"switchover", "cache", "--verbose"}, nil, exit.OK},
		{
			"switchover-rolled-back",
			[]string{"switchover", "cache", "--to", "10.0.0.2:6379", "--max-wait", "1s"},
			rolledBack, exit.Refused,
		},
		{"switchover-removed", []string{"switchover", "cache"}, removed, exit.Failed},
		{"switchover-same", []string{"switchover", "cache", "--to", "10.0.0.1:6379"}, nil, exit.OK},
		{"switchover-dry-run", []string{"switchover", "cache", "--dry-run"}, nil, exit.OK},
		{"operation", []string{"operation", "OP4"}, nil, exit.OK},
		{"operation-rolled-back", []string{"operation", "OP4"}, rolledBack, exit.OK},
		{"operation-wait", []string{"operation", "OP4", "--wait"}, nil, exit.OK},
		{"operation-wait-rolled-back", []string{"operation", "OP4", "--wait"}, rolledBack, exit.Refused},
		{"operation-unknown", []string{"operation", "OP9"}, nil, exit.Refused},
		{"operation-wait-unknown", []string{"operation", "OP9", "--wait"}, nil, exit.Refused},
	} {
		t.Run(c.name, func(t *testing.T) {
			fake := planned()
			if c.alter != nil {
				c.alter(fake.failovers[0])
			}
			endpoint := fake.serve(t)
			table := ctl(t.Context(), t, endpoint, nil, c.args...)
			doc := ctl(t.Context(), t, endpoint, nil, append(c.args, "-o", "json")...)
			if table.status != c.status || doc.status != c.status {
				t.Errorf("exit %d, as JSON %d, want %d; stderr %q", table.status, doc.status, c.status, table.stderr)
			}
			// The generated IDs differ from run to run.
			id := regexp.MustCompile(`"[0-9a-f]{32}"`)
			golden(t, c.name,
				table.stdout+"--- stderr\n"+table.stderr+"--- json\n"+id.ReplaceAllString(doc.stdout, `"ID"`))
		})
	}
}

// TestSwitchoverSendsOneRequest checks that there is one request, with an ID and the given time
// limit.
func TestSwitchoverSendsOneRequest(t *testing.T) {
	fake := planned()
	r := ctl(t.Context(), t, fake.serve(t), nil, "switchover", "cache", "--to", "10.0.0.2:6379", "--max-wait", "1.5s")
	q, ok := fake.asked[0].(*sentinelv1.SwitchoverMasterRequest)
	if r.status != exit.OK || !ok || q.GetName() != "cache" || q.GetTo().GetHost() != "10.0.0.2" ||
		q.GetMaxWaitMs() != 1500 ||
		len(q.GetRequestId()) != 32 || q.GetValidateOnly() {
		t.Errorf("got exit %d, asked %v, stderr %q; want %d", r.status, fake.asked, r.stderr, exit.OK)
	}
}

// TestSwitchoverExitCodeDependsOnCauseOfFailure checks the exit code for each way in which a switchover can fail.
func TestSwitchoverExitCodeDependsOnCauseOfFailure(t *testing.T) {
	for _, c := range []struct {
		name string
		with func(*cluster)
		args []string
		want int
		says string
	}{
		{"bad wait", nil, []string{"--max-wait", "0s"}, exit.Usage, "between 100ms and 1m"},
		{"bad address", nil, []string{"--to", "host"}, exit.Usage, "HOST:PORT"},
		{"refused", func(c *cluster) {
			c.fail = refusal(t, codes.FailedPrecondition, "is objectively down")
		}, nil, exit.Refused, "is objectively down"},
		{"no leader", func(c *cluster) {
			c.fail = refusal(t, codes.Unavailable, "no leader")
		}, nil, exit.Unreachable, "no leader"},
		{"no node", nil, []string{"--endpoints", "127.0.0.1:1"}, exit.Unreachable, "no node reachable"},
		{"unknown", func(c *cluster) {
			c.fail = refusal(t, codes.DeadlineExceeded, "may or may not")
		}, nil, exit.Unknown, "may or may not\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fake := planned()
			if c.with != nil {
				c.with(fake)
			}
			r := ctl(t.Context(), t, fake.serve(t), nil, append([]string{"switchover", "cache"}, c.args...)...)
			if r.status != c.want || !strings.Contains(r.stderr, c.says) {
				t.Errorf("exit %d, stderr %q; want %d, %q", r.status, r.stderr, c.want, c.says)
			}
			ask := regexp.MustCompile(
				`the operation ID is ([0-9a-f]{32}); to check the outcome, run: sentinelctl operation ([0-9a-f]{32}) --wait\n`,
			)
			if found := ask.MatchString(r.stderr); found != (c.want == exit.Unknown) {
				t.Errorf("got the command that looks up the operation: %t, want %t; stderr %q", found, !found, r.stderr)
			}
		})
	}
}

// TestInterruptedSwitchoverPrintsTheLookupCommand checks that an interrupt prints the command that
// looks up the operation.
func TestInterruptedSwitchoverPrintsTheLookupCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := planned()
		fake.silent = true
		r := execute(interruptAfter(t, 100*time.Millisecond), memoryApp(t, fake), "switchover", "cache")
		if r.status != exit.Interrupted || !strings.Contains(r.stderr, "sentinelctl operation ") ||
			!strings.Contains(r.stderr, "the operation continues in the cluster") {
			t.Errorf(
				"got exit %d, %q; want exit %d and output that contains %q and %q",
				r.status,
				r.stderr,
				exit.Interrupted,
				"sentinelctl operation ",
				"the operation continues in the cluster",
			)
		}
	})
}

// TestOperationWaitIgnoresReplicasThatAreDown checks that a replica that is down does not delay the
// command after the switch.
func TestOperationWaitIgnoresReplicasThatAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := planned()
		f := fake.failovers[0]
		f.Outcome, f.EndedAt = sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED, nil
		for _, in := range fake.masters[0].GetInstances() {
			in.Observation = &sentinelv1.Observation{Connected: true, LinkUp: true, Follows: f.GetTo()}
		}
		fake.masters[0].Instances[2].Observation = &sentinelv1.Observation{Down: true}
		r := execute(t.Context(), memoryApp(t, fake), "operation", "OP4", "--wait")
		if r.status != exit.OK ||
			!strings.Contains(r.stderr, "will be reconfigured when they return: [fe80::1]:6380") ||
			!strings.Contains(r.stdout, "open") {
			t.Errorf("got exit %d, %s, stderr %q; want exit %d and output that contains %q and %q",
				r.status, r.stdout, r.stderr, exit.OK, "will be reconfigured when they return: [fe80::1]:6380", "open")
		}
	})
}

// TestWaitForTheEndOfASwitchoverIsLimited checks that the wait for the end of a switchover is
// limited.
func TestWaitForTheEndOfASwitchoverIsLimited(t *testing.T) {
	fake := planned()
	fake.silent = true
	a := newApp(nil, nil, io.Discard)
	a.session.Settings.Endpoints, a.session.Settings.Timeout = fake.serve(t), time.Second
	defer a.session.Close()
	_, err := a.tracker(false).AwaitEnd(t.Context(), fake.open(), 100*time.Millisecond)
	if exit.Code(err, true, false) != exit.Unknown {
		t.Errorf("got %v; want an error that means exit code %d", err, exit.Unknown)
	}
	// The record has expired, but the operation was started.
	fake.failovers[0].OperationId = "OTHER"
	_, err = a.tracker(false).AwaitEnd(t.Context(), &sentinelv1.Failover{OperationId: "OP4"}, time.Minute)
	if exit.Code(err, true, false) != exit.Unknown || !strings.Contains(err.Error(), "no such operation") {
		t.Errorf("got %v; want it to contain %q", err, "no such operation")
	}
}

func TestAwaitInSyncWaitsUntilReplicaCatchesUp(t *testing.T) {
	says := func(offset, behind int64) *sentinelv1.ExplainMasterResponse {
		return &sentinelv1.ExplainMasterResponse{PlannedCandidates: []*sentinelv1.Candidate{{
			Address: &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}, OffsetBytes: offset, BehindBytes: behind,
		}}}
	}
	for _, c := range []struct {
		name        string
		first, then *sentinelv1.ExplainMasterResponse
		ends        bool
	}{
		{"reaches the earlier offset while writes continue", says(900, 100), says(1000, 70), true},
		{"the first lag was stale, and writes have stopped", says(1000, 400), says(1000, 0), true},
		{"still behind the earlier offset", says(900, 100), says(960, 10), false},
		{"unknown lag", says(1000, -1), says(2000, -1), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := &cluster{masters: []*sentinelv1.Master{{Name: "m"}}, explain: c.then}
			nodes.explainOnce.Store(c.first)
			a := newApp(nil, nil, nil)
			a.session.Settings.Endpoints, a.session.Settings.Timeout = nodes.serve(t), time.Minute
			defer a.session.Close()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			asked := 0
			_, err := a.tracker(true).AwaitInSync(ctx, "m", func(string) bool {
				if asked++; asked == 3 {
					cancel()
				}
				return true
			})
			if ended := err == nil && asked == 2; ended != c.ends || !c.ends && !errors.Is(err, context.Canceled) {
				t.Errorf("got %v after %d responses; want success after the second: %v", err, asked, c.ends)
			}
		})
	}
}

func TestAwaitInSyncAcceptsReplicasThatAreNeverPromoted(t *testing.T) {
	at := &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}
	m := &sentinelv1.Master{Name: "m", SyncSet: &sentinelv1.SyncSet{}, Instances: []*sentinelv1.Instance{
		{Address: at, Observation: &sentinelv1.Observation{LinkUp: true}},
	}}
	for _, rejection := range []string{"priority", "wildcard", "loopback"} {
		t.Run(rejection, func(t *testing.T) {
			nodes := &cluster{masters: []*sentinelv1.Master{m}, explain: &sentinelv1.ExplainMasterResponse{
				PlannedCandidates: []*sentinelv1.Candidate{{Address: at, Rejection: rejection}},
			}}
			a := newApp(nil, nil, nil)
			a.session.Settings.Endpoints, a.session.Settings.Timeout = nodes.serve(t), time.Minute
			defer a.session.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := a.tracker(true).AwaitInSync(ctx, "m", func(string) bool { return true }); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestSwitchoverPromptsIfTheTargetWouldHarmClients checks that only a user at a terminal is asked,
// and only about the target.
func TestSwitchoverPromptsIfTheTargetWouldHarmClients(t *testing.T) {
	for _, c := range []struct {
		args, typed    string
		terminal, asks bool
		status         int
	}{
		{"", "no\n", true, true, exit.Failed},
		{"", "yes\n", true, true, exit.OK},
		{"--to 10.0.0.2:6379", "no\n", true, true, exit.Failed},
		{"--to 10.0.0.3:6379", "", true, false, exit.OK},
		{"--yes", "", true, false, exit.OK},
		{"--dry-run", "", true, false, exit.OK},
		{"", "", false, false, exit.OK},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake, full := planned(), addr("10.0.0.2", 6379)
			fake.explain.PlannedWinner = full
			fake.explain.PlannedCandidates = []*sentinelv1.Candidate{
				{Address: full, Chosen: true, Harms: []*sentinelv1.Harm{{Code: "maxmemory", Detail: "it is full"}}},
			}
			a := memoryApp(t, fake)
			a.console.In, a.console.IsTerminal = strings.NewReader(c.typed), func(any) bool { return c.terminal }
			r := execute(t.Context(), a, strings.Fields("switchover cache "+c.args)...)
			asked, switched := strings.Contains(r.stderr, "it is full"), strings.Contains(r.stdout, "is now the master")
			if r.status != c.status || asked != c.asks || switched && r.status != exit.OK {
				t.Errorf("%+v: got exit %d:\n%s%s", c, r.status, r.stdout, r.stderr)
			}
		})
	}
}
