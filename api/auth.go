package api

import (
	"context"
	"encoding/base64"
	"net"
	"strings"

	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// noPermission marks an RPC that needs neither authentication nor an ACL permission.
const noPermission = ""

// requiredCommands maps each RPC to the Redis ACL command that the user must be allowed to run.
// This is the equivalent Sentinel command or, if Redis Sentinel has no equivalent, a command that
// only an administrator is allowed. An RPC that is not listed is refused to every caller except the
// nodes.
var requiredCommands = map[string]string{
	sentinelv1.SentinelService_ReportProxy_FullMethodName:  "subscribe",
	sentinelv1.SentinelService_GetMaster_FullMethodName:    "sentinel|get-master-addr-by-name",
	sentinelv1.SentinelService_ListMasters_FullMethodName:  "sentinel|masters",
	sentinelv1.SentinelService_ListReplicas_FullMethodName: "sentinel|replicas",
	sentinelv1.SentinelService_WatchMasters_FullMethodName: "subscribe",
	sentinelv1.SentinelService_WatchEvents_FullMethodName:  "psubscribe",

	sentinelv1.AdminService_MonitorMaster_FullMethodName:     "sentinel|monitor",
	sentinelv1.AdminService_UpdateMaster_FullMethodName:      "sentinel|set",
	sentinelv1.AdminService_RemoveMaster_FullMethodName:      "sentinel|remove",
	sentinelv1.AdminService_ResetMasters_FullMethodName:      "sentinel|reset",
	sentinelv1.AdminService_ForgetReplica_FullMethodName:     "sentinel|reset",
	sentinelv1.AdminService_FailoverMaster_FullMethodName:    "sentinel|failover",
	sentinelv1.AdminService_SwitchoverMaster_FullMethodName:  "sentinel|failover",
	sentinelv1.AdminService_WatchOperation_FullMethodName:    "sentinel|masters",
	sentinelv1.AdminService_StartMaintenance_FullMethodName:  "sentinel|failover",
	sentinelv1.AdminService_EndMaintenance_FullMethodName:    "sentinel|failover",
	sentinelv1.AdminService_DiscardQuarantine_FullMethodName: "sentinel|failover",
	sentinelv1.AdminService_DrainHost_FullMethodName:         "sentinel|failover",
	sentinelv1.AdminService_UndrainHost_FullMethodName:       "sentinel|failover",
	sentinelv1.AdminService_RecordSafeRestart_FullMethodName: "sentinel|set",
	sentinelv1.AdminService_RecordRotation_FullMethodName:    "sentinel|set",
	sentinelv1.AdminService_PauseMaster_FullMethodName:       "sentinel|set",
	sentinelv1.AdminService_ResumeMaster_FullMethodName:      "sentinel|set",
	sentinelv1.AdminService_CheckQuorum_FullMethodName:       "sentinel|ckquorum",
	sentinelv1.AdminService_ExplainMaster_FullMethodName:     "sentinel|ckquorum",
	sentinelv1.AdminService_CheckFailovers_FullMethodName:    "sentinel|ckquorum",
	sentinelv1.AdminService_ListFailovers_FullMethodName:     "sentinel|masters",
	sentinelv1.AdminService_MarkDrill_FullMethodName:         "sentinel|failover",
	sentinelv1.AdminService_GetSettings_FullMethodName:       "sentinel|config",
	sentinelv1.AdminService_UpdateSettings_FullMethodName:    "sentinel|config",
	sentinelv1.AdminService_ListUsers_FullMethodName:         "acl|list",
	sentinelv1.AdminService_SetUser_FullMethodName:           "acl|setuser",
	sentinelv1.AdminService_RemoveUser_FullMethodName:        "acl|deluser",
	sentinelv1.AdminService_ListInstances_FullMethodName:     "sentinel|masters",
	sentinelv1.AdminService_ListProxies_FullMethodName:       "sentinel|masters",
	sentinelv1.AdminService_AddProxy_FullMethodName:          "sentinel|config",
	sentinelv1.AdminService_RemoveProxy_FullMethodName:       "sentinel|config",

	sentinelv1.ZoneService_ListZones_FullMethodName:       "sentinel|masters",
	sentinelv1.ZoneService_SetZone_FullMethodName:         "sentinel|config",
	sentinelv1.ZoneService_RemoveZone_FullMethodName:      "sentinel|config",
	sentinelv1.ZoneService_ExplainZoneLoss_FullMethodName: "sentinel|ckquorum",
	sentinelv1.ZoneService_SuspendFailback_FullMethodName: "sentinel|failover",
	sentinelv1.ZoneService_ResumeFailback_FullMethodName:  "sentinel|failover",
	sentinelv1.ZoneService_DrainZone_FullMethodName:       "shutdown",
	sentinelv1.ZoneService_UndrainZone_FullMethodName:     "shutdown",

	sentinelv1.ClusterService_GetStatus_FullMethodName:          "info",
	sentinelv1.ClusterService_ListNodes_FullMethodName:          "sentinel|sentinels",
	sentinelv1.ClusterService_RemoveNode_FullMethodName:         "shutdown",
	sentinelv1.ClusterService_TransferLeadership_FullMethodName: "shutdown",
	sentinelv1.ClusterService_DrainNode_FullMethodName:          "shutdown",
	sentinelv1.ClusterService_UndrainNode_FullMethodName:        "shutdown",
	// A backup contains the passwords of all masters.
	sentinelv1.ClusterService_CreateBackup_FullMethodName:  "shutdown",
	sentinelv1.ClusterService_RestoreBackup_FullMethodName: "shutdown",

	sentinelv1.ClusterService_RecordStateBackup_FullMethodName: "shutdown",
	// An application must not be able to hide a failing backup. FLUSHCONFIG allows a backup user nothing else.
	sentinelv1.ClusterService_RecordDataBackup_FullMethodName: "sentinel|flushconfig",
	sentinelv1.ClusterService_DismissBackup_FullMethodName:    "sentinel|set",

	sentinelv1.DiagnoseService_Diagnose_FullMethodName:    "info",
	sentinelv1.DiagnoseService_ExamineNode_FullMethodName: "info",
	// The response shows Redis users.
	sentinelv1.DiagnoseService_CompareInstances_FullMethodName: "acl|list",
	sentinelv1.DiagnoseService_CollectBundle_FullMethodName:    "sentinel|debug",

	healthv1.Health_Check_FullMethodName:                             noPermission,
	healthv1.Health_List_FullMethodName:                              noPermission,
	healthv1.Health_Watch_FullMethodName:                             noPermission,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      noPermission,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": noPermission,
}

// requiredChannels maps an RPC to the Pub/Sub channel that the user must be allowed to access, in
// addition to the command in requiredCommands.
var requiredChannels = map[string]string{
	sentinelv1.SentinelService_WatchMasters_FullMethodName: "+switch-master",
	sentinelv1.SentinelService_ReportProxy_FullMethodName:  "+switch-master",
	sentinelv1.SentinelService_WatchEvents_FullMethodName:  "*",
}

// IsAllowed reports whether the user has the ACL permissions for an RPC, given by its full method
// name. It returns false for an unknown RPC, and also for an RPC that needs no permission.
func IsAllowed(user acl.User, method string) bool {
	channel, needsChannel := requiredChannels[method]
	return user.May(requiredCommands[method]) &&
		(!needsChannel || user.MaySubscribe(channel, channel == "*", raftfsm.Glob))
}

// authorizer authenticates callers and checks their ACL permissions.
type authorizer struct {
	node      Node
	access    *access.Gate
	protected bool
	fromNode  func(ctx context.Context) bool
	localKey  *localkey.Key
}

// authorize authenticates the caller of an RPC, and checks its permissions, protected mode and the
// connection limit. It may block until the users are loaded, or to delay a failed login. The
// returned context identifies the user.
//
// Calls from other nodes are trusted. So are calls without a network peer, which come from a server
// in this process that has already authorized its client.
func (au *authorizer) authorize(ctx context.Context, method string) (context.Context, error) {
	p, ok := peer.FromContext(ctx)
	if !ok || au.fromNode != nil && au.fromNode(ctx) {
		return ctx, nil
	}
	if err := rejectIfOverLimit(p); err != nil {
		return ctx, err
	}
	command, known := requiredCommands[method]
	if known && command == noPermission {
		au.localKey.Announce(ctx)
		return ctx, au.checkProtectedMode(p.Addr)
	}
	if command != "info" && !au.awaitUsers(ctx) {
		return ctx, usersNotLoadedError()
	}
	name, password, given := basicCredentials(ctx)
	user := au.access.Users().Default()
	switch {
	case given:
		var in bool
		if user, in = au.access.Login(ctx, "gRPC", p.Addr.String(), name, password); !in {
			if !au.access.UsersLoaded() {
				return ctx, usersNotLoadedError()
			}
			return ctx, apierror.New(codes.Unauthenticated, sentinelv1.ErrorReason_ERROR_REASON_LOGIN_REJECTED,
				"authentication failed for user %s: wrong password, or the user does not exist or is disabled",
				apierror.Echo(name))
		}
	case !user.Open():
		return ctx, apierror.New(codes.Unauthenticated, sentinelv1.ErrorReason_ERROR_REASON_LOGIN_REQUIRED,
			"authentication required: provide a password, and a user name unless you use the default user")
	}
	if err := au.checkProtectedMode(p.Addr); err != nil {
		return ctx, err
	}
	if !known || !IsAllowed(user, method) {
		wanted := strings.ReplaceAll(command, "|", " ")
		if channel, needsChannel := requiredChannels[method]; needsChannel {
			wanted += " and to access channel &" + channel
		}
		return ctx, apierror.New(codes.PermissionDenied, sentinelv1.ErrorReason_ERROR_REASON_NOT_PERMITTED,
			"permission denied: user %s needs the ACL permission to run %s", apierror.Echo(user.Name), wanted)
	}
	ctx = WithCaller(ctx, user.Name, !user.NoPass || au.localKey.Verify(ctx))
	if user.Name != acl.DefaultUser {
		ctx = WithActor(ctx, Actor(user.Name, p.Addr))
	}
	return ctx, nil
}

// awaitUsers waits for the cluster's users, and reports whether they are loaded. A damaged node cannot
// load them, so it does not wait, and the client has time to try another node.
func (au *authorizer) awaitUsers(ctx context.Context) bool {
	return au.access.UsersLoaded() || !au.node.Status().Integrity.HasStoppedRaft() && au.access.AwaitUsers(ctx)
}

// usersNotLoadedError is returned while the node does not have its cluster's state yet.
func usersNotLoadedError() error {
	return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_LOADING,
		"this node has not loaded the cluster's users yet; try again, or try another node")
}

