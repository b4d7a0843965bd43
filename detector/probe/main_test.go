package probe

import (
	"flag"
	"runtime/debug"
	"testing"
)

// TestMain makes garbage collection less frequent, because these tests allocate quickly on a small heap.
// Benchmarks keep the default.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}
