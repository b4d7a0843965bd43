package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/quarantine"
	"github.com/raftsentinel/raftsentinel/internal/ctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// quarantineCmd returns "quarantine" with its only subcommand, discard, which makes a quarantined
// instance resync and so deletes the data that only that instance has.
func quarantineCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quarantine",
		Short: "Manage quarantined instances",
		Long: `sentineld quarantines an instance that has a significant amount of data that the master never had,
because a resync would delete that data. A quarantined instance is not resynced and gets no client
traffic. To list quarantined instances, run "sentinelctl status".

To keep the data, copy it to the master with "sentinelctl lost-writes copy", or promote the instance
with "sentinelctl failover --force --to". To delete the data, run "sentinelctl quarantine discard".`,
		Example: `  sentinelctl quarantine discard mymaster 10.0.0.2:6379`,
		Args:    argsBetween(0, -1),
		RunE:    requireSubcommand,
	}
	var yes bool
	discard := &cobra.Command{
		Use:   "discard NAME HOST:PORT",
		Short: "Delete the data of a quarantined instance and resync it from the master",
		Long: `End the quarantine of the instance at HOST:PORT. The instance then resyncs from the master. The
resync deletes any data that exists only on that instance. The command is refused while the master
is down.`,
		Example:           `  sentinelctl quarantine discard mymaster 10.0.0.2:6379`,
		Args:              argsBetween(2, 2),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.quarantinedInstance,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := session.ParseAddress(args[1])
			if err != nil {
				return err
			}
			return discardQuarantined(cmd.Context(), a, args[0], at, yes)
		},
	}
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
	return changeAndPrint(ctx, a.console, a.session.API.DiscardQuarantine, quarantine.DiscardRequest(m, at),
		quarantine.EndedMessage(at), client.HostPort(at)+" is not quarantined; nothing was changed")
}
