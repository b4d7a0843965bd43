package observed

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TimeFormat is the layout of a time of day in the reason of a step.
const TimeFormat = "15:04:05.000 UTC"

// JoinAddrs formats addresses as a comma-separated list, and shortens a long list.
func JoinAddrs(addrs []raftfsm.Addr) string {
	parts := make([]string, len(addrs))
	for i, a := range addrs {
		parts[i] = a.String()
	}
	return text.JoinFirstFew(parts, ", ")
}

// IsKnownID reports whether id is a real replication ID, and not empty or all zeros.
func IsKnownID(id string) bool { return id != "" && id != zeroReplID }

// ShortID returns the first 8 characters of a replication ID, or "unknown" if [IsKnownID] is false.
func ShortID(id string) string {
	switch {
	case !IsKnownID(id):
		return "unknown"
	case len(id) > 8:
		return id[:8]
	}
	return id
}

// zeroReplID is the replication ID that Redis reports if there is no history.
const zeroReplID = "0000000000000000000000000000000000000000"

// HistoryOf returns the replication history that the state records for an instance. The state has
// no offsets, so Offset is -1.
func HistoryOf(in raftfsm.Instance) detector.History {
	return detector.History{ReplID: in.ReplID, ReplID2: in.ReplID2, SecondOffset: in.SecondOffset, Offset: -1}
}
