// Package timing has the base values of the time limits between the nodes.
//
// A limit that detects a failure comes from a [Profile]. A limit on work has a base value, which suits a LAN and a
// fast disk, and grows with the measured [Delays].
package timing

import "time"

const (
	// Fsync is the longest supported duration of an fsync.
	Fsync = 500 * time.Millisecond
	// Write is the longest supported duration of a write of the log, the term or the vote. bbolt syncs twice.
	Write = 2 * Fsync
	// VoteWrites is the number of writes with which Raft stores a vote: the term, the term of the vote, and the
	// candidate. No request except a snapshot needs more.
	VoteWrites = 3
)

// The base values of the limits on work.
const (
	// Query limits a question that another node answers from its memory.
	Query = 500 * time.Millisecond
	// LeaderSearch is how long a request waits for a leader. An election takes about as long by default.
	LeaderSearch = 1200 * time.Millisecond
	// Request limits a read or a change whose caller has set no deadline.
	Request = 5 * time.Second
)

// Profile is a value of the raft-timing directive. It must be the same on all nodes.
type Profile struct {
	// Heartbeat and Election are Raft's timeouts.
	Heartbeat, Election time.Duration
}

// The profiles of the raft-timing directive, and that of --dev.
var (
	Default = Profile{500 * time.Millisecond, 500 * time.Millisecond}
	LAN     = Profile{200 * time.Millisecond, 200 * time.Millisecond}
	WAN     = Profile{time.Second, time.Second}
	Dev     = Profile{50 * time.Millisecond, 50 * time.Millisecond}
)

// RoundTrip returns the longest supported round trip between two nodes. Raft pauses for up to a fifth of the heartbeat
// timeout between a response and the next heartbeat, so a leader keeps its lease even if one round trip doubles.
func (p Profile) RoundTrip() time.Duration { return p.Heartbeat * 2 / 5 }

// Response returns how long a running node may take for a response that needs no disk. A member also counts as
// reachable for that long after its last response.
func (p Profile) Response() time.Duration { return max(time.Second, 2*p.Heartbeat) }

// Connect returns how long one attempt to connect to a node may take. TCP and TLS need a round trip each, and the node
// handshake needs two. The extra second is for a lost SYN packet, or for a fallback from TLS to plaintext.
func (p Profile) Connect() time.Duration { return 5*p.RoundTrip() + time.Second }

// Delays describes the slowest link and the slowest disk of a cluster, as its leader measures them. The zero value
// extends no limit.
type Delays struct {
	// RoundTrip is the duration of a heartbeat, and Write is that of a log write.
	RoundTrip, Write time.Duration
}

// NewDelays returns the Delays for the given measurements. It ignores delays that the base values allow for.
func NewDelays(roundTrip, write time.Duration) Delays {
	return Delays{
		RoundTrip: roundTrip.Truncate(10 * time.Millisecond),
		Write:     min(write, Write).Truncate(100 * time.Millisecond),
	}
}

// ForExchange extends a limit for one call over an open connection.
func (d Delays) ForExchange(base time.Duration) time.Duration { return base + 2*d.RoundTrip }

// ForQuery extends a limit for a call that may have to connect first, or that needs a majority to confirm the leader.
// Both take up to five round trips, and two followers can be further from each other than from the leader.
func (d Delays) ForQuery(base time.Duration) time.Duration { return base + 8*d.RoundTrip }

// ForChange extends a limit for a query that is followed by a commit. The leader, a majority and the proposing node
// store the entry in turn, and each may first have to finish an earlier write.
func (d Delays) ForChange(base time.Duration) time.Duration {
	return d.ForQuery(base) + 4*d.RoundTrip + 6*d.Write
}
