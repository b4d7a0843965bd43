package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Checkpoint is the last reading of a master with an AOF, as a node keeps it across its own restart. An AOF has no
// replication position, so only its size shows whether it has lost or gained writes since then. A Checkpoint is
// immutable.
type Checkpoint struct {
	RunID string
	Data  Dataset
	// TailBytes is how much the master wrote in [LongestTail] before the reading, and Share is the part in its AOF.
	TailBytes int64
	Share     AOFShare
}

// LongestTail is the longest period of writes before a master's failure that a failover may discard.
const LongestTail = 10 * time.Second

// Next returns the checkpoint that applies after the observation o, or nil if the instance needs none. c may be nil.
func (c *Checkpoint) Next(o *Observation) *Checkpoint {
	switch i := o.Info; {
	case i == nil, i.Loading, i.HasNoPosition(): // The instance may still have only the master's file.
		return c
	case i.Role != raftfsm.RoleMaster || i.AOFSize == 0:
		return nil
	}
	data := o.Info.Dataset()
	return &Checkpoint{
		RunID: o.Info.RunID, Data: data,
		TailBytes: o.Writes.TailBytes(data.Position, o.InfoAt), Share: o.Writes.AOFShare(),
	}
}

// HasSameFile reports whether c and other describe the same AOF. Their offsets can differ by PINGs.
func (c *Checkpoint) HasSameFile(other *Checkpoint) bool {
	return c.RunID == other.RunID && c.Data.ReplID == other.Data.ReplID && c.Data.AOFSize == other.Data.AOFSize
}

// showsOutdatedAOF reports whether a later process has loaded an AOF that is missing more writes than a power failure
// explains. c may be nil.
func (c *Checkpoint) showsOutdatedAOF(loaded Dataset) bool {
	return c != nil && loaded.aofHasShrunkSince(c.Data) && loaded.AOFSize < c.Data.MinAOFSize(c.Share.Of(c.TailBytes))
}
