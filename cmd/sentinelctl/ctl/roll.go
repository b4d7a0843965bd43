package ctl

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/hook"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/roll"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// rollFlags are the flags of the roll command.
type rollFlags struct {
	roll.Options
	since string
	all   bool
}

// rollCmd returns "roll", which restarts Redis instances with the operator's --exec command. It
// switches each master over to a replica before that master restarts.
func rollCmd(a *app) *cobra.Command {
	r := &rollFlags{}
	cmd := &cobra.Command{
		Use:   "roll [NAME...] [--host ADDR] | --all",
		Short: "Restart or upgrade instances one at a time, without losing writes",
		Long: `Restart or upgrade Redis instances one at a time, without losing writes. For each replica, roll
starts maintenance mode, runs the --exec command, and waits until the replica has restarted and
caught up. Before roll restarts a master, it switches over to a replica.

The --exec command is run by sh, with the instance's address in the environment variables HOST and
PORT. If your command does not contain $PORT, roll assumes that your command restarts every
instance on the host. In that case, roll first switches over every master on the host, including
masters that you did not list on the command line.

roll warns if the cluster needs a sentineld node on an affected host for its majority.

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
		Args:              argsBetween(0, -1),
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Plan.Names = args
			if err := r.validate(cmd); err != nil {
				return err
			}
			r.ResumeCommand = r.resumeCommand(cmd)
			runner := &roll.Runner{
				Options:   r.Options,
				API:       a.session.API,
				NewReader: func() roll.Reader { return a.session.Reader() },
				Switcher:  a.tracker(true),
				Console:   a.console,
				Timeout:   a.session.Settings.Timeout,
			}
			return runner.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.Command, "exec", "", "shell `COMMAND` that restarts Redis")
	f.StringVar(&r.Host, "host", "", "restart only the instances on the host `ADDR`")
	f.BoolVar(&r.all, "all", false, "restart the instances of all masters")
	f.IntVar(
		&r.Plan.Parallel,
		"parallel",
		1,
		"maximum number of --exec commands to run in parallel; instances of the same master are always restarted one at a time",
	)
	f.BoolVar(&r.Plan.Return, "return", false, "switch each master back to its original instance at the end")
	f.StringVar(&r.since, "since", "",
		"skip instances that were already restarted at or after `TIME`, such as 2026-01-31T08:00:00Z")
	f.DurationVar(&r.MaxWait, "max-wait", 10*time.Minute,
		"time limit for each step, and for how long each instance stays in maintenance mode")
	f.BoolVar(&r.Force, "force", false,
		"proceed even if a restart temporarily leaves a master without a promotable replica")
	f.BoolVar(&r.DryRun, "dry-run", false, "print the plan without changing anything")
	return cmd
}

// validate checks the flags, and derives the remaining options from them. The start time identifies
// the rolling restart in maintenance reasons and operation IDs, so that a run with --since
// recognizes its earlier work.
func (r *rollFlags) validate(cmd *cobra.Command) (err error) {
	switch {
	case r.all == (len(r.Plan.Names) > 0 || r.Host != ""):
		return exit.Usagef("usage: %s: specify master names, --host or --all", usageLine(cmd))
	case strings.TrimSpace(r.Command) == "" || render.Printable(r.Command) != r.Command:
		return exit.Usagef(
			`--exec: must be a single-line command that restarts Redis, such as 'ssh "$HOST" systemctl restart redis'`,
		)
	case r.Plan.Parallel < 1:
		return exit.Usagef("--parallel %d: must be at least 1", r.Plan.Parallel)
	case r.MaxWait < time.Second:
		return exit.Usagef("--max-wait %v: must be at least 1s", r.MaxWait)
	}
	began := time.Now().Add(-time.Second) // Redis reports its uptime in whole seconds.
	if r.since != "" {
		if r.Plan.Since, err = time.Parse(time.RFC3339, r.since); err != nil || r.Plan.Since.After(time.Now()) {
			return exit.Usagef("--since %s: must be a time in the past, such as %s", r.since,
				began.UTC().Format(time.RFC3339))
		}
		began = r.Plan.Since
	}
	r.since, r.Plan.ByInstance = began.UTC().Format(time.RFC3339), hook.UsesPort(r.Command)
	r.Plan.Reason, r.OperationPrefix = "sentinelctl roll --since "+r.since, fmt.Sprintf("roll-%d-", began.Unix())
	return nil
}

// resumeCommand returns the command line that continues this rolling restart: the same flags and
// names, with --since set to the start time. It must be called after validate, which sets that
// time.
func (r *rollFlags) resumeCommand(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath(), "--since", r.since}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "since" {
			words = append(words, "--"+f.Name+"="+text.Shell(f.Value.String()))
		}
	})
	if slices.ContainsFunc(r.Plan.Names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = append(words, "--")
	}
	for _, name := range r.Plan.Names {
		words = append(words, text.Shell(name))
	}
	return strings.Join(words, " ")
}
