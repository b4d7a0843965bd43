package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/topology"
)

// failedCounts returns the last count of each quarantined instance whose live keys could not be counted.
// Only the leader's view has any.
func failedCounts(v observed.View) (failed []observed.Count) {
	for _, in := range v.Master.Instances {
		if c, applies := topology.LastCount(v, in); applies && c.Failure != 0 {
			failed = append(failed, c)
		}
	}
	return failed
}
