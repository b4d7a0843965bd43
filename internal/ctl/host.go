package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// drainSilence is how long a drain may report nothing before the node that carries it out is given up.
	drainSilence = 2 * time.Minute
	// drainAttempts is how many nodes a drain is begun at, each going on where the last one stopped.
	drainAttempts = 5
)

func (a *app) hostCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "host",
		Short: "Drain a host for maintenance, or return it to service",
		Example: `  sentinelctl host drain 10.0.0.1 --for 1h --reason 'kernel update'
  sentinelctl host undrain 10.0.0.1 --wait`,
		Args: args(0, -1),
		RunE: group,
	}
	cmd.AddCommand(a.hostDrainCmd(), a.hostUndrainCmd())
	return cmd
}

func (a *app) hostDrainCmd() *cobra.Command {
	var s aside
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "drain ADDR",
		Short: "Move all masters off a host and put its instances into maintenance mode",
		Long: `Prepare a host for maintenance. ADDR is an IP address or a host name. Every master on the host is
switched over to a replica on another host, without losing writes. Then every instance on the host
is put into maintenance mode.

The command skips any master that cannot be switched over. It also skips a replica that is its
master's only promotable replica. If the command skips an instance, it still drains the other
instances, and exits with code 4.

If a drain is interrupted, run the command again.`,
		Example: `  # Show what would happen to each instance
  sentinelctl host drain 10.0.0.1 --dry-run

  sentinelctl host drain 10.0.0.1 --for 1h --reason 'kernel update'`,
		Args:              args(1, 1),
		Annotations:       changes,
		ValidArgsFunction: a.completeHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.check(); err != nil {
				return err
			}
			return a.drain(cmd.Context(), &sentinelv1.DrainHostRequest{
				Host: args[0], Reason: s.why, DurationMs: s.span.Milliseconds(), ValidateOnly: dryRun, RequestId: newOperation(),
			})
		},
	}
	s.flags(cmd, "until undrained")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan for each instance without changing anything")
	return cmd
}

// drained is the JSON of a drain.
type drained struct {
	Host      string            `json:"host"`
	RequestID string            `json:"request_id"`
	DryRun    bool              `json:"dry_run"`
	Changed   bool              `json:"changed"`
	Refused   int               `json:"refused"`
	Instances []json.RawMessage `json:"instances"`
}

// drain has a host drained, by another node where the one that carries it out is lost. Each step may be repeated.
func (a *app) drain(ctx context.Context, q *sentinelv1.DrainHostRequest) error {
	var results []*sentinelv1.DrainHostResponse
	var err error
	for range drainAttempts {
		results, err = a.drainOnce(ctx, q, results)
		if status.Code(err) != codes.Unavailable || ctx.Err() != nil || len(results) == 0 && absent(err) {
			break
		}
		a.progress("lost contact with the node that runs the drain; continuing on another node")
	}
	slices.SortStableFunc(results, func(x, y *sentinelv1.DrainHostResponse) int { return strings.Compare(x.GetMaster(), y.GetMaster()) })
	if len(results) > 0 {
		if printed := a.printDrained(q, results); printed != nil {
			return printed
		}
	}
	if err != nil {
		if len(results) > 0 {
			a.say("host %s is only partly drained; run the command again", render.Printable(q.GetHost()))
		}
		return err
	}
	if n := refusals(results); n > 0 {
		return &exitError{exitRefused, fmt.Errorf("%d of %d instances on %s could not be drained", n, len(results), q.GetHost())}
	}
	return nil
}

func refusals(results []*sentinelv1.DrainHostResponse) int {
	n := 0
	for _, d := range results {
		if d.GetRefusal() != "" {
			n++
		}
	}
	return n
}

// drainOnce follows a drain at one node, and adds to what was reported of it before.
func (a *app) drainOnce(ctx context.Context, q *sentinelv1.DrainHostRequest, results []*sentinelv1.DrainHostResponse) ([]*sentinelv1.DrainHostResponse, error) {
	c, err := a.client()
	if err != nil {
		return results, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(drainSilence, func() { cancel(errSilentDrain) })
	defer silent.Stop()
	stream, err := sentinelv1.NewAdminServiceClient(c).DrainHost(ctx, q)
	if err != nil {
		return results, err
	}
	for {
		d, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return results, nil
		case err != nil && errors.Is(context.Cause(ctx), errSilentDrain):
			return results, errSilentDrain
		case err != nil:
			return results, err
		}
		silent.Reset(drainSilence)
		at := slices.IndexFunc(results, func(x *sentinelv1.DrainHostResponse) bool { return proto.Equal(x.GetInstance(), d.GetInstance()) })
		if at >= 0 {
			d.Changed = d.GetChanged() || results[at].GetChanged()
			results[at] = d
			continue
		}
		results = append(results, d)
		a.progress("%s of %s: %s", client.HostPort(d.GetInstance()), d.GetMaster(), drainWord(q, d))
	}
}

var errSilentDrain = &exitError{exitUnknown, fmt.Errorf("the node that runs the drain has reported no progress for %v; run the command again", drainSilence)}

