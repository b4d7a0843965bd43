package ctl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/internal/conf/files"
	"github.com/raftsentinel/raftsentinel/internal/ctl/plan"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) applyCmd() *cobra.Command {
	var dryRun, prune, yes bool
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Create and update masters to match a sentinel.conf file",
		Long: `Update the cluster to match the masters in a file that uses sentinel.conf syntax. Masters that are
in the file but not in the cluster are added. The options of existing masters are set to the values
in the file. With --prune, masters that are not in the file are removed. Use - as FILE to read from
stdin.

Options that the file does not mention keep their current values. The address of an existing master
is never changed. Cluster-wide settings in the file are applied. Per-node directives, such as bind
and port, are ignored.

With --dry-run, the command only prints the differences, and exits with code 5 if there are any.`,
		Example: `  # Preview the changes
  sentinelctl apply /etc/redis/sentinel.conf --dry-run

  # Apply the file, and remove the masters that are not in it
  sentinelctl apply /etc/redis/sentinel.conf --prune`,
		Args:        args(1, 1),
		Annotations: changes,
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := a.readWanted(args[0])
			if err != nil {
				return err
			}
			return a.apply(cmd.Context(), w, dryRun, prune, yes)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the differences without applying them")
	cmd.Flags().BoolVar(&prune, "prune", false, "remove masters that are not in the file")
	yesFlag(cmd, &yes)
	return cmd
}

// applied is the outcome of apply as JSON.
type applied struct {
	DryRun   bool           `json:"dry_run"`
	Changed  bool           `json:"changed"`
	Settings *plan.Change   `json:"settings"`
	Masters  []*plan.Change `json:"masters"`
}

func (a *app) apply(ctx context.Context, w *conf.Wanted, dryRun, prune, yes bool) error {
	present, err := a.present(ctx)
	if err != nil {
		return err
	}
	out := applied{DryRun: dryRun}
	if len(w.Settings) > 0 {
		now, err := a.linearizable().settings(ctx)
		if err != nil {
			return err
		}
		out.Settings = plan.Settings(w.Settings, now.GetSettings())
	}
	passwords, err := a.otherPasswords(ctx, w.Seeds, present)
	if err != nil {
		return err
	}
	out.Masters = plan.Apply(w.Seeds, present, passwords)
	var unprotected []*sentinelv1.Master
	for _, c := range out.Masters {
		if q, ok := c.Request.(*sentinelv1.UpdateMasterRequest); ok && disablesQuarantine(q) {
			unprotected = append(unprotected, present[c.Name])
		}
		delete(present, c.Name)
	}
	if err := a.confirmDisabling(yes || dryRun, unprotected...); err != nil {
		return err
	}
	extra := slices.Sorted(maps.Keys(present))
	var removals []*plan.Change
	switch {
	case prune && len(extra) > 0 && !dryRun:
		err = a.confirm(yes, "stop monitoring %s on every node, so they will no longer be failed over", strings.Join(extra, ", "))
	case !prune && len(extra) > 0:
		a.say("these masters are not in the file and were not changed (use --prune to remove them): %s", render.Printable(strings.Join(extra, ", ")))
	}
	if err != nil {
		return err
	}
	if prune {
		for _, name := range extra {
			removals = append(removals, plan.Remove(present[name]))
		}
	}
	first := out.Masters
	if out.Settings != nil {
		first = append([]*plan.Change{out.Settings}, first...)
	}
	a.carryOut(ctx, first, removals, dryRun)
	out.Masters = append(out.Masters, removals...)
	return a.finish(&out, &out.Changed, slices.Concat(first, removals), dryRun)
}

// carryOut creates and sets, then removes, unless something went wrong before: no master is given up for a file that cannot be
// carried out. What needs the address of a master that is removed is created after the removal, and that master is put back if it fails.
func (a *app) carryOut(ctx context.Context, first, removals []*plan.Change, dryRun bool) {
	a.attemptAll(ctx, a.try, first, dryRun)
	var renamed, failed []*plan.Change
	for _, c := range first {
		why, _ := reason(c.Err)
		old := c.InPlaceOf(removals)
		if why == "ADDRESS_TAKEN" && old != nil {
			err := a.rehearse(ctx, c, old)
			if err == nil {
				renamed = append(renamed, c)
				continue
			}
			c.Err, c.Error = err, "could not replace "+old.Name+", so "+old.Name+" was not removed: "+a.words(err)
		}
		if c.Err != nil {
			failed = append(failed, c)
		}
	}
	if len(failed) > 0 {
		for _, c := range removals {
			c.Err, c.Error = failed[0].Err, "skipped: masters are not removed if another change fails"
		}
		return
	}
	a.attemptAll(ctx, a.try, removals, dryRun)
	for _, c := range renamed {
		c.Err, c.Error = nil, ""
		if dryRun {
			// Whether it could be created then, nobody can tell before.
			c.Note("its address belongs to a master that would be removed first")
			continue
		}
		a.attempt(ctx, a.try, c, false)
		// A removal whose outcome is unknown may have been made.
		if old := c.InPlaceOf(removals); c.Err != nil && (old.Done || exitStatus(old.Err, true, false) == exitUnknown) {
			a.monitorAgain(context.WithoutCancel(ctx), c, old)
		}
	}
}

