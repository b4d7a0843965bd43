//go:build failpoints

package node

import (
	"os"
	"time"
)

// stallFailpoint simulates an unresponsive disk. It blocks while the file named by
// SENTINELD_STALL_FILE exists.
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
