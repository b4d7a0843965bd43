package pod

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// sibling is a pod of the group, as a registration sees it.
type sibling struct {
	addr *sentinelv1.Address
	// info is nil if the pod does not respond, and position is nil if it is unknown.
	info     *detector.Info
	position *position
}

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
//
// If no pod has a role, the master is the pod with the newest volume. The replicas are then only the pods that may have
// other data. The nodes compare those with the master by key count, and quarantine the losers. The remaining pods
// [Hooks.join] the group.
func chooseInstances(pods []sibling) (master *sentinelv1.Address, replicas []*sentinelv1.Address) {
	l := lineageOf(pods)
	chosen := assignedMaster(pods)
	var newest *position
	if chosen < 0 {
		chosen = 0
		for i, p := range pods {
			if p.position != nil && (newest == nil || l.isNewer(p.position, newest)) {
				chosen, newest = i, p.position
			}
		}
	}
	for i, p := range pods {
		if i != chosen && (newest == nil || !l.mayResync(p, newest)) {
			replicas = append(replicas, p.addr)
		}
	}
	return pods[chosen].addr, replicas
}

// lineage has the promotions that any pod has seen, by the replication ID that each began.
type lineage map[string]promotion

func lineageOf(pods []sibling) lineage {
	l := lineage{}
	for _, p := range pods {
		if p.position == nil {
			continue
		}
		for _, seen := range p.position.Promotions {
			// A pod that missed a promotion knows only an upper limit for its offset.
			if known, ok := l[seen.ReplID]; !ok || seen.Offset < known.Offset {
				l[seen.ReplID] = seen
			}
		}
	}
	return l
}

// sharedOffset returns the offset up to which the data at p has the writes of the history replID. The result ok is false
// if the data does not descend from that history.
func (l lineage) sharedOffset(p *position, replID string) (offset int64, ok bool) {
	at, offset := p.ReplID, p.Offset
	for range len(l) {
		start, known := l[at]
		if at == replID || !known {
			break
		}
		at, offset = start.Parent, min(offset, start.Offset)
	}
	return offset, at == replID
}

// isNewer reports whether a is further in the same history as b, or in a history that has replaced b's.
func (l lineage) isNewer(a, b *position) bool {
	shared, descends := l.sharedOffset(a, b.ReplID)
	return descends && (a.ReplID != b.ReplID || shared > b.Offset)
}

// mayResync reports whether a resync from the data at master would cost a pod nothing, or only the few seconds of
// writes that a failover has already dropped.
func (l lineage) mayResync(pod sibling, master *position) bool {
	p := pod.position
	if p == nil {
		return pod.info != nil && !pod.info.Loading && !pod.info.HasData()
	}
	shared, descends := l.sharedOffset(master, p.ReplID)
	if !descends || p.Offset > shared {
		return false
	}
	// Without a failover, a pod that has crashed may have acknowledged writes that came after its last probe. A replica
	// has such writes only if the master has them too.
	return p.Exact || p.ReplID != master.ReplID || master.Exact && !p.Master
}
