package raftfsm

import (
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// KeepLostWritesOption is the name of the option that saves the writes which a failover drops.
const KeepLostWritesOption = "keep-lost-writes"

// The values of [Options.KeepLostWrites].
const (
	KeepLostWritesDefault = ""
	KeepLostWritesOn      = "on"
	KeepLostWritesOff     = "off"
)

// KeepsLostWrites reports whether keep-lost-writes is on. By default it is, except for a cache and in synchronous
// mode, in which no client was told that the dropped writes had succeeded.
func (o Options) KeepsLostWrites() bool {
	if o.KeepLostWrites == KeepLostWritesDefault {
		return o.Quarantine && !o.Synchronous()
	}
	return o.KeepLostWrites == KeepLostWritesOn
}

// KeepsLostWrites is [Options.KeepsLostWrites] at the feature level of s.
func (s *State) KeepsLostWrites(o Options) bool {
	return o.KeepLostWrites == KeepLostWritesOn || s.HasLostWritesDefault() && o.KeepsLostWrites()
}

// HasLostWritesDefault reports whether the feature level has turned keep-lost-writes on by default. Until then, the
// state cannot tell the value "off" from the default.
func (s *State) HasLostWritesDefault() bool { return s.level >= lostWritesLevel }

// StoredOptions returns o as s would store it.
func (s *State) StoredOptions(o Options) Options { return o.storedAt(s.level) }

// announceNewDefaults emits an event for a master from before [lostWritesLevel], if that level changes what happens
// to its lost writes.
func (d *draft) announceNewDefaults(m *Master) {
	if !d.s.LimitsLostWrites(m) {
		return
	}
	d.emitOn(m, EventNewDefaults, m.Address, Event{
		Detail: "keep-lost-writes is on: lost writes are saved to files on the nodes, " +
			"and an instance is quarantined if more than 10 s of them cannot be saved",
	})
}

// SavesLostWrites reports whether the extra writes of a second master in the history replID are saved to a file
// before it is demoted. After a forced failover, they are saved only if the operator has set keep-lost-writes.
func (s *State) SavesLostWrites(m *Master, replID string) bool {
	return m.Options.KeepLostWrites == KeepLostWritesOn || s.LimitsLostWrites(m) && !m.WasForcedToLeave(replID)
}

// WasForcedToLeave reports whether an operator has forced a failover from a master in the history replID, and so
// accepted the loss of its extra writes.
func (m *Master) WasForcedToLeave(replID string) bool {
	isForced := func(f *Failover) bool {
		return f != nil && f.Switched && f.Kind == KindForced && f.OldReplID == replID && replID != ""
	}
	return isForced(m.Failover) || slices.ContainsFunc(m.History, isForced)
}

// LimitsLostWrites reports whether an instance of m is quarantined if it has more than a short tail of extra writes,
// and no file has them.
func (s *State) LimitsLostWrites(m *Master) bool {
	return s.level >= lostWritesLevel && m.Options.KeepsLostWrites() && m.Options.Quarantine && !m.Options.Synchronous()
}

// storedAt returns o as a state with the given feature level stores it. Before keep-lost-writes was on by default,
// "off" was the same as no value.
func (o Options) storedAt(level uint32) Options {
	if level < lostWritesLevel && o.KeepLostWrites == KeepLostWritesOff {
		o.KeepLostWrites = KeepLostWritesDefault
	}
	return o
}

func resetsKeepLostWrites(v *raftlogv1.OptionValue) bool {
	return v.GetName() == KeepLostWritesOption && OptionText(v) == KeepLostWritesDefault
}

// Tail describes the last writes of a replaced master. When that master returns, a comparison shows for how long it
// has accepted writes that its successor never had. The zero value describes an idle master without an AOF.
type Tail struct {
	// Bytes is the length of a short tail of the replication stream, at the write rate before the failure.
	Bytes int64
	// AOFSize is the size of the AOF at the position where the successor began, or 0 if it is unknown.
	AOFSize int64
	// MinAOFSize is the smallest size that the AOF can have after a short tail, or 0 if it is unknown.
	MinAOFSize int64
	// AOFBaseSize is the last reading of the size of the AOF's base file. It is set together with MinAOFSize.
	AOFBaseSize int64
	// AOFBytes is the growth of the AOF in a short tail. Unlike Bytes, it includes no published messages.
	AOFBytes int64
	// Removed is a lower limit of the keys and hash fields that had been expired or evicted at the last reading, and
	// where the successor began.
	Removed int64
	// Changes and LastSave are the last readings of the changes since the RDB file was saved, and of the time of that save.
	Changes, LastSave int64
	// Expired is the number of expired keys that is expected after a short tail.
	Expired int64
	// ChangesInTail counts the clients' changes in a short tail, or is 0 if that is unknown. ClientChanges is then their
	// expected count where the successor began.
	ChangesInTail, ClientChanges int64
	// Stopped is set if the master has stepped down, or the leader saw it exit.
	Stopped bool
	// Limited is set if the master needed replicas to accept writes, because of min-replicas-to-write or the fence, and
	// no replica was partitioned together with it.
	Limited bool
}

func (t Tail) proto() *raftlogv1.Tail {
	if t == (Tail{}) {
		return nil
	}
	return &raftlogv1.Tail{
		Bytes: t.Bytes, AofSize: t.AOFSize, Changes: t.Changes, Limited: t.Limited,
		LastSave: t.LastSave, Expired: t.Expired, Removed: t.Removed, MinAofSize: t.MinAOFSize,
		ClientChanges: t.ClientChanges, Stopped: t.Stopped, ChangesInTail: t.ChangesInTail,
		AofBaseSize: t.AOFBaseSize, AofBytes: t.AOFBytes,
	}
}

func tailOf(p *raftlogv1.Tail) Tail {
	return Tail{
		Bytes: p.GetBytes(), AOFSize: p.GetAofSize(), Changes: p.GetChanges(),
		Limited: p.GetLimited(), LastSave: p.GetLastSave(), Expired: p.GetExpired(),
		Removed: p.GetRemoved(), MinAOFSize: p.GetMinAofSize(),
		ClientChanges: p.GetClientChanges(), Stopped: p.GetStopped(), ChangesInTail: p.GetChangesInTail(),
		AOFBaseSize: p.GetAofBaseSize(), AOFBytes: p.GetAofBytes(),
	}
}

// recordSavedWrites records that a file has the extra writes of the history in c.
func (d *draft) recordSavedWrites(m *Master, c *raftlogv1.EndQuarantine) {
	if d.s.level >= lostWritesLevel && c.GetSavedReplId() != "" {
		d.edit(m.Name).SavedWrites = Position{ReplID: c.GetSavedReplId(), Offset: c.GetSavedOffset()}
	}
}