// drainWord is what became of an instance, or would become of it.
func drainWord(q *sentinelv1.DrainHostRequest, d *sentinelv1.DrainHostResponse) string {
	var words []string
	if f := d.GetSwitchover(); f.GetSwitched() || f != nil && q.GetValidateOnly() {
		words = append(words, "master moves to "+client.HostPort(f.GetTo()))
	}
	if d.GetInMaintenance() {
		words = append(words, "in maintenance")
	}
	if d.GetRefusal() != "" {
		words = append(words, "refused: "+d.GetRefusal())
	}
	return strings.Join(words, ", ")
}

func (a *app) printDrained(q *sentinelv1.DrainHostRequest, results []*sentinelv1.DrainHostResponse) error {
	if a.set.json() {
		out := drained{Host: q.GetHost(), RequestID: q.GetRequestId(), DryRun: q.GetValidateOnly(), Refused: refusals(results)}
		for _, d := range results {
			out.Changed = out.Changed || d.GetChanged()
			out.Instances = append(out.Instances, sentinelv1.JSON(d))
		}
		return a.writeValue(out)
	}
	t := render.NewTable("INSTANCE", "MASTER", "CHANGED", "RESULT")
	for _, d := range results {
		t.Add(client.HostPort(d.GetInstance()), d.GetMaster(), yesNo(d.GetChanged()), drainWord(q, d))
	}
	return t.Write(a.stdout)
}

func (a *app) hostUndrainCmd() *cobra.Command {
	var wait bool
	var limit time.Duration
	var why string
	cmd := &cobra.Command{
		Use:   "undrain ADDR",
		Short: "Take the instances on a host out of maintenance mode",
		Long: `End maintenance mode for every instance on the host ADDR. It does not matter whether the maintenance
was started by "sentinelctl host drain" or by "sentinelctl maintenance start". With --reason, the
command ends only maintenance that was started with exactly the same reason.`,
		Example: `  # Return a host to service, and wait until its instances replicate again
  sentinelctl host undrain 10.0.0.1 --wait

  # End only the maintenance that was started with this reason
  sentinelctl host undrain 10.0.0.1 --reason 'kernel update'`,
		Args:              args(1, 1),
		Annotations:       changes,
		ValidArgsFunction: a.completeHost,
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit <= 0 {
				return usagef("--max-wait %v: must be greater than 0", limit)
			}
			q := &sentinelv1.UndrainHostRequest{Host: args[0]}
			given := ""
			if cmd.Flags().Changed("reason") {
				q.Reason, given = &why, " with that reason"
			}
			answer, err := call(cmd.Context(), a, calls.UndrainHost, q)
			if err != nil {
				return err
			}
			var names []string
			for _, in := range answer.GetInstances() {
				names = append(names, client.HostPort(in))
			}
			err = a.printChange(answer, args[0]+" is undrained: "+text.Few(names, ", "), "no instance on "+args[0]+" is in maintenance mode"+given+"; nothing was changed")
			if err != nil || !wait {
				return err
			}
			return a.awaitFollowing(cmd.Context(), answer.GetInstances(), limit)
		},
	}
	cmd.Flags().StringVar(&why, "reason", "", "end only maintenance that was started with this reason")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until each instance replicates from its master")
	cmd.Flags().DurationVar(&limit, "max-wait", 5*time.Minute, "time limit for --wait")
	return cmd
}

// awaitFollowing waits until each of the instances follows its master. Unlike [app.awaitInSync] it asks for no offset, and gives up where no node is there.
func (a *app) awaitFollowing(ctx context.Context, instances []*sentinelv1.Address, limit time.Duration) error {
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var failed error
	err := await(within, func() error {
		all, err := a.reading().masters(ctx)
		if err != nil && !leaderless(err) {
			failed = err
		} else if left := notFollowing(all.GetMasters(), instances); err != nil || len(left) > 0 {
			return notYet("still not replicating from the master after %v: %s", limit, text.Few(left, ", "))
		}
		return nil
	})
	return cmp.Or(failed, err)
}

// notFollowing returns those of the instances that a node does not see following their master. One that was removed or quarantined is awaited no more.
func notFollowing(masters []*sentinelv1.Master, instances []*sentinelv1.Address) []string {
	var left []string
	for _, m := range masters {
		for _, a := range instances {
			in := render.InstanceAt(m, a)
			if in == nil || in.GetRole() == sentinelv1.Role_ROLE_MASTER || in.GetQuarantine() != nil {
				continue
			}
			if o := in.GetObservation(); o.GetDown() || !o.GetLinkUp() || !proto.Equal(o.GetFollows(), m.GetAddress()) {
				left = append(left, client.HostPort(a))
			}
		}
	}
	return left
}

// completeHost offers the hosts of all instances.
func (a *app) completeHost(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.completeFirst(cmd, args, func(ctx context.Context, r *reading) ([]string, error) {
		names, err := r.instanceNames(ctx, func(_ *sentinelv1.Master, in *sentinelv1.Instance) string { return in.GetAddress().GetHost() })
		slices.Sort(names)
		return slices.Compact(names), err
	})
}
