package ctl

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// failoverCmd returns "failover", which promotes a replica and may lose unreplicated writes.
func failoverCmd(a *app) *cobra.Command {
	var to string
	var force, yes, dry bool
	cmd := &cobra.Command{
		Use:   "failover NAME",
		Short: "Promote a replica to master; unreplicated writes are lost",
		Long: `Promote a replica to master. Writes that have not reached the replica are lost, and the command
reports the size of the loss. If the master is healthy, use switchover instead, which loses no
writes.

The master must be objectively down (ODOWN), unless you use --force. The command prints each step,
and exits when every running replica replicates from the new master.

A quarantined instance is promoted only if you select it with --to, or if it is a member of the
in-sync set. The current master and the replicas then resync from that instance, which replaces
their data.

In synchronous mode, a member of the in-sync set has every write that was acknowledged through a
proxy. If the replica is not a member, the command prints a warning before it starts the failover.`,
		Example: `  # Promote the best replica of a master that is down
  sentinelctl failover mymaster

  # Promote a specific replica, even if the master is up
  sentinelctl failover mymaster --force --to 10.0.0.2:6379`,
		Args:              argsBetween(1, 1),
		Annotations:       startsOperation,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.FailoverMasterRequest{
				Name: args[0], Force: force, RequestId: operation.NewID(), ValidateOnly: dry,
			}
			if to != "" {
				var err error
				if q.To, err = session.ParseAddress(to); err != nil {
					return err
				}
			}
			return preview.Repeat(a.console, yes, func() error { return runFailover(cmd.Context(), a, q, yes) })
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "promote the replica at `HOST:PORT` instead of the best one")
	cmd.Flags().BoolVar(&force, "force", false, "fail over even if the master is not objectively down")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "print the planned failover without changing anything")
	addYesFlag(cmd, &yes)
	_ = cmd.RegisterFlagCompletionFunc("to", completer{a}.replica)
	return cmd
}

// runFailover asks for confirmation unless yes is set, and performs a manual failover. If q names
// the current master, it succeeds without starting a failover. For a dry run, it only prints the plan.
func runFailover(ctx context.Context, a *app, q *sentinelv1.FailoverMasterRequest, yes bool) error {
	r := a.session.Reader()
	before, err := r.Master(ctx, q.GetName())
	if err != nil {
		return err
	}
	m := before.GetMaster()
	if q.GetTo() != nil && proto.Equal(q.GetTo(), m.GetAddress()) && m.GetFailover() == nil && !r.IsLocal() {
		return printAlreadyMaster(a.console, &sentinelv1.FailoverMasterResponse{
			ClusterId: before.GetClusterId(), Revision: before.GetRevision(), Epoch: m.GetEpoch(),
		}, q)
	}
	start := func(q *sentinelv1.FailoverMasterRequest) error { return startFailover(ctx, a, m, q) }
	if yes && !q.GetValidateOnly() && m.GetSyncSet() == nil {
		return start(q)
	}
	// Validate first, so that the user is not asked to confirm a request that would be refused.
	trial := proto.CloneOf(q)
	trial.ValidateOnly = true
	resp, err := a.session.API.FailoverMaster(ctx, trial)
	if err != nil {
		return err
	}
	planned := resp.GetFailover()
	warnOutsidePromise(a.console, m, planned)
	switch {
	case q.GetValidateOnly() || planned == nil:
		if render.InstanceAt(m, planned.GetTo()).GetQuarantine() != nil {
			a.console.Noticef("warning: this would %s", failoverPrompt(m, planned))
		}
		return printPlannedFailover(a.console, resp, q)
	case yes:
		return start(q)
	}
	if err := a.console.Confirm(false, "%s", failoverPrompt(m, planned)); err != nil {
		return err
	}
	confirmed := proto.CloneOf(q)
	confirmed.ExpectedMaster, confirmed.To = m.GetAddress(), planned.GetTo()
	// The user has accepted an objection to the replica only if the prompt showed one.
	confirmed.EligibleOnly = q.GetTo() == nil || chosenCandidate(planned).GetDetail() == ""
	err = preview.Commit(ctx, a.session, m, func(*sentinelv1.Master) error { return start(confirmed) })
	return markIneligibleAsOutdated(err)
}

// markIneligibleAsOutdated makes [preview.Repeat] ask again if a confirmed replica can no longer be
// promoted.
func markIneligibleAsOutdated(err error) error {
	if reason, _ := exit.Reason(err); reason == "NO_GOOD_REPLICA" {
		return preview.Outdated(err)
	}
	return err
}

