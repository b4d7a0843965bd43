package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Facts are what was gathered at one moment.
type Facts struct {
	Now time.Time
	// Asked is the node that gathered them, by whose clock the others' are judged.
	Asked string
	// Leader is the leader that the asked node hears; "" for none.
	Leader string
	// Level is the cluster's feature level, Voters how many members vote.
	Level  uint32
	Voters int
	// Nodes are the members, the asked one among them.
	Nodes  []Node
	Groups []Group
	// Known are the findings that the nodes have made without an examination. A check that one of them belongs to does not pass.
	Known []Finding

	unreachedByNode unreachedSets
	// failoverUnconfirmed: nobody says that the nodes could agree on a failover.
	failoverUnconfirmed bool
}

// Node is what is known of a member.
type Node struct {
	// ID is its name, or its Raft id where it has not introduced itself.
	ID, RaftID string
	// Unregistered: it has not introduced itself, so that nobody knows where to ask it.
	Unregistered bool
	// Drain, not nil: it is not to lead.
	Drain *raftfsm.Pause
	// Silent is why it did not answer, Unable why it answered and could not look at itself; "" where it did. All below is known
	// only where both are "".
	Silent, Unable string

	Version  string
	MaxLevel uint32
	// Role is Raft's, Leader whom it hears, "" for none.
	Role, Leader string
	Clock        Clock
	Config       Config
	Disk         Disk
	Ports        []Port
	// Unresolved are host names that it cannot resolve.
	Unresolved []Name
	// Probes: it watches instances. Unreached are those that it does not reach or that reject it; MoreUnreached: not all of them.
	Probes        bool
	Unreached     []Unreached
	MoreUnreached bool
}

// Clock is how far a node's clock is ahead of the asked one's, and by how much that may be wrong.
type Clock struct{ Ahead, Within time.Duration }

// Config is a node's configuration. The zero value is one that nothing is known of.
type Config struct {
	// File is where it was read; "" for none.
	File string
	// Faults and Warnings are of the configuration as it stands on disk now.
	Faults, Warnings []string
	// CertificateEnds is when the first of the node's own certificates does; zero without TLS.
	CertificateEnds time.Time
	// ReloadPending and RestartPending are directives that differ from what holds.
	ReloadPending, RestartPending []string
	// What holds.
	ClusterName, RaftTiming string
	BootstrapExpect         int
	Peers                   []string
	Proxies                 []Proxy
}

// Proxy leads clients to a master or its replicas. Unknown: the node knows no master of that name. Closed is why its port is not open; "" where it is.
type Proxy struct {
	Master, Port string
	Unknown      bool
	Closed       string
}

// Disk is the file system of a node's dir.
type Disk struct {
	// Dir is "" where the state is in memory alone; Unknown is why the rest is not known.
	Dir, Unknown string
	// Memory: a reboot empties it.
	Memory bool
	// In bytes. Inodes is 0 where they are not counted.
	Free, Size         int64
	FreeInodes, Inodes int64
	// FsyncP50 is 0 where nothing was written yet.
	FsyncP50 time.Duration
}

// Port is a port of another member.
type Port struct {
	// Of is the node's name, Kind what the port is for.
	Of, Kind string
	Addr     raftfsm.Addr
	// Closed is why no connection was made; "" where one was.
	Closed string
}

// Name is a host name that does not resolve. Master is "" for one of cluster-peers.
type Name struct{ Host, Master, Error string }

// Unreached is an instance that a node does not reach, or that rejects its login.
type Unreached struct {
	Master   string
	Addr     raftfsm.Addr
	Reason   string
	Rejected bool
}

// Group is a master with its replicas, and what was found at its instances.
type Group struct {
	Master *raftfsm.Master
	// Instances are in the order of Master.Instances.
	Instances []Instance
	// Copies are known to the leader alone, who visits again and again.
	Copies Copies
}

// Sentinel is a Redis Sentinel that watches an instance. Addr and Master, its name for the master, are zero where it has not published them.
type Sentinel struct {
	Words, Master string
	Addr          raftfsm.Addr
}

// Call is a command of a client, without any value. Key and Took are zero where they are not known.
type Call struct {
	Command, Key, Client string
	Took                 time.Duration
}

// Holder is a host with its number of connections to an instance.
type Holder struct {
	Client      string
	Connections int
}

// Instance is what a visit found.
type Instance struct {
	Addr raftfsm.Addr
	// Unvisited: there was no time.
	Unvisited bool
	// Silent is why it could not be asked; "" where it could. Expired: that is its certificate's end.
	Silent  string
	Expired bool
	// Rejected is its error reply to the login; "" where it took it. Sentinel: it holds no data. All below is known only
	// where it took the login and is none.
	Rejected string
	// AtMaxClients is set if it rejected the visit's connection. Only Clients and Holders are known then.
	AtMaxClients bool
	// Symptoms are from the probes of the visiting node.
	Symptoms *detector.Symptoms
	// TLSFailed is set if Rejected describes a failed TLS handshake.
	TLSFailed bool
	Sentinel  bool

	Role raftfsm.Role
	// Version and Valkey are those of [detector.Info].
	Version, Valkey string
	// These fields are copied from [detector.Info].
	NoConfigFile, Loading, AwaitsFailover, LimitsWrites bool
	GoodReplicas                                        int
	Clients                                             detector.Clients
	// Priority is what a replica says; -1 for unknown.
	Priority int
	// Denied are commands that a failover needs and that the user may not use, Missing those that it needs and that are not known
	// under their names. Switchover are those of both kinds that only a switchover uses. RightsUnknown is why that is not known.
	Denied, Missing []string
	Switchover      []string
	// Options are commands that only options need, and that the user may not use.
	Options       []string
	RightsUnknown string
	// OutOfMemory is true if it rejected a command of the permission check with OOM.
	OutOfMemory bool
	// Settings are options of redis.conf by name. Of a password, only whether there is one: "set" or "". One that is not
	// there is not known, and SettingsUnknown is why some are not.
	Settings        map[string]string
	SettingsUnknown string
	// LinkDown: it is a replica and has no link to its master. Requirepass, Masterauth and Masteruser are what logs it in there; zero where
	// that is not set or not known.
	LinkDown                bool
	Requirepass, Masterauth raftfsm.Secret
	Masteruser              string
	// CertificateEnds is zero without TLS.
	CertificateEnds time.Time
	// Setup is read for [Compare] alone.
	Setup detector.Setup

	// Copying: it gives, gets or loads a full copy.
	Copying bool
	// Offset is that of its replication. Keys are all that it has.
	Offset, Keys int64
	// Figures are the numbers that [Figures] names.
	Figures   map[string]int64
	Sentinels []Sentinel
	// Blocked are the writes that are waiting on a master. Drill is set if a drill is connected to it.
	Blocked []Call
	Drill   bool
	// Holders are sorted by their number of connections, the largest first.
	Holders []Holder
	// Writers are the clients of a replica whose last command was a write. Slow are the entries of SLOWLOG, where [Repeated] has failovers.
	Writers, Slow []Call
}

// Figures are the numbers of INFO that checks read.
var Figures = []string{"used_memory", "mem_not_counted_for_evict", "used_memory_rss", "total_system_memory", "evicted_keys", "sync_full", bufferDisconnectsField}
