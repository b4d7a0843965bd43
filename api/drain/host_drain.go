package drain

import (
	"context"
	"log/slog"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/api/maintenance"
	"github.com/raftsentinel/raftsentinel/api/message"
	"github.com/raftsentinel/raftsentinel/api/request"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxDrainRequestID limits the request ID of a drain, in bytes. It leaves room for the name of a
// master in the operation IDs that are derived from the request ID.
const maxDrainRequestID = 64

// Hosts drains and undrains hosts.
type Hosts struct {
	Steps *Steps
	// LookupHost returns the addresses of a host name.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	Log        *slog.Logger
}

// Drain moves all masters off a host and puts its instances into maintenance mode. It sends
// one result per instance. The node that receives the request runs the drain. Every step is
// idempotent, so a drain survives the loss of the leader, and an interrupted drain can be repeated.
func (h *Hosts) Drain(
	ctx context.Context,
	req *sentinelv1.DrainHostRequest,
	send func(*sentinelv1.DrainHostResponse) error,
) error {
	if err := validateDrainRequest(req); err != nil {
		return err
	}
	st, on, err := h.resolveHost(ctx, req.GetHost())
	if err != nil {
		return err
	}
	names := groupsIn(st, on)
	if len(names) == 0 {
		return noInstancesOnHost(req.GetHost())
	}
	d := &Drain{Cluster: h.Steps, Request: req, Scope: on}
	return streamDrain(ctx, h.Steps.Node, d, names, send)
}

// validateDrainRequest checks the request ID, reason, duration and maximum wait. The host is
// checked later, by resolveHost.
func validateDrainRequest(req *sentinelv1.DrainHostRequest) error {
	if err := request.CheckText("request_id", req.GetRequestId(), maxDrainRequestID); err != nil {
		return err
	}
	if _, err := maintenance.Expiry(req.GetReason(), req.GetDurationMs()); err != nil {
		return err
	}
	_, err := request.ParseMaxWait(req.GetMaxWaitMs())
	return err
}

// Undrain ends the maintenance of every instance on a host, one at a time, and stops at the
// first error. If the request has a reason, only maintenances with that reason end. Masters are not
// moved back. It is an error if the host has no instances.
func (h *Hosts) Undrain(
	ctx context.Context,
	req *sentinelv1.UndrainHostRequest,
) (*sentinelv1.UndrainHostResponse, error) {
	st, on, err := h.resolveHost(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	resp := &sentinelv1.UndrainHostResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index()}
	known := false
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if !on.Has(in) {
				continue
			}
			known = true
			if !maintenance.HasReason(in, req.Reason) {
				continue
			}
			out, err := h.Steps.Maintenance.End(ctx, &sentinelv1.EndMaintenanceRequest{
				Instance: message.Address(in.Addr), Reason: req.Reason, ValidateOnly: req.GetValidateOnly(),
			})
			if err != nil {
				return nil, err
			}
			resp.Revision = max(resp.GetRevision(), out.GetRevision())
			if out.GetChanged() {
				resp.Changed, resp.Instances = true, append(resp.Instances, message.Address(in.Addr))
			}
		}
	}
	if !known {
		return nil, noInstancesOnHost(req.GetHost())
	}
	return resp, nil
}

func noInstancesOnHost(name string) *apierror.Error {
	return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
		"no monitored master has an instance on %s; nothing was changed", apierror.Echo(name))
}

// resolveHost returns the current state, and the host with the given name.
func (h *Hosts) resolveHost(ctx context.Context, name string) (*raftfsm.State, Host, error) {
	ctx, cancel := request.WithDeadline(ctx)
	defer cancel()
	on, err := hostmatch.Resolve(ctx, name, func(ctx context.Context, name string) ([]string, error) {
		found, err := h.LookupHost(ctx, name)
		if err != nil {
			h.Log.Debug("failed to resolve host", "host", name, "error", err)
		}
		return found, err
	})
	if err != nil {
		return nil, nil, err
	}
	st, err := h.Steps.Read(ctx)
	return st, Host(on), err
}
