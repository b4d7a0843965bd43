package diagnosis

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// syncErrorsFor returns the reasons why this node's proxies cannot release replies, by master name.
// That reads every proxy, so it returns nil unless one of the masters is in synchronous mode.
func (s *Service) syncErrorsFor(masters ...*raftfsm.Master) map[string]string {
	if s.syncErrors == nil || !slices.ContainsFunc(masters, func(m *raftfsm.Master) bool { return m.Sync != nil }) {
		return nil
	}
	return s.syncErrors()
}

// blockedSince records, by master name, since when this node's proxy has been unable to release
// replies.
type blockedSince map[string]time.Time

// update takes the current reasons by master name, and returns the blocked proxies sorted by that
// name. It forgets the proxies that are no longer blocked.
func (b *blockedSince) update(reasons map[string]string, now time.Time) (all []doctor.BlockedProxy) {
	current := blockedSince{}
	for _, master := range slices.Sorted(maps.Keys(reasons)) {
		since, known := (*b)[master]
		if !known {
			since = now
		}
		current[master] = since
		all = append(all, doctor.BlockedProxy{Master: master, Reason: reasons[master], Since: since})
	}
	*b = current
	return all
}

// observeMasters adds this node's observation of its master to each blocked proxy.
func (s *Service) observeMasters(blocked []doctor.BlockedProxy) {
	for i, p := range blocked {
		if m, known := s.node.State().Master(p.Master); known && s.fleet != nil {
			blocked[i].Seen, _ = s.fleet.Observe(m.Address)
		}
	}
}
