package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Facts holds the information that one examination gathered.
type Facts struct {
	Now time.Time
	// QueriedNode is the name of the node that gathered the facts. The other nodes' clocks are
	// compared with its clock.
	QueriedNode string
	// Leader is the leader according to the queried node, or "" if it knows of none.
	Leader string
	// Level is the cluster's feature level, and Voters is the number of voters.
	Level  uint32
	Voters int
	// State is the replicated state. It may be nil.
	State *raftfsm.State
	// Nodes lists the members, including the queried node.
	Nodes  []Node
	Groups []Group
	// Masters lists the masters that the checks of the nodes cover.
	Masters []*raftfsm.Master
	// Proxies lists the cluster-wide proxies.
	Proxies []raftfsm.Proxy
	// Users are the users of the queried node.
	Users acl.Users
	// SyncErrors has, by master name, the reason why the queried node's proxy cannot release replies.
	SyncErrors map[string]string
	// Known lists the findings that the nodes have reported without an examination. A check that
	// covers one of them does not pass.
	Known []Finding
	// Evidence shows whether clients are served.
	Evidence Evidence

	unreachedByNode unreachedSets
	// failoverUnconfirmed is set if a known finding leaves it open whether the nodes could agree on
	// a failover.
	failoverUnconfirmed bool
}

// Node holds the facts about a member.
type Node struct {
	// Zone is the zone of the node, or "" if it has none.
	Zone string
	// ID is the node's name, or its Raft ID if it has not registered.
	ID, RaftID string
	// Unregistered is set if the node has not registered, so that its address is unknown.
	Unregistered bool
	// Drain is set while the node itself is drained, unless it is a witness.
	Drain *raftfsm.Pause
	// Fault is the cause if the node did not respond. The fields below are valid only if its text is empty.
	Fault connfault.Fault

	Version  string
	MaxLevel uint32
	// Role is the node's Raft role. Leader is the leader according to this node, or "" if it knows
	// of none.
	Role, Leader string
	// Damaged is set if the node does not run Raft, because its log or snapshot is damaged.
	Damaged bool
	Clock   Clock
	Config  Config
	Disk    Disk
	Ports   []Port
	// Unresolved lists the host names that the node cannot resolve.
	Unresolved []UnresolvedHost
	// Probes is set if the node probes instances. Unreached lists the instances that it cannot
	// reach or that reject it, and MoreUnreached is set if that list is incomplete.
	Probes        bool
	Unreached     []Unreached
	MoreUnreached bool
	// MastersWithClients names the masters that have gRPC clients on the node. It is valid if ClientsKnown
	// is set, which a node does only if no member has a Sentinel port.
	MastersWithClients []string
	ClientsKnown       bool
	// StandaloneProxies lists the standalone proxies that are connected to the node and have a fault.
	StandaloneProxies []StandaloneProxy
}

// StandaloneProxy describes how a standalone proxy serves one master.
type StandaloneProxy struct {
	// Name is the proxy's host name, and Address is the address from which it connects to the node.
	Name, Address, Master string
	// Exposes has the same meaning as in [Proxy].
	Exposes string
	// HiddenCommands are the renamed commands that the proxy needs, but whose names it may not get.
	HiddenCommands []string
}

// Clock holds how far a node's clock is ahead of the queried node's clock, and the margin of error.
type Clock struct{ Ahead, Margin time.Duration }

// CertificateFile is the path of a certificate file, and the public key of its first certificate.
type CertificateFile struct {
	Path      string
	PublicKey []byte
}

// Config describes a node's configuration. The zero value means that it is unknown.
type Config struct {
	// File is the path of the configuration file, or "" if there is none.
	File string
	// Faults and Warnings are the errors and warnings for the configuration that is on disk now.
	Faults, Warnings []string
	// CertificateExpiry is the earliest expiry time of the node's own certificates. It is zero
	// without TLS.
	CertificateExpiry time.Time
	// CertificateFiles lists the readable certificate files. It is set only on the node itself.
	CertificateFiles []CertificateFile
	// ReloadPending and RestartPending list the directives that have changed on disk, but need a
	// reload or a restart to take effect.
	ReloadPending, RestartPending []string
	// EditedOptions lists the edits of per-master options that the cluster does not have.
	EditedOptions []EditedOption
	// ScriptFaults describes the scripts of monitored masters that the node cannot run.
	ScriptFaults []string
	// The remaining fields are the values that are in effect.
	ClusterName, RaftTiming string
	BootstrapExpect         int
	Peers                   []string
	Proxies                 []Proxy
}

// Proxy describes a node's proxy to a master or its replicas.
type Proxy struct {
	Master, Port string
	// Unknown is set if the node knows no master with that name.
	Unknown bool
	// ListenError is the reason why the port is not open, or "" if it is open.
	ListenError string
	// Restricted is set if proxy-allow limits the clients of the port.
	Restricted bool
	// Exposes is the address of an instance that accepts only local clients, but that remote clients can
	// use through the port. It is "" if there is none.
	Exposes string
}

// Disk describes the file system of a node's data directory.
type Disk struct {
	// Dir is "" if the state is kept only in memory. If Unknown is set, it is the reason why the
	// other fields are not available.
	Dir, Unknown string
	// Memory is set for an in-memory file system, which a reboot empties.
	Memory bool
	// Free and Size are in bytes. Inodes is 0 if the file system does not count inodes.
	Free, Size         int64
	FreeInodes, Inodes int64
	// FsyncP50 is the median fsync time, or 0 if nothing has been written yet.
	FsyncP50 time.Duration
	// FsyncSamples is the number of writes that FsyncP50 covers.
	FsyncSamples int
}

