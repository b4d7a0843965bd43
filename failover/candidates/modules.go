package candidates

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MissingModules returns the master's modules that a replica has not loaded. Such a replica drops
// the commands of those modules, although its link and offset look healthy. A replica whose modules
// are unknown is not missing any.
func MissingModules(v observed.View, replica raftfsm.Addr) []string {
	o, _ := v.Observe(replica)
	if o.Modules == nil {
		return nil
	}
	return release.MissingModules(masterModules(v), o.Modules)
}

// masterModules returns the master's modules. If this node does not know them, for example because
// it started after the master died, it assumes that the master had every module that any replica
// has.
func masterModules(v observed.View) []string {
	if master, _ := v.Observe(v.Master.Address); master.Modules != nil {
		return master.Modules
	}
	var all []string
	for _, in := range v.Master.Instances {
		o, _ := v.Observe(in.Addr)
		all = append(all, o.Modules...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
