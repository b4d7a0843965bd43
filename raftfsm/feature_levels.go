package raftfsm

// Level is the feature level of this build: the highest command level that it can apply.
const Level = 14

// MinLevel is the feature level of the previous release, and the lowest at which this build manages
// masters. Below it, a node only replays its log, serves lookups and raises the level.
const MinLevel = 14

// Each constant below is the first feature level that has the behavior it is named after. Nodes of
// different releases must apply an entry identically, so a released value must never change.
// docs/reference/feature-levels.md lists the release that introduced each level.

// BaseLevel is the level of a newly founded cluster. Every release supports it.
const BaseLevel = 1

// Level 2 added imported state, cluster settings, resolved host names and webhook delivery.
const (
	// importedStateLevel lets Monitor carry the epoch and the replicas from another control plane.
	importedStateLevel = 2
	// MonitorTimedPauseLevel lets Monitor begin with a pause that expires.
	MonitorTimedPauseLevel = 2
	// ResumeOverridesLevel lets Resume record the checks that an operator overrode.
	ResumeOverridesLevel = 2
	// clusterSettingsLevel adds the Configure command.
	clusterSettingsLevel = 2
	// resolvedHostsLevel adds the ResolveHosts command.
	resolvedHostsLevel = 2
	// correctionsLevel adds the Correct command.
	correctionsLevel = 2
	// webhookCursorLevel adds the Delivered command.
	webhookCursorLevel = 2
	// removeEndsFailoverLevel makes Remove report a failover that has switched as ended, instead of
	// as aborted.
	removeEndsFailoverLevel = 2
	// adoptRefusesDownLevel makes Adopt refuse an instance that a quorum considers down.
	adoptRefusesDownLevel = 2
	// adoptEpochEventLevel emits +new-epoch when a master is adopted.
	adoptEpochEventLevel = 2
)

// Level 3 added switchovers, maintenance mode, the cooldown and the failover brake.
const (
	// SwitchoverLevel adds planned switchovers, and the lag of candidates in a failover's record.
	SwitchoverLevel = 3
	// maintenanceLevel adds the Maintain command.
	maintenanceLevel = 3
	// cooldownLevel adds and enforces the failover-cooldown option.
	cooldownLevel = 3
	// failoverBrakeLevel adds the failover-brake setting.
	failoverBrakeLevel = 3
	// failoverActorLevel records who requested a failover.
	failoverActorLevel = 3
	// lossAtSwitchLevel records a failover's loss at its switch, instead of only at its end.
	lossAtSwitchLevel = 3
	// LossCorrectionLevel lets Correct amend the loss of a past failover.
	LossCorrectionLevel = 3
	// archiveCountsNamesLevel counts names and IDs towards the size of a failover's record.
	archiveCountsNamesLevel = 3
)

// Level 4 added draining, restores and the removal of dead nodes.
const (
	// drainLevel adds the DrainNode command.
	drainLevel = 4
	// restoreLevel adds the Restore command.
	restoreLevel = 4
	// removeDeadNodesLevel adds the remove-dead-nodes-after setting.
	removeDeadNodesLevel = 4
)

// Level 5 added cluster-wide users, group membership, AOF tracking and failovers of held masters.
const (
	// usersLevel adds the SetUser command.
	usersLevel = 5
	// eventUserLevel records in each event the user who issued the command.
	eventUserLevel = 5
	// membershipLevel records which instances are known to belong to their group, and lets Resume
	// adopt only those.
	membershipLevel = 5
	// ForeignMaintenanceLevel lets the cluster automatically begin and end the maintenance of an
	// instance that does not belong to its group.
	ForeignMaintenanceLevel = 5
	// roleBeforeRestartLevel records the role that an instance lost in a restart.
	roleBeforeRestartLevel = 5
	// AOFTrackingLevel records whose data an instance has in its AOF.
	AOFTrackingLevel = 5
	// HeldFailoverLevel allows the automatic failover of a held master that is objectively down.
	HeldFailoverLevel = 5
	// enforceAfterAdoptLevel sets [Master.Enforce] when an instance is adopted as the master.
	enforceAfterAdoptLevel = 5
	// FormerCredentialsLevel remembers the former user as well as the former password, and lets Set
	// keep the former credentials.
	FormerCredentialsLevel = 5
	// binaryPasswordLevel allows passwords that are not UTF-8.
	binaryPasswordLevel = 5
	// takenReplicaLevel records that a replica was reconfigured by another cluster.
	takenReplicaLevel = 5
	// SentinelsActiveLevel records that Redis Sentinels are active on a group again.
	SentinelsActiveLevel = 5
	// maintenanceEndRevisionLevel also checks the expected revision when a maintenance ends.
	maintenanceEndRevisionLevel = 5
	// ProbeReportsLevel makes a node report its probe status to the leader. It is compared with the
	// highest level that the node supports, not with the level of the cluster.
	ProbeReportsLevel = 5
)

// Level 6 added crash detection and the restart guard.
const (
	// CrashAfterLevel adds the crash-after-milliseconds option.
	CrashAfterLevel = 6
	// RestartGuardLevel adds the restart-guard option, and the failover of a master that restarted
	// without its data.
	RestartGuardLevel = 6
)

