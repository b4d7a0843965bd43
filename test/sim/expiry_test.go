package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// One follower crashes, and the other has such a slow disk that the expiry of the first one's votes takes longer to
// commit than a vote lives. The leader checks the nodes in a fixed order, so each follower crashes in one run.
func TestSlowExpiryOfOneNodeKeepsTheVotesOfTheOthers(t *testing.T) {
	tier.Extended(t)
	for first := range 2 {
		t.Run(fmt.Sprint("follower ", first+1), func(t *testing.T) {
			simulate(t, 3, func(t *testing.T, w *harness) {
				w.start()
				w.addRedis(0)
				w.monitorDefaultGroup(2)
				leader := w.leader()
				crashed, slow := w.others(leader)[first], w.others(leader)[1-first]
				w.instances[0].Crash()
				w.until(
					"all nodes vote",
					downAfter+3*time.Second,
					func() bool { return len(w.master(leader).Votes) == 3 },
				)

				crashed.crash()
				repairDisk := breakDisk(slow, &diskFault{before: 3500 * time.Millisecond})
				w.passUnchecked(15 * time.Second)
				repairDisk()
				w.passUnchecked(time.Second)
				if got := w.events(leader, raftfsm.EventReportsExpired); len(got) != 1 {
					t.Errorf("got the expiries %+v; want only that of %v", got, crashed)
				}
			})
		})
	}
}
