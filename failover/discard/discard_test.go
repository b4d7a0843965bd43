package discard

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// sameAmount returns the evidence for an instance with as much data as the master, and an unknown position.
func sameAmount() Evidence {
	return Evidence{
		Data:     detector.Dataset{Keys: 1000, Size: 1 << 20},
		Baseline: detector.Baseline{Keys: raftfsm.KeyCount{Total: 1000}, Size: 1 << 20},
	}
}

// failover makes the instance ahead of a master whose failover dropped a known period.
func failover(e *Evidence, dropped time.Duration) {
	e.Position, e.Replaced, e.Dropped = Ahead, true, raftfsm.Dropped{Known: true, Period: dropped}
}

func TestDiscardableDataHasReasonAndIsNotQuarantined(t *testing.T) {
	for name, c := range map[string]struct {
		change func(e *Evidence)
		want   Reason
	}{
		"no data":               {func(e *Evidence) { e.Position, e.Data = Ahead, detector.Dataset{} }, NothingToLose},
		"behind with more keys": {func(e *Evidence) { e.Position, e.Data.Keys = Behind, 9000 }, NothingToLose},
		"tail of 10 s":          {func(e *Evidence) { failover(e, 10*time.Second) }, AcceptedTail},
		"stray writes":          {func(e *Evidence) { e.Position, e.Data.Keys = Stray, 1099 }, AcceptedTail},
		"copy in quarantine":    {func(e *Evidence) { e.Position, e.SavedElsewhere = Ahead, true }, SavedElsewhere},
		"long tail in a file":   {func(e *Evidence) { e.LongTail, e.SavedElsewhere = true, true }, SavedElsewhere},
		"same amount":           {func(*Evidence) {}, NoSignOfDifference},
		"seven times the size":  {func(e *Evidence) { e.Data.Size *= 7 }, NoSignOfDifference},
		"unknown period":        {func(e *Evidence) { e.Replaced = true }, NoSignOfDifference},
		"master chosen": {
			func(e *Evidence) { e.Position, e.Waiver = Ahead, raftfsm.WaiverMasterChosen }, OperatorDecided,
		},
		"repaired, but discarded": {
			func(e *Evidence) { e.KeysFromAOF, e.Waiver = 1000, raftfsm.WaiverDiscarded }, OperatorDecided,
		},
	} {
		e := sameAmount()
		c.change(&e)
		if got := Decide(e); got != c.want || Quarantine(e) != nil {
			t.Errorf("%s: got reason %d, want %d and no quarantine", name, got, c.want)
		}
	}
}

func TestCausesOfAQuarantine(t *testing.T) {
	for name, c := range map[string]struct {
		change func(e *Evidence)
		want   raftfsm.QuarantineCause
	}{
		"ahead of a restart":  {func(e *Evidence) { e.Position = Ahead }, raftfsm.QuarantineMasterRestarted},
		"member":              {func(e *Evidence) { e.InSyncSet = true }, raftfsm.QuarantineMasterRestarted},
		"tail of 11 s":        {func(e *Evidence) { failover(e, 11*time.Second) }, raftfsm.QuarantineDroppedWrites},
		"tail with many keys": {func(e *Evidence) { failover(e, 0); e.Data.Keys = 1100 }, raftfsm.QuarantineMoreKeys},
		"long partition":      {func(e *Evidence) { failover(e, 0); e.LongTail = true }, raftfsm.QuarantineUnsavedWrites},
		"grown since the last reading": {
			func(e *Evidence) { e.Position, e.LongTail = Behind, true }, raftfsm.QuarantineUnsavedWrites,
		},
		"guess":              {func(e *Evidence) { e.Guessed, e.Data.Keys = true, 1 }, raftfsm.QuarantineGuessedMaster},
		"lost restore":       {func(e *Evidence) { e.PredatesRestore = true }, raftfsm.QuarantineReplacedData},
		"ten times the size": {func(e *Evidence) { e.Data.Size *= 10 }, raftfsm.QuarantineMoreData},
		"function library":   {func(e *Evidence) { e.Data.Libraries = 1 }, raftfsm.QuarantineMoreData},
		"library and one key": {
			func(e *Evidence) { e.Data.Libraries, e.Data.Keys = 1, 1001 }, raftfsm.QuarantineMoreData,
		},
		"master started empty": {func(e *Evidence) { e.Data.Keys, e.Baseline.Keys.Total = 1, 0 }, raftfsm.QuarantineMoreKeys},
		"unknown period, one more key": {
			func(e *Evidence) { e.Replaced, e.Data.Keys = true, 1001 }, raftfsm.QuarantineDroppedWrites,
		},
		"empty master chosen": {
			func(e *Evidence) { e.MasterEmpty, e.Waiver = true, raftfsm.WaiverMasterChosen },
			raftfsm.QuarantineEmptyMaster,
		},
		"repaired": {
			func(e *Evidence) { e.Position, e.KeysFromAOF, e.SuccessorKeys = Behind, 1000, 100 },
			raftfsm.QuarantineRepaired,
		},
	} {
		e := sameAmount()
		c.change(&e)
		if q := Quarantine(e); q == nil || q.Cause != c.want {
			t.Errorf("%s: got %+v, want the cause %v", name, q, c.want)
		}
	}
}

func TestSurplusMayHaveExpired(t *testing.T) {
	for name, c := range map[string]struct {
		change func(e *Evidence)
		want   bool
	}{
		"only keys with a TTL":  {func(*Evidence) {}, true},
		"one key without a TTL": {func(e *Evidence) { e.Data.Expiring-- }, false},
		"guess":                 {func(e *Evidence) { e.Guessed = true }, false},
		"ahead by offsets":      {func(e *Evidence) { e.Position = Ahead }, false},
		"function library":      {func(e *Evidence) { e.Data.Libraries = 1 }, false},
	} {
		e := sameAmount()
		e.Data.Keys, e.Data.Expiring = 1500, 500
		c.change(&e)
		if q := Quarantine(e); q == nil || q.MayHaveExpired != c.want {
			t.Errorf("%s: got %+v, want MayHaveExpired %t", name, q, c.want)
		}
	}
}
