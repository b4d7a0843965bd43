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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
)

// app is one run of the program.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	// isTerminal reports whether somebody can be asked through stdin.
	isTerminal func(any) bool

	set settings
	// brief: the steps of an operation are not printed.
	brief bool
	// cluster is made by the first command that needs it.
	cluster *client.Client
}

// changes marks commands that change the state, for which a deadline means an unknown outcome.
var changes = map[string]string{"changes": "state"}

// orders marks those that begin an operation: the operation has an id, and the command, repeated, would begin another.
var orders = map[string]string{"changes": "operation"}

// aboutCommands introduces the help, the man page and the command reference.
const aboutCommands = `Manage a sentineld cluster and the Redis masters that it monitors. Commands use the gRPC API, so you
can run them on any host and send them to any node.`

// aboutGlobalFlags explains where the values of the global flags come from.
const aboutGlobalFlags = `You can also set each global flag with an environment variable, such as SENTINELCTL_ENDPOINTS, or
with a "name value" line in ~/.config/sentinelctl/config or /etc/sentineld/sentinelctl.conf. A flag
overrides the environment, which overrides the files.`

func (a *app) root() *cobra.Command {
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
		RunE:          group,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.set.resolve(cmd)
		},
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	a.set.register(root)
	wrapFlagUsages(root)
	addGroup(root, "status", "Status and diagnostics",
		a.statusCmd(), a.topCmd(), a.doctorCmd(), a.eventsCmd(), a.compareCmd(), a.debugCmd())
	addGroup(root, "masters", "Masters and replicas",
		a.mastersCmd(), a.masterCmd(), a.replicasCmd(), a.addrCmd(), a.monitorCmd(), a.setCmd(), a.removeCmd(), a.resetCmd(), a.forgetCmd(),
		a.applyCmd(), a.importCmd())
	addGroup(root, "failover", "Failover and switchover",
		a.switchoverCmd(), a.failoverCmd(), a.explainCmd(), a.ckquorumCmd(), a.drillCmd(), a.historyCmd(), a.operationCmd())
	addGroup(root, "maintenance", "Maintenance",
		a.pauseCmd(), a.resumeCmd(), a.maintenanceCmd(), a.hostCmd(), a.rollCmd(), a.podCmd())
	addGroup(root, "recovery", "Backup and data recovery",
		a.backupCmd(), a.inspectCmd(), a.restoreCmd(), a.lostWritesCmd(), a.quarantineCmd())
	addGroup(root, "cluster", "Cluster administration and security",
		a.nodesCmd(), a.nodeCmd(), a.settingsCmd(), a.proxyCmd(), a.userCmd(), a.tlsCmd())
	addGroup(root, "other", "Other commands",
		a.demoCmd(), a.versionCmd(), a.completionCmd(), a.docsCmd())
	root.SetHelpCommandGroupID("other")
	return root
}

// negative is how pflag calls an argument like -1.
var negative = regexp.MustCompile(`^unknown shorthand flag: '[0-9]' in (-[0-9.]+)$`)

// flagError says of a negative number what it is: no flag, and no value that any command takes. For an unknown flag it names the one that was meant.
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
			return usagef("%w: did you mean %s?", err, meant)
		}
	}
	if found := negative.FindStringSubmatch(err.Error()); found != nil {
		return usagef("%s: arguments cannot be negative; usage: %s", found[1], usage(cmd))
	}
	if strings.HasPrefix(err.Error(), "unknown shorthand flag") && strings.Contains(cmd.Use, "NAME") {
		return usagef("%w; if a name begins with -, put it last, after all flags and a -- separator", err)
	}
	return usagef("%w", err)
}

// group is the command that only holds others: it lists them, or says that there is no such one.
func group(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return usagef("a command is required\n\n%s", strings.TrimSpace(cmd.UsageString()))
	}
	hint := fmt.Sprintf("run %s --help to list the commands", cmd.CommandPath())
	cmd.SuggestionsMinimumDistance = 2
	near := cmd.SuggestionsFor(args[0])
	for _, c := range cmd.Commands() {
		if slices.Contains(c.SuggestFor, args[0]) { // another word for it is a better guess than a similar one
			near = []string{c.Name()}
		}
	}
	if len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	}
	return usagef("unknown command %q: %s", args[0], hint)
}

// args checks the number of arguments, of which the usage line has the names; most < 0 is any number.
func args(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if len(given) >= least && (most < 0 || len(given) <= most) {
			return nil
		}
		return usagef("usage: %s", usage(cmd))
	}
}

// usage is a command's line in the help, without what every command has.
func usage(cmd *cobra.Command) string { return strings.TrimSuffix(cmd.UseLine(), " [flags]") }

