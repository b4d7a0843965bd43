// Package promotion applies [raftfsm.ExclusionOf] to the messages of the API.
package promotion

import (
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// IsEverPossible reports whether no [raftfsm.Exclusion] applies to an instance of m.
func IsEverPossible(m *sentinelv1.Master, in *sentinelv1.Instance) bool {
	return ExclusionOf(m, in) == raftfsm.NotExcluded
}

// ExclusionOf returns the [raftfsm.Exclusion] that applies to an instance of m.
func ExclusionOf(m *sentinelv1.Master, in *sentinelv1.Instance) raftfsm.Exclusion {
	priority := raftfsm.UnknownPriority
	if o := in.GetObservation(); o.GetFollows() != nil {
		priority = int(o.GetPriority())
	}
	return raftfsm.ExclusionOf(addrOf(in.GetAddress()), addrOf(m.GetAddress()), priority)
}

func addrOf(a *sentinelv1.Address) raftfsm.Addr {
	return raftfsm.Addr{Host: a.GetHost(), Port: uint16(a.GetPort())}
}
