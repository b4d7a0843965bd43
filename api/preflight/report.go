package preflight

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Report collects what a preflight finds. An objection that the operator overrides becomes a warning.
type Report struct {
	// force and incomplete are what the operator insists on. For a resume, each overrides different objections.
	Force, Incomplete bool
	Warnings          []string
	// MasterUnresponsive is set if the master did not respond to the checks of a resume.
	MasterUnresponsive bool
	// unverified: the master is still to be found, from the visited instance on.
	unverified bool
	// sentinels are the Redis Sentinels that watch the visited instance.
	sentinels []ActiveSentinel
	// objections of all instances together, and the texts of those that the operator overrode.
	objections []objection
	overridden []string
}

// IncompleteHint ends the text of an objection that only a resume with incomplete overrides.
const IncompleteHint = " (incomplete overrides)"

// refuseUnlessForced refuses, or warns where the operator insists.
func (v *Report) refuseUnlessForced(e *apierror.Error) error {
	if !v.Force {
		return e.AsRefusal(apierror.ForceHint)
	}
	v.warn("%s", e.Text)
	return nil
}

func (v *Report) warn(format string, args ...any) {
	v.Warnings = append(v.Warnings, fmt.Sprintf(format, args...))
}

// objection is what stands in the way of a change, and whether the operator goes on all the same.
type objection struct {
	*apierror.Error
	hint       string
	overridden bool
}

func newObjection(overridden bool, hint string, e *apierror.Error) objection {
	return objection{e, hint, overridden}
}

// resolveObjections returns one error for all objections that are not overridden, with the reason of the first. The overridden ones become
// warnings and are kept in the log.
func (v *Report) resolveObjections() error {
	var refused []objection
	for _, o := range v.objections {
		if o.overridden {
			v.warn("%s", o.Text)
			v.overridden = append(v.overridden, o.Text)
		} else {
			refused = append(refused, o)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	// A hint that is the same for all stands at the end; otherwise each has its own.
	all := refused[0].hint
	if slices.ContainsFunc(refused, func(o objection) bool { return o.hint != all }) {
		all = ""
	}
	var texts []string
	for _, o := range refused {
		if all == "" {
			o.Text += o.hint
		}
		texts = append(texts, o.Text)
	}
	e := refused[0].Error
	e.Text = strings.Join(texts, "; ")
	return e.AsRefusal(all)
}

// warnUnchecked warns of what a visit could not find out.
func (v *Report) warnUnchecked(a raftfsm.Addr, seen Inspection) {
	if seen.SentinelsUnknown != "" {
		v.warn("could not check whether Redis Sentinels are monitoring %s: %s", a, seen.SentinelsUnknown)
	}
	if seen.LacksUnknown != "" {
		v.warn("could not check whether %s supports the commands required for failover: %s", a, seen.LacksUnknown)
	}
}

// checkPermissions objects to the first option that instances do not let do what it is for.
func (v *Report) checkPermissions(instances []raftfsm.Instance, found []inspectResult) error {
	var first MissingPermission
	var addrs []string
	for i, f := range found {
		for _, r := range f.inspection.Refusals {
			if first.Option == "" {
				first = r
			}
			if r.Option == first.Option && r.Right == first.Right {
				addrs = append(addrs, fmt.Sprintf("%s (%s)", instances[i].Addr, r.Text))
			}
		}
	}
	if len(addrs) == 0 {
		return nil
	}
	return v.refuseUnlessForced(apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING,
		"the option %s needs an ACL permission that sentineld does not have on %s; grant %s to its user there", first.Option, text.Few(addrs, ", "), first.Right))
}

func authFailedError(addrs []string) *apierror.Error {
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED,
		"authentication failed on %s", text.Few(addrs, ", "))
}
