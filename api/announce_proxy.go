package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// errNoProxy is the result for a node that has no proxy for a master.
var errNoProxy = errors.New("the node has no proxy for the master")

// checkAnnounced checks a change of announce-proxy to yes, and warns about nodes that have no proxy
// for the master. If no node has one, it refuses the change unless it is forced. A new master only
// gets a warning, because a cluster-wide proxy cannot be added before its master.
func (pc *proxyChecker) checkAnnounced(
	ctx context.Context,
	st *raftfsm.State,
	report *preflight.Report,
	name string,
	wanted raftfsm.Options,
) error {
	m, monitored := st.Master(name)
	if wanted.AnnounceProxy != raftfsm.AnnounceOwnProxy || hasClusterWideProxy(st, name) ||
		monitored && m.Options.AnnounceProxy == raftfsm.AnnounceOwnProxy {
		return nil
	}
	nodes := pc.findMasterProxies(ctx, st, name)
	var missing, unknown []string
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if errors.Is(nodes[node], errNoProxy) {
			missing = append(missing, node)
		} else if nodes[node] != nil {
			unknown = append(unknown, node)
		}
	}
	fix := "sentinelctl proxy add " + text.Args(name) + " 6400"
	if len(missing)+len(unknown) == len(nodes) {
		problem := apierror.New(
			codes.FailedPrecondition,
			sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED,
			"no reachable node has a proxy for master %s, so with announce-proxy yes, Sentinel clients get no address. "+
				"Add a proxy with %s",
			name,
			fix,
		)
		if monitored && !report.Force {
			return problem.AsRefusal(apierror.ForceHint)
		}
		report.Warnings = append(report.Warnings, problem.Text)
		return nil
	}
	if len(missing) > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"these nodes have no proxy for master %s, so Sentinel clients must use the other nodes: %s. Add a proxy with %s",
			name,
			text.JoinFirstFew(missing, ", "),
			fix,
		))
	}
	if len(unknown) > 0 {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"could not check whether these nodes have a proxy for master %s: %s",
			name, text.JoinFirstFew(unknown, ", ")))
	}
	return nil
}

// findMasterProxies checks every node for an open proxy port that routes to the named master. For
// each node ID, the result is nil, errNoProxy or the reason why the node could not be queried.
func (pc *proxyChecker) findMasterProxies(ctx context.Context, st *raftfsm.State, name string) map[string]error {
	nodes := pc.forwarder.callOtherMembers(ctx, st, portCheckTimeout/2,
		func(ctx context.Context, _ *raftfsm.Node, conn *grpc.ClientConn) error {
			list, err := sentinelv1.NewAdminServiceClient(conn).ListProxies(ctx, &sentinelv1.ListProxiesRequest{})
			if err == nil && !slices.ContainsFunc(list.GetProxies(), func(p *sentinelv1.Proxy) bool {
				return p.GetName() == name && p.GetTo() == raftfsm.ProxyMaster && p.GetError() == ""
			}) {
				return errNoProxy
			}
			return err
		})
	self := pc.node.Status().NodeID
	nodes[self] = errNoProxy
	if pc.proxies != nil && slices.ContainsFunc(pc.proxies.Status(), func(s proxy.Status) bool {
		return s.Name == name && s.To == proxy.Master && s.ListenError == ""
	}) {
		nodes[self] = nil
	}
	return nodes
}

// announcedRemovalWarnings returns a warning if the master of the removed proxy p has announce-proxy
// set to yes, and no cluster-wide proxy is left for it in st.
func announcedRemovalWarnings(st *raftfsm.State, p raftfsm.Proxy) []string {
	m, monitored := st.Master(p.Name)
	if !monitored || m.Options.AnnounceProxy != raftfsm.AnnounceOwnProxy || hasClusterWideProxy(st, p.Name) {
		return nil
	}
	return []string{fmt.Sprintf(
		"master %s has announce-proxy yes, so nodes without a proxy for it return no address to Sentinel clients. "+
			"Add another proxy, or run sentinelctl set %s announce-proxy=no", p.Name, text.Args(p.Name))}
}

// hasClusterWideProxy reports whether a cluster-wide proxy routes to the named master.
func hasClusterWideProxy(st *raftfsm.State, name string) bool {
	return slices.ContainsFunc(st.Proxies(), func(p raftfsm.Proxy) bool {
		return p.Name == name && p.To == raftfsm.ProxyMaster
	})
}
