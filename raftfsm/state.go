package raftfsm

import (
	"iter"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// State is the whole replicated state at one index. It is immutable; the zero value is not usable, see [New].
type State struct {
	index            uint64
	level            uint32
	cluster          Cluster
	formerClusterIDs []string // ids of clusters that were lost and went on as this one
	epoch            uint64
	term             uint64 // of the latest Mark
	atMs             int64  // of the latest command
	servers          []Server
	// settings of the cluster, and the cursor of the webhooks
	settings  settingValues
	users     []User
	proxies   []Proxy
	delivered Cursor

	nodes      *iradix.Tree[*Node]
	masters    *iradix.Tree[*Master]
	withVotes  *iradix.Tree[*Master] // those of masters that have Votes
	owners     *iradix.Tree[string]  // instance address -> name of its group
	processes  *iradix.Tree[string]  // (run id, name) -> name of a group with that process
	tombstones *iradix.Tree[uint64]  // removed name -> index of the removal
	changes    chunks[change]        // what has changed, oldest first; some names have changed again since
	events     eventRing
	archive    archive
}

// Cluster is the identity of a cluster.
type Cluster struct {
	// ID was given when it was founded, or recovered. It is what nodes belong to: one that lags behind a restore still does.
	ID   string
	Name string
	// PublicID is the id that clients know the cluster by: revisions, cursors and epochs are given under it. It is ID until a backup
	// is restored, which takes the state back to where it was and begins another.
	PublicID string
}

// Server is a member of Raft's own configuration, which alone says who is a member and who votes.
type Server struct {
	ID      string
	Address string
	Voter   bool
}

// Node is what a member says of itself.
type Node struct {
	// RaftID is the Raft server id: the name plus an incarnation made with the data directory.
	RaftID string
	// NodeID is the name operators see.
	NodeID   string
	Raft     Addr
	GRPC     Addr
	RESP     Addr
	HTTP     Addr
	Version  string
	MaxLevel uint32
	// ReportBase is the index of the node's last applied report or expiry: the base of its next report.
	ReportBase uint64
	Revision   uint64
	// Drain, not nil: the node gives leadership up and is no candidate for it.
	Drain *Pause
}

// Master is one watched group: a master and its replicas.
type Master struct {
	Name    string
	Options Options
	// Generation is the index of the last change that makes earlier verdicts void: Monitor, Reset, SwitchMaster, Adopt,
	// and changes of detection options.
	Generation uint64
	// Revision is the index of the last change of anything here.
	Revision uint64
	// Address of the committed master.
	Address Addr
	// Epoch of the failover that made Address the master; 0 before the first.
	Epoch uint64
	// Instances of the group in address order, the master included.
	Instances []Instance
	// Votes that nodes hold against instances of the group, in (instance, node) order.
	Votes []Vote
	// ODown is the index at which the master became objectively down; 0 while it is not.
	ODown     uint64
	ODownAtMs int64
	// Failover is the open failover; nil for none.
	Failover *Failover
	// History holds closed failovers, oldest first.
	History []*Failover
	// AutomaticAtMs is when the last automatic failover switched and AutomaticBeforeMs when the one before it did, by the clocks
	// of their leaders; 0 for none, and for those below feature level 3. The archive may drop their records, not these.
	AutomaticAtMs     int64
	AutomaticBeforeMs int64

	Pause *Pause
	Hold  *Pause
	// Enforce: after a hold, the instances are to follow the committed master whatever they say, until they were seen to.
	Enforce bool
	// Restored: it came out of a backup, or of a cluster that was recovered, and was not seen yet to be as committed. No instance
	// is dropped because the committed master does not list it: that one may be the wrong one.
	Restored bool
	// Unverified: nobody has looked at the instance at its address yet. No instance gets an order until the leader has found the master.
	Unverified bool
	// Fence says on which replicas the master's writes depend; nil where they depend on none, and every replica may be promoted.
	Fence *Fence
	// Await says until when the master, which is down, is waited for; nil where it is not.
	Await *Await
	// Lineage records where the master's data came from.
	Lineage Lineage
	// Guessed is set if the master was chosen by key count alone, until one other copy is quarantined.
	Guessed bool
	// OwnLimits are the settings that instances had before the fence changed them, in address order. They are kept when an instance leaves the group: it may
	// come back with those of the fence.
	OwnLimits []InstanceLimits
	// Conflicts are addresses that the master lists as replicas and that do not join: another group owns them ([Master.Disputed]), or they are
	// further addresses of instances of this one, or wait until there is room.
	Conflicts []Conflict
}

// Instance is a Redis of a group, with the facts it states of itself.
type Instance struct {
	Addr  Addr
	RunID string
	Role  Role
	// ReplID and ReplID2 are master_replid and master_replid2; SecondOffset is second_repl_offset.
	ReplID       string
	ReplID2      string
	SecondOffset int64
	// SyncedReplID is the replication id under which it was last seen in sync with its master; "" for never.
	SyncedReplID string
	// KeptReplID is the replication id under which it was last in sync with its append-only file complete since; "" for never. An AOF keeps no
	// replication id, so that after a restart this alone shows whose data it has.
	KeptReplID string
	// Member: this cluster has itself found data of the group there, or had it as the committed master ([Master.Belongs]).
	Member bool
	// RoleBefore is the role that it had here before a restart brought it back in another one, and until it has that role again or is given
	// the other by a decision; RoleUnknown for none.
	RoleBefore Role
	// Replaced: another process has the address since data of the group was read there, and has shown none of it.
	Replaced bool
	// TakenAtMs is when it was found to follow a master outside the group, and was told to come back, the last two times, the newest first; 0 for
	// none. It is counted anew once it was left alone.
	TakenAtMs [2]int64
	// Unconfirmed: known from before a Reset or a restore, or to another control plane, and not listed by the master since.
	Unconfirmed bool
	// Since is the index at which it became known.
	Since uint64
	// IP is what its host name was last resolved to; "" where the host is an address, or before that was committed.
	IP string
	// Maintenance, not nil: it is no candidate, is not repointed and not reported.
	Maintenance *Pause
	// Quarantine is set while the instance keeps data that the master never had. It is not resynced, gets no clients, and is promoted only by command.
	Quarantine *Quarantine
	// Waiver allows its next resync without a quarantine.
	Waiver Waiver
}

// Vote is the verdict that one node holds against one instance.
type Vote struct {
	Instance Addr
	// Node is the Raft server id of its holder.
	Node  string
	Cause Cause
	// SinceMs: Unix milliseconds on the holder's clock; ReportedAtMs likewise, when it proposed the report.
	SinceMs      int64
	ReportedAtMs int64
	// Index of the report.
	Index uint64
}

// Pause says who made the cluster observe and not act, and why.
type Pause struct {
	// Actor is "" for the cluster itself.
	Actor   string
	Reason  string
	SinceMs int64
	// UntilMs is 0 for "until resumed".
	UntilMs int64
	// EmptyMaster is set only in a hold. Read it with [Master.HeldForEmptyMaster].
	EmptyMaster bool
}

// Conflict is an address that this group's master lists and the group Other owns. Other may be this group.
type Conflict struct {
	Addr  Addr
	Other string
	// Of is the instance of this group that Addr is another address of; zero for none, and before feature level 9.
	Of Addr
}

// Failover is one failover, from its decision to its end, and then its record.
type Failover struct {
	OperationID string
	Epoch       uint64
	Kind        raftlogv1.FailoverKind
	From, To    Addr
	// Switched: SwitchMaster is committed; To is the master.
	Switched bool
	Reason   string
	// Votes held against From when the failover was opened.
	Votes      []Vote
	Candidates []Candidate
	Steps      []Step
	Outcome    raftlogv1.FailoverOutcome
	EndReason  string
	Loss       Loss
	// Leader is the Raft server id of the node that opened the failover.
	Leader   string
	Replaces uint64
	// OldOffset is the old master's offset as last seen before the failover, -1 for never; OldReplID its replication id.
	OldOffset      int64
	OldOffsetAgeMs int64
	OldReplID      string
	PromotedOffset int64
	// MaxWaitMs is how long a switchover may take until its candidate is promoted; 0 for the other kinds.
	MaxWaitMs int64
	// LostRunID is the process of the old master where that was replaced because it came back without its data; "" otherwise.
	LostRunID string
	// Actor is who ordered it; "" for the cluster itself, and before feature level 3.
	Actor string
	// Kept says where the writes are that only the old master had; "" where none were kept.
	Kept string
	// KeptFiles lists the files that Kept describes. It is empty before [TypedReasonsLevel].
	KeptFiles KeptFiles
	// NoData and FirstReason are set from [TypedReasonsLevel] on. Read them with [Failover.FoundNoData] and
	// [Failover.OriginalReason].
	NoData      bool
	FirstReason string
	// Drill: a drill brought it about.
	Drill bool
	// Dropped is the period of writes that the candidate was missing.
	Dropped Dropped

	ODownAtMs     int64
	BegunIndex    uint64
	BegunAtMs     int64
	SwitchedIndex uint64
	SwitchedAtMs  int64
	EndedIndex    uint64
	EndedAtMs     int64
}

// Candidate is a replica as measured when a failover was decided.
type Candidate struct {
	Addr   Addr
	Chosen bool
	// Rejection is a code, Detail the words; empty for the chosen one.
	Rejection string
	Detail    string
	Offset    int64
	Priority  int
	RunID     string
	AgeMs     int64
	// BehindBytes is what it lacked of the master's stream by what was seen of both, BehindMs for how long it had received
	// nothing; -1 for unknown.
	BehindBytes int64
	BehindMs    int64
}

// Step is one thing that was done.
type Step struct {
	Name     string
	Instance Addr
	// AtMs is when it ended, from the failover's BegunAtMs; TookMs how long it took. Milliseconds.
	AtMs   float64
	TookMs float64
	Detail string
}

// Loss is what may be lost of the old master's writes.
type Loss struct {
	Kind  raftlogv1.LossKind
	Bytes int64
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
		archive:    archive{droppable: iradix.New[struct{}]()},
	}
}

