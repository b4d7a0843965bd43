package session

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// secretMethods are the RPCs whose result depends on whether the caller has credentials.
var secretMethods = []string{
	sentinelv1.ClusterService_CreateBackup_FullMethodName,
	sentinelv1.ClusterService_RestoreBackup_FullMethodName,
	sentinelv1.AdminService_SetUser_FullMethodName,
	sentinelv1.AdminService_RemoveUser_FullMethodName,
	sentinelv1.SentinelService_GetMaster_FullMethodName,
	sentinelv1.SentinelService_ListMasters_FullMethodName,
	sentinelv1.DiagnoseService_CompareInstances_FullMethodName,
}

// ownNodeTimeout limits the DNS lookups of [Session.PreferOwnNode].
const ownNodeTimeout = time.Second

// PreferOwnNode moves an endpoint on this host to the front, if the session has no password. Only
// that node can accept access to its data directory as credentials. Call it before the first request.
func (s *Session) PreferOwnNode(ctx context.Context) {
	endpoints := s.Settings.EndpointList()
	// With further dial options, the endpoints need not be addresses on the network.
	if len(endpoints) < 2 || s.Settings.PasswordFile != "" || len(s.Settings.DialOptions) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ownNodeTimeout)
	defer cancel()
	if i := slices.IndexFunc(endpoints, func(e string) bool { return isOnThisHost(ctx, e) }); i > 0 {
		s.Settings.Endpoints = strings.Join(slices.Concat(endpoints[i:], endpoints[:i]), ",")
	}
}

// isOnThisHost reports whether the address of an endpoint can be bound. Listing the interfaces
// would need a netlink socket, which the packaged backup units forbid.
func isOnThisHost(ctx context.Context, endpoint string) bool {
	address, err := client.Endpoint(endpoint)
	if err != nil {
		return false
	}
	host, _, _ := net.SplitHostPort(address) // Endpoint has validated the address.
	socket, err := new(net.ListenConfig).ListenPacket(ctx, "udp", net.JoinHostPort(host, "0"))
	return err == nil && socket.Close() == nil
}
