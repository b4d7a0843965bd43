package main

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
	"github.com/raftsentinel/raftsentinel/internal/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) monitorCmd() *cobra.Command {
	var pairs []string
	var force bool
	cmd := &cobra.Command{
		Use:   "monitor NAME HOST PORT QUORUM",
		Short: "Monitor a master, on every node",
		Long: "Monitor a master, on every node. A master whose process is gone counts as down after 2 s (crash-after-milliseconds), a silent one after\n" +
			"30 s (down-after-milliseconds). With a down-after-milliseconds above 30000, crash-after-milliseconds is 0, which is off, unless it is given.",
		Example:     "  sentinelctl monitor mymaster 10.0.0.5 6379 2 --set down-after-milliseconds=5000 --set auth-pass=@pass",
		Args:        args(4, 4),
		Annotations: changes,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.MonitorMasterRequest{Name: args[0], Options: &sentinelv1.MasterOptions{}, Force: force}
			var err error
			if q.Address, err = newAddress(args[1], args[2]); err != nil {
				return err
			}
			if _, err := a.setOptions(q.GetOptions(), append([]string{"quorum=" + args[3]}, pairs...)); err != nil {
				return err
			}
			answer, err := call(cmd.Context(), a, calls.MonitorMaster, q)
			if err != nil {
				return err
			}
			m := answer.GetMaster()
			if answer.GetChanged() {
				a.awaitReplicas(cmd.Context(), m.GetName())
			}
			return a.printChange(answer, fmt.Sprintf("monitoring %s at %s%s", m.GetName(), client.HostPort(m.GetAddress()), downWords(m.GetOptions())),
				fmt.Sprintf("%s is monitored already, at %s; nothing changed", m.GetName(), client.HostPort(m.GetAddress())))
		},
	}
	cmd.Flags().StringArrayVar(&pairs, "set", nil, "set `OPTION=VALUE`; OPTION=@FILE or OPTION=- reads the value")
	cmd.Flags().BoolVar(&force, "force", false, "go on even if the instance is a replica, rejects the password, or is loopback with remote replicas")
	_ = cmd.RegisterFlagCompletionFunc("set", completeOption)
	return cmd
}

// downWords says how long a failover of a new master would be waited for.
func downWords(o *sentinelv1.MasterOptions) string {
	crash, silence := o.GetCrashAfterMs(), o.GetDownAfterMs()
	if crash == 0 || crash >= silence {
		return fmt.Sprintf("; a crash or silence counts after %d ms (down-after-milliseconds)", silence)
	}
	return fmt.Sprintf("; a crash counts after %d ms (crash-after-milliseconds), silence after %d ms (down-after-milliseconds)", crash, silence)
}

// replicasLimit is how long monitor waits for the replicas of a new master.
const replicasLimit = 3 * time.Second