// reauthorize returns an error if the user that authorize accepted has since been removed, or has
// lost the permission for the RPC. It does not check the password again, or whether the user is
// still enabled. Calls that needed no user always pass.
func (au *authorizer) reauthorize(ctx context.Context, method string) error {
	c, is := ctx.Value(callerContextKey{}).(caller)
	if !is {
		return nil
	}
	if user, known := au.access.Users().Get(c.user); known && IsAllowed(user, method) {
		return nil
	}
	return apierror.New(codes.PermissionDenied, sentinelv1.ErrorReason_ERROR_REASON_NOT_PERMITTED,
		"user %s no longer has permission for this request", apierror.Echo(c.user))
}

// checkProtectedMode refuses non-loopback clients in protected mode. Protected mode applies only
// while the default user needs no password.
func (au *authorizer) checkProtectedMode(a net.Addr) error {
	tcp, ok := a.(*net.TCPAddr)
	if !au.protected || !ok || tcp.IP.IsLoopback() || !au.access.Users().Default().Open() {
		return nil
	}
	return apierror.New(codes.PermissionDenied, sentinelv1.ErrorReason_ERROR_REASON_PROTECTED_MODE,
		"protected mode is on and the default user has no password, so the non-loopback address %s is refused. "+
			"Connect from the node's own machine, or set a password for the default user (requirepass). "+
			"Set protected-mode no only if every host that can reach this port is trusted to change the cluster",
		tcp.IP)
}

