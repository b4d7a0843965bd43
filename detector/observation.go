package detector

import (
	"cmp"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Observation is what this node last saw of one instance. Values are immutable once published.
type Observation struct {
	Addr raftfsm.Addr
	// Down is this node's own verdict; Cause and DownSince belong to it.
	Down      bool
	Cause     raftfsm.Cause
	DownSince time.Time
	// LatestCause is why the latest probe failed, even before the instance is down; zero if it
	// succeeded. Cause, in contrast, stays as it was at the verdict. See [Observation.CurrentCause].
	LatestCause raftfsm.Cause
	// Refusal is the error with which the instance now answers PING; [ReplyNone] if it does not.
	Refusal ReplyClass
	// Unseen is why this node cannot look at the instance for a reason of its own, UnseenSince since when; "" where it can.
	Unseen      string
	UnseenSince time.Time
	// AuthRejected: the instance lives and rejects our password or rights.
	AuthRejected bool
	// Handshake is why TLS fails where that is what it rejects; "" where it is the login.
	Handshake string
	// Fault is why it could not be asked the last time, or what was wrong with its answer, in words; "" since an acceptable one.
	Fault string
	// Connected: the probe connection stands.
	Connected bool
	// LastReply is when the last acceptable reply came; zero for never. LastReplyClass is the class of the last reply of any
	// kind, and LastAnyReply when that came.
	LastReply      time.Time
	LastAnyReply   time.Time
	LastReplyClass ReplyClass
	// LastPong is when it last answered as one that serves: +PONG.
	LastPong time.Time
	// Outage is the latest period in which it did not serve.
	Outage Outage
	// Writes is how far it had come as a master when.
	Writes Writes
	// LastPingSent is when the oldest unanswered PING was sent, or zero when none is pending.
	LastPingSent time.Time
	// PingTime is the round trip of the last answered probe; at rest what the kernel measured up to the last INFO.
	PingTime time.Duration
	// Info is the last INFO read, nil for never; InfoAt is when it arrived, or was asked for where nobody waited for it.
	Info   *Info
	InfoAt time.Time
	// Symptoms show whether its clients get errors or have to wait.
	Symptoms *Symptoms
	// Began is what its process said first.
	Began Beginning
	// Start describes its data at the last restart or promotion. It is nil only if Info is.
	Start *Start
	// RoleSince is when the role that Info says was first said; zero for never.
	RoleSince time.Time
	// Rebooted: its process replaced another one and has not given a +PONG since.
	Rebooted bool
	// Denied are the commands that a failover needs and that our user may not use there, in lower case, as this node found last.
	Denied []string
	// FormerLogin: it does not accept the login that was set, but the one before it, as this node found last.
	FormerLogin bool
	// SavesNothing: it writes no RDB file, not even when it is stopped in order, as this node found last.
	SavesNothing bool
	// Modules are the sorted names of the loaded modules, as this node last read them. The slice is nil if they are unknown, and empty if there are none.
	Modules []string
}

// Beginning is what a process said when it was first read, its data loaded.
type Beginning struct {
	RunID   string
	Changes int64
}

// Untouched reports whether the process that Info is of has taken no write since it started, as far as it says. Where one reading does not say, what has
// changed since the first one does.
func (o Observation) Untouched() bool {
	i := o.Info
	return i != nil && (i.Untouched || i.Changes > 0 && o.Began == Beginning{i.RunID, i.Changes})
}

// SilentFor is how long an instance must owe an answer to be named as silent, whatever its down-after. A slow command takes less.
const SilentFor = 5 * time.Second

// Silence is for how long the instance has owed this node an answer. The time since its last one alone says nothing: where there are many instances, each is
// asked rarely.
func (o Observation) Silence(now time.Time) time.Duration {
	switch {
	case o.Unseen != "":
		return 0
	case !o.LastPingSent.IsZero():
		return now.Sub(o.LastPingSent)
	case !o.Connected && !o.LastAnyReply.IsZero():
		return now.Sub(o.LastAnyReply)
	}
	return 0
}

// Judged reports whether there is any evidence of whether the instance lives.
func (o Observation) Judged() bool {
	return o.Down || o.Unseen == "" && (o.AuthRejected || !o.LastReply.IsZero() || !o.LastAnyReply.IsZero())
}

// CurrentCause returns why an instance that is down is failing now. Use it for people; decisions
// use Cause.
func (o Observation) CurrentCause() raftfsm.Cause { return cmp.Or(o.LatestCause, o.Cause) }

// Why describes why an instance that is down is failing now.
func (o Observation) Why() string {
	if fault := o.LastReplyClass.Fault(); fault != "" && o.CurrentCause() == raftfsm.CauseError {
		return fault
	}
	return cmp.Or(o.Fault, raftfsm.CauseWord(o.CurrentCause()))
}

// Rejects tells in words what an instance that lives has against us.
func (o Observation) Rejects() string {
	if o.Handshake != "" {
		return "fails the TLS handshake: " + o.Handshake
	}
	return "rejects sentineld (wrong credentials or missing ACL permissions)"
}

// ReplyClass is what a reply to a probe means.
type ReplyClass uint8

// The classes.
const (
	ReplyNone       ReplyClass = iota
	ReplyPong                  // +PONG: acceptable
	ReplyLoading               // -LOADING: acceptable, alive and not serving
	ReplyMasterDown            // -MASTERDOWN: acceptable, a replica that serves no stale data
	ReplyAuth                  // -NOAUTH, -WRONGPASS, -NOPERM: alive, rejects us
	ReplyBusy                  // -BUSY: blocked by a script or function
	ReplyMisconf               // -MISCONF: it cannot save its data, and takes no writes
	ReplyProtected             // -DENIED: protected mode
	ReplyOther                 // any other error: not acceptable
)

// Info holds the INFO sections server, replication, persistence, keyspace, memory, clients, stats and
// errorstats. A missing field has its zero value, or -1 for offsets and times.
type Info struct {
	// Version is the redis_version. A Valkey says 7.2.4 there for ever, and its own version in Valkey.
	Version string
	Valkey  string
	RunID   string
	Role    raftfsm.Role
	Uptime  time.Duration
	// NoConfigFile is true if the server runs without a configuration file, so CONFIG REWRITE fails.
	NoConfigFile bool

	Loading      bool
	AsyncLoading bool
	// LoadedPercent and LoadingLeft are Redis's estimates while it is loading.
	LoadedPercent int
	LoadingLeft   time.Duration
	Clients       Clients
	// LimitsWrites: as a master it refuses writes where fewer replicas are in sync than its min-replicas-to-write; GoodReplicas are in sync then.
	LimitsWrites bool
	GoodReplicas int
	// Saving: it writes an RDB file. Rewriting: it rewrites its AOF, or will as soon as it may.
	Saving    bool
	Rewriting bool
	// AOF: its append-only file is on. AOFComplete: that holds all of its data, too.
	AOF         bool
	AOFComplete bool
	// Untouched: its process has taken no write since it started, as one reading shows it; see [Observation.Untouched].
	Untouched bool
	// Changes are those since it wrote an RDB file, with those that it loaded from its append-only file. 0 where one reading reports whether it is untouched:
	// without such a file, and before Redis 7.0 unless keys expire.
	Changes int64
	// Written are the changes since it wrote or loaded an RDB file; those that it loaded from an append-only file count, too. AOFEmpty: that file is on, and
	// holds nothing.
	Written  int64
	AOFEmpty bool
	// AOFNew: that file began with this process, or with no key and without a preamble (aof-use-rdb-preamble no).
	AOFNew bool
	// LoadedNothing: its process has no append-only file and found no key in an RDB file, as Redis says since 7.0. All that it has was written since its start.
	LoadedNothing bool
	// Dump: its process has written an RDB file, or loaded keys from one.
	Dump bool
	// LastSave is when its process wrote an RDB file last, or else started, in Unix time by its own clock: only a change of it says anything.
	LastSave int64
	// Database is the one that has all keys; 0 where none does. Databases are those that have any.
	Database, Databases int
	// Keys are those of all databases; -1 where it does not say. Expiring are those of them that expire.
	Keys, Expiring int64
	// AverageTTL is a master's estimate of the remaining TTL of those keys; 0 if there is none.
	AverageTTL time.Duration
	// Size is how many bytes of memory its data takes, roughly; 0 where that was not read.
	Size int64

	ReplID       string
	ReplID2      string
	SecondOffset int64
	// Offset is slave_repl_offset of a replica, master_repl_offset of a master.
	Offset int64
	// BacklogFrom is the first offset that its replication backlog holds, BacklogSize how many bytes it holds; 0 for none.
	BacklogFrom, BacklogSize int64

	// Of a replica.
	MasterHost     string
	MasterPort     int
	MasterLinkUp   bool
	MasterLinkDown time.Duration // since when the link is down; -1 = never was up
	MasterLastIO   time.Duration // since the last byte from the master; -1 = unknown
	SyncInProgress bool
	Priority       int
	// Unannounced: it is not announced to clients (replica-announced no).
	Unannounced   bool
	FailoverState string

	// Replicas that a master lists, in its order.
	Replicas []ReplicaLine

	// Text is what it said in the sections server and replication, at most [MaxInfoText] bytes of it in whole lines.
	Text string
}

// ReplicaLine is one slaveN line of a master's INFO.
type ReplicaLine struct {
	Addr   raftfsm.Addr
	State  string
	Offset int64
	Lag    time.Duration
	// RDBChannel marks the connection on which a Valkey replica receives a dual-channel full resync. Valkey 8.1 ignores replica-announce-ip for this
	// connection, so Addr may not be the address that the replica announces.
	RDBChannel bool
}
