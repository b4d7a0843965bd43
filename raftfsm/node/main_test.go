package node

import (
	"runtime/debug"
	"testing"
)

// TestMain makes garbage collection less frequent, because these tests allocate quickly on a small heap.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
