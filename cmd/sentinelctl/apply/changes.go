package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// send is [Applier.sendRequest] for the change's own request.
func (a *Applier) send(ctx context.Context, c *applyplan.Change, validate bool) (bool, error) {
	return a.sendRequest(ctx, c, c.Request, validate)
}

// sendRequest sends a request, or only validates it if validate is set, and reports whether it changes
// anything. It adds the warnings of the response to the notes of c.
func (a *Applier) sendRequest(
	ctx context.Context, c *applyplan.Change, request proto.Message, validate bool,
) (bool, error) {
	resp, err := a.call(ctx, request, validate)
	if err != nil {
		return false, err
	}
	if w, ok := resp.(interface{ GetWarnings() []string }); ok {
		c.Notes = append(c.Notes, w.GetWarnings()...)
	}
	if created, ok := resp.(*sentinelv1.MonitorMasterResponse); ok {
		c.NoteIgnoredOptions(created.GetMaster())
	}
	return resp.GetChanged(), nil
}

// call sends a copy of a request to the API method that takes its type. If validate is set, the
// cluster only validates the request.
func (a *Applier) call(ctx context.Context, request proto.Message, validate bool) (console.Change, error) {
	switch q := proto.Clone(request).(type) {
	case *sentinelv1.MonitorMasterRequest:
		q.ValidateOnly = validate
		return a.API.MonitorMaster(ctx, q)
	case *sentinelv1.UpdateMasterRequest:
		q.ValidateOnly = validate
		return a.API.UpdateMaster(ctx, q)
	case *sentinelv1.RemoveMasterRequest:
		q.ValidateOnly = validate
		return a.API.RemoveMaster(ctx, q)
	case *sentinelv1.UpdateSettingsRequest:
		q.ValidateOnly = validate
		return a.API.UpdateSettings(ctx, q)
	case *sentinelv1.SetZoneRequest:
		q.ValidateOnly = validate
		return a.API.SetZone(ctx, q)
	case *sentinelv1.RemoveZoneRequest:
		q.ValidateOnly = validate
		return a.API.RemoveZone(ctx, q)
	}
	return nil, fmt.Errorf("unsupported request type %T", request)
}

// sender sends one change. Tests replace [Applier.send] with their own.
type sender func(ctx context.Context, c *applyplan.Change, validate bool) (changed bool, err error)

// attempt sends a change and records the outcome in c. It skips a change that has no request or
// has already failed.
//
// The result is not the failure of c. It is an error only if further changes are pointless, because
// the cluster is unreachable or the user interrupted the command.
func (a *Applier) attempt(ctx context.Context, try sender, c *applyplan.Change, dryRun bool) error {
	if c.Request == nil || c.Err != nil {
		return nil
	}
	changed, uncertain, err := a.sendWithRetries(ctx, try, c, dryRun)
	code := exit.Code(err, true, ctx.Err() != nil)
	switch {
	case err != nil && uncertain && !mayHaveBeenApplied(err):
		c.Err = exit.With(exit.Unknown, err)
		c.Error = "an earlier attempt may have been applied; the last attempt failed: " + a.Console.Describe(err)
	case err != nil:
		c.Err, c.Error = err, a.Console.Describe(err)
	case !changed && !c.Done: // An earlier step may have made the whole change.
		c.Action = applyplan.None
	default:
		c.Done = !dryRun
	}
	if code == exit.Unreachable || code == exit.Interrupted {
		return err
	}
	return nil
}

// attemptAll sends the first change alone, to learn whether the cluster is reachable, and then the
// others concurrently. It waits for all of them, and records the outcome in each change. Once the
// cluster is unreachable or the user interrupts, it marks the remaining changes as skipped.
func (a *Applier) attemptAll(ctx context.Context, try sender, changes []*applyplan.Change, dryRun bool) {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c *applyplan.Change) bool {
		return c.Request == nil || c.Err != nil
	})
	if paced := time.Duration(len(changes)-unpacedChanges) * changeInterval; paced >= time.Second && !dryRun {
		a.Console.Noticef("making %d changes at a limited rate; this takes about %v", len(changes),
			paced.Round(time.Second))
	}
	var fatal atomic.Pointer[error]
	one := func(c *applyplan.Change) {
		if err := a.attempt(ctx, try, c, dryRun); err != nil {
			fatal.CompareAndSwap(nil, &err)
		}
	}
	verb := "making"
	if dryRun {
		verb = "checking"
	}
	var running errgroup.Group
	running.SetLimit(concurrencyFor(changes))
	pace := time.NewTicker(changeInterval)
	defer pace.Stop()
	for i, c := range changes {
		if i == 0 {
			one(c)
			continue
		}
		a.Console.SetActivity("%s changes: %d of %d", verb, i, len(changes))
		if i >= unpacedChanges && !dryRun && fatal.Load() == nil {
			<-pace.C
		}
		if err := ctx.Err(); err != nil {
			fatal.CompareAndSwap(nil, &err)
		}
		running.Go(func() error {
			if first := fatal.Load(); first != nil {
				skip(c, *first, a.Console.Describe(*first))
			} else {
				one(c)
			}
			return nil
		})
	}
	_ = running.Wait() // each change records its own error
}

