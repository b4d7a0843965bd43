package rotate

import (
	"context"
	"slices"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// recordStart records the rotation in the cluster if an instance accepts the new password and another one. A
// repeated first step of a finished rotation therefore records nothing.
func (r *Rotation) recordStart(ctx context.Context, g *group) {
	if slices.ContainsFunc(g.instances, func(in *instance) bool {
		return in.hasPassword(r.newHash()) && len(in.rules.Hashes()) > 1
	}) {
		r.Session.RecordRotation(ctx, r.Name, r.Account, false)
	}
}

// Dismiss deletes the cluster's record of the rotation, and changes no password.
func (r *Rotation) Dismiss(ctx context.Context) error {
	resp, err := r.Session.API.RecordRotation(ctx,
		&sentinelv1.RecordRotationRequest{Name: r.Name, User: r.Account, Ended: true})
	if err != nil {
		return err
	}
	what := "rotation of Redis user " + r.Account + " on " + r.Name
	return r.Console.PrintChange(resp, "dismissed the "+what+"; no password was changed",
		"no unfinished "+what+" is recorded")
}
