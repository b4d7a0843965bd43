package observed

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TimeFormat is a moment of the day, for reasons.
const TimeFormat = "15:04:05.000 UTC"

// JoinAddrs lists addresses in a sentence.
func JoinAddrs(addrs []raftfsm.Addr) string {
	words := make([]string, len(addrs))
	for i, a := range addrs {
		words[i] = a.String()
	}
	return text.Few(words, ", ")
}

// IsKnownID reports whether Redis shows a replication id, and not that there is none.
func IsKnownID(id string) bool { return id != "" && id != zeroReplID }

// ShortID is as much of a replication id as a person compares.
func ShortID(id string) string {
	switch {
	case !IsKnownID(id):
		return "unknown"
	case len(id) > 8:
		return id[:8]
	}
	return id
}

// zeroReplID is what Redis shows for no history.
const zeroReplID = "0000000000000000000000000000000000000000"

// HistoryOf returns what the state holds of the history of an instance's data.
func HistoryOf(in raftfsm.Instance) detector.History {
	return detector.History{ReplID: in.ReplID, ReplID2: in.ReplID2, SecondOffset: in.SecondOffset, Offset: -1}
}
