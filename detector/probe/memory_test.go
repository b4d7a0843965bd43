package probe

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The routine probes of a master with many keys omit the memory. A request reads it without affecting the inputs of
// a failover, repeated requests cost nothing, and the probes omit it again afterwards.
func TestMemoryIsReadOnRequest(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		const at = "10.1.0.1:6379"
		r.monitorRecordedPairs(1)
		r.start()
		time.Sleep(2*InfoEvery + InfoEvery/4)
		if i := r.observe(at).Info; i.UsedMemory != 0 {
			r.t.Fatalf("got %d bytes without a request", i.UsedMemory)
		}
		addrs := []raftfsm.Addr{addrOf(at), addrOf("10.2.0.1:6379"), addrOf("10.9.9.9:6379")}
		r.fleet.ReadMemory(r.t.Context(), addrs)
		first := r.observe(at)
		if i := first.Info; i.UsedMemory != 1852136 || i.Size != 0 {
			r.t.Fatalf("got used memory %d and size %d; want 1852136 and 0", i.UsedMemory, i.Size)
		}
		time.Sleep(time.Second)
		began := time.Now()
		r.fleet.ReadMemory(r.t.Context(), addrs)
		if time.Since(began) > 0 || r.observe(at).Info != first.Info {
			r.t.Error("a repeated request read the instance again")
		}
		time.Sleep((memoryReadings + 2) * InfoEvery)
		if i := r.observe(at).Info; i.UsedMemory != 0 {
			r.t.Error("the memory is still read long after the last request")
		}

		r.at(at).Hang()
		began = time.Now()
		r.fleet.ReadMemory(r.t.Context(), addrs)
		if took := time.Since(began); took > memoryTimeout {
			r.t.Errorf("the request waited %v for a hung instance; want at most %v", took, memoryTimeout)
		}
	})
}
