package ctl

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// quarantineCmd returns "quarantine" with its only subcommand, discard, which makes a quarantined
// instance resync and so deletes the data that only that instance has.
func quarantineCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quarantine",
		Short: "Manage quarantined instances",
		Long: `sentineld quarantines an instance that may have data that the master never had,
because a resync would delete that data. A quarantined instance is not resynced and gets no client
traffic. To list quarantined instances, run "sentinelctl status".

To keep the data, copy it to the master with "sentinelctl lost-writes copy", or promote the instance
with "sentinelctl failover --force --to". To delete the data, run "sentinelctl quarantine discard".`,
		Example: `  sentinelctl quarantine discard mymaster 10.0.0.2:6379`,
		Args:    argsBetween(0, -1),
		RunE:    requireSubcommand,
	}
	var yes, all bool
	discard := &cobra.Command{
		Use:   "discard NAME [HOST:PORT]",
		Short: "Delete the data of a quarantined instance and resync it from the master",
		Long: `End the quarantine of the instance at HOST:PORT. The instance then resyncs from the master. The
resync deletes any data that exists only on that instance. The command is refused while the master
is down.

With --all instead of HOST:PORT, the command ends every quarantine of the master NAME. It lists the
instances with their key counts, and asks for confirmation once. An instance that is quarantined
after the list was printed stays quarantined.`,
		Example: `  sentinelctl quarantine discard mymaster 10.0.0.2:6379

  # Discard the data of all quarantined instances of mymaster
  sentinelctl quarantine discard mymaster --all`,
		Args:        argsBetween(1, 2),
		Annotations: changesState,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if all {
				return completer{a}.master(cmd, args, word)
			}
			return completer{a}.quarantinedInstance(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case all && len(args) == 2:
				return exit.Usagef("--all selects every quarantined instance, so it cannot be used with HOST:PORT")
			case all:
				return preview.Repeat(a.console, yes, func() error {
					return discardAllQuarantined(cmd.Context(), a, args[0], yes)
				})
			case len(args) == 1:
				return exit.Usagef("specify the instance as HOST:PORT after the master's name, or use --all")
			}
			at, err := session.ParseAddress(args[1])
			if err != nil {
				return err
			}
			return preview.Repeat(a.console, yes, func() error {
				return discardQuarantined(cmd.Context(), a, args[0], at, yes)
			})
		},
	}
	discard.Flags().BoolVar(&all, "all", false, "discard the data of all quarantined instances of the master")
	addYesFlag(discard, &yes)
	cmd.AddCommand(discard)
	return cmd
}

// discardQuarantined ends the quarantine of an instance after confirmation. The resync that follows
// deletes the data that only this instance has.
func discardQuarantined(ctx context.Context, a *app, name string, at *sentinelv1.Address, yes bool) error {
	m, err := a.session.CommittedMaster(ctx, name)
	if err != nil {
		return err
	}
	if err := quarantine.CheckDiscard(ctx, a.session.API, m, at); err != nil {
		return err
	}
	err = a.console.Confirm(yes, "resync %s from the master %s, which permanently deletes the data that only %s has",
		quarantine.WithKeyCount(m, at), quarantine.WithKeyCount(m, m.GetAddress()), client.HostPort(at))
	if err != nil {
		return err
	}
	resp, err := quarantine.Discard(ctx, a.session.API, m, at)
	if err != nil {
		return err
	}
	return a.console.PrintChange(resp, quarantine.EndedMessage(at),
		client.HostPort(at)+" is not quarantined; nothing was changed")
}

// discardAllQuarantined ends all quarantines of a master after one confirmation. It discards only
// the instances that the confirmation lists, and stops at the first error.
func discardAllQuarantined(ctx context.Context, a *app, name string, yes bool) error {
	m, err := a.session.CommittedMaster(ctx, name)
	if err != nil {
		return err
	}
	instances, err := confirmDiscardAll(ctx, a, m, yes)
	if err != nil {
		return err
	}
	var lines []string
	discarded, remaining := []string{}, []string{}
	for _, at := range instances {
		if err == nil {
			if _, err = quarantine.Discard(ctx, a.session.API, m, at); err == nil {
				discarded, lines = append(discarded, client.HostPort(at)), append(lines, quarantine.EndedMessage(at))
				continue
			}
		}
		remaining = append(remaining, client.HostPort(at))
	}
	if len(instances) == 0 {
		lines = append(lines, fmt.Sprintf("master %s has no quarantined instance; nothing was changed", name))
	} else if err != nil {
		lines = append(lines, "stopped at an error; remaining instances: "+strings.Join(remaining, ", "))
	}
	document := map[string]any{"changed": len(discarded) > 0, "discarded": discarded, "remaining": remaining}
	return cmp.Or(err, a.console.PrintLines(document, lines...))
}

// confirmDiscardAll returns the quarantined instances of m. If there are any, it first checks that
// the cluster would discard each of them, and asks for confirmation.
func confirmDiscardAll(ctx context.Context, a *app, m *sentinelv1.Master, yes bool) ([]*sentinelv1.Address, error) {
	var instances []*sentinelv1.Address
	var shown []string
	for _, in := range m.GetInstances() {
		if at := in.GetAddress(); in.GetQuarantine() != nil {
			if err := quarantine.CheckDiscard(ctx, a.session.API, m, at); err != nil {
				return nil, err
			}
			instances, shown = append(instances, at), append(shown, quarantine.WithKeyCount(m, at))
		}
	}
	if len(instances) == 0 {
		return nil, nil
	}
	return instances, a.console.Confirm(yes,
		"resync %s from the master %s, which permanently deletes all quarantined data that the master does not have",
		strings.Join(shown, ", "), quarantine.WithKeyCount(m, m.GetAddress()))
}
