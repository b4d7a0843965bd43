package budget

import (
	"runtime"
	"slices"
	"strings"
)

const module = "github.com/raftsentinel/raftsentinel/"

// cacheRefills are the prefixes of the functions that refill a cache or a pool. How often they run
// depends on the garbage collector and the scheduler.
var cacheRefills = []string{
	"runtime.acquireSudog", "runtime.malg", "runtime.(*timers).",
	// The race detector also makes a sync.Pool drop items at random.
	"sync.(*Pool).",
	// Raft adds a connection with a 256 KiB buffer to its pool if two calls happen to overlap.
	"github.com/hashicorp/raft.(*NetworkTransport).getConn",
	// protobuf builds the tables of a message type once per process, and the timing decides which types are used.
	"google.golang.org/protobuf/internal/impl.(*MessageInfo).initOnce",
}

// Memory is the heap usage of product code. It excludes the allocations of tests, of the packages in
// test/, and of [cacheRefills].
type Memory struct {
	// Allocations and Bytes include the objects that have been freed.
	Allocations, Bytes float64
	// LiveBytes is the size of the objects that are still reachable.
	LiveBytes float64
}

// MeasureMemory runs work and returns the change in heap usage. It records the call stack of every
// allocation in the process, so work is slower than usual, and the test must not be parallel.
func MeasureMemory(work func()) Memory {
	before := productMemory()
	recordAllocations(work)
	after := productMemory()
	return Memory{
		Allocations: after.Allocations - before.Allocations, Bytes: after.Bytes - before.Bytes,
		LiveBytes: after.LiveBytes - before.LiveBytes,
	}
}

// recordAllocations runs work, and adds each allocation to the heap profile instead of a sample.
func recordAllocations(work func()) {
	defer setProfileRate(1)()
	work()
}

// setProfileRate sets [runtime.MemProfileRate], and returns a function that restores it.
func setProfileRate(rate int) (restore func()) {
	previous := runtime.MemProfileRate
	runtime.MemProfileRate = rate
	return func() { runtime.MemProfileRate = previous }
}

// productMemory sums the product's records in the heap profile.
func productMemory() (m Memory) {
	for _, r := range heapProfile() {
		if stack := framesOf(r); isProductAllocation(stack) && !slices.ContainsFunc(stack, refillsCache) {
			m.Allocations += float64(r.AllocObjects)
			m.Bytes += float64(r.AllocBytes)
			m.LiveBytes += float64(r.InUseBytes())
		}
	}
	return m
}

// heapProfile returns an up-to-date heap profile.
func heapProfile() []runtime.MemProfileRecord {
	// An object that only a sync.Pool refers to is freed by the second collection.
	runtime.GC()
	runtime.GC()
	var records []runtime.MemProfileRecord
	for {
		n, complete := runtime.MemProfile(records, true)
		if complete {
			return records[:n]
		}
		records = make([]runtime.MemProfileRecord, n)
	}
}

// isProductAllocation reports whether the innermost function of this module in a call stack is
// product code. An allocation in a library therefore belongs to the library's caller.
func isProductAllocation(stack []runtime.Frame) bool {
	for _, f := range stack {
		if name, ours := strings.CutPrefix(f.Function, module); ours {
			return !strings.HasPrefix(name, "test/") && !strings.HasSuffix(f.File, "_test.go")
		}
	}
	return false
}

func refillsCache(f runtime.Frame) bool {
	return slices.ContainsFunc(cacheRefills, func(prefix string) bool { return strings.HasPrefix(f.Function, prefix) })
}

// framesOf returns the call stack of a record, innermost function first.
func framesOf(r runtime.MemProfileRecord) (stack []runtime.Frame) {
	frames := runtime.CallersFrames(r.Stack())
	for {
		f, more := frames.Next()
		stack = append(stack, f)
		if !more {
			return stack
		}
	}
}
