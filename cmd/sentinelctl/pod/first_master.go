package pod

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// assignedMaster returns the index of the pod that has the master role, or else of the pod that a replica is configured
// with. It returns -1 if no pod has been assigned a role. If the pods disagree, the nodes hold the group.
func assignedMaster(pods []sibling) int {
	isMaster := func(p sibling) bool { return p.info != nil && p.info.Role == raftfsm.RoleMaster }
	if master := slices.IndexFunc(pods, isMaster); master >= 0 {
		return master
	}
	return slices.IndexFunc(pods, func(master sibling) bool {
		isItsReplica := func(p sibling) bool { return p.info != nil && replicatesFrom(p.info, master.addr) }
		return slices.ContainsFunc(pods, isItsReplica)
	})
}

// replicatesFrom reports whether a pod is configured as a replica of master, even if its link is down.
func replicatesFrom(pod *detector.Info, master *sentinelv1.Address) bool {
	return pod.MasterHost == master.GetHost() && pod.MasterPort == int(master.GetPort())
}

// chooseInstances returns the master and the replicas with which a group is registered.
func chooseInstances(pods []sibling) (master *sentinelv1.Address, replicas []*sentinelv1.Address) {
	// A pod without a role is left out of a running group, because it may be quarantined, and the nodes would resync it.
	// If it has just started, it will [Hooks.join] the group.
	chosen, isLeftOut := assignedMaster(pods), func(p sibling) bool {
		return p.info != nil && p.info.ReplicatesFromUnusedAddr()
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
