package ctl

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// doctorCmd returns "doctor", which runs health checks on the nodes and the Redis instances. It
// fails if they find a problem, but not for warnings.
func doctorCmd(a *app) *cobra.Command {
	var all, flat bool
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "doctor [NAME...]",
		Short: "Run health checks on the cluster, its nodes and the monitored masters",
		Long: `Run health checks on the cluster, its nodes and the monitored masters. The command changes nothing,
and works even if the cluster has no leader. It checks:

  - The configuration, clock, disk, host names and certificates of every node.
  - Whether every port is reachable from every node.
  - Whether sentineld has the ACL permissions that it needs on every Redis instance.
  - Redis settings that would make a replica unsuitable as a master.
  - Whether the quorum of every master can be reached.

If you specify master names, only those masters are checked. The sentineld nodes are always checked.

The first line reports whether clients are failing. Findings with a common cause, such as an
unreachable host, are shown as one incident, and so is the same finding about several masters. JSON
output and --flat list every finding.

Each finding is a problem or a warning. A problem means that something does not work, or will not
work when it is needed. A warning means that something works now, but is degraded or could fail in
some situations. The command exits with code 5 if it finds a problem, and with code 0 if it finds
only warnings.`,
		Example: `  sentinelctl doctor

  # Check one master, and also list the checks that passed
  sentinelctl doctor mymaster --all

  # Print the findings as JSON for a monitoring system
  sentinelctl doctor -o json`,
		Args:              argsBetween(0, -1),
		ValidArgsFunction: completer{a}.remainingMasters,
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit <= 0 {
				return exit.Usagef("--max-wait %v: must be greater than 0", limit)
			}
			d, err := a.session.Diagnose(cmd.Context(), &sentinelv1.DiagnoseRequest{
				Consistency: a.session.Consistency(), Names: args, IncludePassed: all,
			}, limit)
			if err != nil {
				return err
			}
			if d.GetLocal() {
				defer a.console.NoteLocalState(d.GetAgeMs())
			}
			if a.console.JSON {
				err = a.console.Print(d, nil)
			} else {
				err = printDiagnosis(a.console, d, args, flat)
			}
			if n := d.GetSummary().GetProblems(); err == nil && n > 0 {
				return exit.Checkf("found %s", text.Count(n, "problem"))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also show the checks that passed")
	cmd.Flags().BoolVar(&flat, "flat", false, "list every finding, instead of one entry for each incident")
	cmd.Flags().DurationVar(&limit, "max-wait", 5*time.Second, "maximum time for all checks")
	return cmd
}

// printDiagnosis writes the findings, grouped by subject, followed by the totals. names are the
// masters that were checked, or empty for all.
func printDiagnosis(out *console.Console, d *sentinelv1.DiagnoseResponse, names []string, flat bool) error {
	screen, s := findingsScreen(out), d.GetSummary()
	screen.Ungrouped = flat
	screen.Redundant = func(f *sentinelv1.Finding, command string) bool { return repeatsDoctor(names, f, command) }
	var lines []string
	if s.GetHeadline() != "" {
		lines = render.Wrap("", s.GetHeadline(), screen.Width)
	}
	totals := fmt.Sprintf("%s, %s, %s passed; %d of %s responded, %d of %s checked",
		text.Count(s.GetProblems(), "problem"), text.Count(s.GetWarnings(), "warning"),
		text.Count(s.GetPassed(), "check"), s.GetNodesAnswered(), text.Count(s.GetNodes(), "node"),
		s.GetInstancesVisited(), text.Count(s.GetInstances(), "instance"))
	verdict := &sentinelv1.Verdict{Findings: d.GetFindings(), CommonCauses: s.GetCommonCauses()}
	lines = slices.Concat(lines, screen.Diagnosis(verdict), render.Wrap("", totals, screen.Width))
	_, err := fmt.Fprintln(out.Out, strings.Join(lines, "\n"))
	return err
}

// repeatsDoctor reports whether a command that the finding f suggests would only repeat the checks
// that doctor has just run. names are the masters that were checked, or empty for all.
func repeatsDoctor(names []string, f *sentinelv1.Finding, command string) bool {
	if command == "sentinelctl doctor "+text.Args(f.GetMaster()) {
		// After a timeout, checking one master instead of several is a real fix.
		return f.GetCode() != "instance_unvisited" || len(names) == 1
	}
	return command == "sentinelctl doctor" && len(names) == 0
}
