package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/ctl/roll"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// usesPort finds the variable by which a command restarts one instance.
var usesPort = regexp.MustCompile(`\$\{?PORT\b`)

// rolling is one run of roll.
type rolling struct {
	*app
	roll.Options
	command, host, since string
	all, force, dryRun   bool
	limit                time.Duration
	// operation begins the ids of its switchovers.
	operation string
}

func (a *app) rollCmd() *cobra.Command {
	r := &rolling{app: a}
	cmd := &cobra.Command{
		Use:   "roll NAME... | --host ADDR | --all",
		Short: "Restart or upgrade instances one at a time, without losing writes",
		Long: `Restart or upgrade Redis instances one at a time, without losing writes. For each replica, roll
starts maintenance mode, runs the --exec command, and waits until the replica has restarted and
caught up. Before roll restarts a master, it switches over to a replica.

The --exec command is run by sh, with the instance's address in the environment variables HOST and
PORT. If your command does not contain $PORT, roll assumes that your command restarts every
instance on the host. In that case, roll first switches over every master on the host, including
masters that you did not list on the command line.

If the rolling restart stops early, roll prints a command that continues where it stopped.

Exit codes:
  0  all instances were restarted
  1  the --exec command failed
  4  the rolling restart was refused; nothing was changed
  5  a check failed, for example because a replica did not come back`,
		Example: `  # Show the plan
  sentinelctl roll mymaster --exec 'ssh "$HOST" systemctl restart redis' --dry-run

  # Restart every instance, then move each master back to its original instance
  sentinelctl roll --all --return --exec 'ssh "$HOST" systemctl restart "redis-server@$PORT"'`,
		Args:              args(0, -1),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Names = args
			if err := r.checkFlags(cmd); err != nil {
				return err
			}
			return r.run(cmd.Context(), r.goOn(cmd))
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.command, "exec", "", "shell `COMMAND` that restarts Redis")
	f.StringVar(&r.host, "host", "", "restart only the instances on the host `ADDR`")
	f.BoolVar(&r.all, "all", false, "restart the instances of all masters")
	f.IntVar(&r.Parallel, "parallel", 1, "maximum number of --exec commands to run in parallel; instances of the same master are always restarted one at a time")
	f.BoolVar(&r.Return, "return", false, "switch each master back to its original instance at the end")
	f.StringVar(&r.since, "since", "", "skip instances that were already restarted at or after `TIME`, such as 2026-01-31T08:00:00Z")
	f.DurationVar(&r.limit, "max-wait", 10*time.Minute, "time limit for each step, and for how long each instance stays in maintenance mode")
	f.BoolVar(&r.force, "force", false, "proceed even if a restart temporarily leaves a master without a promotable replica")
	f.BoolVar(&r.dryRun, "dry-run", false, "print the plan without changing anything")
	return cmd
}

func (r *rolling) checkFlags(cmd *cobra.Command) (err error) {
	switch {
	case r.all == (len(r.Names) > 0 || r.host != ""):
		return usagef("usage: %s: specify master names, --host or --all", usage(cmd))
	case strings.TrimSpace(r.command) == "" || render.Printable(r.command) != r.command:
		return usagef(`--exec: must be a single-line command that restarts Redis, such as 'ssh "$HOST" systemctl restart redis'`)
	case r.Parallel < 1:
		return usagef("--parallel %d: must be at least 1", r.Parallel)
	case r.limit < time.Second:
		return usagef("--max-wait %v: must be at least 1s", r.limit)
	}
	began := time.Now().Add(-time.Second) // Redis counts its uptime in whole seconds
	if r.since != "" {
		if r.Since, err = time.Parse(time.RFC3339, r.since); err != nil || r.Since.After(time.Now()) {
			return usagef("--since %s: must be a time in the past, such as %s", r.since, began.UTC().Format(time.RFC3339))
		}
		began = r.Since
	}
	r.since, r.ByInstance = began.UTC().Format(time.RFC3339), usesPort.MatchString(r.command)
	r.Reason, r.operation = "sentinelctl roll --since "+r.since, fmt.Sprintf("roll-%d-", began.Unix())
	return nil
}

