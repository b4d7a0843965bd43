package ctl

import (
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// nodesCmd returns "nodes", which lists the sentineld nodes of the cluster.
func nodesCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes of the cluster",
		Long: `List the nodes of the cluster, with their roles, Raft progress, versions and addresses.

REACHABLE shows whether the leader has had recent contact with the node, and LAST CONTACT shows the
time since that contact. LAG is the number of Raft log entries that the node is behind. PROBES is
the number of Redis instances that the node probes, and SEES DOWN is the number of instances that
the node considers down.

VERIFIED shows when a comparison last found that the node has the same state as a majority of the
voters, or "-" if none has since the node started. ROLE marks a node that is diverged or damaged.`,
		Example: "  sentinelctl nodes",
		Args:    argsBetween(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := a.session.Reader()
			resp, err := r.Nodes(cmd.Context())
			if err != nil {
				return err
			}
			return r.Print(resp, func() *render.Table { return nodesTable(resp.GetNodes()) })
		},
	}
}

// nodesTable returns one row for each sentineld node, with its Raft role, progress and addresses.
// Unknown values, such as the progress of an unresponsive node, are shown as "?".
func nodesTable(nodes []*sentinelv1.Node) *render.Table {
	t := render.NewTable("NODE", "ZONE", "ROLE", "REACHABLE", "LAST CONTACT", "TERM", "INDEX", "LAG", "UPTIME",
		"PROBES", "SEES DOWN", "VERSION", "GRPC", "SENTINEL", "RAFT", "RAFT ID", "VERIFIED")
	for _, n := range nodes {
		reachable := "?"
		if n.Heard != nil {
			reachable = console.YesNo(n.GetHeard())
		}
		contact := "?"
		if n.LastContactMs != nil {
			contact = render.Age(ms(n.GetLastContactMs()))
		}
		row := []any{n.GetNodeId(), n.GetZone(), render.Member(n), reachable, contact}
		if n.Role == nil { // The node did not respond.
			row = append(row, "?", "?", "?", "?", "?")
		} else {
			row = append(row, n.GetTerm(), n.GetAppliedIndex(), n.GetLagEntries(), render.Age(ms(n.GetUptimeMs())),
				n.GetInstancesProbed())
		}
		t.Add(append(row, n.GetVotes(), n.GetVersion(), client.HostPort(n.GetGrpc()), client.HostPort(n.GetResp()),
			client.HostPort(n.GetRaft()), n.GetRaftId(), formatVerified(n))...)
	}
	return t.OmitIfEmpty("ZONE")
}

// formatVerified returns how long ago the state of a node was last verified.
func formatVerified(n *sentinelv1.Node) string {
	switch {
	case n.Role == nil: // The node did not respond.
		return "?"
	case n.LastVerifiedMs == nil:
		return "-"
	}
	return render.Ago(n.GetLastVerifiedMs())
}

// nodeCmd returns "node", the parent of remove, drain, undrain and transfer-leadership.
func nodeCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Remove or drain a node, or transfer leadership",
		Example: `  sentinelctl node drain n1 --reason 'slow disk'
  sentinelctl node transfer-leadership n2
  sentinelctl node remove n3`,
		Args: cobra.ArbitraryArgs,
		RunE: requireSubcommand,
	}
	cmd.AddCommand(nodeRemoveCmd(a), nodeDrainCmd(a), nodeUndrainCmd(a), transferCmd(a))
	return cmd
}

