package diagnosis

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
)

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
