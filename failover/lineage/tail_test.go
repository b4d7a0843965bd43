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