// Level 7 added the fence and saved lost writes.
const (
	// FenceLevel adds the fence option and the Fence command.
	FenceLevel = 7
	// keepLostWritesLevel adds the keep-lost-writes option, and records where the writes were
	// saved.
	keepLostWritesLevel = 7
)

// proxiesLevel adds cluster-wide proxies, with the SetProxy command.
const proxiesLevel = 8

// Level 9 added unverified masters, delayed failovers, reused addresses and eviction at the limits.
const (
	// UnverifiedLevel allows a master to be added before its instance has been checked. The leader
	// then locates the actual master later, starting from the given address.
	UnverifiedLevel = 9
	// AwaitLevel adds the Await command, so that a delayed failover survives a change of leader.
	AwaitLevel = 9
	// maxFailoverLossLevel adds the max-failover-loss-milliseconds option.
	maxFailoverLossLevel = 9
	// AddressReuseLevel detects a new process at a known address, and lets the address move to
	// another group.
	AddressReuseLevel = 9
	// PerAddressConflictsLevel records the instance that a conflicting address duplicates, clears
	// each conflict when its own reason is gone, and raises the limit on conflicts.
	PerAddressConflictsLevel = 9
	// evictionLevel drops an old replica, conflict, tombstone or record of write limits when their
	// limit is reached.
	evictionLevel = 9
	// dropReplicaLimitsLevel forgets the original write limits of a replica that leaves its group.
	dropReplicaLimitsLevel = 9
	// InheritLimitsLevel keeps the instances' original write limits across a restore.
	InheritLimitsLevel = 9
)

// emojiNamesLevel allows master names with emoji that consist of several code points.
const emojiNamesLevel = 10

// Level 11 added drills.
const (
	// drillLevel adds the MarkDrill command.
	drillLevel = 11
	// restoreSingularLevel changes "1 masters" to "1 master" in the event of a restore.
	restoreSingularLevel = 11
)

// Level 12 added quarantines, typed reasons, preconditions, synchronous mode and zones.
const (
	// QuarantineLevel adds quarantines and the lineage of a master.
	QuarantineLevel = 12
	// TypedReasonsLevel adds typed fields for facts that earlier levels recorded only in sentences.
	TypedReasonsLevel = 12
	// PreconditionLevel lets a command have a precondition.
	PreconditionLevel = 12
	// syncLevel adds the sync-replication option and the SyncSet command.
	syncLevel = 12
	// announceProxyLevel adds the announce-proxy option.
	announceProxyLevel = 12
	// ZonesLevel adds zones, their options and drains, and failback.
	ZonesLevel = 12
)

// Level 13 added the record of detached replicas and more evidence for quarantines, and allows more
// automatic promotions.
const (
	// DataEvidenceLevel adds the size and the function libraries of a branch, the branch of an adoption,
	// two causes of a quarantine, and the end of a quarantine whose keys have expired. A guess then applies to
	// every copy, and an open failover prevents only the quarantine of its candidate.
	DataEvidenceLevel = 13
	// dataRestoreLevel lets a pause and a resume belong to a data restore.
	dataRestoreLevel = 13
	// redisUsersLevel adds the replicate-users option and its commands.
	redisUsersLevel = 13
	// addReplicasLevel lets Monitor add replicas to an existing master.
	addReplicasLevel = 13
	// DetachLevel adds the Detach command.
	DetachLevel = 13
	// SafeStartLevel records that an instance started as a replica of the unused address.
	SafeStartLevel = 13
	// SuitabilityLevel adds the SetCompatibility command. A replica that its record shows to be unsuitable is
	// not promoted automatically in synchronous mode.
	SuitabilityLevel = 13
	// quarantinedMemberLevel lets an automatic failover promote a quarantined member of the in-sync
	// set.
	quarantinedMemberLevel = 13
	// demotedMasterFenceLevel lets an automatic failover ignore the fence of a master that has become a
	// replica.
	demotedMasterFenceLevel = 13
)

// Level 14 added the record of a node's repair, and the option config-rewrite.
const (
	// NodeRepairLevel lets a registration report that the node has repaired itself.
	NodeRepairLevel = 14
	// duplicateAddressLevel drops a second address of a process even if a switch has already recorded its run ID
	// for both addresses, and prefers to keep an isolated address.
	duplicateAddressLevel = 14
	// configRewriteLevel adds the config-rewrite option, and records the processes that ran before it was turned off.
	configRewriteLevel = 14
	// UserHistoryLevel records the Redis users that were put back, and the origin of the committed command rules.
	UserHistoryLevel = 14
	// ZeroPriorityLevel records that a replica has replica-priority 0.
	ZeroPriorityLevel = 14
	// reopenedLossLevel turns the exact loss of a failover into a lower bound if its old master is a master again.
	reopenedLossLevel = 14
	// ReplacedDataLevel records the last data restore, and the instances that still have the replaced data.
	ReplacedDataLevel = 14
	// RevertedPromotionLevel records the demotion of a replica that had been promoted outside the cluster.
	RevertedPromotionLevel = 14
)
