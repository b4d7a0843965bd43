package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
)

// app holds what all commands of one run share.
type app struct {
	console *console.Console
	session *session.Session
	// format is the value of --output.
	format string
}

func newApp(stdin io.Reader, stdout, stderr io.Writer) *app {
	c := &console.Console{In: stdin, Out: stdout, Err: stderr, IsTerminal: terminal.IsTerminal}
	return &app{console: c, session: session.New(c)}
}

// tracker returns a tracker for operations. If brief is set, it does not print their steps.
func (a *app) tracker(brief bool) *operation.Tracker {
	return &operation.Tracker{Session: a.session, Console: a.console, Brief: brief}
}

// changesState annotates commands that change the cluster state. If such a command times out, the
// change may or may not have been applied, and the exit code is [exit.Unknown].
var changesState = map[string]string{"changes": "state"}

// startsOperation annotates commands that start a failover or switchover. Unlike other changes,
// they are not safe to repeat, because a repeat would start another operation.
var startsOperation = map[string]string{"changes": "operation"}

// aboutCommands introduces the help, the man page and the command reference.
const aboutCommands = `Manage a sentineld cluster and the Redis masters that it monitors. Commands use the gRPC API, so you
can run them on any host and send them to any node.`

// aboutGlobalFlags explains where the values of the global flags come from.
const aboutGlobalFlags = `You can also set each global flag with an environment variable, such as SENTINELCTL_ENDPOINTS, or
with a "name value" line in ~/.config/sentinelctl/config or /etc/sentineld/sentinelctl.conf. As in a
node's file, quote a value that contains spaces, and put comments on their own lines. A flag
overrides the environment, which overrides the files.`

// newRootCommand builds the command tree.
func (a *app) newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "sentinelctl",
		Short: "Manage a sentineld cluster",
		Long:  aboutCommands + "\n\n" + aboutGlobalFlags + "\n\n" + exitCodesHelp(),
		Example: `  # Check the cluster through the node on this host
  sentinelctl status

  # List the masters of a remote cluster
  sentinelctl masters --endpoints 10.0.0.1:26479,10.0.0.2:26479,10.0.0.3:26479`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		RunE:          requireSubcommand,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.resolveGlobalFlags(cmd)
		},
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	a.registerGlobalFlags(root)
	wrapFlagUsages(root)
	wrapFlagValues(root)
	addGroup(root, "status", "Status and diagnostics",
		statusCmd(a), topCmd(a), doctorCmd(a), eventsCmd(a), diffCmd(a), debugCmd(a))
	addGroup(root, "masters", "Masters and replicas",
		mastersCmd(a), masterCmd(a), replicasCmd(a), instancesCmd(a), monitorCmd(a), setCmd(a), removeCmd(a),
		forgetCmd(a), applyCmd(a), importCmd(a))
	addGroup(root, "failover", "Failover and switchover",
		switchoverCmd(a), failoverCmd(a), explainCmd(a), drillCmd(a), historyCmd(a), failbackCmd(a))
	addGroup(root, "maintenance", "Maintenance",
		pauseCmd(a), resumeCmd(a), maintenanceCmd(a), hostCmd(a), rollCmd(a), safeRestartCmd(a), podCmd(a))
	addGroup(root, "recovery", "Backup and data recovery",
		dataCmd(a), backupCmd(a), restoreCmd(a), lostWritesCmd(a), quarantineCmd(a))
	addGroup(root, "cluster", "Cluster administration and security",
		initCmd(a), nodesCmd(a), nodeCmd(a), zoneCmd(a), settingsCmd(a), proxyCmd(a), userCmd(a), rotatePasswordCmd(a),
		tlsCmd(a))
	addGroup(root, "advanced", "Advanced",
		operationCmd(a), ckquorumCmd(a), masterAddrCmd(a), resetCmd(a), inspectCmd(a))
	addGroup(root, "other", "Other commands",
		demoCmd(a), versionCmd(a), completionCmd(a), docsCmd(a))
	root.SetHelpCommandGroupID("other")
	return root
}

// negativeNumberError matches the error that pflag returns for an argument such as -1.
var negativeNumberError = regexp.MustCompile(`^unknown shorthand flag: '[0-9]' in (-[0-9.]+)$`)

