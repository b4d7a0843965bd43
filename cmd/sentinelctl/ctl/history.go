package ctl

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// historyCmd returns "history", which lists past failovers and switchovers, newest first. Without
// --limit and JSON output, it also reports on stderr the master restarts that caused no failover.
func historyCmd(a *app) *cobra.Command {
	var limit int
	var steps bool
	cmd := &cobra.Command{
		Use:   "history [NAME]",
		Short: "List past failovers and switchovers, newest first",
		Long: `List the failovers and switchovers of one master or of all masters, newest first.

The command also reports these events on stderr:

  - A master restarted and was not failed over. Such a restart can lose writes.
  - A master in synchronous mode restarted, and no member of its in-sync set kept its data.
  - No replication offsets were available, so sentineld chose the master by comparing key counts.
  - "sentinelctl data restore" replaced the data of a master.

With --limit or -o json, the command omits these stderr messages.`,
		Example: `  sentinelctl history

  # Show the last failover of a master in detail
  sentinelctl history mymaster --limit 1 --steps`,
		Args:              argsBetween(0, 1),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return exit.Usagef("--limit %d: must be 0 or greater", limit)
			}
			q := &sentinelv1.ListFailoversRequest{}
			if len(args) == 1 {
				q.Name = args[0]
			}
			r := a.session.Reader()
			all, err := r.Failovers(cmd.Context(), q, limit)
			if err != nil {
				return err
			}
			if !a.console.JSON && limit == 0 {
				defer reportSyncResets(cmd.Context(), a, q.GetName())
				defer reportRestarts(cmd.Context(), a, q.GetName(), all.GetFailovers())
			}
			if steps && !a.console.JSON {
				defer r.NoteIfLocal()
				return printFailoverRecords(a.console, all.GetFailovers())
			}
			return r.Print(all, func() *render.Table { return historyTable(all.GetFailovers()) })
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of failovers to show; 0 shows all")
	cmd.Flags().BoolVar(&steps, "steps", false, "show the votes, candidates and steps of each failover")
	return cmd
}

// historyTable returns one summary row for each failover or switchover, in the given order.
// [printFailoverRecords] prints the full records instead.
func historyTable(failovers []*sentinelv1.Failover) *render.Table {
	t := render.NewTable("STARTED", "MASTER", "EPOCH", "KIND", "FROM", "TO", "OUTCOME", "SWITCHED AFTER", "LOST")
	for _, f := range failovers {
		t.Add(render.Time(f.GetBegunAt()), f.GetMaster(), f.GetEpoch(), render.Kind(f),
			client.HostPort(f.GetFrom()), client.HostPort(f.GetTo()), render.Outcome(f.GetOutcome()),
			render.SwitchDuration(f), render.FailoverLoss(f))
	}
	return t
}

// printFailoverRecords prints the full record of each failover, separated by empty lines.
func printFailoverRecords(out *console.Console, failovers []*sentinelv1.Failover) error {
	for i, f := range failovers {
		if i > 0 {
			if _, err := fmt.Fprintln(out.Out); err != nil {
				return err
			}
		}
		if err := render.Failover(f).Write(out.Out); err != nil {
			return err
		}
	}
	return nil
}