// Index is that of the last entry applied.
func (s *State) Index() uint64 { return s.index }

// FeatureLevel returns the level at which commands may be proposed; 0 before the cluster is founded.
func (s *State) FeatureLevel() uint32 { return s.level }

// Cluster returns the cluster's identity; zero before it is founded.
func (s *State) Cluster() Cluster { return s.cluster }

// WasCluster reports whether the cluster with the id was lost, and went on as this one.
func (s *State) WasCluster(id string) bool {
	return id != "" && slices.Contains(s.formerClusterIDs, id)
}

// Epoch returns the highest failover epoch ever given.
func (s *State) Epoch() uint64 { return s.epoch }

// Delivered returns the cursor of the webhooks: every event up to it has been delivered.
func (s *State) Delivered() Cursor { return s.delivered }

// Servers returns the members by Raft's configuration, in id order. The caller must not change the slice.
func (s *State) Servers() []Server { return s.servers }

// IsVoter reports whether the Raft server id votes.
func (s *State) IsVoter(id string) bool {
	return slices.ContainsFunc(s.servers, func(v Server) bool { return v.ID == id && v.Voter })
}

// Voters counts them.
func (s *State) Voters() int {
	n := 0
	for _, v := range s.servers {
		if v.Voter {
			n++
		}
	}
	return n
}