// rehearse tries on the master that holds an address whether another one could take its place.
func (a *app) rehearse(ctx context.Context, c, old *plan.Change) error {
	q, err := c.Rehearse(old.Master)
	if err != nil {
		return err
	}
	answer, err := a.updateMaster(ctx, q)
	if w := answer.GetWarnings(); err == nil && len(w) > 0 && old.Master.GetOptions().GetAuthPassSet() {
		return fmt.Errorf("the credentials could not be tested on every instance, and the password of %s cannot be retrieved for a rollback: %s", old.Name, text.Few(w, "; "))
	}
	return err
}

// monitorAgain watches a removed master again whose address its new name could not take: else nobody would watch it.
func (a *app) monitorAgain(ctx context.Context, c, old *plan.Change) {
	q, err := c.Recreate(old.Master, time.Now())
	if err == nil {
		_, err = a.send(ctx, old, q, false)
	}
	why, _ := reason(err)
	switch why {
	case "NOT_A_MASTER", "AUTH_REJECTED", "LOOPBACK_MASTER":
		// What is wrong with its instances was wrong before it was removed, and is no reason to leave them alone.
		old.Note("added back despite this error: %s", a.words(err))
		q.Force = true
		_, err = a.send(ctx, old, q, false)
	case "ADDRESS_TAKEN":
		if present, err := a.present(ctx); err == nil && c.MadeIn(present) {
			c.Err, c.Error, c.Done = nil, "", true
			c.Note("the master was created, although the response was lost")
			return
		}
	case "DUPLICATE_MASTER":
		err = nil // it was never removed
	}
	switch {
	case err == nil:
		old.Err, old.Error = c.Err, "removed, then added back because "+c.Name+" could not replace it"
		c.Error += "; " + old.Name + " was added back"
	case exitStatus(err, true, false) == exitUnknown:
		old.Err = err
		old.Error = "removed, and may not have been added back; check whether " + old.Address + " is monitored"
		c.Error += "; " + old.Error
	default:
		c.Error += "; " + old.Name + " was removed and could not be added back, so " + old.Address + " is no longer monitored: " + a.words(err)
	}
}

// otherPasswords asks the cluster, which never shows a password, which of a file's passwords are other ones than it has.
func (a *app) otherPasswords(ctx context.Context, seeds []conf.Seed, masters map[string]*sentinelv1.Master) (map[string]bool, error) {
	checks, err := plan.PasswordChecks(seeds, masters)
	if err != nil {
		return nil, err
	}
	other := map[string]bool{}
	for _, q := range checks {
		answer, err := a.updateMaster(ctx, q)
		// The same password is never tried at the instances, so it cannot be refused.
		why, _ := reason(err)
		if err != nil && why != "SENTINELS_ACTIVE" {
			return nil, err
		}
		other[q.GetName()] = err != nil || answer.GetChanged()
	}
	return other, nil
}

func (a *app) updateMaster(ctx context.Context, q *sentinelv1.UpdateMasterRequest) (*sentinelv1.UpdateMasterResponse, error) {
	return call(ctx, a, calls.UpdateMaster, q)
}

// present are the cluster's masters by their names, as a majority knows them.
func (a *app) present(ctx context.Context) (map[string]*sentinelv1.Master, error) {
	r := a.linearizable()
	list, err := r.masters(ctx)
	if err != nil {
		return nil, err
	}
	if r.local() {
		return nil, &exitError{exitUnreachable, fmt.Errorf("no leader is available; nothing was changed")}
	}
	out := map[string]*sentinelv1.Master{}
	for _, m := range list.GetMasters() {
		out[m.GetName()] = m
	}
	return out, nil
}

// linearizable reads what a change is compared with, --local or not.
func (a *app) linearizable() *reading {
	return &reading{a: a, consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE}
}

// readWanted reads a file in sentinel.conf's syntax, - being stdin. The masters that are known need no monitor line.
func (a *app) readWanted(path string, known ...string) (*conf.Wanted, error) {
	w, warnings, err := conf.ParseWanted(conf.Input{Args: []string{path}, Open: a.open}, known...)
	for _, warning := range warnings {
		a.say("warning: %s", render.Printable(warning.String()))
	}
	if err != nil {
		return nil, usagef("%w", err)
	}
	return w, nil
}

// open reads a configuration file, or the files of a pattern.
func (a *app) open(name string) ([]conf.File, error) {
	if name == "-" {
		text, err := files.Read(a.stdin)
		return []conf.File{{Path: "stdin", Text: text}}, err
	}
	return files.Open(name)
}
