package detector

import (
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Start describes the data that an instance had when it was last restarted or promoted. Every node
// records it for every instance, so a new leader knows as much as the previous one. It is
// immutable.
type Start struct {
	RunID string
	// At is when the instance began to serve. It is zero while the process loads its data, and so
	// are all fields from Loaded on.
	At time.Time
	// Promoted is set if the process was a replica until At. Otherwise it was started.
	Promoted bool
	// AsReplica is the last reading before a promotion, or nil.
	AsReplica *Info
	// Before is the last reading of the previous process, BeforeAt is the time of that reading, and
	// Exited is when that process stopped responding. They are zero after a promotion, and if this
	// node never read the previous process.
	Before           Dataset
	BeforeAt, Exited time.Time
	// BeforeAsMaster is the whole reading of Before, if the previous process was a master.
	BeforeAsMaster *Info
	// BeforeRunID is the run ID of the process that Before describes.
	BeforeRunID string
	// Crashed is set if this node saw the previous process exit, as opposed to losing contact.
	Crashed bool
	// TimedOut is set if this node lost contact with the previous process, and did not see it close the connection.
	// Its host may have been reset.
	TimedOut bool
	// Volatile is set if the previous process had neither an AOF nor save points.
	Volatile bool
	// checkpoint describes an earlier process, if this node has restarted since it read that process.
	checkpoint *Checkpoint

	// Loaded is the first reading since At, plus the keys of an AOF that had expired by then. Source is where
	// its data came from.
	Loaded Dataset
	Source Source
	// Keys is the key count at At, as far as it is known.
	Keys raftfsm.KeyCount
	// LeastKeys is a lower bound of Keys.Total. Clients may have written before the first reading.
	LeastKeys int64
	// Parent is a position that the data includes, or zero if there is none. Estimated is set if
	// Parent was only copied from Before, because the instance has about as much data as it had
	// then.
	Parent    raftfsm.Position
	Estimated bool
}

// Source is where the data of a process came from, as far as Redis reports it.
type Source uint8

const (
	// SourceFile is an AOF, or an RDB file without offsets.
	SourceFile Source = iota
	// SourceOffsets is an RDB file or a replication stream whose position is known.
	SourceOffsets
	// SourceNothing means that the process started empty.
	SourceNothing
	// SourceUnproven means that clients may have written all of the data since the start. Redis
	// does not report that before 7.0, or with an AOF.
	SourceUnproven
)

// Witnessed reports whether this node also read the instance before the restart or promotion.
// Otherwise Loaded may be from long after At.
func (s *Start) Witnessed() bool { return s.Promoted || !s.BeforeAt.IsZero() }

// MayHaveServedUnseen reports whether the previous process may have accepted writes for longer than the given period
// after this node lost contact with it.
func (s *Start) MayHaveServedUnseen(period time.Duration) bool {
	return s.TimedOut && s.At.Sub(s.Exited) > period
}

// WithInfo returns a copy of o with a new INFO reading that was taken at the given time. Only Info,
// InfoAt, Start, FullResync and LastMasterInfo are updated.
func (o *Observation) WithInfo(i *Info, at time.Time) Observation {
	next := *o
	next.Start, next.FullResync = o.NextStart(i, at), o.FullResync.Next(o.Info, i, at)
	next.Info, next.InfoAt, next.LastMasterInfo = i, at, o.NextMasterInfo(i)
	return next
}

// NextMasterInfo returns the [Observation.LastMasterInfo] that applies after the reading i.
func (o *Observation) NextMasterInfo(i *Info) *Info {
	switch last := o.LastMasterInfo; {
	case i.Role == raftfsm.RoleMaster && !i.Loading:
		return i
	case last != nil && last.RunID == i.RunID:
		return last
	}
	return nil
}

// NextStart returns the [Start] that applies after the reading i. It changes if the process has
// restarted, finished loading or been promoted.
func (o *Observation) NextStart(i *Info, at time.Time) *Start {
	s := o.Start
	if s == nil || s.RunID != i.RunID {
		s = o.startOfNewProcess(i, at)
	}
	switch {
	case i.Loading:
		return s
	case s.At.IsZero():
		began := at.Add(-i.Uptime)
		if o.Outage.Last.After(began) {
			began = o.Outage.Last
		}
		return s.withFirstReading(i, began)
	case i.Role == raftfsm.RoleMaster &&
		(o.Info.Role != raftfsm.RoleMaster || isValidReplID(i.ReplID2) && i.ReplID2 != o.Info.ReplID2):
		return s.afterPromotion(o.Info, i, at)
	}
	return s
}

// startOfNewProcess returns the [Start] of a process that this node has not read before. Only the
// run ID and the facts about the previous process are set; [Start.withFirstReading] adds the rest.
func (o *Observation) startOfNewProcess(i *Info, at time.Time) *Start {
	s := &Start{RunID: i.RunID}
	switch {
	case o.Start != nil && (o.Start.At.IsZero() || o.Start.hasOnlyWaited(o.Info)):
		// The previous process has not changed the files, and its own predecessor shows more about them.
		s.Before, s.BeforeAt, s.Exited, s.Crashed = o.Start.Before, o.Start.BeforeAt, o.Start.Exited, o.Start.Crashed
		s.BeforeRunID, s.Volatile, s.TimedOut = o.Start.BeforeRunID, o.Start.Volatile, o.Start.TimedOut
		s.BeforeAsMaster, s.checkpoint = o.Start.BeforeAsMaster, o.Start.checkpoint
	case o.Info == nil && o.Checkpoint != nil && o.Checkpoint.RunID != i.RunID:
		s.checkpoint = o.Checkpoint
	case o.Info != nil && !o.Info.Loading:
		s.Before, s.BeforeAt, s.Exited, s.BeforeRunID = o.Info.Dataset(), o.InfoAt, o.InfoAt, o.Info.RunID
		s.Volatile = o.IsVolatile()
		if s.Before.Master {
			s.BeforeAsMaster = o.Info
		}
		if o.Outage.Since.After(s.Exited) {
			s.Exited, s.Crashed = o.Outage.Since, o.Outage.Crash
			// A process that dies with an unread probe resets the connection, and its successor may be listening before
			// this node dials again. A host cannot reboot that quickly.
			isBackAtOnce := at.Sub(o.Outage.Since) <= OverdueAfter
			s.TimedOut = !o.Outage.Crash && !o.Outage.Closed && !isBackAtOnce
		}
	}
	return s
}

// hasOnlyWaited reports whether the process with the reading i has been a replica without a position ever since a
// restart that this node saw.
func (s *Start) hasOnlyWaited(i *Info) bool {
	return !s.BeforeAt.IsZero() && !s.Loaded.Master && s.Loaded.Offset == i.Offset && s.Loaded.ReplID == i.ReplID &&
		i.HasNoPosition() && !i.SyncInProgress
}

// recentStartUptime is the uptime up to which a process counts as just started, even if this node
// did not see the restart.
const recentStartUptime = 10 * time.Second

// withFirstReading returns a copy of s that is completed with i, the first reading after the data
// was loaded. began is when the process began to serve.
func (s Start) withFirstReading(i *Info, began time.Time) *Start {
	s.At, s.Loaded, s.Source = began, i.Dataset(), sourceOf(i)
	justStarted := s.Witnessed() || i.Uptime <= recentStartUptime
	if i.AOF && i.Expired > 0 && i.Keys >= 0 && justStarted {
		// A master loads the expired keys in its AOF, and then deletes them. Its replicas still count them.
		s.Loaded = s.Loaded.WithKeys(i.Keys + i.Expired)
	}
	s.Keys = raftfsm.KeyCount{Total: max(s.Loaded.Keys, 0), Expiring: s.Loaded.Expiring}
	if s.Source == SourceNothing && justStarted {
		s.Keys = raftfsm.KeyCount{}
	}
	s.LeastKeys = s.leastKeys(i)
	if s.turnedAOFOnAfterLoading(i) {
		s.Source = SourceOffsets
	}
	namesParent := !i.AOF && isValidReplID(i.ReplID2) || s.Source == SourceOffsets
	reportsPosition := namesParent || i.Role == raftfsm.RoleReplica && !i.HasNoPosition()
	loadsReplID := IsRedis7OrLater(i.Version) || i.Role == raftfsm.RoleReplica
	switch older := (raftfsm.Position{ReplID: s.Before.ReplID, Offset: -1}); {
	case !reportsPosition && s.checkpoint.showsOutdatedAOF(s.Loaded):
		s.Parent = raftfsm.Position{ReplID: s.checkpoint.Data.ReplID, Offset: -1}
	case reportsPosition || !s.Witnessed():
		s.Parent = i.parentPosition()
	case s.Source == SourceFile && !i.AOF && loadsReplID && s.Before.Backlog:
		// The file has no replication ID, so it was saved before the previous history began.
		s.Source, s.Parent = SourceOffsets, older
	case s.fileIsOutdated():
		s.Parent = older
	case !s.HasLessDataThan(s.Before):
		s.Parent, s.Estimated = s.Before.Position, true
	default:
		s.Parent = i.parentPosition()
	}
	probablyEmpty := s.Witnessed() && !s.Estimated || !s.Witnessed() && justStarted && s.Keys.Total < significantKeys
	if s.Source == SourceUnproven && probablyEmpty {
		s.Keys, s.LeastKeys = raftfsm.KeyCount{}, 0
	}
	return &s
}

// turnedAOFOnAfterLoading reports whether the first reading i shows an AOF, although the data came from an RDB file or
// a resync. An instance that was promoted after loading an AOF also names a parent history, but has no backlog.
func (s *Start) turnedAOFOnAfterLoading(i *Info) bool {
	return i.AOF && s.Witnessed() && !s.Before.AOF && isValidReplID(i.ReplID2) && i.BacklogFrom > 0
}

// fileIsOutdated reports whether the process has loaded a file that its predecessor did not keep up to date, or
// an AOF that has shrunk. Unlike key counts, this also reveals lost updates. A manual save or a rewrite after the
// last reading can make the result wrong. That can cause a needless failover or quarantine, but overwrites nothing.
func (s *Start) fileIsOutdated() bool {
	switch {
	case s.Source == SourceNothing:
		return false
	case s.Loaded.AOF != s.Before.AOF:
		return true
	case s.Loaded.AOF:
		return s.AOFHasShrunk()
	}
	return s.Volatile && s.Before.Unsaved
}

// AOFHasShrunk reports whether the process has loaded a smaller AOF than its predecessor last had, and no larger
// base file shows that a rewrite is the reason.
func (s *Start) AOFHasShrunk() bool { return s.Loaded.aofHasShrunkSince(s.Before) }

// IsOutdated reports whether the instance is known to have begun with older data than its previous process had,
// and the position of that data is unknown.
func (s *Start) IsOutdated() bool { return s != nil && s.Parent.ReplID != "" && s.Parent.Offset < 0 }

// PredatesPreviousHistory reports whether the process has loaded an RDB file that was saved before the replication
// history of its predecessor began.
func (s *Start) PredatesPreviousHistory() bool {
	return s.Source == SourceOffsets && !s.Promoted && s.IsOutdated()
}

// leastKeys returns [Start.LeastKeys] for the first reading i. Redis resets its count of writes whenever it saves
// an RDB file, so the keys that this count does not explain may still come from clients.
func (s *Start) leastKeys(i *Info) int64 {
	unexplained := max(s.Keys.Total-i.Written, 0)
	switch {
	case i.AOF: // Keys loaded from an AOF count as writes.
		return min(s.Keys.Total, s.Before.Keys)
	case i.LoadedKeys > 0:
		return min(unexplained, i.LoadedKeys)
	case i.Saved:
		return min(unexplained, s.Before.Keys)
	}
	return unexplained
}

// sourceOf infers from a reading where the process got its initial data.
func sourceOf(i *Info) Source {
	switch {
	case i.AOF && i.AOFEmpty && i.Keys == 0:
		return SourceNothing
	case i.AOF && i.AOFNew:
		return SourceUnproven
	case i.AOF:
		return SourceFile
	case i.LoadedNothing && (i.Keys == 0 || !isValidReplID(i.ReplID2)):
		return SourceNothing
	case isValidReplID(i.ReplID2):
		return SourceOffsets
	case i.Keys == 0 && !i.HasRDB:
		return SourceNothing
	case i.Keys <= i.Written && !i.HasRDB:
		return SourceUnproven
	}
	return SourceFile
}

// afterPromotion returns the [Start] of a replica that became a master between the readings was and
// i.
func (s *Start) afterPromotion(was, i *Info, at time.Time) *Start {
	next := &Start{
		RunID: s.RunID, At: at, Promoted: true, Loaded: i.Dataset(), Source: SourceOffsets, Parent: i.parentPosition(),
		AsReplica: was,
	}
	// Clients may have written since the promotion, so the lower of the two counts is the safe one.
	// The keys that it has expired since then still count, as they do on the replicas.
	expired := max(i.Expired-was.Expired, 0)
	next.Keys = raftfsm.KeyCount{Total: max(i.Keys, 0) + expired, Expiring: i.Expiring + expired}
	if !was.Loading && was.Keys >= 0 && was.Keys < next.Keys.Total {
		next.Keys = raftfsm.KeyCount{Total: was.Keys, Expiring: was.Expiring}
	}
	next.LeastKeys = next.Keys.Total
	// Redis forgets the parent when it creates a backlog, which it already has if it has ever synced.
	if next.Parent.ReplID == "" && was.BacklogFrom == 0 && !was.Loading {
		next.Parent = was.Dataset().Position
	}
	// Redis has made up the history of a file without a position, so the evidence from the restart still applies.
	switch madeUp := was.Offset <= 1 && next.Parent.ReplID == s.Loaded.ReplID; {
	case madeUp && (s.Estimated || s.IsOutdated()):
		next.Parent, next.Estimated = s.Parent, s.Estimated
	case madeUp && s.Loaded.AOF && s.hasOnlyWaited(was):
		next.Parent.Offset = 0 // Redis 8 continues at the offset of its AOF, but that offset belongs to no history.
	}
	return next
}

// LastPosition returns the replication position of a replica. If a restart from its AOF has erased that position, the
// result is the last one that was read before, and restarted is true.
func (o *Observation) LastPosition() (h History, restarted bool) {
	s := o.Start
	if s == nil || !s.Estimated || s.Promoted || s.Loaded.ReplID != o.Info.ReplID {
		return o.Info.History(), false
	}
	return History{ReplID: s.Before.ReplID, Offset: s.Before.Offset}, true
}

// parentPosition returns the position at which the instance left its previous history, or zero.
func (i *Info) parentPosition() raftfsm.Position {
	if !isValidReplID(i.ReplID2) {
		return raftfsm.Position{}
	}
	return raftfsm.Position{ReplID: i.ReplID2, Offset: i.SecondOffset - 1}
}

// HasLessDataThan reports whether the process started with significantly less data than d. The limits are
// lower if clients may have created the same keys again ([SourceUnproven]).
func (s *Start) HasLessDataThan(d Dataset) bool {
	b := Baseline{Keys: s.Keys, Size: s.Loaded.Size, Libraries: s.Loaded.Libraries}
	return d.Exceeds(b) || s.Source == SourceUnproven && (2*s.Keys.Total < d.Keys || d.isTwiceAsLarge(b))
}

// Branch returns the branch that l needs in order to end in the instance's current history. The
// caller must ensure that the instance is the committed master. Branch returns false if l is up to
// date, or if the instance does not serve as a master.
func (o *Observation) Branch(l raftfsm.Lineage) (raftfsm.Branch, bool) {
	i, s, last := o.Info, o.Start, l.Last()
	servingMaster := s != nil && !i.Loading && i.Role == raftfsm.RoleMaster
	if !servingMaster || !isValidReplID(i.ReplID) || i.ReplID == last.ReplID {
		return raftfsm.Branch{}, false
	}
	b := raftfsm.Branch{
		ReplID: i.ReplID, Master: o.Addr, RunID: i.RunID, Parent: s.Parent, Estimated: s.Estimated, Keys: s.Keys,
		Size: s.Loaded.Size, Libraries: s.Loaded.Libraries,
	}
	b.Dropped.Known = s.Estimated && !s.Promoted
	if last.RunID == i.RunID && !isValidReplID(i.ReplID2) {
		// Redis changes its replication ID whenever it creates or frees the backlog. The data is
		// the same.
		b.Parent, b.Estimated = raftfsm.Position{ReplID: last.ReplID, Offset: raftfsm.EndOfHistory}, false
		b.Keys, b.Size, b.Libraries, b.Dropped.Known = last.Keys, last.Size, last.Libraries, true
	}
	return b, true
}
