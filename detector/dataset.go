package detector

import "github.com/raftsentinel/raftsentinel/raftfsm"

// Dataset is what one INFO reading reports about the data of an instance.
type Dataset struct {
	raftfsm.Position
	// Keys counts all keys, and Expiring those with a TTL.
	Keys, Expiring int64
	// ExpiringHashes counts the hashes that have a field with a TTL.
	ExpiringHashes int64
	// Size is the memory that the data uses, or 0 if it was not read.
	Size int64
	// Libraries counts the function libraries. It is known only if Size is.
	Libraries int64
	// Backlog is set if the instance had a replication backlog. An RDB file has a replication ID
	// only then.
	Backlog bool
	// Master is set for a master, and Linked for a replica that was connected to its master.
	Master, Linked bool
	// Unsaved is set if the data had changed since the last RDB save.
	Unsaved bool
	// AOF, AOFSize and AOFBaseSize are as in [Info].
	AOF                  bool
	AOFSize, AOFBaseSize int64
}

// Dataset returns the replication position, key counts and memory use of the reading, as a summary
// for comparing the instance's data before and after a restart.
func (i *Info) Dataset() Dataset {
	return Dataset{
		ReplID: i.ReplID, Offset: i.Offset,
		Keys: i.Keys, Expiring: i.Expiring, ExpiringHashes: i.ExpiringHashes, Size: i.Size, Libraries: i.Libraries,
		Backlog: i.BacklogFrom > 0, Master: i.Role == raftfsm.RoleMaster, Linked: i.MasterLinkUp,
		Unsaved: i.Written > 0, AOF: i.AOF, AOFSize: i.AOFSize, AOFBaseSize: i.AOFBaseSize,
	}
}

// HasData reports whether the instance has keys or function libraries.
func (i *Info) HasData() bool { return i.Dataset().HasData() }

// HasData reports whether there are keys or function libraries.
func (d Dataset) HasData() bool { return d.Keys > 0 || d.Libraries > 0 }

// Baseline is the amount of data that a [Dataset] is compared with.
type Baseline struct {
	Keys raftfsm.KeyCount
	// Size is the memory use in bytes, and Libraries counts the function libraries. Both are unknown if
	// Size is 0.
	Size, Libraries int64
}

// Baseline returns the amount of data in d.
func (d Dataset) Baseline() Baseline {
	return Baseline{Keys: raftfsm.KeyCount{Total: d.Keys, Expiring: d.Expiring}, Size: d.Size, Libraries: d.Libraries}
}

// IsMissingLibraries reports whether b is known to have fewer function libraries than d.
func (b Baseline) IsMissingLibraries(d Dataset) bool { return b.Size > 0 && b.Libraries < d.Libraries }

// A difference between two datasets is significant if it reaches both of these thresholds.
const (
	significantKeys    = 100
	significantPercent = 10
)

// HasSignificantlyMore reports whether d exceeds other by at least 100 keys and 10 percent.
func (d Dataset) HasSignificantlyMore(other raftfsm.KeyCount) bool {
	extra := d.Keys - other.Total
	return extra >= significantKeys && 100*extra >= significantPercent*other.Total
}

const (
	// sizeSlack allows for the buffers and statistics that Redis counts as data.
	sizeSlack = 1 << 20
	// significantSizeFactor exceeds the factor of seven by which two copies of the same data can differ in size.
	significantSizeFactor = 10
)

// Exceeds reports whether d has significantly more data than b: many more keys, any key if b has none, more
// function libraries, or ten times the size. Twice the size is enough if b is missing a key too.
func (d Dataset) Exceeds(b Baseline) bool {
	farLarger := b.Size > 0 && d.Size > sizeSlack && d.Size >= significantSizeFactor*b.Size
	missesKeys := b.Keys.Total < d.Keys && (b.Keys.Total == 0 || d.isTwiceAsLarge(b))
	return d.HasSignificantlyMore(b.Keys) || missesKeys || farLarger || b.IsMissingLibraries(d)
}

func (d Dataset) isTwiceAsLarge(b Baseline) bool { return b.Size > 0 && 2*b.Size+sizeSlack < d.Size }

// WithKeys returns d as it would be with another number of keys that have a TTL. The size changes in proportion
// only if all keys have a TTL, because a key without one may have all of the data.
func (d Dataset) WithKeys(keys int64) Dataset {
	if d.Expiring == d.Keys && d.Size > 0 {
		d.Size = max(d.Size/max(d.Keys, 1)*keys, 1)
	}
	d.Keys, d.Expiring = keys, d.Expiring+keys-d.Keys
	return d
}
