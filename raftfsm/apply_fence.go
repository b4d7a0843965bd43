package raftfsm

import (
	"fmt"
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Fence lists the replicas that a master with the fence option needs in order to accept writes. The
// master's min-replicas-to-write is set to their number. As soon as one of them is promoted, it
// stops replicating from the old master, so a partitioned old master rejects writes.
type Fence struct {
	// Replicas are in address order. No other replica is promoted automatically.
	Replicas []Addr
}

// refuseFenced returns the refusal to remove m while its fence option is on. Once unmonitored, the
// master would reject writes as soon as it lost a replica. The caller checks the option.
func (m *Master) refuseFenced() applyStatus {
	return refuse(
		Fenced,
		"master %s is fenced: once it is no longer monitored, it would reject writes as soon as it lost a replica; set its fence option to off first",
		m.Name,
	)
}

// Includes reports whether a is one of the fence's replicas. f may be nil.
func (f *Fence) Includes(a Addr) bool { return f != nil && slices.Contains(f.Replicas, a) }

// WriteLimits holds min-replicas-to-write and min-replicas-max-lag, which make a master reject
// writes while too few replicas are in sync.
type WriteLimits struct {
	ToWrite uint32
	MaxLag  uint32 // seconds
}

// InstanceLimits holds the write limits of one instance.
type InstanceLimits struct {
	Addr Addr
	WriteLimits
}

// OriginalLimits returns the write limits that an instance had before the fence changed them. known
// is false if no change is recorded.
func (m *Master) OriginalLimits(a Addr) (own WriteLimits, known bool) {
	i, known := m.findLimits(a)
	if known {
		own = m.OwnLimits[i].WriteLimits
	}
	return own, known
}

// OwnMinimum returns the number of replicas that the original write limits of an instance require. It is 0
// if they are not recorded, or if min-replicas-max-lag 0 disables them.
func (m *Master) OwnMinimum(a Addr) uint32 {
	if own, _ := m.OriginalLimits(a); own.MaxLag > 0 {
		return own.ToWrite
	}
	return 0
}

// findLimits returns the position of a in OwnLimits, or the position at which to insert it.
func (m *Master) findLimits(a Addr) (place int, known bool) {
	return slices.BinarySearchFunc(m.OwnLimits, a, func(l InstanceLimits, a Addr) int { return l.Addr.Compare(a) })
}

// setFence commits the replicas that the master's writes depend on, or turns the fence off, and
// updates the record of the instances' original write limits. While the fence stays on, a replica
// can be removed from it only if a majority of the voters has no down vote against the master,
// because otherwise that replica may be the one to promote.
func (d *draft) setFence(c *raftlogv1.Fence) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	replicas, status := m.checkRequiredReplicas(c.GetReplicas())
	if status.code != OK {
		return status
	}
	if c.GetOn() && m.Fence.HasReplicaOutside(replicas) && !d.s.MayDropReplicas(m) {
		return d.refuseDrop(m, "fence")
	}
	var fence *Fence
	if c.GetOn() {
		fence = &Fence{Replicas: replicas}
	}
	if !fence.Equal(m.Fence) {
		e := d.edit(m.Name)
		e.Fence = fence
		d.emitOn(e, EventFence, e.Address, Event{Detail: fence.describe()})
	}
	d.updateOwnLimits(m, c)
	return accept()
}

// FenceForbidsPromotion reports whether the master of m could still accept writes after the promotion of
// the replica at a, because the fence does not count that replica. A master that has become a replica
// accepts no writes.
func (s *State) FenceForbidsPromotion(m *Master, a Addr) bool {
	demoted := s.level >= demotedMasterFenceLevel && !m.IsODown() && m.InstanceRef(m.Address).Role == RoleReplica
	return m.Fence != nil && !m.Fence.Includes(a) && !demoted
}

// MayDropReplicas reports whether the master's writes may stop depending on a replica, in the fence
// or the in-sync set. That needs a majority of voters without a down vote against the master.
// Otherwise the replica may be on their side of a partition, and be the one to promote.
func (s *State) MayDropReplicas(m *Master) bool { return 2*s.DownVotes(m, m.Address) < s.Voters() }

// refuseDrop returns the refusal to remove a replica from the named set against
// [State.MayDropReplicas].
func (d *draft) refuseDrop(m *Master, set string) applyStatus {
	return refuse(MasterDown, "%d of %d nodes consider master %s down, so no replica can be removed from its %s",
		d.s.DownVotes(m, m.Address), d.s.Voters(), m.Name, set)
}