// Stranded returns the masters, in name order, whose quorum the voters can reach now and could not without the given member.
func (s *State) Stranded(without string) []string {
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

// Node finds a member by its Raft server id.
func (s *State) Node(raftID string) (*Node, bool) { return s.nodes.Get([]byte(raftID)) }

// NodeName returns the operators' name of a Raft server id, or the id itself where it is not registered.
func (s *State) NodeName(raftID string) string {
	if n, ok := s.Node(raftID); ok {
		return n.NodeID
	}
	return raftID
}

// Drained reports whether a member is to lead no more.
func (s *State) Drained(raftID string) bool {
	n, ok := s.Node(raftID)
	return ok && n.Drain != nil
}

// DrainedNodes returns the operators' names of the members that are drained, in Raft id order.
func (s *State) DrainedNodes() []string {
	var out []string
	for n := range s.Nodes() {
		if n.Drain != nil {
			out = append(out, n.NodeID)
		}
	}
	return out
}

// Nodes returns the registered members in Raft id order.
func (s *State) Nodes() iter.Seq[*Node] { return treeValues(s.nodes) }

// Master finds a master by name.
func (s *State) Master(name string) (*Master, bool) { return s.masters.Get([]byte(name)) }

// Masters are all of them in name order.
func (s *State) Masters() iter.Seq[*Master] { return treeValues(s.masters) }

// MastersWithVotes returns the masters with a verdict against an instance of theirs, in name order.
func (s *State) MastersWithVotes() iter.Seq[*Master] { return treeValues(s.withVotes) }

// MasterCount counts them.
func (s *State) MasterCount() int { return s.masters.Len() }

// Owner finds the group that an address belongs to, whatever its role in it.
func (s *State) Owner(a Addr) (*Master, bool) {
	name, ok := s.owners.Get([]byte(a.String()))
	if !ok {
		return nil, false
	}
	return s.Master(name)
}

// ProcessOwner finds a group, other than the one named, that has the process with the run id under whatever address.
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

// Tombstone reports whether a name was removed by hand, and at which index.
func (s *State) Tombstone(name string) (uint64, bool) { return s.tombstones.Get([]byte(name)) }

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

// Instance finds an instance of the group.
func (m *Master) Instance(a Addr) (Instance, bool) {
	if in := m.Record(a); in != nil {
		return *in, true
	}
	return Instance{}, false
}

// Record returns the group's own record of an instance, nobody's to change; nil where it has none.
func (m *Master) Record(a Addr) *Instance {
	i, ok := slices.BinarySearchFunc(m.Instances, a, func(in Instance, a Addr) int { return in.Addr.Compare(a) })
	if !ok {
		return nil
	}
	return &m.Instances[i]
}

// Replicas returns the instances other than the committed master.
func (m *Master) Replicas() []Instance {
	return slices.DeleteFunc(slices.Clone(m.Instances), func(in Instance) bool { return in.Addr == m.Address })
}

// VotesAgainst returns the verdicts held against one instance, in node order.
func (m *Master) VotesAgainst(a Addr) []Vote {
	return slices.DeleteFunc(slices.Clone(m.Votes), func(v Vote) bool { return v.Instance != a })
}

// DownVotes counts the voters of s whose verdict against a counts towards objective down.
func (s *State) DownVotes(m *Master, a Addr) int {
	n := 0
	for _, v := range m.Votes {
		if v.Instance == a && Counts(v.Cause) && s.IsVoter(v.Node) {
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

// Resting reports whether automatic action is suspended, by a pause or a hold.
func (m *Master) Resting() bool { return m.Pause != nil || m.Hold != nil }
