package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// resumeCmd returns "resume", which enables failover again for paused or held masters. With --adopt
// or --enforce, it also ends a hold by choosing the master, and data that exists only on the other
// instances is lost.
func resumeCmd(a *app) *cobra.Command {
	var adopt string
	var all, enforce, force, incomplete, yes bool
	cmd := &cobra.Command{
		Use:   "resume NAME | --all",
		Short: "Resume a paused or held master",
		Long: `Resume a master that is paused or held. sentineld puts a master on hold when the actual roles of its
instances differ from the recorded roles, for example after a split-brain. sentineld then waits for
you to choose which instance is the master:

  --adopt HOST:PORT  accept the instance at HOST:PORT, which must already have the master role
  --enforce          keep the master that sentineld has recorded

With either --adopt or --enforce, every instance except the chosen master becomes a replica. Data
that exists only on those replicas is lost. If the chosen master is down, it is failed over as
usual, which can promote an instance that you have decided against.

The resume is refused if Redis Sentinel still monitors the master. It is also refused if no instance
responds, because sentineld then cannot check whether Redis Sentinel is still running. Use --force
to resume in either case. --force does not override any other check.

Before it resumes a master, sentineld checks that each instance accepts sentineld's credentials and
recognizes the commands needed for a failover. If you renamed commands in redis.conf, give sentineld
the new names with "sentinelctl set NAME rename-command=...". To resume even if some instances fail
these checks, use --incomplete. If every responding instance rejects the credentials, the resume is
refused even with --incomplete.

If you override a failed check with --force or --incomplete, the command prints which check failed.
The overridden check is also recorded in the resume event.`,
		Example: `  sentinelctl resume mymaster

  # Resolve a hold by accepting a replica that was promoted manually
  sentinelctl resume mymaster --adopt 10.0.0.2:6379`,
		Args:              argsBetween(0, 1),
		Annotations:       changesState,
		ValidArgsFunction: completer{a}.master,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.ResumeMasterRequest{Enforce: enforce, Force: force, Incomplete: incomplete}
			if adopt != "" {
				if enforce || all {
					return exit.Usagef(
						"--adopt applies to a single master and cannot be combined with --enforce or --all",
					)
				}
				var err error
				if q.Adopt, err = session.ParseAddress(adopt); err != nil {
					return err
				}
			}
			names, err := mastersToResume(cmd.Context(), a, all, args, usageLine(cmd))
			if err != nil {
				return err
			}
			if !enforce || yes || len(names) == 0 {
				return resumeEach(cmd.Context(), a, q, names, nil)
			}
			return preview.Repeat(a.console, false, func() error {
				shown, err := confirmEnforce(cmd.Context(), a, names)
				if err != nil {
					return err
				}
				return resumeEach(cmd.Context(), a, q, names, shown)
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "resume all masters that are paused or held")
	cmd.Flags().StringVar(&adopt, "adopt", "", "for a held master: accept the instance at `HOST:PORT` as the master")
	cmd.Flags().BoolVar(&enforce, "enforce", false,
		"for a held master: make all instances replicate from the recorded master")
	cmd.Flags().BoolVar(&force, "force", false, "resume even if Redis Sentinel may still be monitoring the master")
	cmd.Flags().BoolVar(&incomplete, "incomplete", false,
		"resume even if some instances fail authentication or are missing required commands")
	addYesFlag(cmd, &yes)
	return cmd
}

// mastersToResume returns the name in args or, if all is set, the sorted names of all paused or
// held masters, which requires a leader. If there are none, it prints a notice and returns no
// error.
func mastersToResume(ctx context.Context, a *app, all bool, args []string, usage string) ([]string, error) {
	if !all || len(args) > 0 {
		return selectMasters(ctx, a, all, args, usage)
	}
	present, err := a.session.CommittedMasters(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for name, m := range present {
		if m.GetPause() != nil || m.GetHold() != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if len(names) == 0 {
		a.console.Noticef("no master is paused or held; nothing was changed")
	}
	return names, nil
}

// confirmEnforce asks whether the recorded masters should be enforced, and returns them by name.
func confirmEnforce(ctx context.Context, a *app, names []string) (map[string]*sentinelv1.Master, error) {
	shown := map[string]*sentinelv1.Master{}
	var recorded []string
	for _, name := range names {
		m, err := a.session.LeaderMaster(ctx, name)
		if err != nil {
			return nil, err
		}
		shown[name], recorded = m, append(recorded, name+" at "+client.HostPort(m.GetAddress()))
	}
	return shown, a.console.Confirm(false, "make every instance of %s replicate from the recorded master (%s). "+
		"Data that exists only on the other instances will be lost",
		strings.Join(names, ", "), strings.Join(recorded, ", "))
}

// sendResume sends q. If a prompt has shown the master, the request applies only to that master.
func sendResume(
	ctx context.Context, a *app, q *sentinelv1.ResumeMasterRequest, shown *sentinelv1.Master,
) (resp *sentinelv1.ResumeMasterResponse, err error) {
	if shown == nil {
		return a.session.API.ResumeMaster(ctx, q)
	}
	err = preview.Commit(ctx, a.session, shown, func(now *sentinelv1.Master) (err error) {
		q.ExpectedRevision = now.GetRevision()
		resp, err = a.session.API.ResumeMaster(ctx, q)
		return err
	})
	return resp, err
}

// resumeEach sends q once for each master, overwriting q.Name, and prints each outcome. A failure
// for one master does not stop the others, but makes resumeEach return an error. shown has the
// masters that a prompt has shown, by name.
func resumeEach(
	ctx context.Context, a *app, q *sentinelv1.ResumeMasterRequest, names []string, shown map[string]*sentinelv1.Master,
) error {
	var failed []string
	var last error
	for _, name := range names {
		q.Name = name
		resp, err := sendResume(ctx, a, q, shown[name])
		if err != nil && len(names) == 1 {
			return err
		}
		if err != nil {
			a.console.Noticef("%s: %s", render.Printable(name), a.console.Describe(err))
			failed, last = append(failed, name), err
			continue
		}
		err = a.console.PrintChange(resp,
			describeResume(ctx, a, name, resp, failoverDecisionWait/time.Duration(len(names))),
			name+" is not paused; nothing was changed")
		if err != nil {
			return err
		}
	}
	switch {
	case len(failed) == 0:
		return nil
	case len(failed) == len(names):
		return exit.With(exit.Code(last, true, false), fmt.Errorf("no master was resumed"))
	}
	return exit.Failedf("could not resume %s; all other masters were resumed", strings.Join(failed, ", "))
}

// failoverDecisionWait is the total time that resume waits to learn whether masters fail over. The
// leader takes fresh measurements before it chooses a replica.
const failoverDecisionWait = 2 * time.Second

// describeResume returns the message for a resumed master. If the master is down or unresponsive
// and the output is text, it waits up to wait for a failover. The message then names the new
// master, or the reason why no failover starts.
func describeResume(
	ctx context.Context,
	a *app,
	name string,
	resp *sentinelv1.ResumeMasterResponse,
	wait time.Duration,
) string {
	was := resp.GetMaster()
	at := client.HostPort(was.GetAddress())
	if !resp.GetChanged() || a.console.JSON || was.GetOdownAt() == nil && !resp.GetMasterUnresponsive() {
		if resp.GetMasterIsReplica() {
			return fmt.Sprintf("%s was resumed; %s has become a replica; see sentinelctl master %s",
				name, at, text.Args(name))
		}
		return fmt.Sprintf("%s was resumed; its master is %s", name, at)
	}
	lead, see := name+" was resumed; its master is down, and ", "; see sentinelctl explain "+text.Args(name)
	if was.GetOdownAt() == nil {
		lead = name + " was resumed; its master does not respond, and "
	}
	r := a.session.LeaderReader()
	for end := time.Now().Add(wait); ; time.Sleep(50 * time.Millisecond) {
		e, explainErr := r.Explain(ctx, name)
		// Read the master second, so that a failover that has just started is not mistaken for a
		// blocker.
		now, err := r.Master(ctx, name)
		switch m := now.GetMaster(); {
		case err != nil || explainErr != nil:
			return lead + "it is unknown whether a failover will start" + see
		case m.GetEpoch() > was.GetEpoch():
			return lead + "it is failing over to " + client.HostPort(m.GetAddress()) + " now"
		case m.GetFailover() != nil && m.GetFailover().GetSwitchedAt() == nil:
			return lead + "it is failing over to " + client.HostPort(m.GetFailover().GetTo()) + " now"
		case time.Now().Before(end):
		case m.GetOdownAt() == nil && e.GetWinner() != nil:
			return lead + fmt.Sprintf("a failover will start when it is reported down by %s (%d so far)",
				text.Count(m.GetOptions().GetQuorum(), "node"), m.GetDownVotes()) + see
		case !e.GetCanFailover():
			return lead + "it cannot fail over now: " + strings.Join(e.GetObstacles(), "; ") + see
		default:
			return lead + "it is failing over to " + client.HostPort(e.GetWinner()) + " now"
		}
	}
}