// Actor formats a caller as events and the failover history show it: "user@host", or only the host
// for the default user.
func Actor(user string, a net.Addr) string {
	host := a.String()
	if tcp, ok := a.(*net.TCPAddr); ok {
		host = tcp.IP.String()
	}
	if user == "" || user == acl.DefaultUser {
		return host
	}
	return user + "@" + host
}

// basicCredentials returns the HTTP Basic credentials in the metadata of a call. If they cannot be
// decoded, user and password are empty but given is true.
func basicCredentials(ctx context.Context) (user, password string, given bool) {
	for _, v := range metadata.ValueFromIncomingContext(ctx, "authorization") {
		scheme, encoded, _ := strings.Cut(v, " ")
		if !strings.EqualFold(scheme, "basic") {
			continue
		}
		text, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
		if err != nil {
			return "", "", true
		}
		user, password, _ = strings.Cut(string(text), ":")
		return user, password, true
	}
	return "", "", false
}

// actor returns the caller to record for a request, or "local" for an in-process call without
// [WithActor]. For a request that another node forwarded, the result is the original caller as
// reported by that node.
func (au *authorizer) actor(ctx context.Context) string {
	if named := metadata.ValueFromIncomingContext(ctx, actorKey); len(named) == 1 && au.fromNode != nil &&
		au.fromNode(ctx) {
		return named[0]
	}
	if named, ok := ctx.Value(actorContextKey{}).(string); ok {
		return named
	}
	if from := clientAddress(ctx); from != nil {
		return Actor("", from)
	}
	return "local"
}

// clientAddress returns the network address of the caller, or nil for an in-process call.
func clientAddress(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}

type actorContextKey struct{}

// WithActor sets the caller to record for a request that is made through [Server.Direct] on behalf
// of a client of another protocol.
func WithActor(ctx context.Context, actor string) context.Context {
	return context.WithValue(ctx, actorContextKey{}, actor)
}
