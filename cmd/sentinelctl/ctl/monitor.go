package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/config/options"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// monitorCmd returns "monitor", which adds a master and waits briefly for the discovery of its
// replicas.
func monitorCmd(a *app) *cobra.Command {
	var pairs, replicas []string
	var force bool
	cmd := &cobra.Command{
		Use:   "monitor NAME HOST PORT QUORUM",
		Short: "Start monitoring a master",
		Long: `Start monitoring a master on every node. Its replicas are discovered automatically. QUORUM is the
number of nodes that must consider the master down before a failover starts.

By default, a master is considered down if it is unresponsive for 30 seconds
(down-after-milliseconds). If its process exits, the master is considered down after only 2 seconds
(crash-after-milliseconds). If you set down-after-milliseconds above 30000, crash-after-milliseconds
defaults to 0, which disables crash detection.`,
		Example: `  sentinelctl monitor mymaster 10.0.0.5 6379 2

  # Use a shorter timeout, and read the Redis password from a file
  sentinelctl monitor mymaster 10.0.0.5 6379 2 \
    --set down-after-milliseconds=5000 --set auth-pass=@/etc/sentineld/redis-password

  # Start a new group whose instances have all started as replicas of 127.0.0.1:1 (safe restarts)
  sentinelctl monitor mymaster 10.0.0.5 6379 2 --replica 10.0.0.6:6379 --replica 10.0.0.7:6379`,
		Args:        argsBetween(4, 4),
		Annotations: changesState,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.MonitorMasterRequest{Name: args[0], Options: &sentinelv1.MasterOptions{}, Force: force}
			var err error
			if q.Address, err = session.NewAddress(args[1], args[2]); err != nil {
				return err
			}
			if q.Replicas, err = parseReplicas(q.GetAddress(), replicas); err != nil {
				return err
			}
			if _, err := setOptions(cmd.Context(), a.console, q.GetOptions(),
				append([]string{"quorum=" + args[3]}, pairs...)); err != nil {
				return err
			}
			if err := keepCrashDetection(cmd.Context(), a, q); err != nil {
				return err
			}
			resp, err := a.session.API.MonitorMaster(cmd.Context(), q)
			if err != nil {
				return err
			}
			m := resp.GetMaster()
			resp.Warnings = append(resp.Warnings, options.IgnoredWarnings(q.GetOptions(), m)...)
			if resp.GetChanged() {
				awaitReplicas(cmd.Context(), a, m.GetName())
			}
			resp.Warnings = append(resp.Warnings, replicaWarnings(cmd.Context(), a, q)...)
			return a.console.PrintChange(resp,
				fmt.Sprintf("monitoring %s at %s%s", m.GetName(), client.HostPort(m.GetAddress()),
					formatDownTimeouts(m.GetOptions())),
				fmt.Sprintf("%s is already monitored at %s; nothing was changed", m.GetName(),
					client.HostPort(m.GetAddress())))
		},
	}
	cmd.Flags().StringArrayVar(&pairs, "set", nil,
		"set an option, as `OPTION=VALUE` (repeatable); OPTION=@FILE reads the value from a file, and OPTION=- from stdin")
	cmd.Flags().StringArrayVar(&replicas, "replica", nil,
		"add the replica at `HOST:PORT` to a new master, even if it is not connected to the master yet (repeatable)")
	cmd.Flags().BoolVar(&force, "force", false,
		"add the master even if a check fails: the instance is a replica, it rejects the password, or it has a loopback address although its replicas are on other hosts")
	_ = cmd.RegisterFlagCompletionFunc("set", completeOption)
	return cmd
}

// formatDownTimeouts describes how soon a master with these options is considered down. The result
// begins with "; ", so that it can be appended to a message.
func formatDownTimeouts(o *sentinelv1.MasterOptions) string {
	crash, silence := o.GetCrashAfterMs(), o.GetDownAfterMs()
	if crash == 0 || crash >= silence {
		return fmt.Sprintf("; it is considered down after %d ms without a response (down-after-milliseconds)", silence)
	}
	return fmt.Sprintf(
		"; it is considered down %d ms after a crash (crash-after-milliseconds), or after %d ms without a response (down-after-milliseconds)",
		crash,
		silence,
	)
}

// replicaDiscoveryTimeout limits how long monitor waits for the replicas of a new master.
const replicaDiscoveryTimeout = 3 * time.Second

