package node

import (
	"math"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// The file keeps its length, but has blocks allocated beyond it.
func TestPreallocateReservesBlocksWithoutGrowingTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	if err := os.WriteFile(path, []byte("entries"), 0o600); err != nil {
		t.Fatal(err)
	}
	blocks := func() int64 {
		t.Helper()
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); err != nil {
			t.Fatal(err)
		}
		return st.Blocks * 512
	}
	size, err := preallocate(path, 0, logReserve)
	if text, _ := os.ReadFile(path); err != nil || size != 7 || string(text) != "entries" || blocks() < logReserve {
		t.Errorf("got size %d, %v, %d bytes on disk, contents %q; want the same 7 bytes, and at least %d bytes on disk",
			size, err, blocks(), text, logReserve)
	}
	if err := os.Truncate(path, 3*logReserve); err != nil { // as the log grows
		t.Fatal(err)
	}
	if size, err = preallocate(path, size, logReserve); err != nil || size != 3*logReserve || blocks() < 4*logReserve {
		t.Errorf("after it has grown: got size %d, %v, %d bytes on disk; want size %d, and at least %d bytes on disk",
			size, err, blocks(), 3*logReserve, 4*logReserve)
	}
}

func TestHasLessFreeSpace(t *testing.T) {
	dir := t.TempDir()
	if little, much := hasLessFreeSpace(dir, logReserve), hasLessFreeSpace(dir, math.MaxUint64); little || !much {
		t.Errorf("less than 4 MiB free: %t, less than 16 EiB: %t; want false and true", little, much)
	}
}
