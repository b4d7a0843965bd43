package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// Failover is the state of an open failover, and its record in the history once it has ended.
type Failover struct {
	OperationID string
	Epoch       uint64
	Kind        raftlogv1.FailoverKind
	From, To    Addr
	// Switched is set once SwitchMaster has been committed, which makes To the master.
	Switched bool
	Reason   string
	// Votes are the votes against From at the time when the failover began.
	Votes      []Vote
	Candidates []Candidate
	Steps      []Step
	Outcome    raftlogv1.FailoverOutcome
	EndReason  string
	Loss       Loss
	// Leader is the Raft server ID of the node that began the failover.
	Leader string
	// Replaces is the epoch of the open failover that this one replaced, or 0.
	Replaces uint64
	// OldOffset is the old master's last observed offset before the failover, or -1 if it was never
	// observed. OldReplID is the old master's replication ID.
	OldOffset      int64
	OldOffsetAgeMs int64
	OldReplID      string
	PromotedOffset int64
	// MaxWaitMs is how long a switchover may take until its candidate is promoted. It is 0 for
	// other kinds.
	MaxWaitMs int64
	// LostRunID is the old master's run ID if it was replaced because it restarted without its
	// data. Otherwise it is empty.
	LostRunID string
	// Actor is the user who requested the failover. It is empty for the cluster's own failovers,
	// and below [failoverActorLevel].
	Actor string
	// Kept describes where the old master's unreplicated writes were saved. It is empty if none
	// were saved.
	Kept string
	// KeptFiles lists the files that Kept describes. It is empty before [typedReasonsLevel].
	KeptFiles KeptFiles
	// NoData and FirstReason are set from [typedReasonsLevel] on. Read them with
	// [Failover.FoundNoData] and [Failover.OriginalReason].
	NoData      bool
	FirstReason string
	// Drill is set if a drill caused the failover.
	Drill bool
	// Failback is set in a switchover that the cluster began to return the master to its home zone.
	Failback bool
	// Dropped is the period of writes that the candidate was missing.
	Dropped Dropped
	// LastInSyncAtMs is a time at which the old master had no write that the new master is missing, or 0 if no such
	// time is known. It is only displayed. Unlike Dropped, it is no estimate.
	LastInSyncAtMs int64
	// InSync is set if the candidate was a member of the in-sync set when the failover began.
	// Durability is set at the switch.
	InSync     bool
	Durability Durability

	ODownAtMs     int64
	BegunIndex    uint64
	BegunAtMs     int64
	SwitchedIndex uint64
	SwitchedAtMs  int64
	EndedIndex    uint64
	EndedAtMs     int64
}

// Candidate describes a replica as it was measured when the failover was decided.
type Candidate struct {
	Addr   Addr
	Chosen bool
	// Rejection is the code of the reason why the replica was not chosen, and Detail explains it.
	// Both are empty for the chosen replica.
	Rejection string
	Detail    string
	Offset    int64
	Priority  int
	RunID     string
	AgeMs     int64
	// BehindBytes is the replica's lag according to the observed offsets. BehindMs is how long the
	// replica had received nothing. -1 means unknown.
	BehindBytes int64
	BehindMs    int64
}

// Step is one action that was performed during a failover.
type Step struct {
	Name     string
	Instance Addr
	// AtMs is when the step ended, relative to the failover's BegunAtMs. TookMs is its duration.
	// Both are in milliseconds.
	AtMs   float64
	TookMs float64
	Detail string
}

// Loss is the amount of the old master's writes that a failover may have lost.
type Loss struct {
	Kind  raftlogv1.LossKind
	Bytes int64
}
