package raftfsm

// These constants exist only to replay stored logs: [Apply] must give an entry the meaning that it had
// at the level at which it was written. Each is the first feature level that has the behavior it is
// named after, and must never change.
const (
	// removeEndsFailoverLevel makes Remove report a failover that has switched as ended, instead of
	// as aborted.
	removeEndsFailoverLevel = 2
	// adoptRefusesDownLevel makes Adopt refuse an instance that a quorum considers down.
	adoptRefusesDownLevel = 2
	// adoptEpochEventLevel emits +new-epoch when a master is adopted.
	adoptEpochEventLevel = 2

	// cooldownLevel adds and enforces the failover-cooldown option.
	cooldownLevel = 3
	// failoverActorLevel records who requested a failover.
	failoverActorLevel = 3
	// lossAtSwitchLevel records a failover's loss at its switch, instead of only at its end.
	lossAtSwitchLevel = 3
	// archiveCountsNamesLevel counts names and IDs towards the size of a failover's record.
	archiveCountsNamesLevel = 3

	// eventUserLevel records in each event the user who issued the command.
	eventUserLevel = 5
	// membershipLevel records which instances are known to belong to their group, and lets Resume
	// adopt only those.
	membershipLevel = 5
	// roleBeforeRestartLevel records the role that an instance lost in a restart.
	roleBeforeRestartLevel = 5
	// heldFailoverLevel allows the automatic failover of a held master that is objectively down.
	heldFailoverLevel = 5
	// enforceAfterAdoptLevel sets [Master.Enforce] when an instance is adopted as the master.
	enforceAfterAdoptLevel = 5
	// formerCredentialsLevel remembers the former user as well as the former password, and lets Set
	// keep the former credentials.
	formerCredentialsLevel = 5
	// maintenanceEndRevisionLevel also checks the expected revision when a maintenance ends.
	maintenanceEndRevisionLevel = 5

	// keepLostWritesLevel adds the keep-lost-writes option, and records where the writes were
	// saved.
	keepLostWritesLevel = 7

	// addressReuseLevel detects a new process at a known address, and lets the address move to
	// another group.
	addressReuseLevel = 9
	// perAddressConflictsLevel records the instance that a conflicting address duplicates, clears
	// each conflict when its own reason is gone, and raises the limit on conflicts.
	perAddressConflictsLevel = 9
	// evictionLevel drops an old replica, conflict, tombstone or record of write limits when their
	// limit is reached.
	evictionLevel = 9
	// dropReplicaLimitsLevel forgets the original write limits of a replica that leaves its group.
	dropReplicaLimitsLevel = 9
	// inheritLimitsLevel keeps the instances' original write limits across a restore.
	inheritLimitsLevel = 9

	// restoreSingularLevel changes "1 masters" to "1 master" in the event of a restore.
	restoreSingularLevel = 11

	// quarantineLevel adds quarantines and the lineage of a master.
	quarantineLevel = 12
	// typedReasonsLevel adds typed fields for facts that earlier levels recorded only in sentences.
	typedReasonsLevel = 12

	// dataEvidenceLevel adds the size and the function libraries of a branch, the branch of an adoption,
	// two causes of a quarantine, and the end of a quarantine whose keys have expired. A guess then applies to
	// every copy, and an open failover prevents only the quarantine of its candidate.
	dataEvidenceLevel = 13
	// quarantinedMemberLevel lets an automatic failover promote a quarantined member of the in-sync
	// set.
	quarantinedMemberLevel = 13
	// demotedMasterFenceLevel lets an automatic failover ignore the fence of a master that has become a
	// replica.
	demotedMasterFenceLevel = 13

	// duplicateAddressLevel drops a second address of a process even if a switch has already recorded its run ID
	// for both addresses, and prefers to keep an isolated address.
	duplicateAddressLevel = 14
	// reopenedLossLevel turns the exact loss of a failover into a lower bound if its old master is a master again.
	reopenedLossLevel = 14
	// replacedDataLevel records the last data restore, and the instances that still have the replaced data.
	replacedDataLevel = 14
)