// skip records that c is not sent, because another change failed with cause.
func skip(c *applyplan.Change, cause error, reason string) {
	c.Skipped, c.Err, c.Error = true, cause, "skipped: "+reason
}

// outcomeUnknown reports whether c may have been applied although it has an error. That is the case
// if its request timed out or was interrupted.
func outcomeUnknown(c *applyplan.Change) bool {
	return !c.Skipped && mayHaveBeenApplied(c.Err)
}

// mayHaveBeenApplied reports whether a request failed with a timeout or an interruption.
func mayHaveBeenApplied(err error) bool {
	code := exit.Code(err, true, false)
	return code == exit.Unknown || code == exit.Interrupted
}

// overallError combines the outcomes of all changes into the command's error. It returns nil only
// if nothing failed, no difference remains and, in a dry run, nothing would change.
func overallError(changes []*applyplan.Change, dryRun bool) error {
	var failed, differ, todo, unknown []string
	var states []int
	done := false
	for _, c := range changes {
		done = done || c.Done
		switch {
		case c.Err != nil:
			failed, states = append(failed, c.Name), append(states, exit.Code(c.Err, true, false))
			if outcomeUnknown(c) {
				unknown = append(unknown, c.Name)
			}
		case c.Unresolved:
			differ = append(differ, c.Name)
		case dryRun && c.Action != applyplan.None:
			todo = append(todo, c.Name)
		}
	}
	if dryRun {
		return dryRunError(todo, differ, failed, states)
	}
	others := "everything else is up to date"
	if len(differ) > 0 {
		others = "differences remain in: " + strings.Join(differ, ", ")
	}
	code := exit.Failed
	sameFailure := !done && len(slices.Compact(slices.Clone(states))) == 1
	if slices.Contains(states, exit.Unknown) {
		code = exit.Unknown
	} else if sameFailure {
		code = states[0]
	}
	switch {
	case len(unknown) > 0:
		return exit.With(code,
			fmt.Errorf("the changes to %s may or may not have been applied (definitely failed: %s)",
				strings.Join(unknown, ", "), cmp.Or(strings.Join(without(failed, unknown), ", "), "none")))
	case sameFailure:
		return exit.With(code, fmt.Errorf("failed: %s; nothing was changed", strings.Join(failed, ", ")))
	case len(failed) > 0:
		return exit.Failedf("failed: %s; %s", strings.Join(failed, ", "), others)
	case len(differ) > 0:
		return exit.Checkf("differences remain in: %s", strings.Join(differ, ", "))
	}
	return nil
}

// dryRunError returns a failed check that lists the pending, differing and failing changes, or nil
// if there are none. states holds the exit codes of the failures. If any change could not be
// validated at all, the error has that exit code instead.
func dryRunError(todo, differ, failed []string, states []int) error {
	for _, s := range states {
		if s == exit.Unreachable || s == exit.Unknown || s == exit.Forbidden || s == exit.Interrupted {
			return exit.With(s, fmt.Errorf("could not check: %s; nothing was changed",
				strings.Join(slices.Concat(todo, differ, failed), ", ")))
		}
	}
	var parts []string
	for _, p := range []struct {
		what  string
		names []string
	}{{"pending changes", todo}, {"differences would remain in", differ}, {"would fail", failed}} {
		if len(p.names) > 0 {
			parts = append(parts, p.what+": "+strings.Join(p.names, ", "))
		}
	}
	switch {
	case len(parts) == 0:
		return nil
	case len(differ)+len(failed) == 0:
		return exit.Checkf("the dry run found no errors, and nothing was changed; %s", parts[0])
	}
	return exit.Checkf("%s; nothing was changed", strings.Join(parts, "; "))
}

// without returns the names that are not in some.
func without(names, some []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return slices.Contains(some, n) })
}

// planTable returns a table with one row for each change.
func planTable(changes []*applyplan.Change, dryRun bool) *render.Table {
	t := render.NewTable("MASTER", "ADDRESS", "ACTION", "DETAIL")
	for _, c := range changes {
		t.Add(c.Name, c.Address, c.Result(dryRun), c.Detail())
	}
	return t
}

// printOutcome prints document as JSON, or else the changes as a table with their notes on stderr,
// and returns [overallError]. changed must point to a field of document, and is first set to
// whether any change was made.
func (a *Applier) printOutcome(document any, changed *bool, changes []*applyplan.Change, dryRun bool) error {
	*changed = slices.ContainsFunc(changes, func(c *applyplan.Change) bool { return c.Done })
	if a.Console.JSON {
		b, err := json.Marshal(document)
		if err == nil {
			err = a.Console.WriteJSON(b)
		}
		if err != nil {
			return fmt.Errorf("print the outcome: %w", err)
		}
		return overallError(changes, dryRun)
	}
	for _, c := range changes {
		for _, n := range c.Notes {
			a.Console.Noticef("%s: %s", render.Printable(c.Name), render.Printable(n))
		}
	}
	if err := planTable(changes, dryRun).Write(a.Console.Out); err != nil {
		return err
	}
	return overallError(changes, dryRun)
}
