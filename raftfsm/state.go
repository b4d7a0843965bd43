package raftfsm

import (
	"iter"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// State is the complete replicated state at one log index. It is immutable. The zero value is not
// usable; see [New].
type State struct {
	index            uint64
	level            uint32
	cluster          Cluster
	formerClusterIDs []string // IDs of lost clusters that were recovered as this one
	epoch            uint64
	term             uint64 // term of the latest Mark command
	atMs             int64  // proposal time of the latest command
	servers          []Server
	settings         settingValues
	users            []User
	proxies          []Proxy
	legacyProxies    []Proxy // see IsLegacyProxy
	zoneMap          []MappedZone
	zoneDrains       []*Pause
	failingBack      string // name of the master with an open failback
	// delivered is the cursor of the last event that was delivered to the webhooks.
	delivered Cursor

	nodes      *iradix.Tree[*Node]
	masters    *iradix.Tree[*Master]
	withVotes  *iradix.Tree[*Master] // the masters that have votes
	owners     *iradix.Tree[string]  // instance address -> name of its group
	processes  *iradix.Tree[string]  // (run ID, group name) -> group name
	tombstones *iradix.Tree[uint64]  // removed name -> index of the removal
	changes    chunks[change]        // oldest first; a name can occur more than once
	events     eventRing
	archive    archive

	// These records are not part of a [Master], so that they change no revision and outlast a restore.
	backups   *iradix.Tree[BackupHistory] // by master name; the cluster state has the empty name
	rotations *iradix.Tree[[]Rotation]    // by master name, each in user order
}

// Cluster is the identity of a cluster.
type Cluster struct {
	// ID is assigned when the cluster is founded or recovered, and identifies the cluster to its
	// nodes. A restore does not change it, so a node that has not applied the restore yet still
	// belongs to the cluster.
	ID   string
	Name string
	// PublicID identifies the cluster to clients. Revisions, cursors and epochs are comparable only
	// under the same PublicID. It equals ID until a backup is restored, or a node reports that committed
	// entries were lost. Each of these assigns a new one.
	PublicID string
}

// Server is a member in the Raft configuration, which alone determines membership and voting
// rights.
type Server struct {
	ID      string
	Address string
	Voter   bool
}

// Node is the information that a member has registered about itself.
type Node struct {
	// RaftID is the Raft server ID: the node's name and an incarnation that is created with its
	// data directory.
	RaftID string
	// NodeID is the name operators see.
	NodeID   string
	Raft     Addr
	GRPC     Addr
	RESP     Addr
	HTTP     Addr
	Version  string
	MaxLevel uint32
	// Zone is empty if the node has none.
	Zone string
	// ReportBase is the index of the node's last applied report or expiry. Its next report must
	// name this index.
	ReportBase uint64
	Revision   uint64
	// Drain is set while the node is drained. The node then gives up leadership and does not seek
	// it. The drain of its zone has the same effect: see [State.DrainOf].
	Drain *Pause
}

// Master is one monitored group: a master and its replicas.
type Master struct {
	Name    string
	Options Options
	// Generation is the index of the last change that invalidated earlier verdicts, such as
	// Monitor, Reset, SwitchMaster, Adopt, or a change of a detection option.
	Generation uint64
	// Revision is the index of the last change to the group.
	Revision uint64
	// Address is the address of the committed master.
	Address Addr
	// Epoch is the epoch in which Address became the master. It is 0 before the first failover.
	Epoch uint64
	// Instances lists the instances of the group, including the master, in address order.
	Instances []Instance
	// Votes lists the nodes' votes against instances of the group, sorted by instance and then
	// node.
	Votes []Vote
	// ODown is the index at which the master became objectively down, or 0 if it is not down.
	ODown     uint64
	ODownAtMs int64
	// Failover is the open failover, or nil.
	Failover *Failover
	// History holds closed failovers, oldest first.
	History []*Failover
	// AutomaticAtMs and AutomaticBeforeMs are the switch times of the last and the second-to-last
	// automatic failover, on the clocks of their leaders. They are 0 if there was no such failover,
	// or if it happened below [cooldownLevel]. They are stored separately because the archive may
	// drop the failovers' records.
	AutomaticAtMs     int64
	AutomaticBeforeMs int64

	// Pause and Hold are set while the group is paused or held. Both suspend automatic actions.
	Pause *Pause
	Hold  *Pause
	// Enforce is set after a hold is resolved or a master is adopted. The leader then repoints all
	// other instances to the committed master, even those that report the master role. Enforce is
	// cleared once the instances have been seen in their committed roles.
	Enforce bool
	// Restored is set if the group comes from a backup or a recovered cluster, until its instances
	// have been seen in their committed roles. Meanwhile no instance is dropped for being absent
	// from the committed master's list, because that master may be the wrong one.
	Restored bool
	// Unverified is set until the instance at the configured address has been checked. No instance
	// is reconfigured before the leader has found the master.
	Unverified bool
	// Fence lists the replicas that the master needs in order to accept writes. If it is nil, the
	// master needs none, and any replica may be promoted.
	Fence *Fence
	// Sync is the in-sync set. It is set exactly if the option sync-replication is not off.
	Sync *SyncSet
	// RedisUsers is set if the option replicate-users is on, once the master's users have been read.
	RedisUsers *RedisUsers
	// Await is set while a failover is delayed to wait for the failed master.
	Await *Await
	// FailbackSuspensions keep the master from being switched back to its home zone. One without an
	// expiry time comes from an operator's switchover, and is always the first.
	FailbackSuspensions []*Pause
	// Lineage records where the master's data came from.
	Lineage Lineage
	// SavedWrites is the end of the last replication history whose extra writes were all saved to a file.
	SavedWrites Position
	// Guessed is set when a master is chosen by key count alone. It is cleared once every replica
	// is quarantined or has been in sync; below [dataEvidenceLevel], by the first quarantine.
	Guessed bool
	// LastRestore identifies the data of the last data restore.
	LastRestore DataRestore
	// RevertedPromotion is the last one in the group, or nil.
	RevertedPromotion *RevertedPromotion
	// OwnLimits holds the write limits that instances had before the fence changed them, in address
	// order. A former master's record is kept when it leaves the group, because it may come back
	// with the fence's limits.
	OwnLimits []InstanceLimits
	// Conflicts lists the addresses that the master lists as replicas but that cannot join the
	// group. Such an address belongs to another group ([Master.Disputed]), is a second address of
	// an instance in this group, or is waiting for room.
	Conflicts []Conflict

	legacy        bool     // see [State.IsLegacyMaster]
	legacyRenames []string // sorted commands; see [State.IsLegacyName]
}

// Instance is a Redis server in a group, with the facts that it reports about itself.
type Instance struct {
	Addr  Addr
	RunID string
	Role  Role
	// ReplID and ReplID2 are master_replid and master_replid2; SecondOffset is second_repl_offset.
	ReplID       string
	ReplID2      string
	SecondOffset int64
	// SyncedReplID is the replication ID under which the instance was last seen in sync with its
	// master. It is empty if that never happened.
	SyncedReplID string
	// Disconnected is set if the replica stopped receiving the history SyncedReplID while that master was still
	// serving. See [Instance.WasConnectedTo].
	Disconnected bool
	// KeptReplID is the replication ID under which the instance was last in sync, provided that its
	// AOF has been complete since then. It is empty otherwise. An AOF stores no replication ID, so
	// after a restart only this field shows whose data the instance has.
	KeptReplID string
	// Member is set once this cluster has seen the group's data at this address, or has had it as
	// the committed master. See [Master.IsMember].
	Member bool
	// RoleBefore is the role that the instance had before a restart brought it back in another
	// role. It is reset to RoleUnknown when the instance has that role again, or takes part in a
	// change of master.
	RoleBefore Role
	// SafeStartRunID is the run ID of the last process that a node saw start as a replica of the unused
	// address, [QuarantineAddr]. It is empty if there was none, or if a later start has shown that the
	// instance no longer starts that way.
	SafeStartRunID string
	// SafeRestartSetup is the last change that sentinelctl has made to the way in which the instance starts.
	// A later start can reset it; see [Master.safeRestartSetupAfter].
	SafeRestartSetup SafeRestartSetup
	// RewrittenRunID is the run ID that the instance had when config-rewrite was last turned off. The
	// configuration file may have gained a replicaof line since that process started.
	RewrittenRunID string
	// Replaced is set if a different process has taken over the address since the group's data was
	// seen there, and that process has shown none of the data.
	Replaced bool
	// ZeroPriority is set if the instance had replica-priority 0 when it was last read as a replica.
	ZeroPriority bool
	// PredatesRestore is set from a data restore until the instance is seen to have resynced, or is promoted.
	PredatesRestore bool
	// TakenAtMs holds the last two times, newest first, at which the instance was found replicating
	// from a master outside the group and was repointed. 0 means none. The times are reset when its
	// maintenance ends.
	TakenAtMs [2]int64
	// Unconfirmed is set if the instance is known from before a Reset or a restore, or from another
	// control plane, and the master has not listed it since.
	Unconfirmed bool
	// Since is the log index at which the instance was added.
	Since uint64
	// IP is the address that the host name last resolved to. It is empty if the host is an IP
	// address, or if no result has been committed yet.
	IP string
	// Maintenance is set while the instance is in maintenance mode. It is then not promoted,
	// repointed or reported as down.
	Maintenance *Pause
	// Quarantine is set while the instance keeps data that the master never had. The instance is
	// not resynced, gets no clients, and is promoted only manually. [State.MayPromoteQuarantined] has
	// the exception.
	Quarantine *Quarantine
	// Detached is set while the replica is kept from resyncing from a failed or replaced master, or during a hold.
	// Unlike a quarantined instance, it stays a candidate and returns automatically. An instance is never both.
	Detached bool
	// Compatibility shows whether the instance is suitable for synchronous mode.
	Compatibility Compatibility
	// Waiver allows the instance's next resync without a quarantine.
	Waiver Waiver
	// Zone is the instance's zone, or empty if it is unknown. ReportedZone is the availability_zone
	// in its INFO, which is one of the sources.
	ZoneSource   ZoneSource
	Zone         string
	ReportedZone string
}

// Vote is one node's committed verdict that an instance is down or rejects its credentials.
type Vote struct {
	Instance Addr
	// Node is the Raft server ID of the node that cast the vote.
	Node  string
	Cause Cause
	// SinceMs is when the condition began, and ReportedAtMs is when the report was proposed. Both
	// are Unix milliseconds on that node's clock.
	SinceMs      int64
	ReportedAtMs int64
	// Index is the log index of the report.
	Index uint64
}

// Pause records who suspended automatic actions, and why. It describes pauses, holds, maintenance
// and drains.
type Pause struct {
	// Actor is empty if the cluster itself acted.
	Actor   string
	Reason  string
	SinceMs int64
	// UntilMs is when the pause expires, in Unix milliseconds. 0 means that it lasts until it is
	// ended explicitly.
	UntilMs int64
	// EmptyMaster is set only in a hold. Read it with [Master.HeldForEmptyMaster].
	EmptyMaster bool
	// Zone is set in the drain of a zone, and in the maintenance that this drain began.
	Zone string
	// RestoreInstance is set only in the pause of a data restore. It is the instance that loads the
	// RDB file. RestoreMasterRunID is the master's run ID when that restore began.
	RestoreInstance    Addr
	RestoreMasterRunID string
}

// Conflict is an address that this group's master lists but that cannot join the group. Other names
// the group that owns the address. It names this group if the address is a duplicate or is waiting
// for room.
type Conflict struct {
	Addr  Addr
	Other string
	// Of is the instance of this group that Addr is a second address of. It is zero for other
	// conflicts, and below [perAddressConflictsLevel].
	Of Addr
}

// New returns the state before the first entry.
func New() *State {
	return &State{
		nodes:      iradix.New[*Node](),
		masters:    iradix.New[*Master](),
		withVotes:  iradix.New[*Master](),
		owners:     iradix.New[string](),
		processes:  iradix.New[string](),
		tombstones: iradix.New[uint64](),
		backups:    iradix.New[BackupHistory](),
		rotations:  iradix.New[[]Rotation](),
		archive:    archive{droppable: iradix.New[struct{}]()},
	}
}

// Index returns the index of the last applied entry.
func (s *State) Index() uint64 { return s.index }

// FeatureLevel returns the highest level at which commands may be proposed. It is 0 before the
// cluster is founded.
func (s *State) FeatureLevel() uint32 { return s.level }

// Cluster returns the cluster's identity. It is zero before the cluster is founded.
func (s *State) Cluster() Cluster { return s.cluster }

// RecoveredFrom reports whether the cluster with the given ID was lost and recovered as this
// cluster.
func (s *State) RecoveredFrom(id string) bool {
	return id != "" && slices.Contains(s.formerClusterIDs, id)
}

// Epoch returns the highest epoch that has been assigned.
func (s *State) Epoch() uint64 { return s.epoch }

// Term returns the Raft term of the latest leader that has committed a Mark entry.
func (s *State) Term() uint64 { return s.term }

// Delivered returns the cursor of the webhooks: every event up to it has been delivered.
func (s *State) Delivered() Cursor { return s.delivered }

// Servers returns the members in the Raft configuration, sorted by ID. The caller must not modify
// the slice.
func (s *State) Servers() []Server { return s.servers }

// IsVoter reports whether the server with the given Raft ID is a voter.
func (s *State) IsVoter(id string) bool {
	return slices.ContainsFunc(s.servers, func(v Server) bool { return v.ID == id && v.Voter })
}

// Voters returns the number of voting members in Raft's configuration, whether or not they are
// reachable.
func (s *State) Voters() int {
	n := 0
	for _, v := range s.servers {
		if v.Voter {
			n++
		}
	}
	return n
}

// MastersNeedingVoter returns the names, sorted, of the masters whose quorum is reachable now but
// would be unreachable without the member with the given Raft ID.
func (s *State) MastersNeedingVoter(without string) []string {
	if !s.IsVoter(without) {
		return nil
	}
	voters := s.Voters()
	var out []string
	for m := range s.Masters() {
		if m.Options.Quorum == voters {
			out = append(out, m.Name)
		}
	}
	return out
}

// Node returns the registered member with the given Raft server ID.
func (s *State) Node(raftID string) (*Node, bool) { return s.nodes.Get([]byte(raftID)) }

// NodeName returns the name of the node with the given Raft server ID, or the ID itself if the node
// is not registered.
func (s *State) NodeName(raftID string) string {
	if n, ok := s.Node(raftID); ok {
		return n.NodeID
	}
	return raftID
}

// Drained reports whether a member or its zone is drained, so that the member must not lead.
func (s *State) Drained(raftID string) bool {
	n, ok := s.Node(raftID)
	return ok && s.DrainOf(n) != nil
}

// DrainedNodes returns the names of the drained members, in Raft ID order.
func (s *State) DrainedNodes() []string {
	var out []string
	for n := range s.Nodes() {
		if s.DrainOf(n) != nil {
			out = append(out, n.NodeID)
		}
	}
	return out
}

// Nodes returns the registered members in Raft ID order.
func (s *State) Nodes() iter.Seq[*Node] { return treeValues(s.nodes) }

// Master finds a master by name.
func (s *State) Master(name string) (*Master, bool) { return s.masters.Get([]byte(name)) }

// Masters returns all masters in name order.
func (s *State) Masters() iter.Seq[*Master] { return treeValues(s.masters) }

// MastersWithVotes returns the masters that have a vote against any of their instances, in name
// order.
func (s *State) MastersWithVotes() iter.Seq[*Master] { return treeValues(s.withVotes) }

// MasterCount returns the number of masters.
func (s *State) MasterCount() int { return s.masters.Len() }

// Owner finds the group that an address belongs to, whatever its role in it.
func (s *State) Owner(a Addr) (*Master, bool) {
	name, ok := s.owners.Get([]byte(a.String()))
	if !ok {
		return nil, false
	}
	return s.Master(name)
}

// ProcessOwner finds a group that has an instance with the given run ID at any address. It skips
// the group whose name is passed as other. An empty run ID matches nothing.
func (s *State) ProcessOwner(runID, other string) (*Master, bool) {
	if runID == "" {
		return nil, false
	}
	it := s.processes.Root().Iterator()
	it.SeekPrefix([]byte(runID + "\x00"))
	for _, name, ok := it.Next(); ok; _, name, ok = it.Next() {
		if name != other {
			return s.Master(name)
		}
	}
	return nil, false
}

// Tombstone returns the log index at which the named master was removed, manually or by a restore,
// and whether such a removal is recorded.
func (s *State) Tombstone(name string) (uint64, bool) { return s.tombstones.Get([]byte(name)) }

// treeValues iterates over the values of a tree in key order.
func treeValues[T any](t *iradix.Tree[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		it := t.Root().Iterator()
		for _, v, ok := it.Next(); ok; _, v, ok = it.Next() {
			if !yield(v) {
				return
			}
		}
	}
}

// Instance returns a copy of the group's instance at a, and whether there is one.
func (m *Master) Instance(a Addr) (Instance, bool) {
	if in := m.InstanceRef(a); in != nil {
		return *in, true
	}
	return Instance{}, false
}

// InstanceRef returns a pointer to the group's instance at a, or nil if there is none. The caller
// must not modify the instance.
func (m *Master) InstanceRef(a Addr) *Instance {
	i, ok := slices.BinarySearchFunc(m.Instances, a, func(in Instance, a Addr) int { return in.Addr.Compare(a) })
	if !ok {
		return nil
	}
	return &m.Instances[i]
}

// Replicas returns the instances other than the committed master. The caller must not modify the
// slice, because it is a part of m.Instances if the master is first or last.
func (m *Master) Replicas() []Instance {
	for i := range m.Instances {
		if m.Instances[i].Addr != m.Address {
			continue
		}
		before, after := m.Instances[:i:i], slices.Clip(m.Instances[i+1:])
		if i == 0 {
			return after
		}
		return append(before, after...)
	}
	return slices.Clip(m.Instances)
}

// VotesAgainst returns all votes against the instance at a, in node order. Unlike
// [State.DownVotes], it includes votes of non-voters and votes about rejected credentials.
func (m *Master) VotesAgainst(a Addr) []Vote {
	var votes []Vote
	for _, v := range m.Votes {
		if v.Instance == a {
			votes = append(votes, v)
		}
	}
	return votes
}

// DownVotes returns how many current voters consider the instance at a down. Votes about rejected
// credentials do not count.
func (s *State) DownVotes(m *Master, a Addr) int {
	n := 0
	for _, v := range m.Votes {
		if v.Instance == a && CountsAsDown(v.Cause) && s.IsVoter(v.Node) {
			n++
		}
	}
	return n
}

// Disputed returns the addresses that the master lists as replicas and another group owns.
func (m *Master) Disputed() []Conflict {
	return slices.DeleteFunc(slices.Clone(m.Conflicts), func(c Conflict) bool { return c.Other == m.Name })
}

// IsODown reports whether the committed master is objectively down.
func (m *Master) IsODown() bool { return m.ODown != 0 }

// MayBeStale reports whether another instance may have replaced the recorded master: the group is held, or its state
// was restored or recovered and has not been confirmed yet. No advice may weaken synchronous mode then.
func (m *Master) MayBeStale() bool { return m.Hold != nil || m.Restored }

// PausedOrHeld reports whether automatic action is suspended, by a pause or a hold.
func (m *Master) PausedOrHeld() bool { return m.Pause != nil || m.Hold != nil }
