package probe

import (
	"testing"
	"time"
)

func TestLinkIsRecordedOnlyWhileTheMasterServes(t *testing.T) {
	withGroup(t, func(r *harness) {
		check := func(after string, want bool) {
			t.Helper()
			time.Sleep(3 * InfoEvery)
			m := must(r.fakeCluster.State().Master("m"))
			if got := m.InstanceRef(addrOf(replica)).Disconnected; got != want {
				t.Errorf("after %s: got disconnected %v, want %v", after, got, want)
			}
		}
		r.at(master).SetWriteRate(1000)
		check("the first sync", false)
		r.at(replica).CutLink(true)
		check("a broken link", true)
		r.at(replica).CutLink(false)
		check("its repair", false)
		r.at(replica).Crash()
		check("a crash of the replica", true)
		r.at(replica).Restart(false)
		check("its restart", false)
		r.at(master).Crash()
		check("a crash of the master", false)
	})
}
