package detector

import (
	"cmp"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Observation is this node's latest knowledge of one instance. It is immutable once published.
type Observation struct {
	Addr raftfsm.Addr
	// Down is true if this node considers the instance down (SDOWN). Cause and DownSince are set
	// only then.
	Down      bool
	Cause     raftfsm.Cause
	DownSince time.Time
	// LatestCause is why the latest probe failed, even before the instance is down. It is zero if
	// the probe succeeded. Cause, in contrast, keeps the value that it had when the instance became
	// SDOWN. See [Observation.CurrentCause].
	LatestCause raftfsm.Cause
	// Refusal is the error that the instance currently returns for PING, or [ReplyNone].
	Refusal ReplyClass
	// LocalError is the local error that prevents this node from probing the instance, or "" if
	// there is none. LocalErrorSince is when probing became impossible.
	LocalError      string
	LocalErrorSince time.Time
	// AuthRejected is true if the instance is alive but rejects sentineld's credentials, ACL
	// permissions or TLS handshake. It is false while [Observation.IsDownByTLS].
	AuthRejected bool
	// TLSError is why the TLS handshake failed. It is "" if the rejection is not about TLS.
	TLSError string
	// TLSFailingSince is the time since which every TLS handshake has failed, or zero.
	TLSFailingSince time.Time
	// ConnCheck is the last check of a new connection, or nil. Replicas are checked while their master fails the
	// TLS handshake.
	ConnCheck *ConnCheck
	// Fault describes why the last probe failed or what was wrong with the reply. An acceptable
	// reply clears it.
	Fault string
	// Connected is true while the probe connection is established.
	Connected bool
	// LastReply is the time of the last acceptable reply, or zero if there was none. LastAnyReply
	// and LastReplyClass are the time and class of the last reply of any kind.
	LastReply      time.Time
	LastAnyReply   time.Time
	LastReplyClass ReplyClass
	// LastPong is the time of the last reply that showed the instance serving, such as +PONG.
	LastPong time.Time
	// Outage is the latest period in which the instance did not serve.
	Outage Outage
	// Writes records how the instance's offset advanced over time while it was a master.
	Writes Writes
	// LastPingSent is when the oldest unanswered PING was sent, or zero when none is pending.
	LastPingSent time.Time
	// ProbePeriod is the interval between two routine probes. With thousands of instances, it is longer
	// than down-after alone requires.
	ProbePeriod time.Duration
	// PingTime is the round-trip time of the last answered probe.
	PingTime time.Duration
	// PingStall and PendingStall are for how long this process may have been stalled during the last answered probe,
	// and during the probe that awaits its reply. That time shows nothing about the instance.
	PingStall, PendingStall time.Duration
	// RoundTrip is the estimated network round trip to the instance: see [RoundTripWindow].
	RoundTrip time.Duration
	// Info is the last INFO reading, or nil if there is none. InfoAt is when it was requested.
	Info   *Info
	InfoAt time.Time
	// InfoFailed is true if a later request for an INFO has ended without a reading.
	InfoFailed bool
	// Symptoms show whether the instance's clients get errors or have to wait.
	Symptoms *Symptoms
	// Stalls and KeyLosses are those that the instance had while it was the recorded master. They may be old.
	Stalls    Stalls
	KeyLosses KeyLosses
	// PortlessClients records since when the hosts in Info.PortlessHosts have been listed.
	PortlessClients PortlessClients
	// FirstReading holds values from the first reading of the current process.
	FirstReading FirstReading
	// Start describes the data at the last restart or promotion. It is nil only if Info is nil.
	Start *Start
	// Checkpoint is what this node's previous process has stored about the instance, or nil.
	Checkpoint *Checkpoint
	// LastMasterInfo is the last reading in which the current process served as a master, or nil.
	LastMasterInfo *Info
	// FullResync records the full resyncs of the current process.
	FullResync FullResync
	// RoleSince is when the instance first reported its current role, or zero if it never has.
	RoleSince time.Time
	// Denied lists the commands, in lower case, that a failover needs and that sentineld's user may
	// not run, as of this node's last check.
	Denied []string
	// Rebooted is true if the instance has restarted and has not replied +PONG since.
	Rebooted bool
	// FormerLogin is true if, at this node's last check, the instance accepted only the previous
	// credentials.
	FormerLogin bool
	// SavesNothing is true if, at this node's last check, RDB saving was disabled. The instance
	// then writes no RDB file even on a clean shutdown.
	SavesNothing bool
	// SettingsPending is true until this node has tried to read the settings of the current process. SavesNothing is
	// false until then.
	SettingsPending bool
	// Modules are the sorted names of the loaded modules, as this node last read them. The slice is
	// nil if they are unknown, and empty if there are none.
	Modules []string
	// MemoryLimit is the limit as this node last read it, or nil if it is unknown.
	MemoryLimit *MemoryLimit
	// Profile is the last requested reading of the settings and the load, or nil if there is none. It
	// may describe an earlier process.
	Profile *Profile
}

// MemoryLimit is an instance's maxmemory and maxmemory-policy.
type MemoryLimit struct{ Bytes, Policy string }

// FirstReading holds the values that a process reported in its first reading after loading its
// data.
type FirstReading struct {
	RunID   string
	Changes int64
}

// Untouched reports whether the current process has received no write since it started, according
// to INFO. If a single reading is inconclusive, the change counter is compared with that of the
// first reading.
func (o *Observation) Untouched() bool {
	i := o.Info
	return i != nil && (i.Untouched || i.Changes > 0 && o.FirstReading == FirstReading{i.RunID, i.Changes})
}

// IsVolatile reports whether the instance is known to have neither an AOF nor save points.
func (o *Observation) IsVolatile() bool {
	return o.Info != nil && !o.Info.MayHaveAOF() && o.SavesNothing
}

// CannotSave reports whether the instance rejects writes with MISCONF, or is parked for that reason. It may count
// as down, but still accepts INFO and REPLICAOF.
func (o *Observation) CannotSave() bool {
	return o.Refusal == ReplyMisconf || !o.Down && o.Info != nil && o.Info.IsParkedWithoutMisconf()
}

// IsParkedWithoutMisconf reports whether a replica of the unused address still cannot save, although it responds to
// PING. Before Redis 7.0, only a master returns MISCONF. Every full resync of such a replica would fail.
func (i *Info) IsParkedWithoutMisconf() bool {
	return i.SaveFailed && i.ReplicatesFromUnusedAddr() && !IsRedis7OrLater(i.Version)
}

// ReadSinceOutage reports whether there is an INFO from after the instance's last outage. An earlier
// INFO may come from a process that has exited.
func (o *Observation) ReadSinceOutage() bool { return o.Info != nil && o.InfoAt.After(o.Outage.Last) }

// UnresponsiveFor returns how long this node has been waiting for a reply from the instance, or 0
// if it is not waiting or a local error prevents probing. The time since the last reply is used
// only while the instance is disconnected, because probes are rare if there are many instances.
func (o *Observation) UnresponsiveFor(now time.Time) time.Duration {
	switch {
	case o.LocalError != "":
		return 0
	case !o.LastPingSent.IsZero():
		return now.Sub(o.LastPingSent)
	case !o.Connected && !o.LastAnyReply.IsZero():
		return now.Sub(o.LastAnyReply)
	}
	return 0
}

// IsUnreachable reports whether this node has failed to get any reply from the instance for
// [UnresponsiveAfter], regardless of down-after. Unlike [Observation.UnresponsiveFor], it spans connection
// attempts and local errors. An instance that has never replied is unreachable after the first failure.
func (o *Observation) IsUnreachable(now time.Time) bool {
	failing := o.LocalError != "" || o.LatestCause != 0 && o.Refusal == ReplyNone
	return failing && now.Sub(o.LastAnyReply) > UnresponsiveAfter || o.UnresponsiveFor(now) > UnresponsiveAfter
}

// HasEvidence reports whether the instance is down or has ever replied, even with an error. Earlier
// replies do not count while a local error prevents probing.
func (o *Observation) HasEvidence() bool {
	responded := o.AuthRejected || !o.LastReply.IsZero() || !o.LastAnyReply.IsZero()
	return o.Down || o.LocalError == "" && responded
}

// IsDownByTLS reports whether the instance is running, but is down because it fails the TLS handshake.
func (o *Observation) IsDownByTLS() bool { return o.Down && !o.TLSFailingSince.IsZero() }

// CurrentCause returns why an instance that is down is failing now. Use it for display and
// diagnosis; votes use Cause.
func (o *Observation) CurrentCause() raftfsm.Cause { return cmp.Or(o.LatestCause, o.Cause) }

// DownReason describes why an instance that is down is failing now, which may differ from the cause
// that made it SDOWN. It returns the specific fault, such as BUSY, if one is known, and otherwise
// the name of the cause.
func (o *Observation) DownReason() string {
	if fault := o.LastReplyClass.Fault(); fault != "" && o.CurrentCause() == raftfsm.CauseError {
		return fault
	}
	return cmp.Or(o.Fault, raftfsm.CauseName(o.CurrentCause()))
}

// RejectionReason describes why a live instance rejects sentineld, as a phrase that follows its
// name.
func (o *Observation) RejectionReason() string {
	if o.TLSError != "" {
		return "fails the TLS handshake: " + o.TLSError
	}
	return "rejects sentineld (wrong credentials or missing ACL permissions)"
}

// ReplyClass classifies the reply to a probe.
type ReplyClass uint8

// The reply classes. See [ReplyClass.Acceptable] for those that count as a sign of health.
const (
	ReplyNone       ReplyClass = iota
	ReplyPong                  // +PONG.
	ReplyLoading               // -LOADING: alive, but not serving yet.
	ReplyMasterDown            // -MASTERDOWN: a replica that does not serve stale data.
	ReplyAuth                  // -NOAUTH, -WRONGPASS or -NOPERM: alive, but rejects sentineld.
	ReplyBusy                  // -BUSY: blocked by a script or function.
	ReplyMisconf               // -MISCONF: cannot save its data, and rejects writes.
	ReplyProtected             // -DENIED: protected mode.
	ReplyOther                 // Any other error.
)

// Info holds the INFO sections server, replication, persistence, keyspace, memory, clients, stats
// and errorstats. A missing field has its zero value, or -1 for offsets and times.
//
// A node keeps one Info per instance, so the small fields are adjacent, which avoids padding.
type Info struct {
	// Version is the redis_version. Valkey always reports 7.2.4 there; its real version is in the
	// field Valkey.
	Version string
	Valkey  string
	// Zone is Valkey's availability_zone. It is empty if that is not a valid name for a zone.
	Zone   string
	RunID  string
	Uptime time.Duration
	Role   raftfsm.Role
	// NoConfigFile is true if the server runs without a configuration file, so CONFIG REWRITE
	// fails.
	NoConfigFile bool
	// ChartConfigFile is true if the configuration file has the path that the Helm chart uses.
	ChartConfigFile bool

	Loading      bool
	AsyncLoading bool
	// LoadedPercent is Redis's estimate while it is loading.
	LoadedPercent uint8
	// Saving is true during a background RDB save. Rewriting is true if an AOF rewrite is running
	// or scheduled.
	Saving    bool
	Rewriting bool
	// SaveFailed is true if the last RDB save or the last write to the AOF failed. Whether the instance rejects
	// writes for that reason depends on its settings: see [Observation.CannotSave].
	SaveFailed bool
	// AOF is true if the append-only file is enabled, and AOFComplete if the file also contains the
	// whole dataset. Both are false while the instance is loading: see [Info.MayHaveAOF].
	AOF         bool
	AOFComplete bool
	// Untouched is true if this reading alone shows that the process has received no write since it
	// started. See [Observation.Untouched].
	Untouched bool
	// LimitsWrites is true if the instance, as a master, rejects writes while it has fewer than
	// min-replicas-to-write replicas in sync. GoodReplicas is then the number of such replicas.
	LimitsWrites bool
	GoodReplicas int
	Clients      Clients
	// LoadingLeft is Redis's estimate while it is loading.
	LoadingLeft time.Duration
	// AOFSize is the size of a complete AOF in bytes, and otherwise 0. It only shrinks in a rewrite.
	AOFSize int64
	// AOFBaseSize is the part of AOFSize that the last rewrite has written. It is 0 before Redis 7.0, which does
	// not remember that after a restart.
	AOFBaseSize int64
	// Changes equals Written, without any expiries, if Untouched may be inconclusive, and is 0 otherwise.
	// Untouched is conclusive without an AOF, and before Redis 7.0 if no keys expire.
	Changes int64
	// Written counts the changes since an RDB file was last saved or loaded, including the commands
	// loaded from an AOF. AOFEmpty is true if the AOF is enabled and contains no data.
	Written  int64
	AOFEmpty bool
	// AOFNew is true if the AOF was created by this process, or was started without keys and
	// without a preamble (aof-use-rdb-preamble no).
	AOFNew bool
	// LoadedNothing is true if the process has no AOF and loaded no key from an RDB file, so all of
	// its data was written since it started. Redis reports this since 7.0.
	LoadedNothing bool
	// HasRDB is true if the process has saved an RDB file or loaded keys from one.
	HasRDB bool
	// Saved is true if the process may have saved an RDB file, which resets Written. Unlike HasRDB, it
	// also relies on the time of the last save.
	Saved bool
	// LoadedKeys counts the keys that the process loaded from its last RDB file. It is 0 before Redis 7.0.
	LoadedKeys int64
	// LastSave is the Unix time of the last RDB save, or of the start of the process. It comes from
	// the instance's clock, so only a change in its value is meaningful.
	LastSave int64
	// SinceSave is the age of LastSave by the instance's clock, or 0 if it is unknown.
	SinceSave time.Duration
	// Database is the number of the database that has all keys, or 0 if there is no such database.
	// Databases counts the databases that have keys.
	Database, Databases int
	// Keys counts the keys in all databases, or is -1 if unknown. Expiring counts those with a TTL.
	Keys, Expiring int64
	// ExpiringHashes counts the hashes that have a field with a TTL.
	ExpiringHashes int64
	// Expired counts the keys that the process has deleted because they had expired.
	Expired int64
	// Removed counts all keys and hash fields that the process has expired or evicted, also while it loaded a file.
	Removed int64
	// Commands counts the commands that the process has run. Like Removed, it is reset by CONFIG RESETSTAT.
	Commands int64
	// Size is the approximate memory use of the data in bytes, or 0 if it was not read. StatisticsSize
	// has been subtracted from it, and is 0 if the section commandstats was not read.
	Size, StatisticsSize int64
	// UsedMemory is used_memory, or 0 if the section memory was not read. MaxMemory is maxmemory, and is read
	// together with it. Both are only displayed.
	UsedMemory, MaxMemory int64
	// Libraries counts the function libraries. It is read together with Size.
	Libraries int64

	ReplID       string
	ReplID2      string
	SecondOffset int64
	// Offset is slave_repl_offset of a replica, master_repl_offset of a master.
	Offset int64
	// BacklogFrom is the first offset in the replication backlog, and BacklogSize is the number of
	// bytes in it. Both are 0 without a backlog.
	BacklogFrom, BacklogSize int64
	// BacklogLimit is repl-backlog-size.
	BacklogLimit int64
	// ErrorReplies is unexpected_error_replies, which counts the replicated commands that the process has
	// rejected. A replica acknowledges them all the same.
	ErrorReplies int64

	// Only a replica reports the fields from MasterHost to Unannounced.
	MasterHost     string
	MasterPort     int
	MasterLinkDown time.Duration // Link downtime; -1 if the link was never up.
	MasterLastIO   time.Duration // Time since the last byte from the master; -1 if unknown.
	Priority       int
	MasterLinkUp   bool
	SyncInProgress bool
	// Writable is true if clients may write to the replica. Such writes do not change its offset.
	Writable bool
	// Unannounced is true if the replica is hidden from clients (replica-announced no).
	Unannounced   bool
	FailoverState string

	// Replicas are the replicas that a master lists, in the order of INFO.
	Replicas []ReplicaLine
	// PortlessHosts has the hosts of the online replication clients without a listening port. They are
	// not in Replicas.
	PortlessHosts []string

	// Text is the raw text of the server and replication sections, cut to whole lines and at most
	// [MaxInfoText] bytes.
	Text string
}

// Release returns the server's version.
func (i *Info) Release() release.Release { return release.Release{Redis: i.Version, Valkey: i.Valkey} }

// ReplicaLine is one slaveN line of a master's INFO.
type ReplicaLine struct {
	Addr   raftfsm.Addr
	State  string
	Offset int64
	Lag    time.Duration
	// RDBChannel marks the connection on which a Valkey replica receives a dual-channel full
	// resync. Valkey 8.1 ignores replica-announce-ip for this connection, so Addr may not be the
	// address that the replica announces.
	RDBChannel bool
}
