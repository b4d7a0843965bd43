package raftfsm

import "cmp"

// These are the kinds of events. They use Redis Sentinel's name if it has an equivalent event.
const (
	EventMonitor          = "+monitor"
	EventUnmonitor        = "-monitor"
	EventSet              = "+set"
	EventReset            = "+reset-master"
	EventSlave            = "+slave"
	EventForget           = "-slave"
	EventSDown            = "+sdown"
	EventSDownEnd         = "-sdown"
	EventODown            = "+odown"
	EventODownEnd         = "-odown"
	EventAuth             = "+auth-rejected"
	EventAuthEnd          = "-auth-rejected"
	EventReboot           = "+reboot"
	EventRoleChange       = "+role-change"
	EventNewEpoch         = "+new-epoch"
	EventTryFailover      = "+try-failover"
	EventSelected         = "+selected-slave"
	EventPromoted         = "+promoted-slave"
	EventSwitch           = "+switch-master"
	EventReconfDone       = "+slave-reconf-done"
	EventConvert          = "+convert-to-slave"
	EventFix              = "+fix-slave-config"
	EventFailoverEnd      = "+failover-end"
	EventFailoverTimeout  = "+failover-end-for-timeout"
	EventFailoverAbort    = "-failover-abort"
	EventPause            = "+pause"
	EventResume           = "-pause"
	EventMaintenance      = "+maintenance"
	EventMaintenanceEnd   = "-maintenance"
	EventHold             = "+hold"
	EventAdopt            = "+adopt-master"
	EventConflict         = "+instance-conflict"
	EventStep             = "+failover-step"
	EventNode             = "+sentinel"
	EventNodeGone         = "-sentinel"
	EventDrain            = "+node-drain"
	EventDrainEnd         = "-node-drain"
	EventNodeRepaired     = "+node-repaired"
	EventZoneDrain        = "+zone-drain"
	EventZoneDrainEnd     = "-zone-drain"
	EventReportsExpired   = "+reports-expired"
	EventFeatureLevel     = "+feature-level"
	EventNewDefaults      = "+new-defaults"
	EventFounded          = "+founded"
	EventRestored         = "+restored"
	EventRecovered        = "+recovered"
	EventConfigure        = "+configure"
	EventQuorumImpossible = "+quorum-impossible"
	EventSentinels        = "+sentinels-active"
	EventFence            = "+fence"
	EventSyncSet          = "+sync-set"
	EventAwait            = "+await-master"
	EventQuarantine       = "+quarantine"
	EventQuarantineEnd    = "-quarantine"
	EventDetach           = "+detach"
	EventDetachEnd        = "-detach"
	EventDataRestored     = "+data-restored"
	EventGuess            = "+guess-master"

	EventRedisUsers           = "+redis-users"
	EventRedisUsersReverted   = "+redis-users-reverted"
	EventRedisUsersReinstated = "+redis-users-reinstated"
)

// Cursor is the position of an event: the index of its log entry, and its number within that entry.
// Events are ordered by cursor.
type Cursor struct {
	Index   uint64
	Ordinal uint32
}

// Compare orders cursors.
func (c Cursor) Compare(d Cursor) int {
	return cmp.Or(cmp.Compare(c.Index, d.Index), cmp.Compare(c.Ordinal, d.Ordinal))
}

// Event describes a change of the state to operators and clients.
type Event struct {
	Cursor
	Kind string
	// AtMs is the time on the proposer's clock, in Unix milliseconds.
	AtMs   int64
	Master string
	// Instance is the instance that the event is about, and Role is its committed role in the
	// group. MasterAddr is the committed master at the time of the event.
	Instance   Addr
	Role       Role
	MasterAddr Addr
	// Node is the Raft server ID of the node whose vote or membership the event is about.
	Node string
	// Actor is the Raft server ID of the node that proposed the entry.
	Actor string
	// By is the user who issued the command, as user@address. It is empty for the cluster's own
	// actions, and below [eventUserLevel].
	By    string
	Epoch uint64
	// From and To are the old and the new master in a switch. If only the master's announced
	// address has changed, they are the old and the new announced address.
	From, To Addr
	// These are the IP addresses that clients were given in place of the host names in Instance,
	// MasterAddr, From and To. They are stored in the event, because the group may be gone or have
	// other addresses by the time the event is read.
	InstanceIP, MasterIP, FromIP, ToIP string

	Cause Cause
	// ReportedRole is the new role in a role change, from [typedReasonsLevel] on. See
	// [Event.ReportsOwnRole].
	ReportedRole Role
	// Detail is the end of Sentinel's payload, such as "#quorum 2/2", or a reason.
	Detail string
	// OffsetMs is the time since the failover began, in milliseconds, for an event of a failover.
	OffsetMs float64
}