// nodeRemoveCmd returns "node remove", which removes a sentineld node from the Raft cluster after
// confirmation. The node cannot join again until its data directory is emptied.
func nodeRemoveCmd(a *app) *cobra.Command {
	var ifExists, force, yes bool
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from the cluster",
		Long: `Remove a node from the cluster. The node cannot join again until you empty its data directory (the
dir directive). The command first lists the node's unresolved lost-writes files, and does not delete
them. Replay or copy them before you empty the directory or retire the host.

A majority of the remaining voters must be reachable, or the command is refused. Enough voters must
also remain to reach the quorum of every master. For example, a quorum of 3 needs three remaining
voters. --force overrides only this quorum check.`,
		Example:           "  sentinelctl node remove n3",
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.node,
		RunE: func(cmd *cobra.Command, args []string) error {
			warnAboutLostWrites(cmd.Context(), a, args[0])
			if err := a.console.Confirm(yes,
				"remove node %s from the cluster. It cannot join again until you empty its data directory",
				args[0]); err != nil {
				return err
			}
			return changeAndPrint(cmd.Context(), a.console, a.session.API.RemoveNode,
				&sentinelv1.RemoveNodeRequest{Node: args[0], AllowMissing: ifExists, Force: force},
				"removed node "+args[0], "node "+args[0]+" does not exist; nothing was changed")
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "succeed even if the node does not exist")
	cmd.Flags().BoolVar(&force, "force", false,
		"remove the node even if too few voters remain to reach the quorum of a master")
	addYesFlag(cmd, &yes)
	return cmd
}

// nodeDrainCmd returns "node drain", which makes a sentineld node give up Raft leadership until it
// is undrained. The node continues to vote, probe and serve clients.
func nodeDrainCmd(a *app) *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Prevent a node from being the leader",
		Long: `Make a node give up leadership, and prevent it from becoming the leader until you undrain it. The
node stays drained across restarts. It continues to vote, probe instances and serve clients.

The command is refused if no other reachable voter can become the leader.`,
		Example:           "  sentinelctl node drain n1 --reason 'slow disk'",
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.node,
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.session.API.DrainNode(cmd.Context(),
				&sentinelv1.DrainNodeRequest{Node: args[0], Reason: why})
			if err != nil {
				return err
			}
			done := "node " + args[0] + " is drained"
			switch leader := resp.GetLeaderNodeId(); leader {
			case "":
			case args[0]:
				done += "; it remains the leader until another voter takes over"
			default:
				done += "; " + leader + " is the leader"
			}
			return a.console.PrintChange(resp, done, "node "+args[0]+" is already drained; nothing was changed")
		},
	}
	cmd.Flags().StringVar(&why, "reason", "", "reason for the drain, shown to other operators")
	return cmd
}

// nodeUndrainCmd returns "node undrain", which allows a drained node to be the Raft leader again.
func nodeUndrainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "undrain NODE",
		Short:             "Allow a drained node to become the leader again",
		Example:           "  sentinelctl node undrain n1",
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.drainedNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeAndPrint(cmd.Context(), a.console, a.session.API.UndrainNode,
				&sentinelv1.UndrainNodeRequest{Node: args[0]}, "node "+args[0]+" can become the leader again",
				"node "+args[0]+" is not drained; nothing was changed")
		},
	}
}

// transferCmd returns "node transfer-leadership", which moves Raft leadership to another voter.
func transferCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leadership [NODE]",
		Short: "Transfer leadership to another node",
		Long: `Transfer Raft leadership to NODE, which must be a voter. If you omit NODE, another voter is chosen
automatically.`,
		Example: `  sentinelctl node transfer-leadership n2

  # Let the cluster choose the new leader
  sentinelctl node transfer-leadership`,
		Args:              argsBetween(0, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.node,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.TransferLeadershipRequest{}
			if len(args) == 1 {
				q.Node = args[0]
			}
			resp, err := a.session.API.TransferLeadership(cmd.Context(), q)
			if err != nil {
				return err
			}
			// The new leader may not be known yet.
			done := "leadership was transferred"
			if leader := resp.GetLeaderNodeId(); leader != "" {
				done = leader + " is the leader"
			}
			return a.console.PrintChange(resp, done,
				resp.GetLeaderNodeId()+" is already the leader; nothing was changed")
		},
	}
}
