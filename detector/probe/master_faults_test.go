package probe

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

func TestOnlyStallsOfTheMasterAreCounted(t *testing.T) {
	const length = 4 * time.Second
	for name, c := range map[string]struct {
		during func(r *harness)
		want   int
	}{
		"a slow command": {func(*harness) {}, 1},
		"a restart":      {func(r *harness) { r.at(master).Restart(false) }, 0},
		"a pause of the node": {func(r *harness) {
			r.fleet.pulse.Lock()
			defer r.fleet.pulse.Unlock()
			r.fleet.pulse.Beat(time.Now().Add(length))
		}, 0},
	} {
		withGroup(t, func(r *harness) {
			// Without latency, the handshake of a second connection could overtake the reply on the first.
			r.net.SetDelay(func(_, _ string) time.Duration { return time.Millisecond })
			r.fakeCluster.setOption("m", "down-after-milliseconds", "30000")
			time.Sleep(5 * time.Second)
			r.at(master).Hang()
			r.at(replica).Hang()
			time.Sleep(length)
			c.during(r)
			r.at(master).Resume()
			r.at(replica).Resume()
			time.Sleep(5 * time.Second)
			stalls := r.observe(master).Stalls
			if len(stalls) != c.want || len(r.observe(replica).Stalls) > 0 {
				t.Errorf("%s: got %v, and %v on the replica; want %d, and none", name, stalls,
					r.observe(replica).Stalls, c.want)
			}
			if old := stalls.Recent(time.Now().Add(detector.StallWindow)); len(old) > 0 {
				t.Errorf("%s: got %v after the window; want none", name, old)
			}
		})
	}
}

func TestOnlyKeyLossesOfTheMasterAreRecorded(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(master).Write(100_000)
		time.Sleep(2 * InfoEvery)
		r.at(master).Restart(true)
		time.Sleep(2 * InfoEvery)
		losses := r.observe(master).KeyLosses
		if len(losses) != 1 || losses[0].RestartedAs != r.observe(master).Info.RunID {
			t.Errorf("got %+v; want one loss in the restart", losses)
		}
		if o := r.observe(replica); o.Info.Keys != 0 || len(o.KeyLosses) > 0 {
			t.Errorf("the replica has %d keys and the losses %+v; want neither", o.Info.Keys, o.KeyLosses)
		}
	})
}
