package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) resumeCmd() *cobra.Command {
	var adopt string
	var all, enforce, force, incomplete, yes bool
	cmd := &cobra.Command{
		Use:   "resume NAME | --all",
		Short: "End a pause, or settle a held master",
		Long: `End a pause, or settle a master that is held because its instances contradict what is committed:
--adopt takes the instance named as the master, which it must be already, and makes the others follow it; --enforce makes all
instances follow the committed one. Either way what only the others hold is lost.

Refused while Redis Sentinels are still active on the master, or none of its instances answers so that this is not known: --force
overrides that and nothing else. Refused too while instances reject the login, or do not know the commands of a failover under
the names that rename-command gives: --incomplete overrides that, unless every instance that answers rejects the login. What was
overridden is printed, and stands in the event of the resume.`,
		Args:              args(0, 1),
		Annotations:       changes,
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := &sentinelv1.ResumeMasterRequest{Enforce: enforce, Force: force, Incomplete: incomplete}
			if adopt != "" {
				if enforce || all {
					return usagef("--adopt names the address of one master; --enforce and --all exclude it")
				}
				var err error
				if q.Adopt, err = parseAddress(adopt); err != nil {
					return err
				}
			}
			names, err := a.resting(cmd.Context(), all, args, usage(cmd))
			if err != nil {
				return err
			}
			if enforce && len(names) > 0 {
				err := a.confirm(yes, "make every instance of %s follow its committed master; what only they hold is lost", strings.Join(names, ", "))
				if err != nil {
					return err
				}
			}
			return a.resumeEach(cmd.Context(), q, names)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "all masters that are paused or held")
	cmd.Flags().StringVar(&adopt, "adopt", "", "of a held master: take the instance at `HOST:PORT` as the master")
	cmd.Flags().BoolVar(&enforce, "enforce", false, "of a held master: make its instances follow the committed one")
	cmd.Flags().BoolVar(&force, "force", false, "resume even if Sentinels are, or may be, active on it")
	cmd.Flags().BoolVar(&incomplete, "incomplete", false, "resume even if some instances reject the login or lack commands")
	yesFlag(cmd, &yes)
	return cmd
}

// resting are the masters that are to be resumed: the one named, or all that are paused or held.
func (a *app) resting(ctx context.Context, all bool, args []string, usage string) ([]string, error) {
	if !all || len(args) > 0 {
		return a.names(ctx, all, args, usage)
	}
	present, err := a.present(ctx)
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
		a.say("no master is paused or held; nothing changed")
	}
	return names, nil
}

// resumeEach resumes what can be: what stands in the way of one master is no reason to leave another.
func (a *app) resumeEach(ctx context.Context, q *sentinelv1.ResumeMasterRequest, names []string) error {
	var failed []string
	var last error
	for _, name := range names {
		q.Name = name
		answer, err := call(ctx, a, calls.ResumeMaster, q)
		if err != nil && len(names) == 1 {
			return err
		}
		if err != nil {
			a.say("%s: %s", render.Printable(name), a.words(err))
			failed, last = append(failed, name), err
			continue
		}
		err = a.printChange(answer, a.resumed(ctx, name, answer, decisionWait/time.Duration(len(names))), name+" is not paused; nothing changed")
		if err != nil {
			return err
		}
	}
	switch {
	case len(failed) == 0:
		return nil
	case len(failed) == len(names):
		return &exitError{exitStatus(last, true, false), fmt.Errorf("none was resumed")}
	}
	return failedf("not resumed: %s; the others are", strings.Join(failed, ", "))
}

// decisionWait is how long resume waits in all to learn where masters go: the leader measures anew before it chooses.
const decisionWait = 2 * time.Second

// resumed says what follows a resume: a master that is down fails over at once, unless something stands in the way.
func (a *app) resumed(ctx context.Context, name string, answer *sentinelv1.ResumeMasterResponse, wait time.Duration) string {
	was := answer.GetMaster()
	at := client.HostPort(was.GetAddress())
	silent := answer.GetMasterUnresponsive() ||
		slices.ContainsFunc(answer.GetWarnings(), func(w string) bool { return frozen.IsUnresponsiveWarning(w, at) })
	if !answer.GetChanged() || a.set.json() || was.GetOdownAt() == nil && !silent {
		return fmt.Sprintf("%s is resumed, master %s", name, at)
	}
	lead, see := name+" is resumed; its master is down, and it ", "; see sentinelctl explain "+text.Args(name)
	if was.GetOdownAt() == nil {
		lead = name + " is resumed; its master does not answer, and it "
	}
	r := a.linearizable()
	for end := time.Now().Add(wait); ; time.Sleep(50 * time.Millisecond) {
		e, explainErr := read(ctx, r, calls.ExplainMaster, &sentinelv1.ExplainMasterRequest{Name: name})
		now, err := r.master(ctx, name) // after that, so that a failover which has begun is not taken for an obstacle
		switch m := now.GetMaster(); {
		case err != nil || explainErr != nil:
			return lead + "is not known whether it fails over" + see
		case m.GetEpoch() > was.GetEpoch():
			return lead + "fails over to " + client.HostPort(m.GetAddress()) + " now"
		case m.GetFailover() != nil && m.GetFailover().GetSwitchedAt() == nil:
			return lead + "fails over to " + client.HostPort(m.GetFailover().GetTo()) + " now"
		case time.Now().Before(end):
		case m.GetOdownAt() == nil && e.GetWinner() != nil:
			return lead + fmt.Sprintf("fails over once %s agree on that; %d do", text.Count(m.GetOptions().GetQuorum(), "node"), m.GetDownVotes()) + see
		case !e.GetCanFailover():
			return lead + "cannot fail over now: " + strings.Join(e.GetObstacles(), "; ") + see
		default:
			return lead + "fails over to " + client.HostPort(e.GetWinner()) + " now"
		}
	}
}
