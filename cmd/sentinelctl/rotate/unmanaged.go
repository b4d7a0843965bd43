package rotate

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
)

// warnAboutUnmanagedReplicas names every replica that an instance lists, but that is not in the group.
func (r *Rotation) warnAboutUnmanagedReplicas(ctx context.Context, g *group) error {
	for _, in := range g.instances {
		info, err := in.server.Info(ctx, "replication")
		if err != nil {
			return err
		}
		for _, replica := range slices.DeleteFunc(listedReplicas(info), g.hasInstanceAt) {
			r.warnf("%s replicates from %s, but the cluster does not manage it, so it was not updated. "+
				"If it authenticates as Redis user %s, set its masterauth to the new password, or it cannot reconnect",
				replica, in, g.account)
		}
	}
	return nil
}

// listedReplicas returns the addresses of the replicas in INFO replication.
func listedReplicas(info map[string]string) (replicas []string) {
	for i := 0; ; i++ {
		line, ok := info[fmt.Sprint("slave", i)]
		if !ok {
			return replicas
		}
		fields := map[string]string{}
		for field := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(field, "=")
			fields[name] = value
		}
		replicas = append(replicas, net.JoinHostPort(fields["ip"], fields["port"]))
	}
}

// hasInstanceAt reports whether addr has the port and the host name or IP address of an instance.
func (g *group) hasInstanceAt(addr string) bool {
	return slices.ContainsFunc(g.instances, func(in *instance) bool {
		resolved := net.JoinHostPort(in.state.GetResolvedIp(), fmt.Sprint(in.state.GetAddress().GetPort()))
		return strings.EqualFold(addr, in.String()) || addr == resolved
	})
}
