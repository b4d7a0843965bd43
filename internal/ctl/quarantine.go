package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/ctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) quarantineCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quarantine",
		Short: "Manage quarantined instances",
		Long: `sentineld quarantines an instance that has a significant amount of data that the master never had,
because a resync would delete that data. A quarantined instance is not resynced and gets no client
traffic. To list quarantined instances, run "sentinelctl status".

To keep the data, copy it to the master with "sentinelctl lost-writes copy", or promote the instance
with "sentinelctl failover --force --to". To delete the data, run "sentinelctl quarantine discard".`,
		Example: `  sentinelctl quarantine discard mymaster 10.0.0.2:6379`,
		Args:    args(0, -1),
		RunE:    group,
	}
	var yes bool
	discard := &cobra.Command{
		Use:   "discard NAME HOST:PORT",
		Short: "Delete the data of a quarantined instance and resync it from the master",
		Long: `End the quarantine of the instance at HOST:PORT. The instance then resyncs from the master. The
resync deletes any data that exists only on that instance. The command is refused while the master
is down.`,
		Example:           `  sentinelctl quarantine discard mymaster 10.0.0.2:6379`,
		Args:              args(2, 2),
		Annotations:       changes,
		ValidArgsFunction: a.completeQuarantined,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := parseAddress(args[1])
			if err != nil {
				return err
			}
			return a.discard(cmd.Context(), args[0], at, yes)
		},
	}
	yesFlag(discard, &yes)
	cmd.AddCommand(discard)
	return cmd
}

// completeQuarantined offers the masters, and then the quarantined instances of the chosen master.
func (a *app) completeQuarantined(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) != 1 {
		return a.completeMaster(cmd, args, word)
	}
	return a.complete(cmd, func(ctx context.Context, r *reading) ([]string, error) {
		return r.instanceNames(ctx, func(m *sentinelv1.Master, in *sentinelv1.Instance) string {
			if m.GetName() == args[0] && in.GetQuarantine() != nil {
				return client.HostPort(in.GetAddress())
			}
			return ""
		})
	})
}

func (a *app) discard(ctx context.Context, name string, at *sentinelv1.Address, yes bool) error {
	m, err := a.committed(ctx, name)
	if err != nil {
		return err
	}
	if err := a.checkDiscard(ctx, m, at); err != nil {
		return err
	}
	err = a.confirm(yes, "resync %s from the master %s, which permanently deletes the data that only %s has",
		withKeys(m, at), withKeys(m, m.GetAddress()), client.HostPort(at))
	if err != nil {
		return err
	}
	return do(ctx, a, calls.DiscardQuarantine, discardRequest(m, at), quarantineEnded(at), client.HostPort(at)+" is not quarantined; nothing was changed")
}

// discardRequest is valid only for the master that the operator was asked about.
func discardRequest(m *sentinelv1.Master, at *sentinelv1.Address) *sentinelv1.DiscardQuarantineRequest {
	return &sentinelv1.DiscardQuarantineRequest{Name: m.GetName(), Instance: at, ExpectedGeneration: m.GetGeneration()}
}

// checkDiscard returns the error that a discard would fail with.
func (a *app) checkDiscard(ctx context.Context, m *sentinelv1.Master, at *sentinelv1.Address) error {
	q := discardRequest(m, at)
	q.ValidateOnly = true
	_, err := call(ctx, a, calls.DiscardQuarantine, q)
	return err
}

func quarantineEnded(at *sentinelv1.Address) string {
	return "the quarantine of " + client.HostPort(at) + " has ended; it will resync from the master"
}

// withKeys names an instance, with its key count if that is known.
func withKeys(m *sentinelv1.Master, at *sentinelv1.Address) string {
	if o := render.InstanceAt(m, at).GetObservation(); o != nil && o.Keys != nil {
		return fmt.Sprintf("%s (%s)", client.HostPort(at), text.Count(o.GetKeys(), "key"))
	}
	return client.HostPort(at)
}

// disablesQuarantine reports whether an update sets the option quarantine to no.
func disablesQuarantine(q *sentinelv1.UpdateMasterRequest) bool {
	o := q.GetOptions()
	return o != nil && o.Quarantine != nil && !o.GetQuarantine()
}

// confirmDisabling asks before the option quarantine is set to no for masters that have quarantined instances.
func (a *app) confirmDisabling(yes bool, masters ...*sentinelv1.Master) error {
	var copies []string
	for _, m := range masters {
		for _, in := range m.GetInstances() {
			if in.GetQuarantine() != nil {
				copies = append(copies, withKeys(m, in.GetAddress()))
			}
		}
	}
	if len(copies) == 0 {
		return nil
	}
	return a.confirm(yes, "end the quarantine of %s, and permanently delete the quarantined data by a resync from the master", strings.Join(copies, ", "))
}

// confirmQuarantineCopy explains what a copy from a quarantined instance destroys, and asks.
func (a *app) confirmQuarantineCopy(ctx context.Context, o *copyOptions, m *sentinelv1.Master, at *sentinelv1.Address) error {
	then := ""
	if !o.keep {
		if err := a.checkDiscard(ctx, m, at); err != nil {
			return err
		}
		then = ", and then end its quarantine. If a key exists on both, the master's value stays and the quarantined value is permanently deleted"
	}
	a.say("warning: %s is quarantined, so it has not received recent deletions. Keys that were deleted on the master will come back.", client.HostPort(at))
	return a.confirm(o.yes, "copy the missing keys from %s to the master %s%s", withKeys(m, at), withKeys(m, m.GetAddress()), then)
}

// copyQuarantined copies the missing keys of a quarantined instance, and ends the quarantine only if the copy is complete.
func (a *app) copyQuarantined(ctx context.Context, o *copyOptions, c *replay.Copy, m *sentinelv1.Master, at *sentinelv1.Address) error {
	c.Detached = true
	err := c.Run(ctx)
	switch {
	case redis.HasErrorPrefix(err, "MASTERDOWN"):
		err = fmt.Errorf("%w\nallow reads on the quarantined instance, and repeat the command: %s CONFIG SET replica-serve-stale-data yes", err, o.login.cli(m, at))
	case redis.HasErrorPrefix(err, "NOREPLICAS"):
		err = fmt.Errorf("%w\nallow writes without replicas, and repeat the command: %s CONFIG SET min-replicas-to-write 0", err, o.login.cli(m, m.GetAddress()))
	case errors.Is(err, replay.ErrEvicted):
		err = fmt.Errorf("%w\nraise the master's maxmemory, and repeat the command", err)
	}
	if err != nil {
		err = fmt.Errorf("the copy is incomplete, so %s stays quarantined: %w", client.HostPort(at), err)
	}
	ends := err == nil && !o.keep
	if ends {
		_, err = call(ctx, a, calls.DiscardQuarantine, discardRequest(m, at))
		ends = err == nil
	}
	lines, document := copyReport(c, "differs; the master's value stays: ")
	if ends {
		lines = append(lines, quarantineEnded(at))
	} else if err == nil {
		lines = append(lines, "the instance stays quarantined; to resync it: sentinelctl quarantine discard "+text.Args(m.GetName())+" "+text.Shell(client.HostPort(at)))
	}
	document["quarantine_ended"] = ends
	return cmp.Or(redisError(err), a.printLines(document, lines...))
}
