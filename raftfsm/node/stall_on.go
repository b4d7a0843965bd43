//go:build failpoints

package node

import (
	"os"
	"time"
)

// stall makes a write of the log hang while the file that SENTINELD_STALL_FILE names exists, as a disk that does not answer does.
func stallFailpoint() {
	name := os.Getenv("SENTINELD_STALL_FILE")
	if name == "" {
		return
	}
	for {
		if _, err := os.Stat(name); err != nil {
			return
		}
		time.Sleep(time.Millisecond)
	}
}
