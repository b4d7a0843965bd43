package drain

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Zone is the name of an availability zone or a data centre.
type Zone string

// Has reports whether an instance is in the zone.
func (z Zone) Has(in raftfsm.Instance) bool { return raftfsm.SameZone(in.Zone, string(z)) }

func (Zone) elsewhere() string { return "in another zone" }

// votersOutside returns the Raft IDs of the reachable voters outside the zone. It omits those in
// other drained zones, which may be stopped at any time.
func (z Zone) votersOutside(st *raftfsm.State, reachable func(id string) bool) (ids []string) {
	for _, v := range st.Servers() {
		zone := st.NodeZone(v.ID)
		if v.Voter && zone != string(z) && st.ZoneDrain(zone) == nil && reachable(v.ID) {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// CheckLeadership refuses the drain unless a voter outside the zone is reachable and not drained.
func (z Zone) CheckLeadership(st *raftfsm.State, reachable func(id string) bool) error {
	if slices.ContainsFunc(z.votersOutside(st, reachable), func(id string) bool { return !st.Drained(id) }) {
		return nil
	}
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
		"no voter outside zone %s is reachable and able to become the leader; nothing was changed. "+
			"Start or undrain another node first", z)
}

// VoterWarnings reports whether stopping the zone's nodes would lose the Raft majority or the quorum
// of a master.
func (z Zone) VoterWarnings(st *raftfsm.State, reachable func(id string) bool) []string {
	left := len(z.votersOutside(st, reachable))
	remaining := fmt.Sprintf("stopping zone %s would leave %d of %d voters in service", z, left, st.Voters())
	if left <= st.Voters()/2 {
		return []string{remaining + ", which is not a Raft majority, so no master could fail over. " +
			"Keep the zone's nodes running, or start more voters in other zones first"}
	}
	var names []string
	for m := range st.Masters() {
		if m.Options.Quorum > left {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{remaining + ", which is below the quorum of " + text.JoinFirstFew(names, ", ") +
		" and prevents automatic failover. Keep the zone's nodes running, or lower the quorum first"}
}

// InstanceWarnings reports the instances that may be in service in the zone in spite of the drain.
func (z Zone) InstanceWarnings(st *raftfsm.State) (warnings []string) {
	var unknown, expiring []string
	for m := range st.Masters() {
		unknown = append(unknown, m.WithoutZone()...)
		for _, in := range m.Instances {
			if z.Has(in) && in.Maintenance != nil && in.Maintenance.UntilMs != 0 {
				expiring = append(expiring, in.Addr.String())
			}
		}
	}
	if len(unknown) > 0 {
		warnings = append(warnings, "instances without a zone are not drained, and may be promoted: "+
			text.JoinFirstFew(unknown, ", ")+". To assign zones, see sentinelctl zone set --help")
	}
	if len(expiring) > 0 {
		warnings = append(warnings, "the existing maintenance of "+text.JoinFirstFew(expiring, ", ")+
			" keeps its time limit. If it expires too early, drain the zone again")
	}
	return warnings
}
