package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Dataset is what one INFO reading reports about the data of an instance.
type Dataset struct {
	raftfsm.Position
	// Keys counts all keys, and Expiring those with a TTL.
	Keys, Expiring int64
	// AverageTTL is a master's estimate for the keys with a TTL, or 0 if there is none.
	AverageTTL time.Duration
	// Size is the memory that the data uses, or 0 if it was not read.
	Size int64
	// Libraries counts the function libraries. It is known only if Size is.
	Libraries int64
	// Backlog is set if the instance had a replication backlog. An RDB file has a replication ID
	// only then.
	Backlog bool
	// Master is set for a master, and Linked for a replica that was connected to its master.
	Master, Linked bool
}

// Dataset returns the replication position, key counts and memory use of the reading, as a summary
// for comparing the instance's data before and after a restart.
func (i *Info) Dataset() Dataset {
	return Dataset{
		Position: raftfsm.Position{ReplID: i.ReplID, Offset: i.Offset},
		Keys:     i.Keys, Expiring: i.Expiring, AverageTTL: i.AverageTTL, Size: i.Size, Libraries: i.Libraries,
		Backlog: i.BacklogFrom > 0, Master: i.Role == raftfsm.RoleMaster, Linked: i.MasterLinkUp,
	}
}

// HasData reports whether the instance has keys or function libraries.
func (i *Info) HasData() bool { return i.Keys > 0 || i.Libraries > 0 }

// A difference between two datasets is significant if it reaches both of these thresholds.
const (
	significantKeys    = 100
	significantPercent = 10
)

// Unexpired returns the number of keys in d, minus those that may be missing from other only
// because they expired.
func (d Dataset) Unexpired(other raftfsm.KeyCount) int64 {
	missing := max(0, d.Expiring-other.Expiring)
	return d.Keys - min(missing, d.Expiring*other.ExpiredPercent/100)
}

// HasSignificantlyMore reports whether d exceeds other by at least 100 keys and 10 percent. Keys
// that may have expired in other do not count.
func (d Dataset) HasSignificantlyMore(other raftfsm.KeyCount) bool {
	extra := d.Unexpired(other) - other.Total
	return extra >= significantKeys && 100*extra >= significantPercent*other.Total
}

// ttlSlack allows for the delay of Redis's average TTL, which is a moving average.
const ttlSlack = 10 * time.Second

// expiredPercent returns a high estimate of the percentage of keys with a TTL that expire within
// period. Without an average TTL, it returns 100.
func (d Dataset) expiredPercent(period time.Duration) int64 {
	reach := 2*period + ttlSlack
	if reach >= d.AverageTTL {
		return 100
	}
	return 1 + 100*reach.Milliseconds()/d.AverageTTL.Milliseconds()
}
