package observed

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// CountRequest asks for a count of the live keys of a quarantined instance. A key is live if it has
// not expired.
type CountRequest struct {
	Instance raftfsm.Addr
	// SinceMs identifies the quarantine, and Data the data that is counted. MasterRunID is the master's
	// process at the time of the request.
	SinceMs     int64
	Data        DataVersion
	MasterRunID string
	// Limit is the highest count that could end the quarantine. The count stops once it exceeds Limit.
	Limit int64
	// ChecksFields is set if a hash counts only while it has a live field. That costs a round trip per hash.
	ChecksFields bool
}

// DataVersion identifies the data of an isolated replica. A direct write to a writable replica does not
// change its offset, so the version includes the key and library counts.
type DataVersion struct {
	RunID                     string
	Position                  raftfsm.Position
	Keys, Expiring, Libraries int64
}

// DataVersionOf returns the version of the data that an INFO describes.
func DataVersionOf(i *detector.Info) DataVersion {
	return DataVersion{
		RunID: i.RunID, Position: raftfsm.Position{ReplID: i.ReplID, Offset: i.Offset},
		Keys: i.Keys, Expiring: i.Expiring, Libraries: i.Libraries,
	}
}

// Count is the result of a [CountRequest].
type Count struct {
	CountRequest
	BegunAt, EndedAt time.Time
	// Live is the number of live keys that were found. It may be too high, because SCAN can return a key
	// twice. Complete is set if every database was scanned to its end.
	Live     int64
	Complete bool
	// Failure is why the count failed, if it did. Detail describes the failure for an operator.
	Failure CountFailure
	Detail  string
}

// CountFailure is the reason why a count failed. The zero value means that it did not fail.
type CountFailure int

// The reasons why a count fails.
const (
	CountFailed         CountFailure = iota + 1 // any other error, which may be temporary
	CountMasterDown                             // the instance has replica-serve-stale-data no
	CountDenied                                 // the ACL permission for SCAN or SELECT is missing
	CountUnknownCommand                         // SCAN or SELECT is renamed or disabled
)
