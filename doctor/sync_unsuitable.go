package doctor

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// observed returns w in the form that the rules of a failover take, without a leader's memory.
func (w MasterView) observed() observed.View {
	return observed.View{
		State: w.State, Master: w.Master, Now: w.Now,
		Observe: func(a raftfsm.Addr) (*detector.Observation, bool) { return new(w.Seen(a)), true },
	}
}

func (w MasterView) unsuitability(a raftfsm.Addr) raftfsm.Unsuitability {
	return lineage.Unsuitability(w.observed(), a, nil)
}

// suitableMembers returns the members of the in-sync set that have the writes which they acknowledge.
func (w MasterView) suitableMembers() []raftfsm.SyncReplica {
	return slices.DeleteFunc(w.Master.Sync.Members(), func(r raftfsm.SyncReplica) bool {
		return !w.unsuitability(r.Addr).IsZero()
	})
}

// reportNoSuitableMember reports an in-sync set whose members are all unsuitable. The forced failover can lose
// data, so it is not among the commands.
func reportNoSuitableMember(rep *reporter, w MasterView) {
	var reasons []string
	for _, r := range w.Master.Sync.Members() {
		reasons = append(reasons, r.Addr.String()+": "+w.unsuitability(r.Addr).Detail)
	}
	f := rep.addVerbatim(raftfsm.Addr{}, "sync_no_suitable_member",
		"master %s is not failed over automatically, because every member of its in-sync set may skip writes: %s",
		w.Master.Name, text.JoinFirstFew(reasons, "; "))
	f.Advice += ". " + forcePromotionAdvice(w)
}

// checkUnsuitableReplicas reports each replica that may acknowledge writes without having them. It must not be
// called while the master is down, because the advice needs a resync.
func checkUnsuitableReplicas(rep *reporter, w MasterView) {
	if w.Master.Sync == nil || w.Ready == nil {
		return
	}
	for _, in := range w.Master.Replicas() {
		u := w.unsuitability(in.Addr)
		if u.IsZero() || in.Maintenance != nil || in.Quarantine != nil || w.Seen(in.Addr).Down {
			continue
		}
		code := "sync_replica_unsuitable"
		if u.Code == raftfsm.UnsuitableRejected {
			code = "sync_resync_needed"
		}
		f := rep.addVerbatim(in.Addr, code,
			"replica %s of %s is not promoted automatically, because %s", in.Addr, w.Master.Name, u.Detail)
		adviseOnUnsuitableReplica(f, w, u)
	}
}

// adviseOnUnsuitableReplica sets the advice that makes the replica of f suitable again.
func adviseOnUnsuitableReplica(f *Finding, w MasterView, u raftfsm.Unsuitability) {
	command, password := resyncCommand(w.Master, f.Instance)
	const afterRestart = "The cluster then resyncs it in full, which restores any writes that it has skipped"
	switch u.Code {
	case raftfsm.UnsuitableRelease:
		f.Advice = "restart the replica with the master's product and release. " + afterRestart
	case raftfsm.UnsuitableModules:
		f.Advice = "add the master's loadmodule lines to the replica's configuration, and restart it. " + afterRestart
	case raftfsm.UnsuitableRejected:
		f.setAdvice(f.Advice+password, command)
	case raftfsm.UnsuitableRestarted:
		f.setAdvice("wait for the full resync, which replaces the replica's data with the master's. The cluster "+
			"begins it automatically, unless the master is paused or held, or the replica is writable and has "+
			"significantly more keys than the master. You can also begin it manually while the master is up"+
			password, command)
	}
}

// resyncCommand returns the shell command that forces a full resync of the replica at a. The transaction gives
// the replica a new replication ID, and no node can see it as a master. redis-cli reads the transaction from
// stdin and so cannot prompt for a password; passwordAdvice is then a sentence to append, and otherwise "".
func resyncCommand(m *raftfsm.Master, a raftfsm.Addr) (command, passwordAdvice string) {
	cli := redisCLI(m, a)
	if i := slices.Index(cli, "--askpass"); i >= 0 {
		cli, passwordAdvice = slices.Delete(cli, i, i+1), ". First export the password as REDISCLI_AUTH"
	}
	follow := "REPLICAOF " + m.Address.Host + " " + strconv.Itoa(int(m.Address.Port))
	return fmt.Sprintf(`printf '%%s\n' %s | %s`, shellJoin("MULTI", "REPLICAOF NO ONE", follow, "EXEC"),
		shellJoin(cli...)), passwordAdvice
}
