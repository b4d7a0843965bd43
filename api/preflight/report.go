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

// Report collects the results of the checks for one request. An objection is a failed check. If the
// operator overrides an objection, it becomes a warning.
type Report struct {
	// Force and Incomplete are the overrides that the operator requested. For a resume, each
	// overrides different objections.
	Force, Incomplete bool
	// OverwriteUsers allows replicate-users to delete and change the users of replicas.
	OverwriteUsers bool
	Warnings       []string
	// MasterUnresponsive is set if the master did not respond to the checks of a resume.
	MasterUnresponsive bool
	// MasterIsReplica is set if the master reported the replica role to the checks of a resume.
	MasterIsReplica bool
	// unverified is set if the new master could not be confirmed and must be located later.
	unverified bool
	// sentinels are the Redis Sentinels that monitor a new master.
	sentinels []ActiveSentinel
	// objections are collected so that one error can report them all. overridden has the messages
	// of the objections that the operator overrode.
	objections []objection
	overridden []string
}

// IncompleteHint ends the message of an objection that only the incomplete option of a resume
// overrides.
const IncompleteHint = " (incomplete overrides)"

// RefuseUnlessForced returns e as a refusal. If Force is set, it adds a warning instead and returns
// nil.
func (v *Report) RefuseUnlessForced(e *apierror.Error) error {
	if !v.Force {
		return e.AsRefusal(apierror.ForceHint)
	}
	v.warn("%s", e.Text)
	return nil
}

func (v *Report) warn(format string, args ...any) {
	v.Warnings = append(v.Warnings, fmt.Sprintf(format, args...))
}

// objection is a failed check. hint explains how to override the objection, and is empty if it
// cannot be overridden.
type objection struct {
	*apierror.Error
	hint       string
	overridden bool
}

func newObjection(overridden bool, hint string, e *apierror.Error) objection {
	return objection{e, hint, overridden}
}

// resolveObjections returns one error that combines all objections that are not overridden, with
// the reason of the first, or nil if there are none. Overridden objections become warnings and are
// added to overridden.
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
	// If all objections have the same hint, it appears once at the end.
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

// warnUnchecked adds a warning for each check that could not be made on an instance.
func (v *Report) warnUnchecked(a raftfsm.Addr, seen Inspection) {
	if seen.SentinelsUnknown != "" {
		v.warn("could not check whether Redis Sentinels are monitoring %s: %s", a, seen.SentinelsUnknown)
	}
	if seen.CommandsUnknown != "" {
		v.warn("could not check whether %s supports the commands required for failover: %s", a, seen.CommandsUnknown)
	}
}

// checkPermissions refuses the request if an instance does not grant an ACL permission that an
// option needs. With Force it only adds a warning. It reports the first missing permission, with
// all instances that are missing that permission. found has one result per instance, in the same
// order.
func (v *Report) checkPermissions(o raftfsm.Options, instances []raftfsm.Instance, found []inspectResult) error {
	var first MissingPermission
	var addrs []string
	for i, f := range found {
		for _, r := range f.inspection.MissingPermissions {
			if first.Option == "" {
				first = r
			}
			if r.Option == first.Option && r.Permission == first.Permission {
				addrs = append(addrs, fmt.Sprintf("%s (%s)", instances[i].Addr, r.Text))
			}
		}
	}
	if len(addrs) == 0 {
		return nil
	}
	fix := "grant " + first.Permission + " to its user there"
	if first.Grant != "" {
		fix = "run the Redis command `" + first.Grant + "` there, and persist it " +
			text.HowToPersistACL(o.ConfigRewrite)
	}
	return v.RefuseUnlessForced(apierror.New(codes.FailedPrecondition,
		sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING,
		"the option %s needs an ACL permission that sentineld does not have on %s; %s",
		first.Option, text.JoinFirstFew(addrs, ", "), fix))
}

// warnAboutUnsavedWrites warns if keep-lost-writes is missing a permission on the instance at a, and returns the
// permissions that other options are missing. A master is safer monitored without that permission than unmonitored.
func (v *Report) warnAboutUnsavedWrites(a raftfsm.Addr, missing []MissingPermission) (others []MissingPermission) {
	for _, p := range missing {
		if p.Option == raftfsm.KeepLostWritesOption {
			v.warn("lost writes cannot be saved from %s (%s); grant %s to sentineld's user there", a, p.Text,
				p.Permission)
		} else {
			others = append(others, p)
		}
	}
	return others
}

func authFailedError(addrs []string) *apierror.Error {
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED,
		"authentication failed on %s", text.JoinFirstFew(addrs, ", "))
}
