package probe

import (
	_ "embed"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/test/budget"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// Raising a budget needs a reason in the commit message. The cost of a probe includes the wait for
// the next probe, and a share of the fleet's periodic work.
var (
	pingAllocations = budget.Budget{Max: 4.5, RaceExtra: 1, Unit: "allocations per PING"}
	pingBytes       = budget.Budget{Max: 130, RaceExtra: 16, Unit: "bytes allocated per PING"}
	infoAllocations = budget.Budget{Max: 12, RaceExtra: 3, Unit: "allocations per INFO"}
	infoBytes       = budget.Budget{Max: 2200, Unit: "bytes allocated per INFO"}
)

// These are the replies to INFO everything of a Redis 7.0 master with 5,000 keys and of its replica.
var (
	//go:embed testdata/info_master.txt
	masterInfo string
	//go:embed testdata/info_replica.txt
	replicaInfo string
)

func TestBudgetOfProbes(t *testing.T) {
	budget.Check(t, func(groups int) (costs budget.Costs) {
		withHarness(t, nil, func(r *harness) {
			r.monitorRecordedPairs(groups)
			r.start()
			// All instances return their first INFO at the start, so the later ones are near the
			// multiples of InfoEvery. Skip the discovery and the inspections.
			time.Sleep(2*InfoEvery + InfoEvery/4)
			pings, pingMemory := r.measureProbes(InfoEvery / 2)
			mixed, mixedMemory := r.measureProbes(InfoEvery / 2)
			if pings.Pings == 0 || pings.Commands != pings.Pings || mixed.Infos != 2*groups {
				r.t.Fatalf("got %+v, and then %+v; want only PINGs, and then one INFO per instance", pings, mixed)
			}
			allocationsPerPing := pingMemory.Allocations / float64(pings.Pings)
			bytesPerPing := pingMemory.Bytes / float64(pings.Pings)
			costs = budget.Costs{
				pingAllocations: allocationsPerPing,
				pingBytes:       bytesPerPing,
				infoAllocations: (mixedMemory.Allocations - allocationsPerPing*float64(mixed.Pings)) / float64(
					mixed.Infos,
				),
				infoBytes: (mixedMemory.Bytes - bytesPerPing*float64(mixed.Pings)) / float64(mixed.Infos),
			}
		})
		return costs
	})
}

// monitorRecordedPairs monitors groups of a master and a replica, which return the INFO of real
// servers. Each instance is probed once a second.
func (r *harness) monitorRecordedPairs(groups int) {
	for i := range groups {
		masterHost, replicaHost := fmt.Sprint("10.1.0.", i+1), fmt.Sprint("10.2.0.", i+1)
		r.net.Add(masterHost + ":6379").ReplayInfo(strings.ReplaceAll(masterInfo, "127.0.0.1", replicaHost))
		r.net.Add(replicaHost + ":6379").ReplayInfo(strings.ReplaceAll(replicaInfo, "127.0.0.1", masterHost))
		r.fakeCluster.monitor(fmt.Sprint("m", i), masterHost+":6379", "down-after-milliseconds", "10000")
	}
}

// measureProbes advances virtual time by d, and returns the fleet's traffic and heap usage in that time.
func (r *harness) measureProbes(d time.Duration) (fakeredis.Traffic, budget.Memory) {
	synctest.Wait()
	r.net.ResetTraffic()
	memory := budget.MeasureMemory(func() {
		time.Sleep(d)
		synctest.Wait()
	})
	return r.net.Traffic(func(fakeredis.Sender) bool { return true }), memory
}
