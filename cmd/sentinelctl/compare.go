package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) compareCmd() *cobra.Command {
	q := &sentinelv1.CompareInstancesRequest{}
	cmd := &cobra.Command{
		Use:   "compare NAME",
		Short: "Show how the replicas of a master differ from it, and the commands that make them alike; exit 5 if they differ",
		Long: `Compare memory, persistence, limits, time-outs, modules, versions, passwords and users of each replica with the master's. Nothing is
changed, and no password or hash is shown. The commands are to be pasted in their order, with the password of Redis in REDISCLI_AUTH. One that
may delete, cut off or unprotect is a comment, below a line that says so.`,
		Example:           "  sentinelctl compare mymaster\n  sentinelctl compare mymaster --redis-cli 'valkey-cli --user admin --cacert ca.pem'",
		Args:              args(1, 1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Name, q.Consistency = args[0], a.reading().consistency
			c, err := change(cmd.Context(), a, func(ctx context.Context, c *client.Client) (*sentinelv1.CompareInstancesResponse, error) {
				return sentinelv1.NewDiagnoseServiceClient(c).CompareInstances(ctx, q)
			})
			if err != nil {
				return err
			}
			if c.GetLocal() {
				defer a.marking(c.GetAgeMs()).mark()
			}
			if a.set.json() {
				err = a.print(c, nil)
			} else {
				err = writeComparison(a.stdout, c)
			}
			if n := len(c.GetDifferences()); err == nil && n > 0 {
				return checkf("%s", text.Count(n, "difference"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&q.RedisCli, "redis-cli", "redis-cli", "the `WORDS` that the commands begin with: a program, a user, certificates")
	return cmd
}

func writeComparison(w io.Writer, c *sentinelv1.CompareInstancesResponse) error {
	var b strings.Builder
	t := render.NewTable("INSTANCE", "WHAT", "HAS", "TO BE LIKE "+c.GetMaster())
	for _, d := range c.GetDifferences() {
		t.Add(d.GetInstance(), d.GetName(), d.GetHas(), d.GetWants())
	}
	if len(c.GetDifferences()) == 0 {
		fmt.Fprintf(&b, "no instance differs from the master %s in what is compared\n", c.GetMaster())
	} else if err := t.Write(&b); err != nil {
		return err
	}
	for _, note := range c.GetNotes() {
		fmt.Fprintf(&b, "note: %s\n", render.Printable(note))
	}
	if len(c.GetSteps()) > 0 {
		b.WriteString("\n# In this order, with the password of Redis in REDISCLI_AUTH:\n")
	}
	for _, s := range c.GetSteps() {
		if s.GetRisk() != "" {
			fmt.Fprintf(&b, "# CAUTION, %s: %s\n#   ", s.GetInstance(), render.Printable(s.GetRisk()))
		}
		fmt.Fprintln(&b, render.Printable(s.GetCommand()))
	}
	_, err := io.WriteString(w, b.String())
	return err
}
