package ctl

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// pauseCmd returns "pause", which suspends failover and reconfiguration for one master or all
// masters. It does not pause Redis clients.
func pauseCmd(a *app) *cobra.Command {
	var all bool
	var span time.Duration
	var why string
	cmd := &cobra.Command{
		Use:   "pause NAME | --all",
		Short: "Pause failover and reconfiguration for a master",
		Long: `Pause a master. The cluster continues to monitor the master, but does not fail it over or
reconfigure its instances. The fence and existing quarantines are still maintained.

If the master is already paused, the new pause replaces the old one. However, a timed pause (--for)
cannot replace an indefinite pause. The reason is that a timed pause expires without running the
safety checks of "sentinelctl resume".`,
		Example: `  # Pause one master for 30 minutes
  sentinelctl pause mymaster --for 30m --reason 'kernel update'

  # Pause all masters until they are resumed
  sentinelctl pause --all --reason 'network maintenance'`,
		Args:              argsBetween(0, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			if span < 0 || span > 0 && span < time.Millisecond {
				return exit.Usagef("--for %v: must be at least 1ms", span)
			}
			names, err := selectMasters(cmd.Context(), a, all, args, usageLine(cmd))
			if err != nil {
				return err
			}
			for _, name := range names {
				err := pauseMaster(cmd.Context(), a,
					&sentinelv1.PauseMasterRequest{Name: name, Reason: why, DurationMs: span.Milliseconds()})
				if code, _ := exit.Reason(err); all && code == "MASTER_PAUSED" {
					// The master is already paused for longer than requested.
					a.console.Noticef("skipped: %s", render.Printable(a.console.Describe(err)))
					continue
				}
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "pause all masters")
	cmd.Flags().DurationVar(&span, "for", 0, "resume automatically after this duration; 0 = stay paused until resumed")
	cmd.Flags().StringVar(&why, "reason", "", "reason for the pause, shown to other operators")
	return cmd
}

// pauseMaster suspends failover and reconfiguration for one master, and prints when the pause will
// end.
func pauseMaster(ctx context.Context, a *app, q *sentinelv1.PauseMasterRequest) error {
	resp, err := a.session.API.PauseMaster(ctx, q)
	if err != nil {
		return err
	}
	until := "until resumed"
	if t := resp.GetMaster().GetPause().GetUntil(); t != nil {
		until = "until " + render.Time(t)
	}
	return a.console.PrintChange(resp, q.GetName()+" is paused "+until,
		q.GetName()+" is already paused; nothing was changed")
}

// selectMasters returns the name in args, without checking that the master exists, or the names of
// all masters if all is set. If both or neither are given, it returns a usage error that quotes
// usage.
func selectMasters(ctx context.Context, a *app, all bool, args []string, usage string) ([]string, error) {
	if all == (len(args) == 1) {
		return nil, exit.Usagef("usage: %s: specify either a master name or --all", usage)
	}
	if !all {
		return args, nil
	}
	list, err := a.session.Reader().Masters(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range list.GetMasters() {
		names = append(names, m.GetName())
	}
	return names, nil
}