// client connects to the cluster.
func (a *app) client() (*client.Client, error) {
	if a.cluster != nil {
		return a.cluster, nil
	}
	login, err := a.login()
	if err != nil {
		return nil, err
	}
	secure, err := a.secure()
	if err != nil {
		return nil, err
	}
	c, err := client.Dial(a.set.endpointList(), append(secure, login...)...)
	if err != nil {
		return nil, usagef("%w", err)
	}
	a.cluster = c
	return c, nil
}

// login is whom the nodes are asked as.
func (a *app) login() ([]grpc.DialOption, error) {
	if a.set.user == "" && a.set.passwordFile == "" {
		return nil, nil
	}
	if a.set.passwordFile == "" {
		return nil, usagef("--user %s also requires --password-file FILE", a.set.user)
	}
	password, err := a.password()
	return []grpc.DialOption{client.WithLogin(a.set.user, password)}, err
}

// password is the one for the nodes; "" for none. Its file is read once, for it may be a pipe.
func (a *app) password() (password string, err error) {
	if a.set.password == "" && a.set.passwordFile != "" {
		if a.set.password, err = a.value("@" + a.set.passwordFile); err != nil {
			return "", usagef("--password-file: %w", err)
		}
	}
	return a.set.password, nil
}

func (a *app) close() {
	if a.cluster != nil {
		// The process ends here; there is nothing left to lose.
		_ = a.cluster.Close()
	}
}

// request bounds one call.
func (a *app) request(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, a.set.timeout)
}

// report says what went wrong, and gives the exit code.
func (a *app) report(ctx context.Context, cmd *cobra.Command, err error) int {
	change := cmd != nil && cmd.Annotations["changes"] != ""
	code := exitStatus(err, change, ctx.Err() != nil)
	switch code {
	case exitDone:
	case exitInterrupted:
		if change {
			a.say("interrupted; the operation continues in the cluster")
		} else {
			a.say("interrupted")
		}
	case exitUnknown:
		hint := "; check the result or repeat the command, which never applies a change twice"
		if cmd.Annotations["changes"] == orders["changes"] {
			hint = ""
		}
		a.say("outcome unknown: %s%s", a.words(err), hint)
	default:
		if absent(err) {
			a.sayUnreachable(err)
		} else {
			a.say("%s", a.words(err))
		}
	}
	return code
}

// sayUnreachable reports that no node was reached, and what to try next.
func (a *app) sayUnreachable(err error) {
	width := terminal.Width(a.stderr)
	lines := slices.Concat(
		render.Wrap("sentinelctl: ", a.words(err), width),
		render.Wrap("  - ", "To use another node, pass --endpoints HOST:26479 or set SENTINELCTL_ENDPOINTS.", width),
		render.Wrap("  - ", "On the node's host, check that sentineld is running: systemctl status sentineld", width),
		render.Wrap("  - ", "If it is running, check its bind and grpc-port settings, and the firewall.", width))
	_, _ = fmt.Fprintln(a.stderr, strings.Join(lines, "\n"))
}

// words are an error's, with what the user can do about it here: who was asked in vain, and how to log in.
func (a *app) words(err error) string {
	text := words(err)
	switch {
	case late(err):
		text += "; endpoints: " + strings.Join(a.set.endpointList(), ", ")
	case status.Code(err) == codes.Unauthenticated && a.set.passwordFile == "":
		text += "; authenticate with --password-file FILE and --user NAME"
	}
	return text
}

// late reports whether the time was over before a node had said anything.
func late(err error) bool {
	if none, known := errors.AsType[*exitError](err); known && none != nil {
		return false
	}
	silent := status.Code(err) == codes.DeadlineExceeded && len(status.Convert(err).Details()) == 0
	return silent || errors.Is(err, context.DeadlineExceeded)
}

// say writes a line to stderr.
func (a *app) say(format string, args ...any) {
	for line := range strings.SplitSeq("sentinelctl: "+fmt.Sprintf(format, args...), "\n") {
		_, _ = fmt.Fprintln(a.stderr, render.Printable(line))
	}
}

// words are an error without the wrapping of its transport.
func words(err error) string {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Error()
	}
	if late(err) {
		return "timed out waiting for a response (--timeout)"
	}
	if s, ok := status.FromError(err); ok && err != nil {
		if s.Code() == codes.Unimplemented {
			return "the reachable nodes run an older version that does not support this command; upgrade them first (" + s.Message() + ")"
		}
		return s.Message()
	}
	return err.Error()
}

// ms is a span that the API has in milliseconds.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
