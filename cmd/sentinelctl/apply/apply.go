// Package apply implements "sentinelctl apply" and "sentinelctl import". It sends the changes that
// package applyplan computes, and reports the outcome of each.
package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/quarantine"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// API is the part of the gRPC API that an [Applier] uses.
type API interface {
	MonitorMaster(context.Context, *sentinelv1.MonitorMasterRequest,
		...grpc.CallOption) (*sentinelv1.MonitorMasterResponse, error)
	UpdateMaster(context.Context, *sentinelv1.UpdateMasterRequest,
		...grpc.CallOption) (*sentinelv1.UpdateMasterResponse, error)
	RemoveMaster(context.Context, *sentinelv1.RemoveMasterRequest,
		...grpc.CallOption) (*sentinelv1.RemoveMasterResponse, error)
	UpdateSettings(context.Context, *sentinelv1.UpdateSettingsRequest,
		...grpc.CallOption) (*sentinelv1.UpdateSettingsResponse, error)
	SetZone(context.Context, *sentinelv1.SetZoneRequest, ...grpc.CallOption) (*sentinelv1.SetZoneResponse, error)
	RemoveZone(context.Context, *sentinelv1.RemoveZoneRequest,
		...grpc.CallOption) (*sentinelv1.RemoveZoneResponse, error)
}

// Cluster reads the state that changes are compared with. [session.Session] implements it.
type Cluster interface {
	CommittedMasters(ctx context.Context) (map[string]*sentinelv1.Master, error)
	CurrentSettings(ctx context.Context) (*sentinelv1.GetSettingsResponse, error)
	CurrentZones(ctx context.Context) (*sentinelv1.ListZonesResponse, error)
}

// Applier changes many masters at once, to match a file or a set of Redis Sentinels.
type Applier struct {
	API     API
	Cluster Cluster
	Console *console.Console
	// Timeout limits the queries to each Redis Sentinel.
	Timeout time.Duration

	// lastSuccess is when the cluster last accepted a change, or nil.
	lastSuccess atomic.Pointer[time.Time]
	waitNotice  sync.Once
}

// applyJSON is the JSON output of apply.
type applyJSON struct {
	DryRun   bool                `json:"dry_run"`
	Changed  bool                `json:"changed"`
	Settings *applyplan.Change   `json:"settings"`
	Zones    []*applyplan.Change `json:"zones,omitempty"`
	Masters  []*applyplan.Change `json:"masters"`
}

// Apply updates the zones, masters and settings of the cluster to match a file in sentinel.conf syntax,
// and prints the outcome. prune also removes the masters that are not in the file, and yes skips
// the prompts.
//
// Apply is not atomic, so some changes may have been made even if it fails. A dry run that finds a
// difference returns a failed check.
func (a *Applier) Apply(ctx context.Context, file string, dryRun, prune, yes bool) error {
	w, err := a.readConfig(file, prune)
	if err != nil {
		return err
	}
	if prune && len(w.Seeds) == 0 {
		return exit.Usagef("%s has no master, so --prune would remove all masters; nothing was changed. "+
			"If that is intended, use sentinelctl remove", file)
	}
	return preview.Repeat(a.Console, yes, func() error { return a.applyConfig(ctx, w, dryRun, prune, yes) })
}

