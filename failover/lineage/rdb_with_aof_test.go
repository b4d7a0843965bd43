package lineage

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The master was last read at offset 500. It restarts from an RDB file, and turns its AOF on before it is read again.
func TestOffsetOfRDBFileCountsAfterAOFIsTurnedOn(t *testing.T) {
	history := strings.Repeat("a", 40)
	for fileOffset, complete := range map[int64]bool{400: false, 500: true} {
		at := time.Unix(1000, 0)
		var o detector.Observation
		o = o.WithInfo(
			&detector.Info{RunID: "old", Role: raftfsm.RoleMaster, ReplID: history, Offset: 500, Keys: 9},
			at,
		)
		o = o.WithInfo(&detector.Info{
			RunID: "new", Role: raftfsm.RoleMaster, ReplID: strings.Repeat("b", 40), Offset: fileOffset, Keys: 9,
			ReplID2: history, SecondOffset: fileOffset + 1, BacklogFrom: fileOffset + 1, AOF: true,
		}, at.Add(time.Second))
		v := observed.View{
			Master:  &raftfsm.Master{Sync: &raftfsm.SyncSet{MasterRunID: "old"}},
			Observe: func(raftfsm.Addr) (*detector.Observation, bool) { return &o, true },
		}
		if got := SyncMasterReloadedItsData(v); got != complete {
			t.Errorf("a file at offset %d counts as complete: got %t, want %t", fileOffset, got, complete)
		}
		got := locate(v, branches{{ReplID: history}}, raftfsm.Instance{}, o.Info, o.Start)
		if got.precision != exact || got.base.Offset != fileOffset {
			t.Errorf("got the location %+v, want exactly offset %d", got, fileOffset)
		}
	}
}
