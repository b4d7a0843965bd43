package ctl

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// statusCmd returns "status", which shows the cluster's problems and health. An unhealthy cluster
// causes a nonzero exit code only with --wait healthy, after --max-wait has expired.
func statusCmd(a *app) *cobra.Command {
	var wait string
	var limit time.Duration
	var verbose bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show cluster status",
		Long: `Show the status of the cluster, as reported by its nodes. The first line reports whether clients
are failing, and counts the problems. Each problem is then listed with its client impact, the fix
and the commands to run next. To see the fix for warnings as well, run "sentinelctl doctor".

The findings of one incident are grouped under their cause, and a three-line summary follows them.
With --verbose, each finding is listed separately, and the summary also shows the cluster ID, the
versions, the feature level, the last backups, the Raft indexes and the fsync time. JSON output is
always complete.

Text is wrapped to the width of the terminal, or to COLUMNS if that variable is set. Commands are
never wrapped.

With --wait healthy, the command waits until it is safe to stop one node. Use it before you stop
each node, for example during an upgrade. The command exits with code 5 if the cluster is not
healthy within --max-wait. The cluster is healthy when all of these conditions are met:

  - There is a leader, and it can reach every node.
  - The cluster has at least three voters, or is configured to have only one node.
  - If the cluster is new, all nodes in cluster-peers and bootstrap-expect have joined.
  - Every node responds, can serve master lookups and has caught up with the Raft log.
  - Every voting node probes the masters and votes on whether they are down.
  - Every master is up, and a replica could take over if the master failed now.
  - No failover or switchover is in progress.
  - No node reports a blocking problem, such as clock skew or rejected Redis credentials.

A paused master makes the cluster unhealthy, because automatic failover is disabled for that master.

A master that has no replicas at all does not make the cluster unhealthy, although it cannot be
failed over. The "masters" row of the output shows how many masters have no replica.`,
		Example: `  sentinelctl status

  # Wait up to 5 minutes until it is safe to stop the next node
  sentinelctl status --wait healthy --max-wait 5m`,
		Args: argsBetween(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait != "" && !strings.EqualFold(wait, "healthy") {
				return exit.Usagef("--wait %q: the only supported value is healthy", wait)
			}
			if limit <= 0 {
				return exit.Usagef("--max-wait %v: must be greater than 0", limit)
			}
			ask := a.session.Status
			if wait != "" {
				ask = func(ctx context.Context) (*sentinelv1.GetStatusResponse, error) {
					return awaitHealthy(ctx, a, limit)
				}
			}
			s, err := ask(cmd.Context())
			if err != nil {
				return err
			}
			if len(s.GetVerdict().GetOmitted()) > 0 && !a.console.JSON {
				s.Verdict = cmp.Or(a.session.CompleteVerdict(cmd.Context()), s.GetVerdict())
			}
			if s.GetLocal() {
				defer a.console.NoteLocalState(s.GetAgeMs())
			}
			screen, footer := findingsScreen(a.console), statusSummary
			if verbose {
				screen.Ungrouped, footer = true, statusTable
			}
			screen.Redundant = func(_ *sentinelv1.Finding, c string) bool { return c == "sentinelctl status" }
			if _, err := printVerdict(a.console, s.GetVerdict(), screen); err != nil {
				return err
			}
			if err := a.console.Print(s, func() *render.Table { return footer(s).WrapAt(screen.Width) }); err != nil {
				return err
			}
			if wait != "" && !s.GetHealthy() {
				return exit.Checkf("the cluster did not become healthy within %v", limit)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&wait, "wait", "", "wait until the cluster is `healthy`")
	cmd.Flags().DurationVar(&limit, "max-wait", time.Minute, "maximum time to wait with --wait")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "list each finding separately, and show all cluster details")
	_ = cmd.RegisterFlagCompletionFunc("wait",
		cobra.FixedCompletions([]string{"healthy"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// awaitHealthy polls the status until the cluster is healthy. After limit, it returns the last
// response or error, so a nil error does not imply a healthy cluster. Unreachable nodes and a
// missing leader do not end the wait, but any other error does.
func awaitHealthy(ctx context.Context, a *app, limit time.Duration) (*sentinelv1.GetStatusResponse, error) {
	end := time.Now().Add(limit)
	for {
		s, err := a.session.Status(ctx)
		permanent := err != nil && !exit.IsNoLeader(err) && !exit.IsNoNode(err)
		if s.GetHealthy() || ctx.Err() != nil || time.Now().After(end) || permanent {
			return s, err
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(min(poll.Interval, time.Until(end))):
		}
	}
}

// statusSummary returns the short table that status prints below the findings. Scripts read its
// healthy and leader rows.
func statusSummary(s *sentinelv1.GetStatusResponse) *render.Table {
	t := render.NewTable()
	t.Add("healthy", formatHealth(s))
	t.Add("leader", formatLeader(s))
	t.Add("masters", formatMasterCounts(s))
	return t
}

// statusTable returns the detailed table that status --verbose prints below the findings.
func statusTable(s *sentinelv1.GetStatusResponse) *render.Table {
	t := render.NewTable()
	t.Add("cluster", fmt.Sprintf("%s (%s)", s.GetClusterName(), s.GetClusterId()))
	t.Add("healthy", formatHealth(s))
	t.Add("node", fmt.Sprintf("%s, %s, version %s, up for %s, probes %s",
		s.GetNodeId(), render.Enum(s.GetRole()), s.GetVersion(), render.Age(ms(s.GetUptimeMs())),
		text.Count(s.GetInstancesProbed(), "instance")))
	t.Add("leader", formatLeader(s))
	t.Add("nodes", fmt.Sprintf("%d (%d voting)", s.GetMembers(), s.GetVoters()))
	t.Add("versions", formatVersions(s.GetVersions()))
	t.Add("feature level", s.GetFeatureLevel())
	if len(s.GetDrained()) > 0 {
		t.Add("drained", strings.Join(s.GetDrained(), ", "))
	}
	t.Add("masters", formatMasterCounts(s))
	t.Add("failovers open", s.GetFailoversOpen())
	t.Add("highest epoch", s.GetEpoch())
	render.AddBackups(t, s)
	t.Add("revision",
		fmt.Sprintf("%d applied, %d committed, term %d", s.GetAppliedIndex(), s.GetCommitIndex(), s.GetTerm()))
	fsync := "?" // The node has written nothing since it started.
	if s.GetFsyncP50Ms() > 0 {
		fsync = fmt.Sprintf("%.2f ms", s.GetFsyncP50Ms())
	}
	t.Add("fsync p50", fsync)
	return t
}

// formatHealth describes whether it is safe to stop a node. The answer is independent of the
// problem count: a stop can be safe despite a problem, and unsafe because of a warning.
func formatHealth(s *sentinelv1.GetStatusResponse) string {
	switch {
	case !s.GetHealthy() && s.GetVerdict().GetProblems() == 0 && len(s.GetProblems()) > 0:
		return "no (do not stop a node now): " + s.GetProblems()[0]
	case !s.GetHealthy():
		return "no (do not stop a node now)"
	case s.GetVerdict().GetProblems() > 0:
		return "yes (safe to stop one node)"
	}
	return "yes"
}

// formatLeader returns the leader's node ID, or "unknown". If the contacted node is not the leader,
// it adds the time since that node's last contact with the leader.
func formatLeader(s *sentinelv1.GetStatusResponse) string {
	switch {
	case s.GetLeaderNodeId() == "":
		return "unknown"
	case s.GetAgeMs() < 0:
		return s.GetLeaderNodeId() + ", no contact yet"
	case s.GetRole() == sentinelv1.NodeRole_NODE_ROLE_LEADER:
		return s.GetLeaderNodeId()
	}
	return fmt.Sprintf("%s, last contact %d ms ago", s.GetLeaderNodeId(), s.GetAgeMs())
}

// formatVersions returns the common version of the nodes, or lists the nodes of each version.
func formatVersions(versions []*sentinelv1.RunningVersion) string {
	switch len(versions) {
	case 0:
		return "?" // No node has registered yet.
	case 1:
		return versions[0].GetVersion()
	}
	words := make([]string, len(versions))
	for i, v := range versions {
		words[i] = fmt.Sprintf("%s (level %d) on %s", v.GetVersion(), v.GetFeatureLevel(),
			strings.Join(v.GetNodeIds(), ", "))
	}
	return strings.Join(words, "; ")
}

// formatMasterCounts returns the total and the counts by state, such as "3: 2 up, 1 sdown, 0
// odown". Other states appear only if their count is not 0.
func formatMasterCounts(s *sentinelv1.GetStatusResponse) string {
	text := fmt.Sprintf("%d: %d up, %d sdown, %d odown", s.GetMasters(), s.GetMastersOk(), s.GetMastersSdown(),
		s.GetMastersOdown())
	if n := s.GetMastersUnknown(); n > 0 {
		text += fmt.Sprintf(", %d never reached", n)
	}
	if n := s.GetMastersAuthRejected(); n > 0 {
		text += fmt.Sprintf(", %d auth-rejected", n)
	}
	if n := s.GetMastersPaused(); n > 0 {
		text += fmt.Sprintf(", %d paused", n)
	}
	if n := s.GetMastersHeld(); n > 0 {
		text += fmt.Sprintf(", %d held", n)
	}
	if n := s.GetMastersWithoutReplica(); n > 0 {
		text += fmt.Sprintf(", %d without a replica", n)
	}
	return text
}