// applyConfig is one attempt of [Applier.Apply].
func (a *Applier) applyConfig(ctx context.Context, w *config.DesiredState, dryRun, prune, yes bool) error {
	present, err := a.Cluster.CommittedMasters(ctx)
	if err != nil {
		return err
	}
	out := applyJSON{DryRun: dryRun}
	if len(w.Settings) > 0 {
		now, err := a.Cluster.CurrentSettings(ctx)
		if err != nil {
			return err
		}
		out.Settings = applyplan.Settings(w.Settings, now.GetSettings())
	}
	if err := a.confirmHiddenNames(ctx, w.Seeds, present); err != nil {
		return err
	}
	passwords, err := a.changedPasswords(ctx, w.Seeds, present)
	if err != nil {
		return err
	}
	out.Masters = applyplan.Apply(w.Seeds, present, passwords)
	if err := applyplan.CheckOptions(out.Masters); err != nil {
		return refuseFile(err)
	}
	unlisted := maps.Clone(present)
	var unprotected []*sentinelv1.Master
	for _, c := range out.Masters {
		if q, ok := c.Request.(*sentinelv1.UpdateMasterRequest); ok && quarantine.IsDisabledBy(q) {
			unprotected = append(unprotected, present[c.Name])
		}
		delete(unlisted, c.Name)
	}
	if err := quarantine.ConfirmDisabling(a.Console, yes || dryRun, unprotected...); err != nil {
		return err
	}
	extra := slices.Sorted(maps.Keys(unlisted))
	var removals []*applyplan.Change
	switch {
	case prune && len(extra) > 0 && !dryRun:
		err = a.Console.Confirm(yes, "stop monitoring %s on every node, so they will no longer be failed over",
			strings.Join(extra, ", "))
	case !prune && len(extra) > 0:
		a.Console.Noticef("these masters are not in the file and were not changed (use --prune to remove them): %s",
			render.Printable(strings.Join(extra, ", ")))
	}
	if err != nil {
		return err
	}
	if !yes && !dryRun && slices.ContainsFunc(unprotected, quarantine.ExistsIn) {
		if err := a.limitToShownQuarantines(ctx, out.Masters, present); err != nil {
			return err
		}
	}
	if prune {
		for _, name := range extra {
			removals = append(removals, applyplan.Remove(present[name]))
		}
	}
	if out.Zones, err = a.applyZones(ctx, w.Zones, out.Masters, present, dryRun); err != nil {
		return err
	}
	first := slices.Concat(out.Zones, out.Masters)
	if out.Settings != nil {
		first = append([]*applyplan.Change{out.Settings}, first...)
	}
	a.applyChanges(ctx, first, removals, dryRun)
	out.Masters = append(out.Masters, removals...)
	return a.printOutcome(&out, &out.Changed, slices.Concat(first, removals), dryRun)
}

// limitToShownQuarantines makes the changes that disable quarantines delete only the data that the prompt
// showed. It reads the masters again, and makes those changes depend on the revisions that it has checked.
func (a *Applier) limitToShownQuarantines(
	ctx context.Context, changes []*applyplan.Change, shown map[string]*sentinelv1.Master,
) error {
	now, err := a.Cluster.CommittedMasters(ctx)
	if err != nil {
		return err
	}
	for _, c := range changes {
		q, ok := c.Request.(*sentinelv1.UpdateMasterRequest)
		m := now[c.Name]
		if !ok || !quarantine.IsDisabledBy(q) || m == nil {
			continue
		}
		before := shown[c.Name]
		if err := cmp.Or(preview.CheckMaster(before, m), quarantine.CheckNoneAdded(before, m)); err != nil {
			return err
		}
		q.ExpectedRevision = cmp.Or(q.GetExpectedRevision(), m.GetRevision())
	}
	return nil
}

// refuseFile returns the error for faults that were found before the first change.
func refuseFile(faults error) error { return exit.Usagef("%w\nnothing was changed", faults) }

// applyChanges makes the changes in first, and then the removals, and records the outcome in each
// change. It skips the removals if any other change failed, so that a faulty file never removes a
// master.
//
// A new master that needs the address of a removed master is created after the removal. If that
// creation fails, the removed master is added back.
func (a *Applier) applyChanges(ctx context.Context, first, removals []*applyplan.Change, dryRun bool) {
	a.attemptAll(ctx, a.send, first, dryRun)
	var renamed, failed []*applyplan.Change
	for _, c := range first {
		why, _ := exit.Reason(c.Err)
		old := c.FindReplaced(removals)
		if why == "ADDRESS_TAKEN" && old != nil {
			err := a.validateReplacement(ctx, c, old)
			if err == nil {
				renamed = append(renamed, c)
				continue
			}
			c.Err, c.Error = err,
				"could not replace "+old.Name+", so "+old.Name+" was not removed: "+a.Console.Describe(err)
		}
		if c.Err != nil {
			failed = append(failed, c)
		}
	}
	if len(failed) > 0 {
		for _, c := range removals {
			skip(c, failed[0].Err, "masters are not removed if another change fails")
		}
		return
	}
	if len(renamed) > 0 && !dryRun {
		defer a.Console.DelayExit("adding back the masters that were removed for a renaming")()
	}
	a.attemptAll(ctx, a.send, removals, dryRun)
	for _, c := range renamed {
		c.Err, c.Error = nil, ""
		if dryRun {
			// The creation cannot be validated while the address is taken.
			c.Note("its address belongs to a master that would be removed first")
			continue
		}
		if err := ctx.Err(); err != nil {
			skip(c, err, "the command was interrupted")
		}
		_ = a.attempt(ctx, a.send, c, false) // c records the error
		if old := c.FindReplaced(removals); c.Err != nil && (old.Done || outcomeUnknown(old)) {
			a.undoRemoval(context.WithoutCancel(ctx), c, old)
		}
	}
}

