package doctor

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These are the codes of the common causes. They are not in the [Catalogue], because a common cause
// only summarizes findings, and is not counted as one.
const (
	causeZone        = "zone_unreachable"
	causeHost        = "host_unreachable"
	causePacketLoss  = "packet_loss"
	causeCredentials = "credentials_rejected"
)

// ClusterView is the queried node's current view of all masters.
type ClusterView struct {
	Now      time.Time
	State    *raftfsm.State
	Platform Platform
	// Seen returns this node's latest observation of an instance.
	Seen func(raftfsm.Addr) detector.Observation
}

// FindCommonCauses adds a summary to CommonCauses for each fault that explains findings about several
// nodes or instances, and sets the Cause of those findings. It needs the findings of all masters. The
// counts in a summary come from the state, so they include the masters whose findings were omitted.
func (l *List) FindCommonCauses(w ClusterView) {
	if l.hasAny("node_silent", "node_unheard", "instance_silent", "master_down", "host_unreliable") {
		known := indexFindings(l.Findings)
		zones, hosts := findSites(w, l.Findings)
		l.explainByOutage(w, known, causeZone, zones)
		l.explainByOutage(w, known, causeHost, slices.DeleteFunc(slices.Clone(hosts), func(host *site) bool {
			return slices.ContainsFunc(zones, func(zone *site) bool { return zone.isLost() && zone.contains(host) })
		}))
		l.explainByPacketLoss(w, hosts)
	}
	if l.hasAny("login_rejected") {
		l.explainByCredentials(w)
	}
}

// hasAny reports whether a listed finding has one of the codes.
func (l *List) hasAny(codes ...string) bool {
	return slices.ContainsFunc(l.Findings, func(f Finding) bool { return slices.Contains(codes, f.Code) })
}

// addCommonCause adds the cause if it explains any finding that has no cause yet.
func (l *List) addCommonCause(cause Finding, explains func(*Finding) bool) {
	used := false
	for i := range l.Findings {
		if f := &l.Findings[i]; f.Cause == "" && explains(f) {
			f.Cause, used = cause.Code, true
		}
	}
	if used {
		cause.Severity, cause.What = Problem, cause.Text
		l.CommonCauses = append(l.CommonCauses, cause)
	}
}

// explainByPacketLoss makes the first unreliable host the cause of the failed connections to its node
// and instances.
func (l *List) explainByPacketLoss(w ClusterView, hosts []*site) {
	i := slices.IndexFunc(l.Findings, func(f Finding) bool { return f.Code == "host_unreliable" && f.Cause == "" })
	if i < 0 {
		return
	}
	cause := l.Findings[i]
	affected := &site{nodes: []string{cause.Subject.Node}}
	for _, host := range hosts {
		if slices.Contains(host.nodes, cause.Subject.Node) {
			affected = host
		}
	}
	cause.Code, cause.Brief = causePacketLoss, "move the masters off the host, and check its network"
	l.addCommonCause(cause, func(f *Finding) bool {
		needsOwnFix := f.Code == "master_down" && f.ClientsFailing && !f.Settling // A drain needs a working master.
		return affected.explainsDirectly(w, f) && !needsOwnFix
	})
}
