package ctl

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// switchoverCmd returns "switchover", which promotes a replica without losing writes and waits for
// the result. If the command is interrupted, the switchover continues in the cluster.
func switchoverCmd(a *app) *cobra.Command {
	var to string
	var dry, force, verbose, yes bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "switchover NAME",
		Short: "Promote a replica to master without losing writes",
		Long: `Promote a replica to master without losing writes. Writes are paused until the replica has caught
up: for a few milliseconds in a LAN, and longer over a slow link. If the expected pause exceeds 5
seconds, the switchover is refused. If it cannot be completed within --max-wait, it is rolled
back. The command exits when every running replica replicates from the new master.

A promotion can harm clients, for example if the replica's maxmemory is too low for the data.
Without --to, such a replica is chosen last. If stdin is a terminal, the command asks before it
promotes such a replica. Otherwise, or with --yes, it prints a warning and proceeds.

With sync-replication strict, the command refuses a replica if no other instance could join its
in-sync set, because replies would stop. That happens with cross-zone-failover manual, if the
replica is alone in its zone. --force overrides only this check, and loses no writes.

Exit codes:
  0    the switchover succeeded, or the requested instance is already the master
  3    the cluster has no leader
  4    the switchover was refused or rolled back; the master has not changed
  6    the outcome is unknown; check it with sentinelctl operation
  130  the command was interrupted; the switchover continues`,
		Example: `  # Show which replica would be promoted, and how long writes would pause
  sentinelctl switchover mymaster --dry-run

  # Promote a specific replica and print each step
  sentinelctl switchover mymaster --to 10.0.0.2:6379 --verbose`,
		Args:              argsBetween(1, 1),
		Annotations:       startsOperation,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.SwitchoverMasterRequest{
				Name: args[0], RequestId: operation.NewID(), MaxWaitMs: wait.Milliseconds(), ValidateOnly: dry,
				Force: force,
			}
			if q.GetMaxWaitMs() <= 0 {
				return exit.Usagef("--max-wait %v: must be between 100ms and 1m", wait)
			}
			if to != "" {
				var err error
				if q.To, err = session.ParseAddress(to); err != nil {
					return err
				}
			}
			if dry || yes || !a.console.IsTerminal(a.console.In) {
				return runSwitchover(cmd.Context(), a, q, verbose)
			}
			return preview.Repeat(a.console, false, func() error {
				return confirmSwitchover(cmd.Context(), a, q, verbose)
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "promote the replica at `HOST:PORT` instead of the best one")
	cmd.Flags().DurationVar(&wait, "max-wait", 5*time.Second,
		"roll back if the switchover takes longer than `DURATION` (100ms to 1m)")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "print the planned switchover without changing anything")
	cmd.Flags().BoolVar(&force, "force", false,
		"proceed even if the new master could keep no member of its in-sync set")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation if the promotion would harm clients")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "print each step as it happens, and the full record at the end")
	_ = cmd.RegisterFlagCompletionFunc("to", completer{a}.replica)
	return cmd
}

// confirmSwitchover runs the switchover q, but first asks for confirmation if it would harm clients.
// If the prediction fails, the switchover itself reports the reason.
func confirmSwitchover(ctx context.Context, a *app, q *sentinelv1.SwitchoverMasterRequest, verbose bool) error {
	e, _ := a.session.API.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: q.GetName()})
	to := cmp.Or(q.GetTo(), e.GetPlannedWinner())
	harms := render.Harms(e)[client.HostPort(to)]
	if harms == "" {
		return runSwitchover(ctx, a, q, verbose)
	}
	m, err := a.session.LeaderMaster(ctx, q.GetName())
	if err != nil {
		return err
	}
	err = a.console.Confirm(false, "make %s the master of %s, replacing %s, and harm clients: %s", client.HostPort(to),
		render.Printable(q.GetName()), client.HostPort(m.GetAddress()), render.Printable(harms))
	if err != nil {
		return err
	}
	confirmed := proto.CloneOf(q)
	confirmed.ExpectedMaster, confirmed.To = m.GetAddress(), to
	return markIneligibleAsOutdated(preview.Commit(ctx, a.session, m, func(*sentinelv1.Master) error {
		return runSwitchover(ctx, a, confirmed, verbose)
	}))
}

// runSwitchover starts a switchover, follows it until it finishes, and prints the result. It fails
// if the master was not switched. For a dry run, or if q names the current master, it only prints a
// message.
func runSwitchover(ctx context.Context, a *app, q *sentinelv1.SwitchoverMasterRequest, verbose bool) error {
	tracker := a.tracker(!verbose)
	resp, err := tracker.BeginSwitchover(ctx, q)
	if err != nil {
		return tracker.ReportID(ctx, err, q.GetRequestId())
	}
	begun := resp.GetFailover()
	if begun == nil || q.GetValidateOnly() {
		plan := fmt.Sprintf("would make %s the master of %s, replacing %s", client.HostPort(begun.GetTo()), q.GetName(),
			client.HostPort(begun.GetFrom()))
		if resp.ExpectedPauseMs != nil {
			plan += fmt.Sprintf("; writes would pause for about %d ms", resp.GetExpectedPauseMs())
		}
		return a.console.PrintChange(resp, plan,
			fmt.Sprintf("%s is already the master of %s; nothing was changed", client.HostPort(q.GetTo()), q.GetName()))
	}
	for _, text := range resp.GetWarnings() {
		a.console.Noticef("warning: %s", render.Printable(text))
	}
	f, err := tracker.AwaitEnd(ctx, begun, time.Duration(q.GetMaxWaitMs())*time.Millisecond+operation.Grace)
	if err != nil {
		return tracker.ReportID(ctx, err, resp.GetOperationId())
	}
	resp.Failover = f
	switch {
	case verbose || a.console.JSON:
		err = a.console.Print(resp, func() *render.Table { return render.Failover(f) })
	case f.GetSwitched():
		_, err = fmt.Fprintf(a.console.Out, "%s is now the master of %s, replacing %s (took %s); writes lost: %s\n",
			client.HostPort(f.GetTo()), render.Printable(f.GetMaster()), client.HostPort(f.GetFrom()),
			render.SwitchDuration(f), render.FailoverLoss(f))
	}
	if err != nil {
		return err
	}
	return operation.Outcome(f)
}
