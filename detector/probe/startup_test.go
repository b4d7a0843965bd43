package probe

import (
	"slices"
	"testing"
	"time"
)

// A node has no evidence on a master before a reply or its own SDOWN. It counts as started once it
// has tried to connect.
func TestBegun(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master)
		r.net.Add(replica).Drop()
		r.fakeCluster.monitor("m", master)
		r.fakeCluster.monitor("gone", replica)
		want := func(what string, untried int, unjudged ...string) {
			t.Helper()
			if got := r.fleet.Unjudged(r.fakeCluster.State()); !slices.Equal(got, unjudged) {
				t.Errorf("%s: no say on %v, want %v", what, got, unjudged)
			}
			if got := r.fleet.CountUnprobed(r.fakeCluster.State()); got != untried {
				t.Errorf("%s: %d were not tried, want %d", what, got, untried)
			}
		}
		want("before the start", 2, "gone", "m")
		r.start()
		want("one answers", 1, "gone")
		time.Sleep(600 * time.Millisecond)
		want("one was tried in vain", 0, "gone")
		time.Sleep(time.Second)
		want("it is held down", 0)
		r.fakeCluster.monitor("new", third)
		want("a master that comes later makes no new node of this one", 0, "new")
	})
}
