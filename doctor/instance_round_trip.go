package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkInstanceRoundTrip reports an instance whose measured round trip is longer than the supported one.
func checkInstanceRoundTrip(rep *reporter, f Facts, m *raftfsm.Master, in Instance) {
	supported := detector.SupportedRoundTrip(m.Options.DownAfter)
	// The measurement includes the time that Redis needs for the probe, which the allowance rounds off.
	if detector.RoundTripAllowance(in.RoundTrip) > supported {
		rep.addForInstance(in.Addr, "instance_distant",
			"has a round trip of %v from node %s; at most %v is supported with down-after-milliseconds %d",
			in.RoundTrip.Round(time.Millisecond), f.QueriedNode, supported, m.Options.DownAfter.Milliseconds())
	}
}