// awaitReplicas waits until the nodes have discovered and probed the replicas of a new master, so
// that the next command sees the whole group. It gives up silently after an error or after
// replicaDiscoveryTimeout, because the master is monitored either way.
func awaitReplicas(ctx context.Context, a *app, name string) {
	ctx, cancel := context.WithTimeout(ctx, replicaDiscoveryTimeout)
	defer cancel()
	for {
		resp, err := a.session.API.CheckFailovers(ctx, &sentinelv1.CheckFailoversRequest{Names: []string{name}})
		if err != nil || !slices.ContainsFunc(resp.GetMasters(), func(m *sentinelv1.FailoverCheck) bool {
			return slices.ContainsFunc(m.GetBlockers(), func(b *sentinelv1.Blocker) bool {
				return slices.Contains([]string{"master_unseen", "not_probed", "no_good_replica", "syncing"},
					b.GetCode())
			})
		}) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// setCmd returns "set", which changes the options of one master atomically. It asks for
// confirmation if disabling quarantine would discard the data of quarantined instances.
func setCmd(a *app) *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use:   "set NAME OPTION=VALUE ...",
		Short: "Change the options of a master",
		Long: `Change the options of a master. The change is atomic: either all options are set, or none.

Use OPTION=@FILE to read a value from a file, or OPTION=- to read it from stdin. The "OPTION VALUE"
syntax of SENTINEL SET also works. Keywords may have any letter case, and a switch accepts both
yes/no and on/off. An option in milliseconds also accepts a duration, such as 5s. The command prints
the previous values, except for the password.

A change to auth-user, auth-pass or tls is first tested on every instance. If an instance rejects
the new value, the change is refused unless you use --force. If Redis Sentinel still monitors the
master, run "sentinelctl pause" before you change these three options.

The command asks before quarantine=no discards the data of quarantined instances, and before
replicate-users=yes replaces the Redis users of the replicas.

` + wrapHelp("Options: "+strings.Join(options.Names(), ", ")),
		Example: `  sentinelctl set mymaster down-after-milliseconds=5000 quorum=2

  # Read the Redis password from a file, to keep it out of the process list
  sentinelctl set mymaster auth-pass=@/etc/sentineld/redis-password`,
		Args:        argsBetween(2, -1),
		Annotations: changesState,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return completeOption(cmd, args, word)
			}
			return completer{a}.master(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.UpdateMasterRequest{Name: args[0], Options: &sentinelv1.MasterOptions{}, Force: force}
			pairs := optionPairs(args[1:])
			if err := loadRenamedCommands(cmd.Context(), a, q, pairs); err != nil {
				return err
			}
			paths, err := setOptions(cmd.Context(), a.console, q.GetOptions(), pairs)
			if err != nil {
				return err
			}
			q.UpdateMask = &fieldmaskpb.FieldMask{Paths: paths}
			q.OverwriteUsers = q.GetOptions().GetReplicateUsers()
			if yes || !quarantine.IsDisabledBy(q) && !q.GetOverwriteUsers() {
				return updateOptions(cmd.Context(), a, q)
			}
			return preview.Repeat(a.console, false, func() error { return confirmUpdate(cmd.Context(), a, q) })
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "set a password even if instances reject it")
	cmd.Flags().BoolVar(&yes, "yes", false,
		"skip the confirmations for quarantine=no and replicate-users=yes")
	return cmd
}

// updateOptions sends q, and prints the outcome with the previous values. A user that may not read the master can
// still change its options.
func updateOptions(ctx context.Context, a *app, q *sentinelv1.UpdateMasterRequest) error {
	name := q.GetName()
	before, err := a.session.Reader().Master(ctx, name)
	if err != nil && status.Code(err) != codes.PermissionDenied {
		return err
	}
	resp, err := a.session.API.UpdateMaster(ctx, q)
	if err != nil {
		return err
	}
	err = a.console.PrintChange(resp, "updated the options of "+name,
		name+" already has these options; nothing was changed")
	if resp.GetChanged() && !a.console.JSON {
		for _, line := range describeChanges(before.GetMaster().GetOptions(), q) {
			a.console.Linef("%s", render.Printable(line))
		}
	}
	return err
}

// optionPairs converts the "OPTION VALUE" syntax of SENTINEL SET to OPTION=VALUE, and passes other
// arguments through. The option rename-command takes two values.
func optionPairs(args []string) []string {
	var pairs []string
	for len(args) > 0 {
		option, values := strings.ToLower(args[0]), 1
		if option == "rename-command" {
			values = 2
		}
		if !slices.Contains(options.Names(), option) || len(args) <= values {
			pairs, args = append(pairs, args[0]), args[1:]
			continue
		}
		value := args[1]
		if values == 2 {
			value = fmt.Sprintf("%q %q", args[1], args[2])
		}
		pairs, args = append(pairs, option+"="+value), args[1+values:]
	}
	return pairs
}