// validateReplacement checks whether the new master c could replace old, by validating an
// equivalent update of old. If old has a password, which a rollback could not retrieve, even a
// warning is an error.
func (a *Applier) validateReplacement(ctx context.Context, c, old *applyplan.Change) error {
	q, err := c.ValidationRequest(old.Master)
	if err != nil {
		return err
	}
	resp, err := a.API.UpdateMaster(ctx, q)
	if w := resp.GetWarnings(); err == nil && len(w) > 0 && old.Master.GetOptions().GetAuthPassSet() {
		return fmt.Errorf(
			"the credentials could not be tested on every instance, and the password of %s cannot be retrieved for a rollback: %s",
			old.Name,
			text.JoinFirstFew(w, "; "),
		)
	}
	return err
}

// undoRemoval adds the removed master old back after its replacement c failed, so that the
// instances do not stay unmonitored. It records the outcome in both changes. If c turns out to
// exist after all, it marks c as done instead.
func (a *Applier) undoRemoval(ctx context.Context, c, old *applyplan.Change) {
	q, err := c.Recreate(old.Master, time.Now())
	if err == nil {
		_, err = a.sendRequest(ctx, old, q, false)
	}
	why, _ := exit.Reason(err)
	switch why {
	case "NOT_A_MASTER", "AUTH_REJECTED", "LOOPBACK_MASTER":
		// The instances had this problem before the removal too, so force the request instead of
		// leaving them unmonitored.
		old.Note("added back despite this error: %s", a.Console.Describe(err))
		q.Force = true
		_, err = a.sendRequest(ctx, old, q, false)
	case "ADDRESS_TAKEN":
		if present, err := a.Cluster.CommittedMasters(ctx); err == nil && c.ExistsIn(present) {
			c.Err, c.Error, c.Done = nil, "", true
			c.Note("the master was created, although the response was lost")
			return
		}
	case "DUPLICATE_MASTER":
		old.Err, old.Error = c.Err, "still monitored, because "+c.Name+" could not replace it"
		c.Error += "; " + old.Name + " is still monitored"
		return
	}
	switch {
	case err == nil:
		old.Err, old.Error = c.Err, "removed, then added back because "+c.Name+" could not replace it"
		c.Error += "; " + old.Name + " was added back"
	case exit.Code(err, true, false) == exit.Unknown:
		old.Err = err
		old.Error = "removed, and may not have been added back; check whether " + old.Address + " is monitored"
		c.Error += "; " + old.Error
	default:
		c.Error += "; " + old.Name + " was removed and could not be added back, so " + old.Address +
			" is no longer monitored: " + a.Console.Describe(err)
	}
}

// changedPasswords reports, by master name, whether the password in the file differs from the
// stored one. The cluster never reveals a password, so changedPasswords sends a validate-only
// update for each password.
func (a *Applier) changedPasswords(
	ctx context.Context,
	seeds []config.Seed,
	masters map[string]*sentinelv1.Master,
) (map[string]bool, error) {
	checks, err := applyplan.PasswordChecks(seeds, masters)
	if err != nil {
		return nil, err
	}
	other := map[string]bool{}
	for i, q := range checks {
		a.Console.SetActivity("comparing passwords: %d of %d", i, len(checks))
		resp, err := a.API.UpdateMaster(ctx, q)
		// An unchanged password is not tested on the instances, so a refusal implies a change.
		why, _ := exit.Reason(err)
		if err != nil && why != "SENTINELS_ACTIVE" {
			return nil, err
		}
		other[q.GetName()] = err != nil || resp.GetChanged()
	}
	return other, nil
}

// readConfig parses a file in sentinel.conf syntax and prints its warnings. The path "-" is stdin.
// The file may set options for the masters named in known without a "sentinel monitor" line.
func (a *Applier) readConfig(path string, mustBeComplete bool, known ...string) (*config.DesiredState, error) {
	in := config.Input{Args: []string{path}, Read: userfile.Read, Glob: filepath.Glob}
	if path == "-" {
		in.Args, in.Read = []string{stdinName}, a.readStdinOrFile
	}
	w, warnings, err := config.ParseDesiredState(in, known...)
	if incomplete := config.CheckComplete(warnings); err == nil && mustBeComplete && incomplete != nil {
		return nil, exit.Usagef("%w; nothing was changed", incomplete)
	}
	for _, warning := range warnings {
		a.Console.Noticef("warning: %s", render.Printable(warning.String()))
	}
	if err != nil {
		return nil, exit.Usagef("%w", err)
	}
	return w, nil
}

// stdinName stands for stdin in error messages.
const stdinName = "stdin"

func (a *Applier) readStdinOrFile(path string) (string, error) {
	if path == stdinName {
		return userfile.ReadStream(a.Console.In, path)
	}
	return userfile.Read(path)
}
