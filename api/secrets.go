package api

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// caller is the client of a request. Calls by the node itself and by other nodes have none.
type caller struct {
	user           string
	hasCredentials bool
}

type callerContextKey struct{}

// WithCaller names the client of another protocol on whose behalf a request is made through
// [Server.Direct]. hasCredentials is false if the user had no password when the client authenticated.
func WithCaller(ctx context.Context, user string, hasCredentials bool) context.Context {
	return context.WithValue(ctx, callerContextKey{}, caller{user, hasCredentials})
}

// clearance returns the stored secrets that the caller may get now. A call without a client gets
// none, because its response may be passed on to anyone.
func (au *authorizer) clearance(ctx context.Context) acl.Clearance {
	c, is := ctx.Value(callerContextKey{}).(caller)
	user, known := au.access.Users().Get(c.user)
	if !is || !known {
		return acl.NoSecrets
	}
	return user.Clearance(c.hasCredentials)
}

// lacksCredentials reports whether a request is from a client without credentials. For a forwarded
// request it returns false, so the first node must check.
func lacksCredentials(ctx context.Context) bool {
	c, is := ctx.Value(callerContextKey{}).(caller)
	return is && !c.hasCredentials
}

// requireCredentials refuses a client without credentials if st stores a secret. It guards the
// requests that reveal or replace the secrets, or that could grant access to them. st must be the
// state on which the request acts, because the node's own copy may not have a new secret yet.
func requireCredentials(ctx context.Context, st *raftfsm.State, action string) error {
	if !lacksCredentials(ctx) || !st.StoresSecret() {
		return nil
	}
	return apierror.New(codes.PermissionDenied, sentinelv1.ErrorReason_ERROR_REASON_NOT_PERMITTED,
		"credentials are required to %s, because the cluster stores a Redis password or the name of a renamed "+
			"command. Run sentinelctl as root on a node. Or add this line with a long password to the configuration "+
			"of each node, reload the nodes, and authenticate as admin: user admin on >PASSWORD &* +@all", action)
}

// backupCommands are the Redis commands that a backup of the data sends.
var backupCommands = []string{"auth", "info", "psync", "replconf"}

// lookupNames returns the renamed commands of m for the response to a lookup.
func lookupNames(m *raftfsm.Master, c acl.Clearance) map[string]string {
	return hideNames(m.Options, func(command string) bool {
		return c >= acl.AllNames || c >= acl.ToolNames && slices.Contains(backupCommands, command)
	})
}

// watchNames returns the renamed commands of m for a watch. synchronous is true if m is in synchronous
// mode, or is assumed to be.
func watchNames(st *raftfsm.State, m *raftfsm.Master, synchronous bool, c acl.Clearance) map[string]string {
	return hideNames(m.Options, func(command string) bool {
		cleared := c >= acl.ToolNames || c >= acl.LegacyNames && st.IsLegacyName(m, command)
		return c >= acl.AllNames || cleared && synchronous && slices.Contains(raftfsm.ProxyCommands, command)
	})
}

// hideNames returns the renamed commands, with [raftfsm.HiddenName] for each one that is not shown.
func hideNames(o raftfsm.Options, shown func(command string) bool) map[string]string {
	names := maps.Clone(o.RenameCommand)
	for command := range names {
		if !shown(command) {
			names[command] = raftfsm.HiddenName
		}
	}
	return names
}

// VisibleNames returns the renamed commands of m with only the names that the caller may get.
func (s *Server) VisibleNames(ctx context.Context, m *raftfsm.Master) map[string]string {
	return lookupNames(m, s.auth.clearance(ctx))
}
