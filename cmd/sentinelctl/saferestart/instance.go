package saferestart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// monitored is an instance that the cluster monitors.
type monitored struct {
	group    *sentinelv1.Master
	instance *sentinelv1.Instance
	// local is set if the instance's address is on this host.
	local bool
}

func (m monitored) String() string { return client.HostPort(m.instance.GetAddress()) }

// monitoredInstances returns the instances of all masters, sorted by address.
func (h Host) monitoredInstances(ctx context.Context, masters map[string]*sentinelv1.Master) (all []monitored) {
	local := map[string]bool{}
	for _, m := range masters {
		for _, in := range m.GetInstances() {
			host := cmp.Or(in.GetResolvedIp(), in.GetAddress().GetHost())
			if _, known := local[host]; !known {
				local[host] = h.HasAddress(ctx, host)
			}
			all = append(all, monitored{m, in, local[host]})
		}
	}
	slices.SortFunc(all, func(a, b monitored) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// isConfiguredBy reports whether a Redis on this host with the configuration c is the instance. Either it listens
// at the instance's address, or it announces that address, as it does behind NAT.
func (m monitored) isConfiguredBy(c redisConf) bool {
	host, port := m.instance.GetAddress().GetHost(), strconv.FormatUint(uint64(m.instance.GetAddress().GetPort()), 10)
	listens := slices.Contains(c.ports(), port)
	if strings.EqualFold(c.value("replica-announce-ip"), host) {
		return listens || c.value("replica-announce-port") == port
	}
	ip, bound := net.ParseIP(cmp.Or(m.instance.GetResolvedIp(), host)), c.boundIPs()
	return m.local && listens && (ip == nil || bound == nil || slices.ContainsFunc(bound, ip.Equal))
}

// checkRoleIsSaved returns an error if the instance, without the argument, may start in an outdated role.
func (m monitored) checkRoleIsSaved(c redisConf) error {
	g := m.group
	switch {
	case g.GetOptions().ConfigRewrite != nil && !g.GetOptions().GetConfigRewrite():
		return fmt.Errorf("master %s has config-rewrite no, so its files do not follow failovers; "+
			"set config-rewrite=yes first", g.GetName())
	case g.GetFailover() != nil || g.GetHold() != nil:
		return fmt.Errorf("master %s is failing over or held, so the role may change; see sentinelctl status",
			g.GetName())
	case m.instance.GetQuarantine() != nil || m.instance.GetDetached():
		return errors.New("the instance is kept from resyncing, and could lose its data at the next start; " +
			"see sentinelctl status")
	case m.String() == client.HostPort(g.GetAddress()):
		return checkStartRole(c, nil)
	}
	masters := []string{client.HostPort(g.GetAddress())}
	for _, in := range g.GetInstances() {
		if client.HostPort(in.GetAddress()) == masters[0] && in.GetResolvedIp() != "" {
			masters = append(masters,
				client.HostPort(&sentinelv1.Address{Host: in.GetResolvedIp(), Port: in.GetAddress().GetPort()}))
		}
	}
	return checkStartRole(c, masters)
}

// checkStartRole returns an error unless the configuration has the instance's present role. masters are the
// addresses of its master, and are empty if the instance is a master.
func checkStartRole(c redisConf, masters []string) error {
	saved, present := "a master", "a master"
	if len(masters) > 0 {
		present = "a replica of " + masters[0]
	}
	if host, port, ok := c.master(); ok {
		if slices.Contains(masters, net.JoinHostPort(host, port)) {
			return nil
		}
		saved = "a replica of " + net.JoinHostPort(host, port)
	}
	if saved == present {
		return nil
	}
	return fmt.Errorf("it is %s, but its configuration would start it as %s; run CONFIG REWRITE on the instance, "+
		"or correct its replicaof lines, including those in included files", present, saved)
}
