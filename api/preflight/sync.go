package preflight

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CheckStrictReplicas refuses sync-replication strict, unless forced, if the named master has fewer
// than two promotable replicas. mayBeStale is [raftfsm.Master.MayBeStale].
func (v *Report) CheckStrictReplicas(name string, o raftfsm.Options, promotable int, mayBeStale bool) error {
	if o.SyncReplication != raftfsm.SyncStrict || promotable >= 2 {
		return nil
	}
	where := ""
	if o.CrossZoneFailover == raftfsm.CrossZoneManual {
		where = " in its zone (cross-zone-failover manual)"
	}
	alternative := ", or set the option to on"
	if mayBeStale {
		alternative = ""
	}
	return v.RefuseUnlessForced(apierror.New(
		codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA,
		"%s strict needs two replicas that can be promoted, but master %s has %d%s, so replies "+
			"would stop after a failover; add a replica%s",
		raftfsm.SyncOption, name, promotable, where, alternative))
}

// checkSyncReplicas checks the replicas that a new master in synchronous mode lists in its INFO. They
// must grant the ACL permissions, and strict mode needs enough of them. A replica that does not
// respond counts unless its address excludes it, because the master is connected to it.
func (c *Checker) checkSyncReplicas(
	ctx context.Context,
	v *Report,
	name string,
	masterAddr raftfsm.Addr,
	master *detector.Info,
	o raftfsm.Options,
) error {
	if !o.Synchronous() {
		return nil
	}
	replicas := listedReplicas(master)
	found, promotable := c.inspectAll(ctx, replicas, o), 0
	for i, f := range found {
		info := f.inspection.Info
		isReplica := info == nil || info.Role == raftfsm.RoleReplica
		exclusion := raftfsm.ExclusionOf(replicas[i].Addr, masterAddr, info.ReplicaPriority())
		if isReplica && exclusion == raftfsm.NotExcluded {
			promotable++
		}
	}
	if err := v.CheckStrictReplicas(name, o, promotable, false); err != nil {
		return err
	}
	return v.checkPermissions(o, replicas, found)
}

// listedReplicas returns the replicas in the INFO of a master.
func listedReplicas(master *detector.Info) (replicas []raftfsm.Instance) {
	for _, r := range master.Replicas {
		if !r.RDBChannel && !r.Addr.IsZero() {
			replicas = append(replicas, raftfsm.Instance{Addr: r.Addr})
		}
	}
	return replicas
}