// flagError turns a flag parsing error into a usage error. It adds a hint for a truncated flag
// name, for a negative number, and for a name that begins with a dash.
func flagError(cmd *cobra.Command, err error) error {
	if name, unknown := strings.CutPrefix(err.Error(), "unknown flag: --"); unknown {
		meant := ""
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if meant == "" && !f.Hidden && strings.HasPrefix(f.Name, name) {
				meant = "--" + f.Name
			}
		})
		if name == "json" {
			meant = "-o json"
		}
		if meant != "" {
			return exit.Usagef("%w: did you mean %s?", err, meant)
		}
	}
	if found := negativeNumberError.FindStringSubmatch(err.Error()); found != nil {
		return exit.Usagef("%s: arguments cannot be negative; usage: %s", found[1], usageLine(cmd))
	}
	if strings.HasPrefix(err.Error(), "unknown shorthand flag") && strings.Contains(cmd.Use, "NAME") {
		return exit.Usagef("%w; if a name begins with -, put it last, after all flags and a -- separator", err)
	}
	return exit.Usagef("%w", err)
}

// requireSubcommand is the RunE of commands that only contain subcommands. It always returns a
// usage error, which lists the subcommands or suggests a replacement for an unknown one.
func requireSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return exit.Usagef("a command is required\n\n%s", strings.TrimSpace(cmd.UsageString()))
	}
	hint := fmt.Sprintf("run %s --help to list the commands", cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	near := cmd.SuggestionsFor(args[0])
	for _, c := range cmd.Commands() {
		// A synonym is a better guess than a similar spelling.
		if slices.Contains(c.SuggestFor, args[0]) {
			near = []string{c.Name()}
		}
	}
	if len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	}
	return exit.Usagef("unknown command %q: %s", args[0], hint)
}

// argsBetween returns a validator that accepts between least and most arguments. A negative most
// means no upper limit.
func argsBetween(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if len(given) >= least && (most < 0 || len(given) <= most) {
			return nil
		}
		return exit.Usagef("usage: %s", usageLine(cmd))
	}
}

// usageLine returns the usage line of a command without the "[flags]" suffix.
func usageLine(cmd *cobra.Command) string { return strings.TrimSuffix(cmd.UseLine(), " [flags]") }

// reportError prints the error of a command, if any, on stderr and returns the exit code. A
// cancelled ctx means that the user interrupted the command.
func (a *app) reportError(ctx context.Context, cmd *cobra.Command, err error) int {
	change := cmd != nil && cmd.Annotations["changes"] != ""
	code := exit.Code(err, change, ctx.Err() != nil)
	// gRPC also reports a stream that the node or a load balancer has reset as cancelled.
	reset := code == exit.Interrupted && ctx.Err() == nil
	if (exit.IsDefiniteFailure(code) || reset) && a.session.HasUnconfirmedChange() {
		a.console.Noticef("%s", a.console.Describe(err))
		a.console.Noticef("outcome unknown: a change was sent but not confirmed, so it may have been applied " +
			"despite this error; check the result before you repeat the command")
		return exit.Unknown
	}
	switch code {
	case exit.OK:
	case exit.Interrupted:
		if change && !isDryRun(cmd) {
			a.console.Noticef("interrupted; the operation continues in the cluster")
		} else {
			a.console.Noticef("interrupted")
		}
	case exit.Unknown:
		hint := "; check the result or repeat the command, which never applies a change twice"
		if cmd.Annotations["changes"] == startsOperation["changes"] {
			hint = ""
		}
		a.console.Noticef("outcome unknown: %s%s", a.console.Describe(err), hint)
	default:
		if none, ok := errors.AsType[*client.NoNodeError](err); ok {
			a.reportUnreachable(err, none)
		} else {
			a.console.Noticef("%s", a.console.Describe(err))
		}
	}
	if code == exit.Forbidden {
		a.console.NoteStrayText()
	}
	return code
}

func isDryRun(cmd *cobra.Command) bool {
	dryRun, err := cmd.Flags().GetBool("dry-run")
	return err == nil && dryRun
}

// ms converts milliseconds from the API to a duration.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// changeAndPrint sends req through call and prints the outcome: the message done if the response
// reports a change, and the message same otherwise. With JSON output, it prints the response
// instead.
func changeAndPrint[Q any, A console.Change](
	ctx context.Context,
	out *console.Console,
	call func(context.Context, Q, ...grpc.CallOption) (A, error),
	req Q,
	done, same string,
) error {
	resp, err := call(ctx, req)
	if err != nil {
		return err
	}
	return out.PrintChange(resp, done, same)
}