// Port is the result of connecting to a port of another member.
type Port struct {
	// Node is the name of the node that owns the port, and Kind is the port's purpose.
	Node, Kind string
	Addr       raftfsm.Addr
	// DialError is the connection error, or "" if any attempt succeeded.
	DialError string
	// Refused and Unresolved give the cause of DialError, if it is one of the two.
	Refused, Unresolved bool
	// Attempts counts the connection attempts, and Failures those that failed.
	Attempts, Failures int
}

// UnresolvedHost is a host name that does not resolve. Master is "" for a name from cluster-peers.
type UnresolvedHost struct{ Host, Master, Error string }

// Unreached is an instance that a node cannot reach, or that rejects the node's credentials.
type Unreached struct {
	Master   string
	Addr     raftfsm.Addr
	Reason   string
	Rejected bool
}

// Group is a master with its replicas, and the results of inspecting them.
type Group struct {
	Master *raftfsm.Master
	// Instances are in the order of Master.Instances.
	Instances []Instance
	// Resyncs is set only on the leader, which inspects the instances repeatedly.
	Resyncs ResyncCounter
	// MissingUsers is the result of [Group.CompareUsers], which may come from an earlier inspection.
	MissingUsers MissingUsers
}

// Call is a client's command without its values. Key, Took and At are zero if they are unknown.
type Call struct {
	Command, Key, Client string
	Took                 time.Duration
	// At is when the command ran, by the instance's clock.
	At time.Time
}

// ClientHost is a host with its number of connections to an instance.
type ClientHost struct {
	Client      string
	Connections int
}

// Instance holds the results of inspecting one instance.
type Instance struct {
	Addr raftfsm.Addr
	// Unvisited is set if time ran out before the instance was inspected.
	Unvisited bool
	// ConnectError is the error if the instance could not be queried. Expired is set if that error
	// is an expired certificate.
	ConnectError string
	Expired      bool
	// AuthError is the instance's error reply if it rejected the credentials. The details below are
	// known only if it accepted them and is not a Sentinel.
	AuthError string
	// AtMaxClients is set if the instance rejected the connection at maxclients. Only Clients and
	// ClientHosts are known then.
	AtMaxClients bool
	// Symptoms, Stalls and RoundTrip come from the probes of the inspecting node.
	Symptoms  *detector.Symptoms
	Stalls    detector.Stalls
	RoundTrip time.Duration
	// TLSFailed is set if AuthError describes a failed TLS handshake.
	TLSFailed bool
	// Sentinel is set if the instance is a Redis Sentinel, which holds no data.
	Sentinel bool

	Role raftfsm.Role
	// Version and Valkey are those of [detector.Info].
	Version, Valkey string
	// These fields are copied from [detector.Info].
	NoConfigFile, Loading, AwaitsFailover, LimitsWrites bool
	GoodReplicas                                        int
	Clients                                             detector.Clients
	// ChartConfigFile is that of [detector.Info].
	ChartConfigFile bool
	// Priority is the replica-priority that a replica reports, or [raftfsm.UnknownPriority].
	Priority int
	// Denied lists the commands that a failover needs but the ACL user may not run. Missing lists
	// the needed commands that the instance does not recognize. Switchover lists the denied or
	// missing commands that only a switchover uses.
	Denied, Missing []string
	Switchover      []string
	// Options lists the denied commands that only certain options need.
	Options []string
	// PSYNCRejected is set if keep-lost-writes is on, and PSYNC is denied or missing.
	PSYNCRejected bool
	// RightsUnknown is the reason why the permissions could not be checked, or "".
	RightsUnknown string
	// OutOfMemory is set if the instance rejected a command of the permission check with OOM.
	OutOfMemory bool
	// Settings holds redis.conf settings by name. A password is reduced to "set" or "". A setting
	// that is absent is unknown, and SettingsUnknown gives the reason.
	Settings        map[string]string
	SettingsUnknown string
	// LinkDown is set for a replica whose link to its master is down. Requirepass, Masterauth and
	// Masteruser are the settings that authenticate replication. They are zero if they are unset or
	// unknown.
	LinkDown                bool
	Requirepass, Masterauth raftfsm.Secret
	Masteruser              string
	// CertificateExpiry is the expiry time of the instance's certificate. It is zero without TLS.
	CertificateExpiry time.Time
	// Profile is nil unless the inspection was a full one. It has no users.
	Profile *detector.Profile
	// Setup is read only for [Compare].
	Setup detector.Setup
	// Users has the ACL users with their password hashes, until [Group.CompareUsers] drops them. It is
	// nil if the users were not listed.
	Users redisacl.Users

	// Resyncing is set while the instance sends, receives or loads a full resync.
	Resyncing bool
	// Offset is the replication offset, and Keys is the total number of keys.
	Offset, Keys int64
	// InfoValues holds the values of the INFO fields that [InfoFields] lists.
	InfoValues map[string]int64
	Sentinels  []Sentinel
	// Blocked are the writes that are waiting on a master. Drill is set if a drill is connected to
	// that master.
	Blocked []Call
	Drill   bool
	// ClientHosts are sorted by their number of connections, the largest first.
	ClientHosts []ClientHost
	// Routes is set for a master in synchronous mode, if its clients could be listed.
	Routes *Routes
	// Writers lists the clients of a replica whose last command was a write. Slow holds the SLOWLOG
	// entries, which are read only if [NeedsSlowlog] is true.
	Writers, Slow []Call
}

func (in Instance) release() release.Release {
	return release.Release{Redis: in.Version, Valkey: in.Valkey}
}

// InfoFields lists the numeric INFO fields that the checks read.
var InfoFields = []string{
	"used_memory", "mem_not_counted_for_evict", "used_memory_rss", "total_system_memory", "evicted_keys", "sync_full",
	bufferDisconnectsField,
}
