package discard

import "github.com/raftsentinel/raftsentinel/raftfsm"

// Quarantine returns the record for an instance whose data [Decide] keeps, and nil for any other. The record
// names the strongest evidence.
func Quarantine(e Evidence) *raftfsm.Quarantine {
	if Decide(e) != None {
		return nil
	}
	q := &raftfsm.Quarantine{Keys: e.Data.Keys, MasterKeys: e.Baseline.Keys.Total}
	q.MayHaveExpired = e.surplusMayHaveExpired()
	switch {
	case e.PredatesRestore && !e.MasterRestored:
		q.Cause = raftfsm.QuarantineReplacedData
	case e.wasRepaired():
		q.Cause, q.MasterKeys = raftfsm.QuarantineRepaired, e.SuccessorKeys
	case e.MasterEmpty:
		q.Cause, q.MasterKeys = raftfsm.QuarantineEmptyMaster, 0
	case e.Data.HasSignificantlyMore(e.Baseline.Keys):
		q.Cause = raftfsm.QuarantineMoreKeys
	case e.hasDroppedWrites():
		q.Cause, q.Dropped = raftfsm.QuarantineDroppedWrites, e.Dropped.Period
	case e.LongTail && (e.Replaced || e.Position != Ahead):
		q.Cause = raftfsm.QuarantineUnsavedWrites
	case e.Guessed:
		q.Cause = raftfsm.QuarantineGuessedMaster
	case e.Position == Ahead || e.InSyncSet:
		q.Cause = raftfsm.QuarantineMasterRestarted
	case e.Data.Keys > 0 && e.Baseline.Keys.Total == 0:
		q.Cause = raftfsm.QuarantineMoreKeys
	default: // A few more keys are no reason, unless the data is far larger too.
		q.Cause = raftfsm.QuarantineMoreData
	}
	return q
}

// surplusMayHaveExpired reports whether the instance has more keys than the baseline, all of the surplus can
// expire, and the data could be discarded if those keys had expired.
func (e Evidence) surplusMayHaveExpired() bool {
	base := e.Baseline.Keys
	e.Data.Expiring = min(e.Data.Expiring+e.Data.ExpiringHashes, e.Data.Keys) // A hash expires with its last field.
	if e.Data.Keys <= base.Total || e.Data.Keys-e.Data.Expiring > base.Total-base.Expiring {
		return false
	}
	e.Data = e.Data.WithKeys(base.Total)
	return Decide(e) != None
}
