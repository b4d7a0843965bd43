package drain

import (
	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Host is the [Scope] of one machine.
type Host hostmatch.Host

// Has reports whether an instance is on the host.
func (h Host) Has(in raftfsm.Instance) bool { return hostmatch.Host(h).Has(in.Addr.Host, in.IP) }

func (Host) elsewhere() string { return "on another host" }
