package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) historyCmd() *cobra.Command {
	var limit int
	var steps bool
	cmd := &cobra.Command{
		Use:               "history [NAME]",
		Short:             "List failovers, newest first",
		Args:              args(0, 1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return usagef("--limit %d: want 0 or more", limit)
			}
			q := &sentinelv1.ListFailoversRequest{}
			if len(args) == 1 {
				q.Name = args[0]
			}
			r := a.reading()
			all, err := r.failovers(cmd.Context(), q, limit)
			if err != nil {
				return err
			}
			if !a.set.json() && limit == 0 {
				defer a.sayRestarts(cmd.Context(), q.GetName(), all.GetFailovers())
			}
			if steps && !a.set.json() {
				defer r.mark()
				return a.printSteps(all.GetFailovers())
			}
			return r.print(all, func() *render.Table { return historyTable(all.GetFailovers()) })
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 0, "at most that many; 0 = all")
	cmd.Flags().BoolVar(&steps, "steps", false, "show each with its votes, candidates and steps")
	cmd.Flags().BoolVar(&steps, "story", false, "the same; the name that --steps had up to v0.6.0")
	_ = cmd.Flags().MarkHidden("story")
	return cmd
}

// failovers reads so many failovers; 0 is all.
func (r *reading) failovers(ctx context.Context, q *sentinelv1.ListFailoversRequest, limit int) (*sentinelv1.ListFailoversResponse, error) {
	return readAll(ctx, r, calls.ListFailovers, q, "failovers", limit)
}

func historyTable(failovers []*sentinelv1.Failover) *render.Table {
	t := render.NewTable("BEGUN", "MASTER", "EPOCH", "KIND", "FROM", "TO", "OUTCOME", "SWITCHED AFTER", "LOST")
	for _, f := range failovers {
		t.Add(render.Time(f.GetBegunAt()), f.GetMaster(), f.GetEpoch(), render.Kind(f),
			client.HostPort(f.GetFrom()), client.HostPort(f.GetTo()), render.Outcome(f.GetOutcome()), render.Took(f), render.Loss(f.GetLossKind(), f.GetLossBytes()))
	}
	return t
}

func (a *app) printSteps(failovers []*sentinelv1.Failover) error {
	for i, f := range failovers {
		if i > 0 {
			if _, err := fmt.Fprintln(a.stdout); err != nil {
				return err
			}
		}
		if err := render.Failover(f).Write(a.stdout); err != nil {
			return err
		}
	}
	return nil
}
