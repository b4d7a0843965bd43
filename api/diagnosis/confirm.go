package diagnosis

import (
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// confirmAfter is how long the nodes must disagree about an instance before the leader reports it.
// Each node probes on its own schedule, so the nodes notice a failure or a recovery at different
// times.
const confirmAfter = 2 * time.Second

// disagreement identifies a node that cannot reach an instance that other nodes can reach.
type disagreement struct {
	node     string
	instance raftfsm.Addr
}

// disagreements records when each disagreement of the last examination was first found.
type disagreements map[disagreement]time.Time

// confirm returns the findings without the disagreements that are more recent than confirmAfter, and
// reports whether it withheld any. It forgets the disagreements that are no longer found.
func (d *disagreements) confirm(found []doctor.Finding, now time.Time) (confirmed []doctor.Finding, withheld bool) {
	current := disagreements{}
	for _, f := range found {
		if f.Code == "misses_instance" {
			key := disagreement{node: f.Subject.Node, instance: f.Instance}
			since, known := (*d)[key]
			if !known {
				since = now
			}
			current[key] = since
			if now.Sub(since) < confirmAfter {
				withheld = true
				continue
			}
		}
		confirmed = append(confirmed, f)
	}
	*d = current
	return confirmed, withheld
}
