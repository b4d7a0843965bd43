package lineage

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestAnEarlierSaveShowsThatAMasterKeptRunning(t *testing.T) {
	for name, c := range map[string]struct {
		info detector.Info
		want bool
	}{
		"a save during a partition": {detector.Info{LastSave: 2, SinceSave: 10 * time.Second}, true},
		"a save after a hang":       {detector.Info{LastSave: 2, SinceSave: time.Second}, false},
		"no save since the reading": {detector.Info{LastSave: 1, SinceSave: time.Hour}, false},
	} {
		c.info.Role = raftfsm.RoleMaster
		if got := hasSavedWhileAway(raftfsm.Tail{LastSave: 1}, &c.info); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestExpiriesDoNotHideTheWritesOfARestartedMaster(t *testing.T) {
	own := raftfsm.Branch{RunID: "old"}
	successor := raftfsm.Branch{Tail: raftfsm.Tail{Bytes: 3000, AOFSize: 10_000}}
	for uptime, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		i := &detector.Info{
			RunID: "new", Role: raftfsm.RoleMaster, Uptime: uptime, AOF: true, AOFSize: 30_000, Removed: 400,
		}
		if got := formerMasterHasGrown(own, successor, i); got != want {
			t.Errorf("after %v: got %t, want %t", uptime, got, want)
		}
	}
}
