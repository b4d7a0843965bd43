package ctl

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// instancesCmd returns "instances", which lists the Redis instances of all masters.
func instancesCmd(a *app) *cobra.Command {
	q := &sentinelv1.ListInstancesRequest{}
	cmd := &cobra.Command{
		Use:   "instances [NAME...] [--host HOST]... [--zone ZONE]",
		Short: "List the Redis instances with their state, memory and clients",
		Long: `List the Redis instances of the named masters, or of all masters. An instance must pass every
filter. --host selects the same instances as "sentinelctl host drain".

The values come from the sentineld node that handles the request, and are normally up to 10 seconds
old. "?" means that the node has no current reading. MEMORY/MAX shows used_memory and maxmemory.
CLIENTS includes the connections of the sentineld nodes. If the terminal is too narrow and all
instances run the same release, the release is printed below the table.

ROLE is the role that the cluster expects. Common values of STATE are:

  ok            The instance responds. If it is a replica, its replication link is up.
  maintenance   The instance is in maintenance mode. Any state other than ok is shown too.
  loading       The instance is loading its data.
  syncing       The replica is in a full resync.
  link-down     The replica is not connected to its master.
  wrong-role    The instance reports a different role.
  quarantined   The instance has data that the master never had, and is not resynced.
  error         The instance returns an error, such as BUSY, but is not yet considered down.
  silent        The instance does not respond, but is not yet considered down.
  disconnected  The node cannot connect to the instance, but does not yet consider it down.
  sdown         The node considers the instance down (subjectively down).
  unknown       The node has no current reading. An observer node never has one.`,
		Example: `  sentinelctl instances

  # List the instances on two hosts
  sentinelctl instances --host 10.0.0.1 --host 10.0.0.2

  # List the instances of one master in one zone, as JSON
  sentinelctl instances mymaster --zone east -o json`,
		Args:              argsBetween(0, -1),
		ValidArgsFunction: completer{a}.remainingMasters,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("zone") && q.GetZone() == "" {
				return exit.Usagef("--zone: the name of the zone is empty")
			}
			q.Names = args
			return printInstances(cmd.Context(), a, q)
		},
	}
	cmd.Flags().StringArrayVar(&q.Hosts, "host", nil,
		"list only the instances on `HOST`, an IP address or a host name; can be repeated")
	cmd.Flags().StringVar(&q.Zone, "zone", "", "list only the instances in `ZONE`")
	_ = cmd.RegisterFlagCompletionFunc("host", ignoringArguments(completer{a}.host))
	_ = cmd.RegisterFlagCompletionFunc("zone", ignoringArguments(completer{a}.zone))
	return cmd
}

// ignoringArguments makes the completion of a first argument usable for a flag.
func ignoringArguments(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return complete(cmd, nil, word)
	}
}

// printInstances prints the instances that match q, and a notice if the table needs an explanation.
func printInstances(ctx context.Context, a *app, q *sentinelv1.ListInstancesRequest) error {
	r := a.session.Reader()
	all, err := r.Instances(ctx, q)
	if err != nil {
		return err
	}
	if a.console.JSON {
		return r.Print(all, nil)
	}
	defer r.NoteIfLocal()
	list := all.GetInstances()
	table, footer := render.Instances(list, terminal.Width(a.console.Out))
	if err := table.Write(a.console.Out); err != nil {
		return err
	}
	hasReading := func(s *sentinelv1.InstanceSummary) bool { return s.InfoAgeMs != nil }
	isUnknown := func(s *sentinelv1.InstanceSummary) bool { return s.GetState() == inventory.StateUnknown }
	switch {
	case footer != "":
		_, err = fmt.Fprintf(a.console.Out, "\n%s\n", footer)
	case len(list) == 0 && (len(q.GetHosts()) > 0 || q.GetZone() != ""):
		a.console.Noticef("no instance passes all of the filters")
	case !slices.ContainsFunc(list, hasReading) && slices.ContainsFunc(list, isUnknown):
		a.console.Noticef("the node has no readings of these instances; " +
			"if it is an observer, select a voter with --endpoints")
	}
	return err
}
