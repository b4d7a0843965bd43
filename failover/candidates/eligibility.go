package candidates

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkReplica returns the rejection code and the explanation if a replica cannot be promoted. The
// code is "" if it can. Automatic failovers and switchovers add further checks to these.
func checkReplica(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	provenMember := v.State.MayPromoteQuarantined(v.Master, in.Addr) &&
		lineage.HasAcknowledgedWrites(v, in.Addr, o.Info)
	if in.Quarantine != nil && !provenMember {
		return RejectQuarantined, "it is quarantined: " + in.Quarantine.Reason()
	}
	if code, detail = checkReachable(v, in, o); code != "" {
		return code, detail
	}
	return checkInfo(v, in, o.Info)
}

// checkReachable is the part of [checkReplica] that rejects a replica that is in maintenance mode,
// is a duplicate address, cannot receive commands, or has no fresh INFO.
func checkReachable(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	votes, age := v.State.DownVotes(v.Master, in.Addr), v.Now.Sub(o.InfoAt)
	original, isDuplicate := v.DuplicateOf(in.Addr)
	switch {
	case isDuplicate:
		return RejectDuplicate, "it is another address of " + original.String()
	case in.Maintenance != nil:
		return RejectMaintenance, maintenanceReason(in.Maintenance)
	case o.Down:
		return RejectDown, "it is down: " + o.DownReason()
	case o.AuthRejected:
		return RejectAuth, "it " + o.RejectionReason()
	case votes >= v.Master.Options.Quorum:
		return RejectVotedDown, "it is considered down by " + text.Count(votes, "node")
	case o.Info == nil:
		return RejectUnseen, "this node has not received INFO from it yet"
	case age > v.MaxInfoAge() && !lineage.IsConfirmedHolder(v, in.Addr):
		return RejectStale, fmt.Sprintf("its last INFO is %d ms old; the limit is %d ms", age.Milliseconds(),
			v.MaxInfoAge().Milliseconds())
	}
	return "", ""
}

// checkNewConnection rejects a replica that clients may be unable to connect to, if the master fails the TLS handshake.
// The replica may have the same fault, although the probe's connection still works.
func checkNewConnection(v observed.View, o *detector.Observation) (code, detail string) {
	switch master, _ := v.Observe(v.Master.Address); {
	case master.TLSFailingSince.IsZero():
	case !o.ConnCheck.BeganAfter(master.TLSFailingSince):
		return RejectStale, "this node has not opened a new connection to it since the master failed the TLS handshake"
	case o.ConnCheck.Err != "":
		return RejectAuth, "it accepts no new connection either (" + o.ConnCheck.Err + ")"
	}
	return "", ""
}

// checkInfo is the part of [checkReplica] that examines the replica's INFO. The promotion repeats it
// on the connection over which it promotes the replica.
func checkInfo(v observed.View, in raftfsm.Instance, i *detector.Info) (code, detail string) {
	code, detail = checkData(v, in, i)
	exclusion := raftfsm.ExclusionOf(in.Addr, v.Master.Address, PriorityOf(in, i))
	replaced := lineage.MayHaveReplacedData(v, in, i)
	switch {
	case replaced && code == RejectLoading:
		return code, detail
	case replaced && (i.SyncInProgress || AwaitsFullResync(v, in.Addr)):
		return RejectSyncing, lineage.ReplacedDataReason + ", until its full resync finishes"
	case replaced:
		return RejectHistory, lineage.ReplacedDataReason
	case code != "" && lineage.FallbackRelation(v, in, i) == lineage.None:
		return code, detail
	case lineage.HasNoneOfLostData(v, in.Addr):
		return RejectHistory, "it has none of the data that the restarted master lost"
	case exclusion == raftfsm.ExcludedByLoopback:
		return RejectLoopback, fmt.Sprintf("master %s and replica %s mix loopback and non-loopback addresses; "+
			"use addresses that every machine can reach", v.Master.Address, in.Addr)
	case exclusion == raftfsm.ExcludedByWildcard:
		return RejectWildcard, "it has a wildcard address; set its replica-announce-ip to an address that " +
			"every machine can reach"
	case exclusion == raftfsm.ExcludedByPriority:
		return RejectPriority, "replica-priority is 0"
	case lineage.NeedsFullResync(v, in.Addr, i):
		return RejectUnsuitable, unsuitableReason(v, in.Addr, i)
	}
	return "", ""
}

