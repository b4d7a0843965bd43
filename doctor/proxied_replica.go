package doctor

import (
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// startScriptAdvice ends the advice for a replica that connects through a proxy.
const startScriptAdvice = ". If the replica's start script asks a Sentinel port for the master's address, make it " +
	"run sentinelctl get-master-addr {master} instead"

// checkProxiedReplicas reports the replicas that connect to the master through an announced proxy. It
// reports a known replica until the leader has repointed it.
func checkProxiedReplicas(rep *reporter, w MasterView) {
	m := w.Master
	for _, in := range m.Instances {
		switch i := w.Seen(in.Addr).Info; {
		case w.replicatesThroughProxy(in.Addr):
			toMaster := rep.withValue(m.Address.Host, strconv.Itoa(int(m.Address.Port)))
			toMaster.addForInstance(in.Addr, "replica_through_proxy", "replicates through the proxy at %s:%d",
				i.MasterHost, i.MasterPort)
		case w.mayHideProxiedReplica(in):
			f := rep.addForInstance(in.Addr, "replica_behind_proxy",
				"is probably not the real address of a replica, which connects through a proxy on %s", in.Addr.Host)
			if in.RunID == "" {
				f.Advice += rep.expand(
					in.Addr,
					". Finally, remove the false address with sentinelctl forget {instance}",
				)
			}
		}
	}
}

// replicatesThroughProxy reports whether the instance at a receives the master's replication stream
// through an announced proxy.
func (w MasterView) replicatesThroughProxy(a raftfsm.Addr) bool {
	o, master := w.Seen(a), w.Seen(w.Master.Address).Info
	return !o.Down && o.Info != nil && master != nil && o.Info.MasterLinkUp && o.Info.ReplID == master.ReplID &&
		lineage.NamesProxy(observed.View{State: w.State, Master: w.Master}, o.Info)
}

// mayHideProxiedReplica reports whether the master lists a replica under the address of in, although
// that replica cannot be the instance there, and a proxy may run on that host. The hosts behind a fixed
// announced address are unknown, so any host counts then.
func (w MasterView) mayHideProxiedReplica(in raftfsm.Instance) bool {
	master := w.Seen(w.Master.Address).Info
	if !w.Master.AnnouncesProxy() || master == nil || master.Role != raftfsm.RoleMaster {
		return false
	}
	if w.Master.Options.AnnounceProxy == raftfsm.AnnounceOwnProxy && !lineage.IsNodeHost(w.State, in.Addr.Host) {
		return false
	}
	o := w.Seen(in.Addr)
	neverExisted := in.RunID == "" && o.CurrentCause() == raftfsm.CauseRefused
	_, listed := observed.ReplicaLine(master, in.Addr)
	return listed && neverExisted || slices.Contains(observed.CopiedAddresses(w.Master, master), in.Addr)
}
