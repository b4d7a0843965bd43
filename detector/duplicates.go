package detector

import (
	"cmp"
	"slices"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Duplicates finds the servers that a group has under several addresses, by their run IDs. It maps each
// duplicate address to the address that represents the server. The committed master is never a duplicate.
//
// The state alone cannot show a duplicate, because it records a run ID only some time after the first INFO,
// and not at all for an unconfirmed instance.
func Duplicates(m *raftfsm.Master, processAt func(raftfsm.Addr) Process) map[raftfsm.Addr]raftfsm.Addr {
	var duplicates map[raftfsm.Addr]raftfsm.Addr
	add := func(duplicate, original raftfsm.Addr) {
		if duplicates == nil {
			duplicates = map[raftfsm.Addr]raftfsm.Addr{}
		}
		duplicates[duplicate] = original
	}
	master := identify(m.InstanceRef(m.Address), processAt)
	replicas := make([]identity, 0, 8) // A group of the usual size needs no allocation.
	for n := range m.Instances {
		if m.Instances[n].Addr == m.Address {
			continue
		}
		switch id := identify(&m.Instances[n], processAt); {
		case id.runID == "":
		case id.runID == master.runID || id.runID == master.record.RunID:
			add(id.record.Addr, m.Address)
		case !id.mayHaveMoved:
			replicas = append(replicas, id)
		}
	}
	slices.SortFunc(replicas, func(a, b identity) int {
		if a.runID != b.runID {
			return cmp.Compare(a.runID, b.runID)
		}
		return cmp.Or(cmp.Compare(a.rank(m), b.rank(m)), cmp.Compare(a.record.Since, b.record.Since),
			a.record.Addr.Compare(b.record.Addr))
	})
	var original identity
	for _, id := range replicas {
		if id.runID == original.runID {
			add(id.record.Addr, original.record.Addr)
		} else {
			original = id
		}
	}
	return duplicates
}

// identity is the process that was last seen at the address of an instance.
type identity struct {
	record *raftfsm.Instance
	runID  string
	// mayHaveMoved is set if the address can no longer be read. It must not hide a new address of the process.
	mayHaveMoved bool
}

func identify(in *raftfsm.Instance, processAt func(raftfsm.Addr) Process) identity {
	p := processAt(in.Addr)
	return identity{record: in, runID: cmp.Or(p.runID, in.RunID), mayHaveMoved: p.isUnreadable}
}

// Process is the part of an observation that [Duplicates] needs.
type Process struct {
	runID        string
	isUnreadable bool
}

// Process returns the process that this node last read at the instance's address.
func (o *Observation) Process() Process {
	p := Process{isUnreadable: o.Down || o.AuthRejected}
	if o.Info != nil {
		p.runID = o.Info.RunID
	}
	return p
}

// rank orders the addresses of one replica by how much depends on their records. The lowest represents it.
func (id identity) rank(m *raftfsm.Master) int {
	switch in := id.record; {
	case m.Failover != nil && m.Failover.To == in.Addr:
		return 0
	case in.Isolated():
		return 1
	case in.Member && in.RunID == id.runID:
		return 2
	case in.Member:
		return 3
	case !in.Unconfirmed:
		return 4
	}
	return 5
}
