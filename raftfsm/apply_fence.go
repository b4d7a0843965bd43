package raftfsm

import (
	"fmt"
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Fence names the replicas on which the writes of a master with the option fence depend. The master's min-replicas-to-write is their number. A master that is
// cut off therefore refuses writes as soon as one of them is promoted, for that one follows it no more.
type Fence struct {
	// Replicas are in address order. No other replica is promoted automatically.
	Replicas []Addr
}

// refuseFenced refuses to remove a master whose instances still have the settings of the fence.
func (m *Master) refuseFenced() applyStatus {
	return refuse(Fenced, "master %s is fenced: once it is no longer monitored, it would reject writes as soon as it lost a replica; set its fence option to off first", m.Name)
}

// Counts reports whether the master's writes depend on a replica.
func (f *Fence) Counts(a Addr) bool { return f != nil && slices.Contains(f.Replicas, a) }

// WriteLimits are min-replicas-to-write and min-replicas-max-lag, by which a master refuses writes while too few replicas are in sync.
type WriteLimits struct {
	ToWrite uint32
	MaxLag  uint32 // seconds
}

// InstanceLimits are the settings of one instance.
type InstanceLimits struct {
	Addr Addr
	WriteLimits
}

// LimitsOf returns the settings that an instance had before this cluster changed them. known is false where the cluster never did.
func (m *Master) LimitsOf(a Addr) (own WriteLimits, known bool) {
	i, known := m.findLimits(a)
	if known {
		own = m.OwnLimits[i].WriteLimits
	}
	return own, known
}

func (m *Master) findLimits(a Addr) (place int, known bool) {
	return slices.BinarySearchFunc(m.OwnLimits, a, func(l InstanceLimits, a Addr) int { return l.Addr.Compare(a) })
}

// setFence commits on which replicas the master's writes depend, and which settings instances had or have back. A replica is taken out only while most nodes
// reach the master. Otherwise it may be the replica that is to be promoted.
func (d *draft) setFence(c *raftlogv1.Fence) applyStatus {
	m, v := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return v
	}
	replicas, v := m.checkFenceReplicas(c)
	if v.code != OK {
		return v
	}
	if down, voters := d.s.DownVotes(m, m.Address), d.s.Voters(); 2*(voters-down) <= voters && c.GetOn() && m.Fence.Loses(replicas) {
		return refuse(MasterDown, "%d of %d nodes consider master %s down, so no replica can be removed from its fence", down, voters, m.Name)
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

// checkFenceReplicas returns the replicas that a command names, in address order. It refuses others, and any during a failover.
func (m *Master) checkFenceReplicas(c *raftlogv1.Fence) ([]Addr, applyStatus) {
	if m.Failover != nil && !m.Failover.Switched {
		return nil, refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	}
	replicas := mapSlice(c.GetReplicas(), AddrOf)
	for _, a := range replicas {
		if _, member := m.Instance(a); !member || a == m.Address {
			return nil, refuse(BadCandidate, "%s is not a replica of %s", a, m.Name)
		}
	}
	slices.SortFunc(replicas, Addr.Compare)
	return slices.Compact(replicas), accept()
}

// updateOwnLimits records the settings that instances had before the cluster changed them, and drops the record of those that have them back.
func (d *draft) updateOwnLimits(m *Master, c *raftlogv1.Fence) {
	for _, f := range c.GetFound() {
		own := limitsOf(f)
		e := d.edit(m.Name)
		if _, known := e.findLimits(own.Addr); known || e.Record(own.Addr) == nil {
			continue
		}
		if len(e.OwnLimits) >= maxInstances && d.s.level >= 9 {
			e.dropFirstLimits(func(a Addr) bool { return e.Record(a) == nil })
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

// inheritLimits copies these records to a master that is restored from a backup. They are newer than those of the backup.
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

// dropFirstLimits drops the record of the first instance for which gone holds.
func (m *Master) dropFirstLimits(gone func(Addr) bool) {
	if i := slices.IndexFunc(m.OwnLimits, func(l InstanceLimits) bool { return gone(l.Addr) }); i >= 0 {
		m.OwnLimits = slices.Delete(slices.Clone(m.OwnLimits), i, i+1)
	}
}

// Loses reports whether the given replicas lack one on which writes depend.
func (f *Fence) Loses(replicas []Addr) bool {
	return f != nil && slices.ContainsFunc(f.Replicas, func(a Addr) bool { return !slices.Contains(replicas, a) })
}

// Equal reports whether writes depend on the same replicas in both. No fence is not the same as a fence without replicas.
func (f *Fence) Equal(g *Fence) bool {
	return (f == nil) == (g == nil) && (f == nil || slices.Equal(f.Replicas, g.Replicas))
}

func (f *Fence) describe() string {
	if f == nil {
		return "off"
	}
	return fmt.Sprintf("writes need %d replicas: %v", len(f.Replicas), f.Replicas)
}

// without returns the fence without an instance that has left the group.
func (f *Fence) without(a Addr) *Fence {
	if !f.Counts(a) {
		return f
	}
	return &Fence{Replicas: slices.DeleteFunc(slices.Clone(f.Replicas), func(b Addr) bool { return a == b })}
}

func fenceRecord(f *Fence) *raftlogv1.Fence {
	if f == nil {
		return nil
	}
	return &raftlogv1.Fence{On: true, Replicas: mapSlice(f.Replicas, Addr.Proto)}
}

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