// checkRequiredReplicas returns the replicas that a command names for the fence or the in-sync set,
// sorted and without duplicates. It refuses the command if an address is not a replica of m, or if
// a failover is waiting for its switch.
func (m *Master) checkRequiredReplicas(named []*raftlogv1.Address) ([]Addr, applyStatus) {
	if m.Failover != nil && !m.Failover.Switched {
		return nil, refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	}
	replicas := mapSlice(named, AddrOf)
	for _, a := range replicas {
		if _, member := m.Instance(a); !member || a == m.Address {
			return nil, refuse(BadCandidate, "%s is not a replica of %s", a, m.Name)
		}
	}
	slices.SortFunc(replicas, Addr.Compare)
	return slices.Compact(replicas), accept()
}

// updateOwnLimits records the write limits that instances had before the fence changed them, and
// drops the records of instances whose limits have been restored. An existing record is never
// overwritten.
func (d *draft) updateOwnLimits(m *Master, c *raftlogv1.Fence) {
	for _, f := range c.GetFound() {
		own := limitsOf(f)
		e := d.edit(m.Name)
		if _, known := e.findLimits(own.Addr); known || e.InstanceRef(own.Addr) == nil {
			continue
		}
		if len(e.OwnLimits) >= maxInstances && d.s.level >= evictionLevel {
			e.dropFirstLimits(func(a Addr) bool { return e.InstanceRef(a) == nil })
		}
		if i, _ := e.findLimits(own.Addr); len(e.OwnLimits) < maxInstances {
			e.OwnLimits = slices.Insert(slices.Clone(e.OwnLimits), i, own)
		}
	}
	for _, p := range c.GetPutBack() {
		e := d.edit(m.Name)
		if i, known := e.findLimits(AddrOf(p)); known {
			e.OwnLimits = slices.Delete(slices.Clone(e.OwnLimits), i, i+1)
		}
	}
}

// inheritLimits copies the original write limits from the current master of the same name to m,
// which is being restored from a backup. The current records win, because they are newer.
func (d *draft) inheritLimits(m *Master) {
	old, ok := d.s.Master(m.Name)
	if !ok {
		return
	}
	for _, own := range old.OwnLimits {
		i, known := m.findLimits(own.Addr)
		switch {
		case known:
			m.OwnLimits[i] = own
		case len(m.OwnLimits) < maxInstances:
			m.OwnLimits = slices.Insert(m.OwnLimits, i, own)
		}
	}
}

// dropFirstLimits forgets the original write limits of at most one instance: the first in OwnLimits
// for whose address gone returns true.
func (m *Master) dropFirstLimits(gone func(Addr) bool) {
	if i := slices.IndexFunc(m.OwnLimits, func(l InstanceLimits) bool { return gone(l.Addr) }); i >= 0 {
		m.OwnLimits = slices.Delete(slices.Clone(m.OwnLimits), i, i+1)
	}
}

// HasReplicaOutside reports whether the fence has a replica that is not in the given list. f may be
// nil.
func (f *Fence) HasReplicaOutside(replicas []Addr) bool {
	return f != nil && slices.ContainsFunc(f.Replicas, func(a Addr) bool { return !slices.Contains(replicas, a) })
}

// Equal reports whether both fences have the same replicas. A nil fence differs from a fence
// without replicas.
func (f *Fence) Equal(g *Fence) bool {
	return (f == nil) == (g == nil) && (f == nil || slices.Equal(f.Replicas, g.Replicas))
}

// describe returns the detail text of a fence event.
func (f *Fence) describe() string {
	if f == nil {
		return "off"
	}
	return fmt.Sprintf("writes need %d replicas: %v", len(f.Replicas), f.Replicas)
}

// without returns the fence without the replica at a. It does not modify f, which may be nil.
func (f *Fence) without(a Addr) *Fence {
	if !f.Includes(a) {
		return f
	}
	return &Fence{Replicas: slices.DeleteFunc(slices.Clone(f.Replicas), func(b Addr) bool { return a == b })}
}

// fenceRecord returns f as a snapshot stores it, with On set. It returns nil for nil, which means
// that the group has no fence.
func fenceRecord(f *Fence) *raftlogv1.Fence {
	if f == nil {
		return nil
	}
	return &raftlogv1.Fence{On: true, Replicas: mapSlice(f.Replicas, Addr.Proto)}
}

// fenceOf converts a snapshot record, and returns nil for nil. It ignores the On field, so it is
// not suitable for commands.
func fenceOf(r *raftlogv1.Fence) *Fence {
	if r == nil {
		return nil
	}
	return &Fence{Replicas: mapSlice(r.GetReplicas(), AddrOf)}
}

func (l InstanceLimits) record() *raftlogv1.WriteLimits {
	return &raftlogv1.WriteLimits{Instance: l.Addr.Proto(), ToWrite: l.ToWrite, MaxLag: l.MaxLag}
}

func limitsOf(r *raftlogv1.WriteLimits) InstanceLimits {
	return InstanceLimits{AddrOf(r.GetInstance()), WriteLimits{ToWrite: r.GetToWrite(), MaxLag: r.GetMaxLag()}}
}
