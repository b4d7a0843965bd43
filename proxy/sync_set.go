package proxy

import (
	"net"
	"time"
)

// SyncSet is the in-sync set of a master in synchronous mode. It is immutable.
type SyncSet struct {
	// Version changes when a replica is added. The barrier connection shows it to the leader.
	Version uint64
	// MasterRunID identifies the only process whose replies may be released. It is empty until the
	// leader has read the master.
	MasterRunID string
	// Replicas must all acknowledge a reply before it is released. They include the joining replicas.
	// Each is the HOST:PORT under which the master lists the replica.
	Replicas []string
	// Blocked is set if no reply may be released: in strict mode without a member, or while
	// MasterRunID is empty.
	Blocked bool
}

// Ack is the replication offset that the replica with the listed address Addr has acknowledged.
type Ack = struct {
	Addr   string
	Offset int64
}

// BarrierConn is a connection to one process of a master. It never reconnects, and its methods fail
// if the instance is no longer a master. Only Close is called concurrently, and must interrupt the
// other methods. A returned slice is valid until the next call.
type BarrierConn interface {
	// RunID identifies the master's process.
	RunID() string
	RemoteAddr() net.Addr
	// SetVersion shows the leader which version of the in-sync set the proxy uses.
	SetVersion(version uint64) error
	// Offsets returns the master's current offset and the acknowledgements, without changing them.
	Offsets() (offset int64, acks []Ack, err error)
	// Begin returns the master's current offset, and tries to advance it. It also returns the
	// acknowledgements after any n replicas have passed that offset, at the latest after the timeout.
	Begin(n int, timeout time.Duration) (offset int64, acks []Ack, err error)
	// TryBegin is like Begin, but gives up shortly after the timeout, and on any error. The next call
	// of another method then returns the error, if there is one.
	TryBegin(n int, timeout time.Duration) (offset int64, acks []Ack, ok bool)
	// Wait continues the wait of the last Begin. It advances the offset if Begin could not.
	Wait(n int, timeout time.Duration) ([]Ack, error)
	Close() error
}

// roundGoal returns the offset that the replicas must acknowledge in a round that began at the
// master's offset. The last byte of the goal did not exist when the round began, so its acknowledgement
// proves that the replica had not been promoted by then. An acknowledgement of the offset itself would
// prove only that the replica has the data: it may be older than a failover, even if it arrives later.
func roundGoal(offset int64) int64 { return offset + 1 }

// lagging returns the replicas of the set that have not acknowledged offset.
func (s *SyncSet) lagging(acks []Ack, offset int64) (addrs []string) {
	for _, addr := range s.Replicas {
		if !hasAcknowledged(acks, addr, offset) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// hasAcknowledged reports whether the replica at addr has acknowledged offset. If the master lists
// the address several times, it is unknown which entry is the member, so all must have acknowledged.
func hasAcknowledged(acks []Ack, addr string, offset int64) bool {
	listed := false
	for _, ack := range acks {
		if ack.Addr != addr {
			continue
		}
		if ack.Offset < offset {
			return false
		}
		listed = true
	}
	return listed
}

// countAcknowledged returns how many replicas have acknowledged offset, whether they are in the set
// or not.
func countAcknowledged(acks []Ack, offset int64) (n int) {
	for _, ack := range acks {
		if ack.Offset >= offset {
			n++
		}
	}
	return n
}
