package standalone

import (
	"context"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
)

// reportInterval is how often the proxy reports to a node.
const reportInterval = time.Second

// reportStatus reports to a node whether the proxy can serve its masters in synchronous mode, and which
// instances it exposes, until ctx is done. The nodes need that when the mode is turned on, and for doctor.
// Errors are ignored, because the watch already reports unreachable nodes.
func (srv *server) reportStatus(ctx context.Context, nodes sentinelv1.SentinelServiceClient) {
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	for {
		request := &sentinelv1.ReportProxyRequest{}
		for _, s := range srv.proxy.Status() {
			if s.Exposes != "" {
				request.Exposing = append(request.Exposing, &sentinelv1.StandaloneProxy{
					Name: srv.options.Config.NodeID, Master: s.Name, Exposes: s.Exposes,
				})
			}
			if s.To != proxy.Replicas {
				request.Proxies = append(request.Proxies, &sentinelv1.StandaloneProxy{
					Name: srv.options.Config.NodeID, Master: s.Name, HasCredentials: srv.options.Redis.Configured(),
					SyncVersion: s.SyncVersion, SyncError: s.SyncError,
				})
			}
		}
		call, cancel := context.WithTimeout(ctx, reportInterval)
		_, _ = nodes.ReportProxy(call, request)
		cancel()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
