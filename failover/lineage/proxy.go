package lineage

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// NamesProxy reports whether a replica is configured with an address that announce-proxy gives to
// Sentinel clients. That happens if its start script asks a node for the master's address.
//
// The state does not have the ports of all proxies. With announce-proxy yes, any port on a node's
// host therefore counts, unless it belongs to an instance of the group.
func NamesProxy(v observed.View, i *detector.Info) bool {
	if !v.Master.AnnouncesProxy() || i.Role != raftfsm.RoleReplica || NamesMaster(v, i) || FollowsReplica(v, i) {
		return false
	}
	at, err := i.MasterAddr()
	if err != nil || i.ReplicatesFromUnusedAddr() {
		return false
	}
	if fixed, err := raftfsm.ParseAddr(v.Master.Options.AnnounceProxy); err == nil {
		return at == fixed
	}
	return IsNodeHost(v.State, at.Host)
}

// IsNodeHost reports whether a node announces the host to Sentinel clients.
func IsNodeHost(st *raftfsm.State, host string) bool {
	for n := range st.Nodes() {
		if n.RESP.Host == host {
			return true
		}
	}
	return false
}