// checkData rejects an instance whose INFO does not show a replica with a complete copy of the
// group's data. [checkInfo] overrules the rejection if [lineage.FallbackRelation] accepts the data.
func checkData(v observed.View, in raftfsm.Instance, i *detector.Info) (code, detail string) {
	follows, err := i.MasterAddr()
	switch {
	case i.Role == raftfsm.RoleMaster && lineage.SyncRejectsSuccessor(v, in.Addr):
		return RejectRole, "it reports that it is a master, and is not adopted because it may be missing acknowledged writes"
	case i.Role == raftfsm.RoleMaster && PriorityOf(in, i) == 0:
		return RejectRole, "it has restarted as a master, and is not adopted because its replica-priority was 0"
	case i.Role != raftfsm.RoleReplica:
		return RejectRole, "it reports that it is a " + raftfsm.RoleName(i.Role) + ", not a replica"
	case i.Loading || i.AsyncLoading:
		return RejectLoading, "it is loading its data"
	case lineage.OutsideDataReason(v, i) != "":
		return RejectOtherMaster, lineage.OutsideDataReason(v, i)
	case lineage.ResyncedAfterLoss(v, i) && !lineage.IsIntactMember(v, in.Addr, i):
		// A master that restarts as a replica takes the members' replication ID from its RDB file.
		return RejectSyncing, "it resynced from the master after the master lost its data in a restart"
	case lineage.StillHasLostData(v, in, i):
		// It is eligible, because the resync has not replaced its copy yet.
	case i.SyncInProgress && in.SyncedReplID == "":
		return RejectSyncing, "its first full resync is in progress"
	case i.SyncInProgress:
		return RejectSyncing, "a full resync is replacing its data"
	case lineage.HasFirstSync(v, in, i):
		return "", ""
	case !lineage.HasCompleteCopy(v, in, i) && AwaitsFullResync(v, in.Addr):
		return RejectSyncing, "it is waiting for a full resync"
	case !lineage.HasCompleteCopy(v, in, i):
		return RejectNeverSynced, "it has never completed a full resync from the master"
	case err != nil || replicatesFromOutsider(v, in.Addr, follows, i):
		return RejectOtherMaster, fmt.Sprintf("it replicates from %s:%d", i.MasterHost, i.MasterPort)
	case v.Master.Restored && i.MasterLinkUp && lineage.FollowsReplica(v, i) &&
		i.History().PromotedFrom(v.MasterRecord().ReplID):
		return RejectOtherMaster,
			fmt.Sprintf("it replicates from %s, which is running and was promoted after the restored state was saved",
				follows)
	case lineage.Classify(v, in, i).Relation == lineage.None:
		return RejectHistory, lineage.HistoryMismatchReason(v, i)
	}
	return "", ""
}

// replicatesFromOutsider reports whether the replica at a, which replicates from the address follows, has
// left the group. An address that belongs to no group may be another name of a member, and counts as outside
// only if the replica does not have the master's replication ID. A detached replica has not left, and neither
// has an isolated member of the in-sync set.
func replicatesFromOutsider(v observed.View, a, follows raftfsm.Addr, i *detector.Info) bool {
	isolated := follows == raftfsm.QuarantineAddr &&
		(v.Master.Detached(a) || lineage.IsIntactMember(v, a, i) || awaitsMaster(v, a, i) ||
			lineage.HasHandedOver(v, a, i))
	if follows == v.Master.Address || isolated {
		return false
	}
	if owner, owned := v.State.Owner(follows); owned {
		return owner.Name != v.Master.Name
	}
	return !observed.IsKnownID(v.MasterRecord().ReplID) || i.ReplID != v.MasterRecord().ReplID
}

// awaitsMaster reports whether the replica at a still has the history in which it was last in sync, and has had no
// link since its restart, while the committed master is a replica too. Safe restarts of all instances cause that.
func awaitsMaster(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	return v.MasterIsReplica() && i.MasterLinkDown < 0 && i.ReplID == in.SyncedReplID
}

// maintenanceReason explains why an instance in maintenance mode is not a candidate.
func maintenanceReason(p *raftfsm.Pause) string {
	text := "it is in maintenance"
	if p.Actor != "" {
		text += ", started by " + p.Actor
	}
	if p.Reason != "" {
		text += ": " + p.Reason
	}
	return text
}

// fenceObstacle returns why the fence forbids an automatic failover to a replica, or "" if it does
// not. If the fence does not count the replica, the old master may keep accepting writes after the
// replica's promotion.
func fenceObstacle(v observed.View, a raftfsm.Addr) string {
	m := v.Master
	// A master that has become a replica may still have the writes that the replica is missing.
	master, _ := v.Info(m.Address)
	masterIsEmpty := master != nil && master.Keys == 0 && !master.Loading
	if m.Fence == nil || m.Fence.Includes(a) || masterIsEmpty && !v.State.FenceForbidsPromotion(m, a) ||
		lineage.GuardReplacesMaster(v) {
		return ""
	}
	return fmt.Sprintf("it was not in sync recently, so master %s may accept writes without it (option fence)",
		m.Address)
}

// syncObstacle returns why synchronous mode forbids an automatic failover to the replica at a, or ""
// if it does not. i is the replica's INFO. Any suitable replica may be promoted if no member is left and
// the master has lost its data or its role, because no instance is then known to be better.
func syncObstacle(v observed.View, a raftfsm.Addr, i *detector.Info) string {
	m := v.Master
	if m.Sync == nil || lineage.HasAcknowledgedWrites(v, a, i) {
		return ""
	}
	if why := unsuitableReason(v, a, i); why != "" {
		return why
	}
	masterGone := v.MasterRecord().Role == raftfsm.RoleReplica || !m.IsODown() && lineage.GuardReplacesMaster(v)
	switch r, inSet := m.Sync.Replica(a); {
	case masterGone && len(m.Sync.Members()) == 0 && !loneMasterHasAOF(v):
		return ""
	case !inSet:
		return "it is not in the in-sync set, so it may be missing acknowledged writes"
	case r.Joining:
		return "it is still joining the in-sync set, so it may be missing acknowledged writes"
	}
	return "it has restarted or resynced since it joined the in-sync set, so it may be missing acknowledged writes"
}

// loneMasterHasAOF reports whether a master without members has restarted as a replica, and has
// loaded its AOF or is still loading a file that may be one. No replica is known to have its last acknowledged writes.
func loneMasterHasAOF(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && master.Role == raftfsm.RoleReplica &&
		(master.Loading || ReappointRelation(v, master) == lineage.FromAOF)
}

// AwaitsFullResync reports whether the master lists a replica as waiting for, or receiving, a full
// resync. Until the transfer begins, the replica itself only reports a link that is down. That can
// last for repl-diskless-sync-delay, or until another resync has finished.
func AwaitsFullResync(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Info(v.Master.Address)
	if master == nil {
		return false
	}
	line, listed := observed.ReplicaLine(master, a)
	return listed && line.State != observed.Online
}
