package api

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// resolveWithin bounds the look-up of a host's name.
const resolveWithin = time.Second

// UndrainHost ends the maintenance of every instance on a host, or of those that are there for one reason.
func (s *Server) UndrainHost(ctx context.Context, req *sentinelv1.UndrainHostRequest) (*sentinelv1.UndrainHostResponse, error) {
	st, on, err := s.hostIn(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	resp := &sentinelv1.UndrainHostResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index()}
	known := false
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if !on.has(in) {
				continue
			}
			known = true
			if !inMaintenanceFor(in, req.Reason) {
				continue
			}
			out, err := s.EndMaintenance(ctx, &sentinelv1.EndMaintenanceRequest{
				Instance: address(in.Addr), Reason: req.Reason, ValidateOnly: req.GetValidateOnly(),
			})
			if err != nil {
				return nil, err
			}
			resp.Revision = max(resp.GetRevision(), out.GetRevision())
			if out.GetChanged() {
				resp.Changed, resp.Instances = true, append(resp.Instances, address(in.Addr))
			}
		}
	}
	if !known {
		return nil, emptyHost(req.GetHost())
	}
	return resp, nil
}

func emptyHost(name string) *Error {
	return fail(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_INSTANCE_NOT_FOUND,
		"no monitored master has an instance on %s; nothing was changed", echo(name))
}

// host is a machine: every name and address that it is known by.
type host map[string]bool

// hostIn reads a fresh state and finds the names of a host there: the given one, and the addresses that it resolves to.
func (s *Server) hostIn(ctx context.Context, name string) (*raftfsm.State, host, error) {
	if _, err := raftfsm.NewAddr(name, 1); err != nil {
		return nil, nil, invalid("host: %s: expected an IP address or a host name, without a port", echo(name))
	}
	ctx, cancel := bound(ctx)
	defer cancel()
	st, err := s.fresh(ctx)
	if err != nil {
		return nil, nil, err
	}
	on := host{plainHost(name): true}
	if a := (raftfsm.Addr{Host: name, Port: 1}); a.IsName() {
		ctx, cancel := context.WithTimeout(ctx, resolveWithin)
		defer cancel()
		found, err := s.lookupHost(ctx, name)
		if err != nil {
			s.log.Debug("failed to resolve host", "host", name, "error", err)
		}
		for _, ip := range found {
			on[plainHost(ip)] = true
		}
	}
	return st, on, nil
}

// has reports whether an instance is on the host.
func (h host) has(in raftfsm.Instance) bool {
	return h[plainHost(in.Addr.Host)] || in.IP != "" && h[plainHost(in.IP)]
}

// plainHost returns a host name or address in one spelling.
func plainHost(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