// awaitReplicas waits until the nodes have found and read the replicas of a new master, so that whoever asks next does not see half of it. One whose
// replicas need longer is monitored all the same.
func (a *app) awaitReplicas(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, replicasLimit)
	defer cancel()
	for {
		answer, err := call(ctx, a, calls.CheckFailovers, &sentinelv1.CheckFailoversRequest{Names: []string{name}})
		if err != nil || !slices.ContainsFunc(answer.GetMasters(), func(m *sentinelv1.FailoverCheck) bool {
			return slices.ContainsFunc(m.GetBlockers(), func(b *sentinelv1.Blocker) bool {
				return slices.Contains([]string{"master_unseen", "not_probed", "no_good_replica", "syncing"}, b.GetCode())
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

func (a *app) setCmd() *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use:   "set NAME OPTION=VALUE ...",
		Short: "Set options of a master, all or none",
		Long: "Set options of a master, all or none. OPTION=@FILE and OPTION=- read the value from a file and from stdin. OPTION VALUE, as\n" +
			"SENTINEL SET takes it, works too.\n\n" +
			"A user, password or tls is tried on every instance first. It is refused where an instance rejects it (--force overrides), and\n" +
			"where it shows that Sentinels are active on a master that is not paused: pause it first.\n\n" +
			wrap("Options: "+strings.Join(options.Names(), ", ")),
		Example:     "  sentinelctl set mymaster down-after-milliseconds=5000 quorum=2\n  sentinelctl set mymaster auth-pass=- <pass",
		Args:        args(2, -1),
		Annotations: changes,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return completeOption(cmd, args, word)
			}
			return a.completeMaster(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.UpdateMasterRequest{Name: args[0], Options: &sentinelv1.MasterOptions{}, Force: force}
			pairs := pairsOf(args[1:])
			if err := a.presentRenames(cmd.Context(), q, pairs); err != nil {
				return err
			}
			paths, err := a.setOptions(q.GetOptions(), pairs)
			if err != nil {
				return err
			}
			q.UpdateMask = &fieldmaskpb.FieldMask{Paths: paths}
			if disablesQuarantine(q) && !yes {
				now, err := a.linearizable().master(cmd.Context(), q.GetName())
				if err != nil {
					return err
				}
				if err := a.confirmDisabling(yes, now.GetMaster()); err != nil {
					return err
				}
			}
			return do(cmd.Context(), a, calls.UpdateMaster, q, "options of "+args[0]+" set", args[0]+" has these options already; nothing changed")
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "set a password even if instances reject it")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask before quarantine=no discards quarantined data")
	return cmd
}

// pairsOf gives OPTION=VALUE for each OPTION VALUE, as SENTINEL SET takes it. rename-command has two words.
func pairsOf(args []string) []string {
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

// presentRenames starts from the renamed commands that a master has, because an update replaces them all. The revision keeps
// an update that comes between from being lost.
func (a *app) presentRenames(ctx context.Context, q *sentinelv1.UpdateMasterRequest, pairs []string) error {
	if !slices.ContainsFunc(pairs, func(p string) bool { return strings.HasPrefix(strings.ToLower(p), "rename-command=") }) {
		return nil
	}
	r := &reading{a: a, consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE}
	answer, err := r.master(ctx, q.GetName())
	if err != nil {
		return err
	}
	if r.local() {
		return &exitError{exitUnreachable, status.Error(codes.Unavailable, "no leader is known; nothing changed")}
	}
	q.Options.RenameCommand = answer.GetMaster().GetOptions().GetRenameCommand()
	q.ExpectedRevision = answer.GetMaster().GetRevision()
	return nil
}

func (a *app) removeCmd() *cobra.Command {
	var ifExists, yes bool
	cmd := &cobra.Command{
		Use:               "remove NAME",
		Short:             "Stop monitoring a master, on every node",
		Args:              args(1, 1),
		Annotations:       changes,
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(yes, "stop monitoring %s on every node: it will not be failed over any more", args[0]); err != nil {
				return err
			}
			return do(cmd.Context(), a, calls.RemoveMaster, &sentinelv1.RemoveMasterRequest{Name: args[0], AllowMissing: ifExists}, args[0]+" is watched no more", args[0]+" is not watched; nothing changed")
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "succeed where there is no such master")
	yesFlag(cmd, &yes)
	return cmd
}

func yesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVar(yes, "yes", false, "do not ask")
}

func (a *app) resetCmd() *cobra.Command {
	return &cobra.Command{
		Use:               "reset PATTERN",
		Short:             "Forget what was learned about the masters whose names match, and look again",
		Example:           "  sentinelctl reset 'cache-*'",
		Args:              args(1, 1),
		Annotations:       changes,
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			answer, err := call(cmd.Context(), a, calls.ResetMasters, &sentinelv1.ResetMastersRequest{Pattern: args[0]})
			if err != nil {
				return err
			}
			return a.printChange(answer, fmt.Sprintf("reset %d: %s", len(answer.GetNames()), strings.Join(answer.GetNames(), ", ")),
				fmt.Sprintf("no name matches %q; nothing changed", args[0]))
		},
	}
}

func (a *app) forgetCmd() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:         "forget HOST:PORT",
		Short:       "Drop a replica from its master; it comes back if the master still lists it",
		Args:        args(1, 1),
		Annotations: changes,

		ValidArgsFunction: a.completeForget,
		RunE: func(cmd *cobra.Command, args []string) error {
			addr, err := parseAddress(args[0])
			if err != nil {
				return err
			}
			if err := a.confirmForget(cmd.Context(), addr, yes); err != nil {
				return err
			}
			return do(cmd.Context(), a, calls.ForgetReplica, &sentinelv1.ForgetReplicaRequest{Address: addr}, args[0]+" forgotten", args[0]+" is not known; nothing changed")
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask if the replica is quarantined")
	return cmd
}

// confirmForget asks before a quarantined instance is forgotten.
func (a *app) confirmForget(ctx context.Context, at *sentinelv1.Address, yes bool) error {
	if yes {
		return nil
	}
	trial, err := call(ctx, a, calls.ForgetReplica, &sentinelv1.ForgetReplicaRequest{Address: at, ValidateOnly: true})
	if err != nil || trial.GetQuarantine() == nil {
		return err
	}
	return a.confirm(yes, "stop monitoring and protecting the quarantined instance %s. It keeps its data for now, but loses it if it replicates from the master again, "+
		"which a restart can cause", client.HostPort(at))
}
