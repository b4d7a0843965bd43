package pod

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// assignedMaster returns the index of the master of a running group, or -1 if no pod has been assigned a role. A pod with
// the master role is preferred, unless a replica shows that the pod has been replaced. The result is then the pod that the
// replica is configured with, even if that pod is down.
func assignedMaster(pods []sibling) int {
	l := lineageOf(pods)
	master := latestMaster(l, pods)
	for i, named := range pods {
		if slices.ContainsFunc(pods, func(p sibling) bool {
			return p.info != nil && replicatesFrom(p.info, named.addr) &&
				(master < 0 || l.hasReplaced(p.currentPosition(), pods[master].currentPosition()))
		}) {
			return i
		}
	}
	return master
}

// latestMaster returns the index of the pod with the master role, or -1 if there is none. If several pods have that role,
// it prefers a master that has replaced the others, and then the master with the most replicas.
func latestMaster(l lineage, pods []sibling) int {
	hasReplaced := func(a, b sibling) bool { return l.hasReplaced(a.currentPosition(), b.currentPosition()) }
	isBetter := func(a, b sibling) bool {
		return hasReplaced(a, b) || !hasReplaced(b, a) && len(a.info.Replicas) > len(b.info.Replicas)
	}
	latest := -1
	for i, p := range pods {
		if p.isMaster() && (latest < 0 || isBetter(p, pods[latest])) {
			latest = i
		}
	}
	return latest
}

// replicatesFrom reports whether a pod is configured as a replica of master, even if its link is down.
func replicatesFrom(pod *detector.Info, master *sentinelv1.Address) bool {
	return pod.MasterHost == master.GetHost() && pod.MasterPort == int(master.GetPort())
}

// chooseInstances returns the master and the replicas with which a group is registered.
func chooseInstances(pods []sibling) (master *sentinelv1.Address, replicas []*sentinelv1.Address) {
	// The nodes would resync every listed pod of a running group. A second master may have the only copy of some writes,
	// and so may a pod without a role, if it is quarantined. If that pod has just started, it will [Hooks.join] the group.
	chosen, isLeftOut := assignedMaster(pods), func(p sibling) bool {
		return p.isMaster() || p.info != nil && p.info.ReplicatesFromUnusedAddr()
	}
	if chosen < 0 {
		// The nodes compare the replicas with the master by key count, and quarantine the losers. A pod that has
		// nothing to lose joins instead.
		l := lineageOf(pods)
		chosen = newestVolume(l, pods)
		newest := pods[chosen].position
		isLeftOut = func(p sibling) bool { return newest != nil && mayResync(l, p, newest) }
	}
	for i, p := range pods {
		if i != chosen && !isLeftOut(p) {
			replicas = append(replicas, p.addr)
		}
	}
	return pods[chosen].addr, replicas
}

// newestVolume returns the index of the pod with the newest position, or 0 if no pod has one.
func newestVolume(l lineage, pods []sibling) (newest int) {
	for i, p := range pods {
		if best := pods[newest].position; p.position != nil && (best == nil || l.isNewer(p.position, best)) {
			newest = i
		}
	}
	return newest
}

// mayResync reports whether a resync from the data at master would cost a pod nothing, or only the few seconds of
// writes that a failover has already dropped.
func mayResync(l lineage, pod sibling, master *position) bool {
	p := pod.position
	if p == nil {
		return pod.info != nil && !pod.info.Loading && !pod.info.HasData()
	}
	// Without a failover, a pod that has crashed may have acknowledged writes that came after its last probe. A replica
	// has such writes only if the master has them too.
	hasNoLaterWrites := p.Exact || p.ReplID != master.ReplID || master.Exact && !p.Master
	return l.compare(p, master) == contained && hasNoLaterWrites
}