// chosenCandidate returns the measurements of the replica that f promotes, or nil.
func chosenCandidate(f *sentinelv1.Failover) *sentinelv1.Candidate {
	if i := slices.IndexFunc(f.GetCandidates(), (*sentinelv1.Candidate).GetChosen); i >= 0 {
		return f.GetCandidates()[i]
	}
	return nil
}

// startFailover starts a manual failover of m, follows it and prints its record. It fails if the
// master was not switched.
func startFailover(ctx context.Context, a *app, m *sentinelv1.Master, q *sentinelv1.FailoverMasterRequest) error {
	tracker := a.tracker(false)
	resp, err := a.session.API.FailoverMaster(ctx, q)
	if err != nil {
		return tracker.ReportID(ctx, err, q.GetRequestId())
	}
	if resp.GetFailover() == nil {
		return printAlreadyMaster(a.console, resp, q)
	}
	limit := time.Duration(m.GetOptions().GetFailoverTimeoutMs())*time.Millisecond + operation.Grace
	f, err := tracker.AwaitEnd(ctx, resp.GetFailover(), limit)
	if err != nil {
		return tracker.ReportID(ctx, err, resp.GetOperationId())
	}
	resp.Failover = f
	if err := a.console.Print(resp, func() *render.Table { return render.Failover(f) }); err != nil {
		return err
	}
	return operation.Outcome(f)
}

// warnOutsidePromise prints a warning if a planned failover in synchronous mode would promote a
// replica that is not a suitable member of the in-sync set. planned may be nil.
func warnOutsidePromise(out *console.Console, m *sentinelv1.Master, planned *sentinelv1.Failover) {
	if m.GetSyncSet() == nil || planned == nil || render.IsSyncMember(m, planned.GetTo()) {
		return
	}
	why := "is not a member of the in-sync set of " + m.GetName()
	if u := render.InstanceAt(m, planned.GetTo()).GetUnsuitability(); u != nil {
		why = "may have skipped writes of " + m.GetName() + ", because " + u.GetDetail()
	}
	out.Noticef("warning: %s %s. This failover is outside the promise of synchronous mode, and can lose writes "+
		"that were acknowledged through a proxy", client.HostPort(planned.GetTo()), render.Printable(why))
}

// printPlannedFailover prints the result of a dry run.
func printPlannedFailover(
	out *console.Console,
	resp *sentinelv1.FailoverMasterResponse,
	q *sentinelv1.FailoverMasterRequest,
) error {
	f := resp.GetFailover()
	if f == nil {
		return printAlreadyMaster(out, resp, q)
	}
	plan := fmt.Sprintf("would make %s the master of %s, replacing %s", client.HostPort(f.GetTo()), q.GetName(),
		client.HostPort(f.GetFrom()))
	return out.PrintChange(resp, plan, plan)
}

// printAlreadyMaster reports that the requested instance is already the master.
func printAlreadyMaster(
	out *console.Console,
	resp *sentinelv1.FailoverMasterResponse,
	q *sentinelv1.FailoverMasterRequest,
) error {
	return out.PrintChange(resp, "",
		fmt.Sprintf("%s is already the master of %s; nothing was changed", client.HostPort(q.GetTo()), q.GetName()))
}

// failoverPrompt returns the confirmation text for a manual failover, which names the new master
// and the data that will be lost. For a quarantined target, it warns that the target's data
// replaces the data of all other instances.
func failoverPrompt(m *sentinelv1.Master, planned *sentinelv1.Failover) string {
	if render.InstanceAt(m, planned.GetTo()).GetQuarantine() != nil {
		return fmt.Sprintf(
			"make the quarantined instance %s the master of %s. Its data replaces the data of the current master %s and of the replicas. "+
				"All writes that the quarantined instance does not have are permanently lost",
			quarantine.WithKeyCount(m, planned.GetTo()),
			m.GetName(),
			quarantine.WithKeyCount(m, m.GetAddress()),
		)
	}
	candidate := chosenCandidate(planned)
	lag, objection := "", ""
	if candidate != nil && candidate.GetBehindBytes() >= 0 {
		lag = fmt.Sprintf(" (%s behind when last seen)", render.Bytes(candidate.GetBehindBytes()))
	}
	if candidate.GetDetail() != "" {
		objection = ". The replica is normally not eligible: " + render.Printable(candidate.GetDetail())
	}
	return fmt.Sprintf("make %s%s the master of %s, replacing %s (status: %s). Unreplicated writes will be lost%s",
		client.HostPort(planned.GetTo()), lag, m.GetName(), client.HostPort(m.GetAddress()),
		render.Enum(m.GetStatus()), objection)
}