// loadRenamedCommands copies the master's current renamed commands into q if pairs sets
// rename-command, because an update replaces the whole map. In that case, it requires a leader, and
// also sets the expected revision, so that a concurrent update is not overwritten.
func loadRenamedCommands(ctx context.Context, a *app, q *sentinelv1.UpdateMasterRequest, pairs []string) error {
	if !slices.ContainsFunc(pairs, func(p string) bool {
		return strings.HasPrefix(strings.ToLower(p), "rename-command=")
	}) {
		return nil
	}
	r := a.session.LeaderReader()
	resp, err := r.Master(ctx, q.GetName())
	if err != nil {
		return err
	}
	if r.IsLocal() {
		return exit.With(exit.Unreachable,
			status.Error(codes.Unavailable, "no leader is available; nothing was changed"))
	}
	q.Options.RenameCommand = resp.GetMaster().GetOptions().GetRenameCommand()
	q.ExpectedRevision = resp.GetMaster().GetRevision()
	return nil
}

// removeCmd returns "remove", which stops monitoring a master after confirmation.
func removeCmd(a *app) *cobra.Command {
	var ifExists, yes bool
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Stop monitoring a master",
		Long:  `Stop monitoring a master on every node. The master will no longer be failed over.`,
		Example: `  sentinelctl remove mymaster

  # In a script: do not prompt, and succeed if the master is already removed
  sentinelctl remove mymaster --if-exists --yes`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.console.Confirm(yes, "stop monitoring %s on every node, so it will no longer be failed over",
				args[0]); err != nil {
				return err
			}
			return changeAndPrint(cmd.Context(), a.console, a.session.API.RemoveMaster,
				&sentinelv1.RemoveMasterRequest{Name: args[0], AllowMissing: ifExists},
				args[0]+" is no longer monitored", args[0]+" is not monitored; nothing was changed")
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "succeed even if the master does not exist")
	addYesFlag(cmd, &yes)
	return cmd
}

func addYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVar(yes, "yes", false, "do not ask for confirmation")
}

// resetCmd returns "reset", which rediscovers the replicas of the masters that match a pattern, and
// clears the nodes' SDOWN reports for those masters.
func resetCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "reset PATTERN",
		Short: "Rediscover the replicas of masters",
		Long: `Discover the replicas again for every master whose name matches the glob-style PATTERN. Replicas
that the master no longer lists are removed, unless they are quarantined or detached. If any node
has reported the master as down (SDOWN), the command also clears that report.`,
		Example: `  sentinelctl reset mymaster

  # Reset every master whose name begins with cache-
  sentinelctl reset 'cache-*'`,
		Args:              argsBetween(1, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.session.API.ResetMasters(cmd.Context(), &sentinelv1.ResetMastersRequest{Pattern: args[0]})
			if err != nil {
				return err
			}
			return a.console.PrintChange(resp,
				fmt.Sprintf("reset %s: %s", text.Count(len(resp.GetNames()), "master"),
					strings.Join(resp.GetNames(), ", ")),
				fmt.Sprintf("no master name matches %q; nothing was changed", args[0]))
		},
	}
}

// forgetCmd returns "forget", which stops monitoring a replica, and asks for confirmation only if
// the replica is quarantined. A replica that its master still lists is discovered again.
func forgetCmd(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "forget HOST:PORT",
		Short: "Stop monitoring a replica",
		Long: `Remove a replica from the known replicas of its master, for example after you decommission it. If
the master still lists the replica in INFO replication, sentineld discovers the replica again.

With sync-replication strict, the command refuses the last member of the in-sync set, unless the
master is down or has restarted.`,
		Example:     "  sentinelctl forget 10.0.0.7:6379",
		Args:        argsBetween(1, 1),
		Annotations: changesState,

		ValidArgsFunction: completer{a}.anyReplica,
		RunE: func(cmd *cobra.Command, args []string) error {
			addr, err := session.ParseAddress(args[0])
			if err != nil {
				return err
			}
			if err := confirmForget(cmd.Context(), a, addr, yes); err != nil {
				return err
			}
			return changeAndPrint(cmd.Context(), a.console, a.session.API.ForgetReplica,
				&sentinelv1.ForgetReplicaRequest{Address: addr}, "removed replica "+args[0],
				args[0]+" is not a known replica; nothing was changed")
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt that is shown for a quarantined replica")
	return cmd
}

// confirmForget validates the removal of a replica with the cluster, and asks for confirmation if
// the replica is quarantined. If yes is set, it does neither.
func confirmForget(ctx context.Context, a *app, at *sentinelv1.Address, yes bool) error {
	if yes {
		return nil
	}
	trial, err := a.session.API.ForgetReplica(ctx, &sentinelv1.ForgetReplicaRequest{Address: at, ValidateOnly: true})
	if err != nil || trial.GetQuarantine() == nil {
		return err
	}
	return a.console.Confirm(
		yes,
		"stop monitoring and protecting the quarantined instance %s. It keeps its data for now, but loses it if it replicates from the master again, "+
			"which a restart can cause",
		client.HostPort(at),
	)
}
