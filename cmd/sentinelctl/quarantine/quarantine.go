// Package quarantine holds the checks and prompts that are shared by all commands that can delete
// the data of a quarantined instance.
package quarantine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// API is the part of the gRPC API that a discard uses.
type API interface {
	DiscardQuarantine(context.Context, *sentinelv1.DiscardQuarantineRequest,
		...grpc.CallOption) (*sentinelv1.DiscardQuarantineResponse, error)
}

// DiscardRequest returns the request that ends the quarantine of an instance. The cluster refuses
// the request if the master's generation has changed since m was read.
func DiscardRequest(m *sentinelv1.Master, at *sentinelv1.Address) *sentinelv1.DiscardQuarantineRequest {
	return &sentinelv1.DiscardQuarantineRequest{Name: m.GetName(), Instance: at, ExpectedGeneration: m.GetGeneration()}
}

// CheckDiscard returns the error that a discard would fail with, without changing anything.
func CheckDiscard(ctx context.Context, api API, m *sentinelv1.Master, at *sentinelv1.Address) error {
	q := DiscardRequest(m, at)
	q.ValidateOnly = true
	_, err := api.DiscardQuarantine(ctx, q)
	return err
}

// Discard ends the quarantine of an instance, unless the master has changed since a prompt showed m.
func Discard(
	ctx context.Context, api API, m *sentinelv1.Master, at *sentinelv1.Address,
) (*sentinelv1.DiscardQuarantineResponse, error) {
	resp, err := api.DiscardQuarantine(ctx, DiscardRequest(m, at))
	if status.Code(err) == codes.Aborted {
		err = preview.Outdated(err)
	}
	return resp, err
}

// EndedMessage returns the message for an instance whose quarantine has ended.
func EndedMessage(at *sentinelv1.Address) string {
	return "the quarantine of " + client.HostPort(at) + " has ended; it will resync from the master"
}

// WithKeyCount returns the address of an instance, followed by its key count if that is known.
func WithKeyCount(m *sentinelv1.Master, at *sentinelv1.Address) string {
	if o := render.InstanceAt(m, at).GetObservation(); o != nil && o.Keys != nil {
		return fmt.Sprintf("%s (%s)", client.HostPort(at), text.Count(o.GetKeys(), "key"))
	}
	return client.HostPort(at)
}

// IsDisabledBy reports whether an update sets the option quarantine to no.
func IsDisabledBy(q *sentinelv1.UpdateMasterRequest) bool {
	o := q.GetOptions()
	return o != nil && o.Quarantine != nil && !o.GetQuarantine()
}

// ExistsIn reports whether m has a quarantined instance.
func ExistsIn(m *sentinelv1.Master) bool {
	isQuarantined := func(in *sentinelv1.Instance) bool { return in.GetQuarantine() != nil }
	return slices.ContainsFunc(m.GetInstances(), isQuarantined)
}

// CheckNoneAdded refuses to disable quarantines if that would delete the data of an instance that
// [ConfirmDisabling] did not show.
func CheckNoneAdded(shown, now *sentinelv1.Master) error {
	for _, in := range now.GetInstances() {
		if at := in.GetAddress(); in.GetQuarantine() != nil && render.InstanceAt(shown, at).GetQuarantine() == nil {
			return preview.Outdatedf("%s has been quarantined in the meantime", client.HostPort(at))
		}
	}
	return nil
}

// ConfirmDisabling asks for confirmation before the option quarantine is set to no, because the
// resync that follows deletes the quarantined data. It returns an error unless the user confirms.
// It does not ask if yes is set or none of the masters has a quarantined instance.
func ConfirmDisabling(out *console.Console, yes bool, masters ...*sentinelv1.Master) error {
	var copies []string
	for _, m := range masters {
		for _, in := range m.GetInstances() {
			if in.GetQuarantine() != nil {
				copies = append(copies, WithKeyCount(m, in.GetAddress()))
			}
		}
	}
	if len(copies) == 0 {
		return nil
	}
	return out.Confirm(yes,
		"end the quarantine of %s, and permanently delete the quarantined data by a resync from the master",
		strings.Join(copies, ", "))
}
