package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// RecordsLinks reports whether the feature level allows the state to record [Instance.Disconnected].
func (s *State) RecordsLinks() bool { return s.level >= linksLevel }

// WasConnectedTo reports whether the instance was receiving the history replID when the nodes last saw the master of
// that history serve. Unlike their readings, this outlasts a restart of all nodes.
func (in Instance) WasConnectedTo(replID string) bool {
	return replID != "" && in.SyncedReplID == replID && !in.Disconnected
}

// recordLinks sets [Instance.Disconnected]. It ignores an address that is no replica of m.
func (d *draft) recordLinks(m *Master, links []*raftlogv1.ReplicaLink) {
	if !d.s.RecordsLinks() {
		return
	}
	for _, link := range links {
		if in, known := m.Instance(AddrOf(link.GetAddress())); known && in.Addr != m.Address {
			in.Disconnected = link.GetDisconnected()
			d.putInstance(m, in)
		}
	}
}