// goOn is the command line that goes on with this roll.
func (r *rolling) goOn(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath(), "--since", r.since}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "since" {
			words = append(words, "--"+f.Name+"="+text.Shell(f.Value.String()))
		}
	})
	if slices.ContainsFunc(r.Names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = append(words, "--")
	}
	for _, name := range r.Names {
		words = append(words, text.Shell(name))
	}
	return strings.Join(words, " ")
}

func (r *rolling) run(ctx context.Context, goOn string) error {
	masters, err := r.read(ctx)
	if err != nil {
		return err
	}
	plan, err := roll.New(masters, r.Options, time.Now())
	if err != nil {
		return &exitError{exitRefused, fmt.Errorf("nothing was changed: %w", err)}
	}
	if err := r.printPlan(plan); err != nil {
		return err
	}
	for _, s := range plan.Steps {
		if len(s.Unprotected) > 0 && !r.force {
			return &exitError{exitRefused, fmt.Errorf("nothing was changed: during step %d, no replica could take over if the master of %s failed; use --force to accept this risk",
				s.Number, text.Few(s.Unprotected, ", "))}
		}
	}
	if r.dryRun {
		return nil
	}
	r.brief = true
	r.progress("if this command is interrupted, resume with: %s", goOn)
	if err := r.carryOut(ctx, plan, masters); err != nil {
		if ctx.Err() != nil {
			r.say("resume with: %s", goOn)
			return ctx.Err()
		}
		return &exitError{exitStatus(err, false, false), fmt.Errorf("the rolling restart stopped: %s\nresume with: %s", r.words(err), goOn)}
	}
	r.progress("done: all instances were restarted, and all replicas have caught up")
	return nil
}

// read reads all masters, since any of them may have an instance on a host, and completes the options.
func (r *rolling) read(ctx context.Context) ([]*sentinelv1.Master, error) {
	state := r.reading()
	all, err := state.masters(ctx)
	if err != nil {
		return nil, err
	}
	if state.local() {
		return nil, &exitError{exitUnreachable, errors.New("nothing was changed: a rolling restart requires a leader and cannot be used with --local; see sentinelctl status")}
	}
	for _, name := range r.Names {
		if _, err := state.master(ctx, name); err != nil {
			return nil, err
		}
	}
	if r.host != "" {
		ctx, cancel := r.request(ctx)
		defer cancel()
		found, _ := net.DefaultResolver.LookupHost(ctx, r.host) // the cluster may know it by a name that only the nodes resolve
		r.Host = append([]string{r.host}, found...)
	}
	if !r.Return || r.Since.IsZero() {
		return all.GetMasters(), nil
	}
	past, err := state.failovers(ctx, &sentinelv1.ListFailoversRequest{PageSize: pageSize}, 0)
	r.First = map[string]string{}
	for _, f := range past.GetFailovers() { // newest first
		if strings.HasPrefix(f.GetOperationId(), r.operation) {
			r.First[f.GetMaster()] = client.HostPort(f.GetFrom())
		}
	}
	return all.GetMasters(), err
}

func (r *rolling) printPlan(plan roll.Plan) error {
	if len(plan.Steps)+len(plan.Done) == 0 {
		return &exitError{exitRefused, fmt.Errorf("nothing was changed: none of these masters has an instance on %s; see sentinelctl masters", cmp.Or(r.host, "any host"))}
	}
	if r.set.json() {
		return r.writeValue(plan)
	}
	t := render.NewTable("STEP", "MASTER", "ACTION")
	for _, in := range plan.Done {
		t.Add("done", in.Master, in.Address+" was already restarted")
	}
	for _, s := range plan.Steps {
		for _, w := range s.Switchovers {
			t.Add(s.Number, w.Master, "switch over from "+w.From+" to "+w.To)
		}
		for _, in := range s.Members {
			what := "restart " + in.Address
			if !in.Restarts {
				what = "put " + in.Address + " into maintenance mode (same host)"
			}
			if slices.Contains(s.Unprotected, in.Master) {
				what += "; no replica can take over during this step"
			}
			t.Add(s.Number, in.Master, what)
		}
	}
	return t.Write(r.stdout)
}
